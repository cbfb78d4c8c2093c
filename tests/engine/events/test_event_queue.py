"""The order of events and the draws of votes do not depend on the short cuts taken for them."""

import random

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from sim.compiled.arrays import IS_PACKED
from sim.engine.events.compiled_loop import CompiledLoop
from sim.engine.events.compiled_queue import NativeCall
from sim.engine.events.loop import SimPyLoop
from sim.engine.events.simpy_queue import EngineCall
from sim.engine.transport import draws
from sim.world.chance import MASK, Chance, as_i64, mix, mix_i64
from sim.world.crypto.costs import known_costs
from sim.world.network.tables import uniform_tables


@pytest.mark.integration
@pytest.mark.parametrize("kind", [SimPyLoop, CompiledLoop])
@pytest.mark.parametrize("step_ns", [1, 700, 100_000])
def test_a_crowded_queue_keeps_time_priority_and_turn(step_ns, kind):
    loop = kind()
    chance = random.Random(step_ns)
    planned = []
    ran = []

    def plan():
        event = loop.now + step_ns * chance.randint(1, 3000), chance.randint(0, 2), len(planned)
        planned.append(event)
        loop.at(event[0], run, event, event[1])

    def run(event):
        ran.append((loop.now, *event[1:]))
        if len(planned) < 15_000:
            plan()

    for _ in range(5_000):
        plan()
    if kind is CompiledLoop:
        assert step_ns == 1 or loop.queue._heap.size < 1_500
    loop.run_before(10**12)
    assert ran == sorted(planned)


@pytest.mark.parametrize(("kind", "call"), [(SimPyLoop, EngineCall), (CompiledLoop, NativeCall)])
def test_an_event_keeps_its_place_outside_the_queue(kind, call):
    loop, ran = kind(), []
    queue = loop.queue

    def look(name):
        ran.append((name, queue.has_passed(5, turn)))

    loop.at(5, look, "before")
    turn = queue.take_turn()
    loop.at(5, lambda _: loop.at(5, look, "urgent, but after", 0))
    loop.at(3, lambda _: queue.insert(5, turn, call(look, "itself")))
    loop.at(1 << 70, look, "never")
    loop.run_before(10)
    assert ran == [("before", False), ("itself", True), ("urgent, but after", True)]


@given(st.integers(0, MASK), st.integers(0, 1 << 62), st.integers(0, 1 << 62))
def test_a_hash_in_machine_words_has_the_same_bits(key, a, b):
    assert mix_i64(as_i64(key), a, b) & MASK == mix(key, a, b)


def sender():
    tables = uniform_tables(["here", "there"], delay_ns=10**7, deviation_ns=10**6)
    costs = known_costs()["pycryptodome"]
    return draws.SenderDraws(3, np.arange(30) % 2, tables, costs, Chance(5, 0)), costs


def test_signing_takes_what_the_cost_model_draws():
    (drawn, costs), key = sender(), Chance(5, 0).key("validators/sign")
    assert all(drawn.signing_ns(n) == costs.sign_ns(mix(key, 3, n)) for n in range(2000))


@pytest.mark.skipif(not IS_PACKED, reason="only compiled code orders receivers by a loop")
def test_receivers_are_ordered_alike_by_a_loop_and_by_numpy():
    drawn, _ = sender()
    assert all(drawn.order(number) == drawn.sample_broadcast(number)[0] for number in range(20))


def test_copies_are_drawn_alike_one_by_one_and_together():
    drawn, _ = sender()
    receivers, *together = drawn.sample_broadcast(6)
    assert sorted(receivers) == [to for to in range(30) if to != 3]
    alone = [drawn.sample_copy(to, 1, to % 2, 7, True) for to in receivers]
    assert list(zip(*together, strict=True)) == alone
