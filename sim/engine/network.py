"""The facts about one replicate's network that all parts of the engine may read.

`resolved.py` works them out. It also adds the faults and attacks, which depend on those parts.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from sim.engine.events.loop import Loop
from sim.engine.genesis import Census
from sim.engine.persistence import EarlierRun
from sim.engine.transport.node import Node, StateMachine
from sim.protocol.ledger import Ledger
from sim.protocol.types import EpochParameters
from sim.scenario.model import Scenario
from sim.world.chance import Chance
from sim.world.crypto.costs import CostModel
from sim.world.network.tables import NetworkTables


@dataclass(frozen=True, slots=True)
class ResolvedNetwork:
    """A scenario's validators and links, with all random choices and defaults resolved."""

    scenario: Scenario
    streams: Chance
    env: Loop
    regions: list[str]
    tables: NetworkTables
    costs: CostModel
    ledger: Ledger | None
    """None unless the protocol `has_ledger`."""
    chained: bool
    """Whether each block has one parent."""
    first: EpochParameters
    """The parameters of the first epoch."""
    later: tuple[EpochParameters, ...]
    """The epochs that `validators.changes` begins. Each follows the block of its `root_height`."""
    census: Census
    new_state_machine: Callable[[int], StateMachine]
    """Returns a new protocol state machine for a validator."""
    nodes: list[Node]
    past: EarlierRun | None
    """The run that this one continues, if any."""
