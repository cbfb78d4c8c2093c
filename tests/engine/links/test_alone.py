"""A limited copy that has its lane to itself takes a shortcut, which must change nothing."""

from __future__ import annotations

import random

import pytest

from sim.compiled.arrays import IS_PACKED
from sim.engine.events.loop import Loop
from sim.engine.links.downlinks import Downlink
from sim.engine.links.lanes import Lane
from sim.engine.links.transfers import CallbackTransfer, Delivery, Transfer

RATE = 8 * 10**9
"""A byte takes a nanosecond, so that many events fall on the same instant."""


class Traffic:
    """Random uses of an uplink and a downlink, and all that can be seen of them, in its order."""

    def __init__(self, seed):
        self.rng = random.Random(seed)
        loop = Loop()
        self.queue = loop.queue
        self.uplink = Lane(self.queue, RATE)
        self.uplink.flow_bits_per_s = self.rng.choice([RATE // 2, RATE // 3])
        self.downlink = Downlink(self.queue, RATE)
        self.senders = [Lane(self.queue, RATE // each) for each in (1, 2, 3)]
        self.seen = []
        uses = [self.send] * 4 + [self.announce] * 4 + [self.pad, self.read, self.mark]
        for number in range(150):
            use = self.rng.choice(uses if number % 25 else [self.throttle, self.crash])
            self.queue.at(self.rng.randrange(0, 4_000, 4), use, number)
        self.queue.at(10**6, self.read, -1)
        loop.run()

    def size(self):
        return self.rng.choice([0, 4, 8, 20, 60])

    def send(self, number):
        transfer = CallbackTransfer(self.size(), self.rng.randrange(2), self.ended, number)
        self.uplink.submit(transfer, self.queue.now_ns + self.rng.choice([0, 0, 4, 8]))

    def pad(self, _):
        self.uplink.submit(Transfer(self.size(), [self.rng.randrange(2)]), 0)

    def ended(self, number, has_passed):
        self.seen.append((self.queue.now_ns, number, has_passed))
        if has_passed and number % 5 == 0:
            self.send(number + 1001)

    def announce(self, number):
        sender = self.rng.randrange(3)
        delivery = Delivery(self.size(), sender, self.ended, number)
        delivery.follow(Transfer(0, []), self.senders[sender])
        self.downlink.announce(delivery)
        last_bit_ns = self.queue.now_ns + self.rng.choice([8, 40, 200])
        self.queue.at(last_bit_ns, lambda _: self.downlink.complete(delivery, 0))

    def throttle(self, _):
        lane = self.rng.choice([self.uplink, self.downlink, self.senders[1]])
        rate = RATE // self.rng.choice([1, 2, 4])
        lane.set_rate(rate, self.rng.choice([rate, RATE]))
        self.downlink.review_limits()

    def crash(self, _):
        self.rng.choice([self.uplink, self.downlink]).clear("down")

    def mark(self, number):
        """Note the order of the lanes' events among others of their instant."""
        self.queue.at(self.queue.now_ns + 8, self.seen.append, number)

    def read(self, _):
        now_ns = self.queue.now_ns
        for lane in (self.uplink, self.downlink):
            self.seen.append((lane.busy_until(now_ns), lane.passed_bytes(now_ns), lane.served))
            self.seen.append((lane.wait_ns, lane.backlog_ns(now_ns), lane.next_end_ns()))


@pytest.mark.integration
@pytest.mark.skipif(IS_PACKED, reason="the methods of compiled classes cannot be replaced")
def test_the_shortcut_changes_no_time_no_order_and_no_sum(monkeypatch):
    seeds = range(40)
    held = []
    hold = Lane._hold_limited
    monkeypatch.setattr(Lane, "_hold_limited", lambda *both: held.append(hold(*both)))
    with_shortcut = [Traffic(seed).seen for seed in seeds]
    assert len(held) > 10 * len(seeds)
    monkeypatch.setattr(Lane, "_needs_no_shares", lambda *_: False)
    for seed in seeds:
        assert Traffic(seed).seen == with_shortcut[seed]
