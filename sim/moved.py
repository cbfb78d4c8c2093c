"""Forward the import paths of earlier releases to the modules that hold their names today.

A forwarding module holds copies of the names, so the project itself must not use these paths.
`sim.search.explore.counterexample` and `sim.search.explore.tactics` are packages now, and are not
forwarded: no page or notebook of a release imported from them.
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType

MOVED = {
    "sim.analysis.diagnosis.conduct": "sim.analysis.diagnosis.activity",
    "sim.analysis.story.poor_service": "sim.analysis.story.reservations",
    "sim.api.reports": "sim.api.folders",
    "sim.docs.findings.page": "sim.docs.findings.__main__",
    "sim.experiments.target_timings": "sim.experiments.scorecard.timings",
    "sim.engine.asked_metrics": "sim.engine.judging.asked_metrics",
    "sim.engine.checkpoints": "sim.engine.lifecycle.checkpoints",
    "sim.engine.event_queue": "sim.engine.events.event_queue",
    "sim.engine.agents.kernel_choice": "sim.scenario.kernel_choice",
    "sim.engine.agents.lending": "sim.engine.machines.lending",
    "sim.engine.explanation": "sim.engine.judging.explanation",
    "sim.engine.faults.link_effects": "sim.world.network.link_effects",
    "sim.engine.faults.on_plane": "sim.engine.faults.on_agents",
    "sim.engine.garbage": "sim.engine.lifecycle.garbage",
    "sim.engine.halts": "sim.engine.judging.halts",
    "sim.engine.image": "sim.engine.pickling",
    "sim.engine.lifecycle.pickling": "sim.engine.pickling",
    "sim.engine.loop": "sim.engine.events.loop",
    "sim.engine.machine_use": "sim.engine.judging.machine_use",
    "sim.engine.own_code": "sim.engine.lifecycle.own_code",
    "sim.engine.phases": "sim.engine.lifecycle.phases",
    "sim.engine.recorded_bytes": "sim.engine.recording.recorded_bytes",
    "sim.engine.reference.plane": "sim.engine.reference.model",
    "sim.engine.row_stream": "sim.engine.events.row_stream",
    "sim.engine.stopping": "sim.engine.lifecycle.stopping",
    "sim.engine.transport.connections.order": "sim.engine.transport.order",
    "sim.engine.transport.message_trace": "sim.engine.transport.accounts",
    "sim.engine.transport.passages": "sim.engine.transport.copies",
    "sim.engine.transport.tampering": "sim.engine.transport.paths",
    "sim.engine.transport.ties": "sim.engine.transport.order",
    "sim.engine.transport.volleys": "sim.engine.transport.in_flight",
    "sim.engine.untested": "sim.engine.judging.untested",
    "sim.engine.validators.ballots": "sim.engine.transport.ballots",
    "sim.engine.validators.chain_rows": "sim.engine.recording.chain_rows",
    "sim.engine.validators.client_batches": "sim.engine.clients.batches",
    "sim.engine.validators.client_copies": "sim.engine.clients.copies",
    "sim.engine.validators.client_queues": "sim.engine.clients.queues",
    "sim.engine.validators.client_work": "sim.engine.clients.work",
    "sim.engine.validators.clients": "sim.engine.clients.clients",
    "sim.engine.validators.coding": "sim.engine.transport.coding",
    "sim.engine.validators.draws": "sim.engine.transport.draws",
    "sim.engine.validators.fair_queues": "sim.engine.transport.fair_queues",
    "sim.engine.validators.machine_rows": "sim.engine.recording.machine_rows",
    "sim.engine.validators.message_trace": "sim.engine.transport.accounts",
    "sim.engine.validators.node": "sim.engine.transport.node",
    "sim.engine.validators.overlay": "sim.engine.transport.overlay",
    "sim.engine.validators.pacing": "sim.engine.transport.pacing",
    "sim.engine.validators.pauses": "sim.engine.recording.pauses",
    "sim.engine.validators.payload": "sim.engine.clients.payload",
    "sim.engine.validators.rejoins": "sim.engine.recording.rejoins",
    "sim.engine.validators.stations": "sim.engine.recording.stations",
    "sim.engine.validators.traffic": "sim.engine.transport.traffic",
    "sim.engine.validators.transmission": "sim.engine.transport.transmission",
    "sim.engine.validators.transport": "sim.engine.transport.transport",
    "sim.engine.validators.verification_cost": "sim.engine.transport.verification_cost",
    "sim.engine.validators.waiting": "sim.engine.recording.waiting",
    "sim.record.forks": "sim.record.forked_process",
    "sim.record.outcomes": "sim.record.metrics.outcomes",
    "sim.search.answer": "sim.answers.answer",
    "sim.search.capacity.trend": "sim.analysis.stats.lines",
    "sim.search.die": "sim.search.draws",
    "sim.search.errors": "sim.answers.errors",
    "sim.search.explore.adversary": "sim.search.explore.tactics.adversary",
    "sim.search.explore.anchors": "sim.search.explore.tactics.anchors",
    "sim.search.explore.block_tree": "sim.search.explore.counterexample.block_tree",
    "sim.search.explore.collusion": "sim.search.explore.tactics.collusion",
    "sim.search.explore.dag_account": "sim.search.explore.counterexample.dag_account",
    "sim.search.explore.diagram": "sim.search.explore.counterexample.diagram",
    "sim.search.explore.execution": "sim.search.explore.rounds.execution",
    "sim.search.explore.falsehoods": "sim.search.explore.tactics.falsehoods",
    "sim.search.explore.flaws": "sim.search.explore.scoring.flaws",
    "sim.search.explore.forged_blocks": "sim.search.explore.tactics.forged_blocks",
    "sim.search.explore.forgotten": "sim.search.explore.counterexample.forgotten",
    "sim.search.explore.history": "sim.search.explore.rounds.history",
    "sim.search.explore.judging": "sim.search.explore.counterexample.judging",
    "sim.search.explore.leaders": "sim.search.explore.counterexample.leaders",
    "sim.search.explore.mutants": "sim.search.explore.scoring.mutants",
    "sim.search.explore.mutator": "sim.search.explore.scoring.mutator",
    "sim.search.explore.network": "sim.search.explore.rounds.network",
    "sim.search.explore.ongoing_attack": "sim.search.explore.tactics.ongoing_attack",
    "sim.search.explore.rewrites": "sim.search.explore.tactics.rewrites",
    "sim.search.explore.schedule": "sim.search.explore.rounds.schedule",
    "sim.search.explore.script_rules": "sim.search.explore.rounds.script_rules",
    "sim.search.explore.shapes": "sim.search.explore.rounds.shapes",
    "sim.search.explore.snapshots": "sim.search.explore.rounds.snapshots",
    "sim.search.explore.stakes": "sim.search.explore.rounds.stakes",
    "sim.search.explore.symmetry": "sim.search.explore.rounds.symmetry",
    "sim.search.explore.synchrony": "sim.search.explore.tactics.synchrony",
    "sim.search.explore.two_quorums": "sim.search.explore.tactics.two_quorums",
    "sim.search.explore.watched": "sim.search.explore.rounds.watched",
    "sim.search.fuzz.probe": "sim.search.probe",
    "sim.search.journal": "sim.answers.journal",
    "sim.search.progress_file": "sim.answers.progress_file",
    "sim.search.request": "sim.answers.request",
    "sim.search.stored": "sim.answers.stored",
    "sim.search.work": "sim.answers.work",
    "sim.settings.load_rows": "sim.readers.load.rows",
    "sim.settings.load_series": "sim.readers.load.series",
    "sim.settings.load_tables": "sim.readers.load.tables",
    "sim.settings.own": "sim.settings.user_code.own",
    "sim.settings.own_cells": "sim.settings.user_code.own_cells",
    "sim.settings.own_state": "sim.settings.user_code.own_state",
    "sim.settings.table_files": "sim.readers.table.files",
    "sim.settings.table_formats": "sim.readers.table.formats",
    "sim.settings.table_grid": "sim.readers.table.grid",
    "sim.settings.table_json": "sim.readers.table.json",
    "sim.settings.table_numbers": "sim.readers.table.numbers",
    "sim.settings.table_rows": "sim.readers.table.rows",
    "sim.settings.table_settings": "sim.readers.table.settings",
    "sim.settings.table_times": "sim.readers.table.times",
    "sim.settings.table_totals": "sim.readers.table.totals",
    "sim.settings.table_units": "sim.readers.table.units",
    "sim.settings.table_workbooks": "sim.readers.table.workbooks",
    "sim.settings.table_zones": "sim.readers.table.zones",
    "sim.study.agent_plane": "sim.engine.agents.parameters",
    "sim.study.baselines": "sim.experiments.protocols",
    "sim.study.bench": "sim.experiments.bench",
    "sim.study.capacity": "sim.search.capacity.search sim.search.capacity.result "
    "sim.search.capacity.trials sim.search.capacity.edge sim.analysis.stats.lines",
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
    "sim.study.explore.network": "sim.search.explore.rounds.network",
    "sim.study.explore.search": "sim.search.explore.search",
    "sim.study.explore.snapshots": "sim.search.explore.rounds.snapshots",
    "sim.study.explore.symmetry": "sim.search.explore.rounds.symmetry",
    "sim.study.explore.telling": "sim.search.explore.counterexample.counterexample",
    "sim.study.explore.watched": "sim.search.explore.rounds.watched",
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
    "sim.study.limits": "sim.experiments.scorecard.timings",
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
    "sim.world.agents.kernels.shelf": "sim.world.agents.kernels.offline_store",
    "sim.world.agents.plane": "sim.world.agents.model",
    "sim.world.cloud.deployer": "sim.export.deploy.render",
    "sim.world.cloud.inspection": "sim.export.deploy.checks",
    "sim.world.network.graph_files": "sim.readers.graph.files",
    "sim.world.routing.kernels.malice": "sim.world.routing.kernels.byzantine",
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
    "sim.world.agents.plane": {"AgentPlane": "AgentModel"},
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
