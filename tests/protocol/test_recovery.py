"""A validator restarts at any step of a run, also with another down for good: the chain lives on.

What must survive is one record, written before what it binds leaves. The run holds all that can be
lost: votes, timeouts, timeout certificates that only one validator has, epochs, payload.
"""

from __future__ import annotations

import pytest

from sim.protocol.effects import Persist, RequestBlocks, ViewChanged
from sim.protocol.messages import BlocksResponse, Message
from sim.protocol.types import PayloadRef
from tests.protocol.harness import MS, Network, rules, settings

RESTARTED, DEAD = 0, 3
CUT_MS = (500, 2_400)
"""Nobody hears the validator that restarts: it collects timeouts, and nobody has what it makes."""


def world(*, dead: bool) -> Network:
    def link(sender: int, receiver: int, message: Message, now_ns: int) -> int | None:
        if sender == RESTARTED and CUT_MS[0] * MS <= now_ns < CUT_MS[1] * MS:
            return None
        return 20 * MS + 7 * MS * ((3 * sender + receiver) % 4)

    chosen = settings(timer_base_ns=300 * MS, timer_max_ns=600 * MS, leader="round_robin")
    network = Network(4, parameters=chosen, ledger=rules(epoch_blocks=8), link=link)
    network.offered = [(100 * MS * i, PayloadRef(i % 4, i // 4, i // 4, 9)) for i in range(40)]
    if dead:
        network.down.add(DEAD)
    return network.start([i for i in range(4) if i != DEAD or not dead])


def steps(*, dead: bool) -> int:
    """Return how many events the validator takes until the cut is over, restarts left out."""
    network, taken = world(dead=dead), [0]
    handle = network.handle

    def counted(node: int, event: object) -> None:
        taken[0] += node == RESTARTED
        handle(node, event)  # type: ignore[arg-type]

    network.handle = counted  # type: ignore[method-assign]
    network.run((CUT_MS[1] + 300) * MS)
    reasons = {change.reason for change in network.seen(ViewChanged, RESTARTED)}
    assert reasons >= {"certificate", "timeout", "epoch"}, "the run has what can be lost"
    return taken[0]


def restart_at(step: int, *, dead: bool) -> Network:
    """Restart the validator right after its `step`-th event."""
    network, left = world(dead=dead), [step]
    handle = network.handle

    def counted(node: int, event: object) -> None:
        handle(node, event)  # type: ignore[arg-type]
        if node == RESTARTED:
            left[0] -= 1
            if left[0] == 0:
                network.crash(RESTARTED)
                network.restart(RESTARTED)

    network.handle = counted  # type: ignore[method-assign]
    return network.run((CUT_MS[1] + 300) * MS)


def check(step: int, *, dead: bool) -> None:
    network = restart_at(step, dead=dead)
    alive = [i for i in range(4) if i != DEAD or not dead]
    before = max(network.heights(alive))
    network.run(network.now_ns + 5_000 * MS, stop=lambda: min(network.heights(alive)) > before + 2)
    assert min(network.heights(alive)) > before + 2, f"the chain stands still after step {step}"
    assert network.conflicts() == []
    assert network.accused() == {}


@pytest.mark.integration
@pytest.mark.parametrize("dead", [False, True], ids=["all up", "another one dead"])
def test_a_restart_at_any_step_stops_nothing(dead: bool) -> None:
    for step in range(1, steps(dead=dead)):
        check(step, dead=dead)


def test_what_binds_a_validator_is_on_disk_before_it_leaves() -> None:
    """Each own signed statement comes after a record that holds it."""
    network = world(dead=True)
    execute = network.execute
    seen = [0]

    def ordered(node: int, effect: object) -> None:
        execute(node, effect)  # type: ignore[arg-type]
        state = network.persisted.get(node)
        if isinstance(effect, Persist):
            assert effect.state is state
        message = getattr(effect, "message", None)
        vote, timeout = getattr(message, "vote", None), getattr(message, "timeout", None)
        if vote is not None and vote.voter == node:
            assert state is not None
            assert (state.epoch, state.last_voted_view) >= (vote.epoch, vote.view)
            seen[0] += 1
        if timeout is not None and timeout.signer == node:
            assert state is not None
            assert state.last_timeout == timeout
            seen[0] += 1

    network.execute = ordered  # type: ignore[method-assign]
    network.run(3_000 * MS)
    assert seen[0] > 40


def test_duplicated_answers_do_not_multiply_the_questions() -> None:
    questions = []

    def twice(network, node, effects):
        questions.extend(e for e in effects if isinstance(e, RequestBlocks))
        return effects + [e for e in effects if isinstance(e[-1], BlocksResponse)]

    network = Network(4, parameters=settings(sync_blocks=2), ledger=rules(epoch_blocks=1_000))
    network.start().run(100 * MS).crash(3)
    network.run(60_000 * MS, stop=lambda: network.heights()[0] >= 20)
    network.minds = dict.fromkeys(range(4), twice)
    network.restart(3)
    network.run(network.now_ns + 3_000 * MS)
    assert network.heights()[3] > 20
    assert len(questions) < 30
