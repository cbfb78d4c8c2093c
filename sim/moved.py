"""Forward the import paths of earlier releases to the modules that hold their names today."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

MOVED = {
    "sim.api.reports": "sim.api.folders",
    "sim.record.outcomes": "sim.record.metrics.outcomes",
    "sim.search.fuzz.probe": "sim.search.probe",
    "sim.study.agent_plane": "sim.engine.agents.parameters",
    "sim.study.baselines": "sim.experiments.protocols",
    "sim.study.bench": "sim.experiments.bench",
    "sim.study.capacity": "sim.search.capacity.search sim.search.capacity.result "
    "sim.search.capacity.trials sim.search.capacity.trend sim.search.capacity.edge",
    "sim.study.capacity_figures": "sim.search.capacity.plot",
    "sim.study.compare": "sim.analysis.compare",
    "sim.study.dashboards": "sim.export.deploy.dashboards",
    "sim.study.deployment": "sim.export.deploy.plans",
    "sim.study.dht": "sim.experiments.dht",
    "sim.study.dht_figures": "sim.experiments.dht_plots",
    "sim.study.directory": "sim.analysis.directory",
    "sim.study.directory_figures": "sim.plots.registry",
    "sim.study.evidence": "sim.export.report.controls",
    "sim.study.explore": "sim.search.explore",
    "sim.study.explore.network": "sim.search.explore.network",
    "sim.study.explore.search": "sim.search.explore.search",
    "sim.study.explore.snapshots": "sim.search.explore.snapshots",
    "sim.study.explore.symmetry": "sim.search.explore.symmetry",
    "sim.study.explore.telling": "sim.search.explore.counterexample",
    "sim.study.explore.watched": "sim.search.explore.watched",
    "sim.study.figures": "sim.plots.run sim.plots.style sim.analysis.replicate",
    "sim.study.fuzz": "sim.search.fuzz",
    "sim.study.fuzz.around": "sim.search.fuzz.around",
    "sim.study.fuzz.campaign": "sim.search.fuzz.campaign",
    "sim.study.fuzz.draw": "sim.search.fuzz.generate",
    "sim.study.fuzz.probe": "sim.search.probe",
    "sim.study.fuzz.shrink": "sim.search.fuzz.shrink",
    "sim.study.fuzz.text": "sim.search.text",
    "sim.study.gallery": "sim.plots.attacks",
    "sim.study.headlines": "sim.analysis.story.headlines",
    "sim.study.healing": "sim.experiments.partition_recovery",
    "sim.study.limits": "sim.experiments.target_timings",
    "sim.study.lookup_times": "sim.analysis.lookup_times",
    "sim.study.openmetrics": "sim.export.openmetrics",
    "sim.study.overview": "sim.analysis.results",
    "sim.study.phase": "sim.experiments.phase_diagram",
    "sim.study.phase_figure": "sim.experiments.phase_plot",
    "sim.study.recovery": "sim.experiments.recovery",
    "sim.study.replay_events": "sim.analysis.message_trace",
    "sim.study.report": "sim.export.report.page sim.analysis.formatting",
    "sim.study.resources": "sim.search.capacity.resources",
    "sim.study.saturation": "sim.analysis.utilisation",
    "sim.study.short_table": "sim.experiments.base",
    "sim.study.spacetime": "sim.plots.spacetime",
    "sim.study.statistics": "sim.analysis.stats",
    "sim.study.statistics.censored": "sim.analysis.stats.censored",
    "sim.study.statistics.intervals": "sim.analysis.stats.intervals",
    "sim.study.statistics.rare": "sim.analysis.stats.rare",
    "sim.study.statistics.sensitivity": "sim.analysis.stats.sensitivity",
    "sim.study.statistics.splitting": "sim.analysis.stats.splitting",
    "sim.study.statistics.steady": "sim.analysis.stats.steady",
    "sim.study.stopping": "sim.study.runner",
    "sim.study.study_figures": "sim.plots.study",
    "sim.study.sweep": "sim.study.runner",
    "sim.study.swept": "sim.analysis.sweep_axes",
    "sim.study.targets": "sim.experiments.targets",
    "sim.study.theory": "sim.analysis.stats.theory",
    "sim.study.timeline": "sim.analysis.timeline",
    "sim.study.troubles": "sim.analysis.story.troubles",
    "sim.study.validation": "sim.experiments.validation",
    "sim.study.validation.figures": "sim.experiments.validation.plots",
    "sim.study.validation.parts": "sim.experiments.validation.components",
    "sim.study.validation.published": "sim.experiments.published",
    "sim.study.validation.published_quirks": "sim.experiments.published_quirks",
    "sim.study.validation.rows": "sim.experiments.validation.rows",
    "sim.study.validation.worlds": "sim.experiments.validation.systems",
    "sim.world.cloud.deployer": "sim.export.deploy.render",
    "sim.world.cloud.inspection": "sim.export.deploy.checks",
}
"""For each old path, the modules that hold its names today, separated by spaces."""

RENAMED = {
    "sim.study.baselines": {
        "Plan": "ProtocolComparison",
        "draw": "plot_protocols",
        "short_table": "summary",
    },
    "sim.study.capacity": {
        "Interrupted": "SearchInterrupted",
        "Plan": "CapacityRequest",
        "Told": "SearchCallbacks",
    },
    "sim.study.dht": {"Plan": "StudySize"},
    "sim.study.dht_figures": {"drawn": "plot_dht"},
    "sim.study.healing": {"draw": "plot_healing", "waits": "measure_healing"},
    "sim.study.sweep": {"Workers": "WorkerPool"},
    "sim.study.validation.worlds": {"twins": "compare_with_reference"},
}
"""For each old path, the released names that have changed, and today's name of each."""


class _Forwarder:
    """An import hook that makes a forwarding module for each path in `MOVED`."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name not in MOVED:
            return None
        is_package = any(old.startswith(f"{name}.") for old in MOVED)
        return ModuleSpec(name, self, is_package=is_package)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        old = module.__name__
        for home in reversed(MOVED[old].split()):
            names = vars(import_module(home))
            # A submodule is left out, so that its old path is forwarded too.
            vars(module).update(
                (name, value)
                for name, value in names.items()
                if not name.startswith("__") and f"{old}.{name}" not in MOVED
            )
        for released, current in RENAMED.get(old, {}).items():
            setattr(module, released, getattr(module, current))


def install() -> None:
    """Make the old paths importable. The hook comes first, before leftover folders of old paths."""
    sys.meta_path.insert(0, _Forwarder())
