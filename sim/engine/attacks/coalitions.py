"""Form the coalitions of a replicate, and bind each attack to its coalition."""

from __future__ import annotations

from collections.abc import Container, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from sim.attacks.base import Coalition
from sim.attacks.same_kind import SameKind
from sim.engine.attacks.attach import TimedAttack
from sim.engine.faults.resolve import attack_key, ends, members_of, same_kind_as
from sim.engine.genesis import Census
from sim.engine.pickling import duplicate
from sim.engine.programs.core import ProgramValidator
from sim.engine.transport.node import state_machine_of
from sim.engine.validators.driver import Driver
from sim.protocol.effects import PersistentState
from sim.protocol.gate import Gate
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.ledger import Ledger
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.types import QC, TC, Block, EpochParameters
from sim.protocol.validator import Validator
from sim.protocol.words import Word
from sim.scenario.coalitions import are_allied, places_of_same_kind
from sim.scenario.model import Scenario

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_SHARED = (
    Ledger,
    Electorate,
    Gate,
    ConsensusParameters,
    EpochParameters,
    Block,
    QC,
    TC,
    Word,
    type,
)
"""What all validators of a run share or never change, so that a clone needs no copy of it."""


def stream_name(scenario: Scenario, census: Census, place: int) -> str:
    """Return the name that seeds an attack's random choices and its trigger.

    Entries of one kind in a coalition draw alike, so that they choose the same views and peers. An
    entry that adds to the attack of an earlier one's validators draws for itself.
    """
    earlier = [each for each in places_of_same_kind(scenario.adversaries, place) if each < place]
    taken = {who for each in earlier for who in members_of(scenario, census, each)}
    if earlier and taken.isdisjoint(members_of(scenario, census, place)):
        return attack_key(earlier[0])
    return attack_key(place)


@dataclass(frozen=True, slots=True)
class _ControlledNow:
    """A live union of validator groups, whose members may change during the run."""

    groups: tuple[Container[int], ...]

    def __contains__(self, who: object) -> bool:
        return any(who in group for group in self.groups)


def join_coalitions(
    scenario: Scenario,
    attacks: dict[int, list[TimedAttack]],
    driver: Driver,
    census: Census,
    agent_model: AgentModel | None,
) -> None:
    """Give each attack the state machines and the signing keys of its coalition.

    Call this before the attacks take over their validators.
    """
    nodes_of: dict[TimedAttack, list[int]] = {}
    for node, entries in attacks.items():
        for timed in entries:
            nodes_of.setdefault(timed, []).append(node)
    of_kind: dict[int, SameKind] = {}
    for timed in nodes_of:
        joint = [each for each in nodes_of if each.attack is timed.attack]
        if timed.place != min(each.place for each in joint):
            continue
        allied = [each for each in nodes_of if are_allied(timed.attack, each.attack)]
        members = sorted({node for each in allied for node in nodes_of[each]})
        validators: dict[int, Any] = {node: driver.nodes[node].validator for node in members}
        first = places_of_same_kind(scenario.adversaries, timed.place)[0]
        if first not in of_kind:
            of_kind[first] = same_kind_as(scenario, census, first)
        coalition = Coalition(
            validators,
            len(driver.nodes),
            key=census.key(stream_name(scenario, census, timed.place)),
            select=partial(ends, census=census),
            copy=partial(_create_twin, driver, validators),
            clone=partial(_clone, driver),
            sign=driver.signatures.sign,
            sign_operation=driver.signatures.sign_operation,
            actors=sorted(node for each in joint for node in nodes_of[each]),
            same_kind=of_kind[first],
            running=_controlled_now(allied, nodes_of),
            transactions=None if agent_model is None else agent_model.transactions,
            weights=census.weights,
            timer_ns=scenario.consensus.timer_base_ns,
            is_relayed=driver.transport.broadcasts.is_relayed,
            is_coded=driver.transport.broadcasts.is_coded,
        )
        timed.attack.join(coalition)


def _controlled_now(
    allied: Sequence[TimedAttack], nodes_of: dict[TimedAttack, list[int]]
) -> Container[int] | None:
    """Return the members of a coalition if a rollout changes them, and otherwise None."""
    running = [each.version.running for each in allied if each.version is not None]
    if not running:
        return None
    always = frozenset(node for each in allied if each.version is None for node in nodes_of[each])
    return _ControlledNow((always, *running))


def _create_twin(driver: Driver, validators: dict[int, Any], me: int) -> Validator:
    """Return a second instance of validator `me`, with the same identity, for a Twins attack."""
    original = validators[me]
    if callable(getattr(original, "twin", None)):
        return cast("Validator", original.twin())
    twin = Validator(me, original.parameters, original.ledger)
    driver.nodes[me].copies.append(twin)
    return twin


def _clone(driver: Driver, me: int) -> tuple[Any, PersistentState | None]:
    """Return a copy of a validator's state machine as it is now, and its voting state."""
    node = driver.nodes[me]
    original = state_machine_of(node)
    if isinstance(original, ProgramValidator):
        return original.clone(), None
    clone = duplicate(original, _SHARED)
    if not isinstance(clone, Validator):
        return clone, None
    node.copies.append(clone)
    return clone, clone.safety.state(clone.chain.high_qc, clone.timeouts.last_tc)
