"""The bound on the time that the pacemaker needs to recover from a partition."""

from __future__ import annotations

from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.units import PPM


def healing_ns(parameters: ConsensusParameters, lost_views: int, message_ns: int) -> int:
    """Bound the time from the end of a partition, in which no side had a quorum, to a commit.

    The bound assumes that a quorum is up, and that a message is delivered and processed within
    `message_ns`. Within three timers, all validators pass the view in which they were stuck. One
    timer lets those that are ahead repeat their timeouts, from which the others learn what to
    fetch. The second is that view's own. The third is that of the next view, which fails if some
    validators enter it a timer late. Three consecutive leaders that are up then commit a block.

    `lost_views` counts the views until then whose leader or vote collector is down. If d members
    are down, fewer than a third by number, a rotation loses at most 4 d views: 2 d in one order,
    and as many after a new epoch or a reshuffle meanwhile. Leaders drawn by weight lose
    (1 + a) / a^3 - 2 views on average, where a is the share of the weight that is up, with no upper
    bound.
    """
    interval = parameters.min_block_interval_ns
    grows = parameters.timer_backoff_ppm > PPM
    longest = (parameters.timer_max_ns if grows else parameters.timer_base_ns) + interval
    return (3 + lost_views) * (longest + message_ns) + 3 * (2 * message_ns + interval)
