"""The order of events and the draws of votes do not depend on the short cuts taken for them."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sim.engine.loop import Loop
from sim.world.chance import MASK, as_word, mix, mix_word


@pytest.mark.parametrize("step_ns", [1, 700, 100_000])
def test_a_crowded_queue_keeps_time_priority_and_turn(step_ns):
    loop, chance, planned, ran = Loop(), random.Random(step_ns), [], []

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
    assert step_ns == 1 or len(loop.queue._keys) < 1_500
    loop.run_before(10**12)
    assert ran == sorted(planned)


@given(st.integers(0, MASK), st.integers(0, 1 << 62), st.integers(0, 1 << 62))
def test_a_hash_in_machine_words_has_the_same_bits(key, a, b):
    assert mix_word(as_word(key), a, b) & MASK == mix(key, a, b)
