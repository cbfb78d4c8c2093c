"""The stored examples of the notebooks, and experiments that return Polars frames.

Names are imported lazily, so importing this package is cheap.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sim.lazy import attribute

if TYPE_CHECKING:
    from sim.experiments.examples import example
    from sim.experiments.recovery import measure_recovery
    from sim.experiments.targets import measure_targets

__all__ = [
    "example",
    "measure_recovery",
    "measure_targets",
]


def __getattr__(name: str) -> Any:
    return attribute(__name__, __file__, name)


def __dir__() -> list[str]:
    return __all__
