"""The loads of a stored run's resources."""

from __future__ import annotations

from functools import partial

from sim.engine.judging.limits import ResourceLimits
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.utilisation import ClassLoad
from sim.record.folder.runs import Run
from sim.scenario.model import Scenario


def class_loads(run: Run, scenario: Scenario) -> list[ClassLoad]:
    """Return the load of every kind of resource in the first replicate, the busiest first."""
    return ResourceLimits(MachineAccount(scenario, partial(run.table, point=0, replicate=0))).loads
