"""Send messages over pairs of lanes, and work out what max-min fairness would give exactly."""

from __future__ import annotations

from fractions import Fraction
from typing import NamedTuple

from sim.engine.events.loop import Loop
from sim.engine.links.downlinks import AFTER_ARRIVALS, Downlink
from sim.engine.links.lanes import Lane
from sim.engine.links.transfers import Delivery, Sending


class Flow(NamedTuple):
    sender: int
    to: int
    size_bytes: int
    start_ns: int = 0


def received_ns(flows, rates, delay_ns=0, changes=()):
    """Return when each message has been received. A change is (time, node, new rate)."""
    env = Loop()
    uplinks = [Lane(env.queue, rate) for rate in rates]
    downlinks = [Downlink(env.queue, rate) for rate in rates]
    ends = [None] * len(flows)

    def note(place, _has_passed):
        ends[place] = env.now

    def send(place):
        flow = flows[place]
        downlink = downlinks[flow.to]
        delivery = Delivery(flow.size_bytes, flow.sender, note, place)

        def leave(sending, is_whole):
            first_bit_ns = sending.started_ns + delay_ns
            if is_whole:
                env.at(env.now + delay_ns, lambda _: downlink.complete(delivery, first_bit_ns))
            else:
                delivery.follow(sending, uplinks[flow.sender])
                env.at(first_bit_ns, downlink.announce, delivery, AFTER_ARRIVALS)

        uplink = uplinks[flow.sender]
        uplink.submit(Sending(flow.size_bytes, flow.to, (uplink, downlink), leave), 0)

    def change(to):
        _, node, rate = to
        uplinks[node].set_rate(rate, rate)
        downlinks[node].set_rate(rate, rate)
        for lane in (*uplinks, *downlinks):
            lane.review_limits()

    for place, flow in enumerate(flows):
        env.at(flow.start_ns, send, place)
    for each in changes:
        env.at(each[0], change, each)
    env.run()
    return ends


def max_min_ns(flows, rates):
    """Return the exact ends if the first message of each connection shares both links fairly."""
    left = [Fraction(8 * 10**9 * flow.size_bytes) for flow in flows]
    order = sorted(range(len(flows)), key=lambda place: flows[place].start_ns)
    ends = {}
    now = Fraction(0)
    while len(ends) < len(flows):
        firsts = {}
        for place in order:
            if place not in ends and flows[place].start_ns <= now:
                firsts.setdefault(flows[place][:2], place)
        rate = _fair_rates({place: pair for pair, place in firsts.items()}, rates)
        starts = [flow.start_ns - now for flow in flows if flow.start_ns > now]
        step = min([left[place] / rate[place] for place in rate] + starts)
        now += step
        for place in rate:
            left[place] -= step * rate[place]
            if not left[place]:
                ends[place] = now
    return [float(ends[place]) for place in range(len(flows))]


def _fair_rates(pairs, rates):
    """Fill all connections evenly, and freeze those of the link that is full first."""
    links = {place: (("up", pair[0]), ("down", pair[1])) for place, pair in pairs.items()}
    room = {link: Fraction(rates[link[1]]) for both in links.values() for link in both}
    found = {}
    while len(found) < len(links):
        users = {link: [p for p in links if p not in found and link in links[p]] for link in room}
        share, full = min((room[link] / len(own), link) for link, own in users.items() if own)
        for place in users[full]:
            found[place] = share
            for link in links[place]:
                room[link] -= share
    return found
