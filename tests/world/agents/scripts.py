"""Run a case's script on both implementations of the agent model, and compare the results."""

from __future__ import annotations

from collections import Counter
from typing import Any, NamedTuple, Protocol

import numpy as np
import pytest

from sim.protocol.types import PayloadRef
from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents import changes
from sim.world.agents.kinds import GRID_NS, UNDER_WAY
from sim.world.agents.model import AgentModel
from sim.world.agents.tables import Counters, DrainedTables
from sim.world.chance import Chance, mix
from tests.world.agents.cases import MS, Case, fixed_cases
from tests.world.agents.reference.model import Reference


class Held(NamedTuple):
    """When a validator holds a batch, as it was said at `now_ns`."""

    now_ns: int
    held_ns: int


def settled(answers: list[Any]) -> list[Any]:
    """Forget since when batches were held that were held already: columns do, after a while."""
    return [a._replace(held_ns=max(*a)) if isinstance(a, Held) else a for a in answers]


class Model(Protocol):
    """What the reference and the columns both answer."""

    def advance(self, now_ns: int, horizon_ns: int | None = None) -> None: ...
    def apply(self, change: changes.Change) -> None: ...
    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]: ...
    def held_by_all(self, refs: tuple[PayloadRef, ...]) -> Any: ...
    def pull(self, validator: int, refs: tuple[PayloadRef, ...]) -> None: ...
    def fetch(self, refs: list[PayloadRef], validators: Any, signers: Any) -> None: ...
    def resend(self, closed_by_ns: int) -> None: ...
    def commit(self, refs: tuple[PayloadRef, ...], now_ns: int) -> None: ...
    def take_use(self) -> Any: ...
    def drain(self, final: bool = False) -> DrainedTables: ...
    def counters(self) -> Counters: ...


def run_script(
    model: Model, case: Case, slices_ns: int = 0, ahead: bool = False, thread: bool = False
) -> list[Any]:
    """Run a case; return all that the model answered.

    `slices_ns`: advance in steps of this length; 0: from one entry of the script to the next.
    `ahead`: promise that no fault comes before the next one in the script.
    `thread`: let one solve up to that fault, or to the end of the next second, as the engine does.
    """
    answers: list[Any] = []
    now = 0
    committed: set[PayloadRef] = set()
    lacking: list[PayloadRef] = []
    fault_times = [t for t, what in case.script if not isinstance(what, int)]
    is_lent = case.parameters.metered  # `lend` changes the rates of messages at every boundary.

    def to(target_ns: int) -> None:
        nonlocal now
        later = min((t for t in fault_times if t >= target_ns), default=case.until_ns)
        horizon = later if ahead else None
        while now < target_ns:
            step_ns = min(target_ns, now + slices_ns) if slices_ns else target_ns
            if case.parameters.metered or thread:
                step_ns = min(step_ns, (now // GRID_NS + 1) * GRID_NS)
            if thread and model.now_ns == now and now % GRID_NS == 0 and not is_lent:
                model.solve_ahead(min(later, (now // SECOND_NS + 2) * SECOND_NS))
            now = step_ns
            model.advance(now, horizon)
            if case.parameters.metered and now % GRID_NS == 0:
                answers.append(lend(model, case, now))
            if thread and now % SECOND_NS == 0:
                assert model.counters().conserved()

    for time_ns, what in case.script:
        to(time_ns)
        if isinstance(what, int):
            refs = model.new_refs(what, now)
            answers.append((now, what, refs))
            lacking = pull_lacking(model, [*lacking, *refs], what + 1, now, answers)
            if now % GRID_NS == 0:
                model.resend(now - GRID_NS)
            fresh = tuple(r for r in refs if r not in committed)
            model.commit(fresh, now)
            committed.update(fresh)
        else:
            model.apply(what)
    to(case.until_ns)
    counters = model.counters()
    assert counters.conserved(), counters
    answers.append(counters)
    return answers


def pull_lacking(
    model: Model, refs: list[PayloadRef], puller: int, now_ns: int, answers: list[Any]
) -> list[PayloadRef]:
    """Note when each validator holds each batch, and let one pull; return those that some lack."""
    lacking = []
    for ref in refs:
        # Columns that have run ahead already know of arrivals and losses up to the end of the cell.
        held = [int(ns) if ns <= now_ns else UNDER_WAY for ns in model.held_by_all((ref,))]
        answers += [Held(now_ns, held_ns) for held_ns in held]
        if UNDER_WAY in held:
            lacking.append(ref)
            if now_ns % GRID_NS == 0 and ref.first % 4 == 3:
                asker, signer = np.array([[puller], [ref.last]]) % len(held)
                model.fetch([ref], asker, signer)
            elif now_ns % GRID_NS == 0:
                model.pull(puller % len(held), (ref,), overdue=puller % 3)
    return lacking


def lend(model: Model, case: Case, now_ns: int) -> list[list[int]]:
    """Take the use of links in a cell, and lend by it: less is lent to who used more."""
    taken = np.array(model.take_use())
    used = taken.reshape(-1, *taken.shape[-2:]).sum(axis=0).tolist()
    least_ppm = 200_000
    rates = [
        tuple(
            max(least_ppm, PPM - mix(case.seed, now_ns, node) % 700_000) if bits % 3 else 3 * PPM
            for node, bits in enumerate(way)
        )
        for way in used
    ]
    model.apply(changes.LinkRates(uplink_ppm=rates[0], downlink_ppm=rates[1]))
    return used


def rows(drained: DrainedTables) -> dict[str, Counter[tuple[int, ...]]]:
    """Turn drained columns into multisets of rows, so that order does not matter."""
    return {
        name: Counter(zip(*(column.tolist() for column in table.values()), strict=True))
        for name, table in drained._asdict().items()
    }


WAYS = (
    (0, False, False, 0),
    (100 * MS, True, False, 2),
    (0, True, True, 2),
    (7 * MS + 1, False, False, 2),
)


def compare(case: Case, seen: Counter[str]) -> None:
    """Run a case on the reference, and on the columns in several ways; all must agree."""
    chance = Chance(case.seed, 0)
    reference = Reference(case.parameters, case.network, chance)
    expected = run_script(reference, case)
    seen.update(reference.ledgers.notes)
    tables = rows(reference.drain(final=True))
    for slices_ns, ahead, thread, places in WAYS:
        with pytest.MonkeyPatch.context() as patch:
            if places:
                # So few that they are used again and again.
                patch.setattr("sim.world.agents.copies._FIRST_PLACES", places)
                # Marks are set anew within a case, too.
                patch.setattr("sim.world.agents.parts.timers._HORIZON_S", 1)
            model = AgentModel(case.parameters, case.network, chance)
            answers = run_script(model, case, slices_ns, ahead, thread)
        seen["in_a_thread"] += model._clock._ahead_ns > 0
        if places:
            assert settled(answers) == settled(expected)
        else:
            assert answers == expected
        found = rows(model.drain(final=True))
        for name, table in tables.items():
            assert found[name] == table, name


def compile_kernels() -> None:
    """Run what calls every kernel of the agent model, so that their machine code is kept."""
    for case in fixed_cases():
        run_script(AgentModel(case.parameters, case.network, Chance(case.seed, 0)), case)
