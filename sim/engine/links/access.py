"""One direction of a validator's link, divided into a lane for consensus and one for agents."""

from __future__ import annotations

from sim.engine.events.event_queue import EventQueue
from sim.engine.links.downlinks import Downlink
from sim.engine.links.lanes import Lane
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.sections.chain import NetworkSettings


class AccessLink:
    """The rate of one direction, and its division. `lanes` is `isolated` or `shared`.

    An isolated lane has only its reserved share. A shared one also has what the other left unused
    in the last time step; see `lending`.
    """

    def __init__(
        self, consensus: Lane, agents: Lane, bits_per_s: int, network: NetworkSettings
    ) -> None:
        self.consensus = consensus
        self.agents = agents
        self.bits_per_s = bits_per_s
        self.consensus_share_ppm = network.consensus_share_ppm
        self.lanes: str = network.lanes
        self._queue = consensus.queue
        self._used_bits_per_s = (bits_per_s, bits_per_s)
        """What the two lanes are taken to use. At first they lend nothing."""
        self._rate_since_ns = 0
        self._earlier_bytes = 0
        """When the rate was last set, and how much the link could have carried until then."""
        self._set_lane_rates()

    def capacity_bytes(self, now_ns: int) -> int:
        """Return how much the link could have carried from the start of the run until `now_ns`."""
        since_ns = now_ns - self._rate_since_ns
        return self._earlier_bytes + since_ns * self.bits_per_s // (8 * SECOND_NS)

    def set_rate(self, bits_per_s: int) -> None:
        """Change the link's rate, to start or end a throttle. Both lanes keep their shares."""
        now = self._queue.now_ns
        self._earlier_bytes = self.capacity_bytes(now)
        self._rate_since_ns = now
        self.bits_per_s = bits_per_s
        self._set_lane_rates()

    def lend(self, consensus_bits_per_s: int, agents_bits_per_s: int) -> None:
        """Lend each lane the other's unused bandwidth, given the rates that the two lanes use."""
        self._used_bits_per_s = (consensus_bits_per_s, agents_bits_per_s)
        self._set_lane_rates()

    def review_limits(self) -> None:
        """Adapt the running transfers to a change of the links at their other ends."""
        self.consensus.review_limits()
        self.agents.review_limits()

    def limit_flows(self, bits_per_s: list[int], default: int) -> None:
        """Set the rate limit of each connection in both lanes. A rate of 0 means `default`."""
        limits = [rate or default for rate in bits_per_s]
        self.consensus.flow_limits = self.agents.flow_limits = limits

    def _set_lane_rates(self) -> None:
        """Give each lane its reserved rate, plus the other's unused rate if they are shared."""
        whole = self.bits_per_s
        reserve = max(1, whole * self.consensus_share_ppm // PPM)
        rest = max(1, whole - reserve)
        if self.lanes == "shared":
            consensus_used, agents_used = self._used_bits_per_s
            _set_rate(self.consensus, reserve + max(0, rest - agents_used), whole)
            _set_rate(self.agents, rest + max(0, reserve - consensus_used), whole)
        else:
            _set_rate(self.consensus, reserve, reserve)
            _set_rate(self.agents, rest, rest)


def _set_rate(lane: Lane, bits_per_s: int, top_bits_per_s: int) -> None:
    if (bits_per_s, top_bits_per_s) != (lane.bits_per_s, lane.top_bits_per_s):
        lane.set_rate(bits_per_s, top_bits_per_s)


def links_of(
    queue: EventQueue, bits_per_s: int, network: NetworkSettings
) -> tuple[AccessLink, AccessLink]:
    """Return the uplink and the downlink of a machine with some bandwidth."""
    sending = (Lane(queue, bits_per_s), Lane(queue, bits_per_s))
    for lane in sending:
        lane.is_in_turn = network.sending in ("in_turn", "by_stake")
        lane.flow_bits_per_s = network.flow_limit_bits_per_s
        lane.has_windows = network.connections is not None and network.connections.has_windows
    receiving = (Downlink(queue, bits_per_s), Downlink(queue, bits_per_s))
    return AccessLink(*sending, bits_per_s, network), AccessLink(*receiving, bits_per_s, network)


def downlink_of(lane: Lane) -> Downlink:
    """Return a lane of a downlink with its own type."""
    assert isinstance(lane, Downlink)
    return lane
