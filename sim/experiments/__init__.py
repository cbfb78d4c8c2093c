"""Predefined experiments. `measure_` functions return Polars frames, and `plot_` ones draw them.

Names are imported lazily, so importing this package is cheap.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sim.lazy import attribute

if TYPE_CHECKING:
    from sim.experiments.attack_costs import measure_attacks
    from sim.experiments.dht import measure_dht
    from sim.experiments.dht_plots import plot_dht
    from sim.experiments.dht_trace import trace_lookups
    from sim.experiments.examples import example
    from sim.experiments.partition_recovery import measure_healing, plot_healing
    from sim.experiments.phase_diagram import measure_phase
    from sim.experiments.phase_plot import plot_phase
    from sim.experiments.protocols import measure_protocols, plot_protocols
    from sim.experiments.published import measure_published
    from sim.experiments.recovery import measure_recovery
    from sim.experiments.remedies import measure_remedies, plot_remedies
    from sim.experiments.targets import measure_targets
    from sim.experiments.validation.rows import validation_table
    from sim.experiments.validation.suite import measure_validation, plot_validation
    from sim.plots.attacks import plot_attacks

__all__ = [
    "example",
    "measure_attacks",
    "measure_dht",
    "measure_healing",
    "measure_phase",
    "measure_protocols",
    "measure_published",
    "measure_recovery",
    "measure_remedies",
    "measure_targets",
    "measure_validation",
    "plot_attacks",
    "plot_dht",
    "plot_healing",
    "plot_phase",
    "plot_protocols",
    "plot_remedies",
    "plot_validation",
    "trace_lookups",
    "validation_table",
]


def __getattr__(name: str) -> Any:
    return attribute(__name__, __file__, name)


def __dir__() -> list[str]:
    return __all__
