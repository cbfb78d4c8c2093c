"""Draw the time, sender, size and destination of each arrival in a time step.

Every value is a keyed hash of the step and of the arrival's index in it.

A draft is a stream of candidate arrivals of one kind. Thinning discards some candidates at random,
to get a rate that varies by time or region.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM
from sim.world.agents.kinds import GRID_NS, LOOKUP_CAPABILITY, LOOKUP_ID, MESSAGE
from sim.world.chance import I64
from sim.world.kernels.compiler import by_address
from sim.world.kernels.shared import (
    BLOCK,
    choose,
    compiled,
    inlined,
    mix64,
    modulo64,
    noinline,
    prefetch,
    scaled64,
    subroutine,
)

TIME, SOURCE, SIZE, THIN, PLACE, PEER, ALIAS = range(7)
"""The purposes of an arrival's draws. The hash's second word is index x PURPOSES + purpose."""
PURPOSES = 8
LOW = 0xFFFFFFFF
ALIAS_MASK = (1 << 31) - 1

KIND, FIRST, THINNED, LEAST_BYTES, SIZES, POPULARITY, WHERE = range(7)
"""The columns of `Drafts.plans`. FIRST is the first sender's rank in registration order. POPULARITY
is a row of `PopulationArrays.popular`, or -1. From WHERE on follows the `where` argument of
`draw_targets`."""
ALL_STAY, BY_TIME, BY_REGION = range(3)
"""How arrivals are thinned."""


@by_address
class PopulationArrays(NamedTuple):
    """The population data for drawing arrivals. A permutation is (factor, inverse, offset)."""

    starts: I64
    """The first agent of each region, followed by the number of agents."""
    registration: I64
    mates: I64
    ranks: I64
    popular: I64
    """Alias tables of popularity, indexed by [table, agent]."""
    capabilities: int
    digit_bits: int
    """The digit width of the radix sort: half the bits of an agent's number."""
    digits: NDArray[np.int32]
    """Scratch space for the counters of the radix sort."""
    room: I64
    """Scratch space of shape [5, BLOCK] for the draws of one chunk."""


@by_address
class Drafts(NamedTuple):
    """The streams of arrivals to draw in each time step, with one row per stream (draft)."""

    keys: Any
    plans: I64
    rates: NDArray[np.float64]
    """For drafts thinned BY_REGION: each region's rate, followed by the rate of candidates."""
    regions: NDArray[np.bool_]
    """Whether senders are kept, by [draft, region]."""


@inlined
def draw_of(key: Any, step: int, i: int, purpose: int) -> Any:
    """Draw 64 bits for arrival `i` of a time step."""
    return mix64(key, step, i * PURPOSES + purpose)


@compiled
def draw_times(key: Any, step: int, times: Any) -> None:
    """Fill `times` with uniform random times within the time step (start, end]."""
    start = step * GRID_NS + 1
    for i in range(len(times)):
        times[i] = start + scaled64(draw_of(key, step, i, TIME), GRID_NS)


@compiled
def draw_uniform(key: Any, step: int, purpose: int, first: int, width: int, out: Any) -> None:
    """Fill `out` with uniform integers in [first, first + width)."""
    for i in range(len(out)):
        out[i] = first + scaled64(draw_of(key, step, i, purpose), width)


@compiled
def draw_step(
    population: Any, drafts: Any, most: Any, staying: Any, step: int, columns: Any
) -> int:
    """Draw a time step's arrivals of all streams (drafts) into `columns`; return how many.

    `most` is the number of candidates per draft. For drafts thinned BY_TIME, `staying` says which
    candidates are kept. All drafts are drawn in one call, because a thread must wait for the GIL
    after every call.
    """
    size = drawn = 0
    for draft in range(len(drafts.keys)):
        key = drafts.keys[draft]
        plan = drafts.plans[draft]
        end = size + most[draft]
        if end > size:
            times = columns.time_ns[size:end]
            source = columns.source[size:end]
            draw_times(key, step, times)
            draw_senders(population, key, step, plan[FIRST], source, columns.target[size:end])
            stays = staying[drawn : drawn + most[draft]]
            if plan[THINNED] == BY_REGION:
                thin_by_region(population.starts, drafts.rates[draft], key, step, source, stays)
            if plan[THINNED] != ALL_STAY:
                end = size + retain(times, source, stays)
            draw_contents(population, plan, key, step, columns, size, end)
            size = retain_regions(population.starts, drafts.regions[draft], columns, size, end)
        drawn += most[draft]
    return int(size)


@subroutine
def draw_senders(population: Any, key: Any, step: int, first: int, source: Any, room: Any) -> None:
    """Draw senders into `source` and sort them, which improves memory locality.

    Times are drawn independently, so sorting does not change the distribution of (time, sender).
    """
    agents = population.starts[len(population.starts) - 1]
    draw_uniform(key, step, SOURCE, first, agents - first, source)
    order_by_digit(source, 0, population.digits, room)
    order_by_digit(room, population.digit_bits, population.digits, source)
    if first:
        for i in range(len(source)):
            source[i] = unpermute(population.registration, source[i], agents)


@subroutine
def order_by_digit(values: Any, shift: int, counts: Any, out: Any) -> None:
    """Make one pass of a radix sort, with `len(counts)` values per digit."""
    mask = len(counts) - 1
    place = 0
    counts[:] = 0
    for i in range(len(values)):
        prefetch(out, i)
        counts[(values[i] >> shift) & mask] += 1
    for digit in range(len(counts)):
        with_digit = counts[digit]
        counts[digit] = place
        place += with_digit
    for i in range(len(values)):
        value = values[i]
        digit = (value >> shift) & mask
        place = counts[digit]
        out[place] = value
        counts[digit] = place + 1


@inlined
def region_of(starts: Any, agent: int, near: int) -> int:
    """Return an agent's region by searching from region `near`, which is fast for sorted agents."""
    while agent >= starts[near + 1]:
        near += 1
    while agent < starts[near]:
        near -= 1
    return near


@subroutine
def thin_by_region(starts: Any, rates: Any, key: Any, step: int, source: Any, stays: Any) -> None:
    """Draw which candidates are kept, according to the rate of each sender's region."""
    region = 0
    rate_per_ppm = rates[len(rates) - 1] / PPM
    for i in range(len(source)):
        region = region_of(starts, source[i], region)
        stays[i] = scaled64(draw_of(key, step, i, THIN), PPM) * rate_per_ppm < rates[region]


@subroutine
def retain(times: Any, source: Any, stays: Any) -> int:
    """Move the candidates that are kept to the front, and return their number."""
    count = 0
    for i in range(len(stays)):
        times[count] = times[i]
        source[count] = source[i]
        count += stays[i]
    return count


@subroutine
def retain_regions(starts: Any, regions: Any, columns: Any, low: int, high: int) -> int:
    """Keep those arrivals in [low, high) whose senders are in `regions`; return the new end."""
    chosen = 0
    for region in range(len(regions)):
        chosen += regions[region]
    if chosen == len(regions):
        return high
    end = low
    region = 0
    for i in range(low, high):
        region = region_of(starts, columns.source[i], region)
        columns.time_ns[end] = columns.time_ns[i]
        columns.size_bytes[end] = columns.size_bytes[i]
        columns.source[end] = columns.source[i]
        columns.target[end] = columns.target[i]
        end += regions[region]
    return end


@subroutine
def draw_contents(
    population: Any, plan: Any, key: Any, step: int, columns: Any, low: int, high: int
) -> None:
    """Fill in kind, size and target of the arrivals [low, high)."""
    kind = plan[KIND]
    target = columns.target[low:high]
    columns.kind[low:high] = kind
    draw_uniform(key, step, SIZE, plan[LEAST_BYTES], plan[SIZES], columns.size_bytes[low:high])
    if kind == MESSAGE or kind == LOOKUP_ID:
        popular = population.popular[plan[POPULARITY]] if plan[POPULARITY] >= 0 else plan[:0]
        draw_targets(population, key, step, columns.source[low:high], plan[WHERE:], popular, target)
    elif kind == LOOKUP_CAPABILITY:
        draw_uniform(key, step, PEER, 0, population.capabilities, target)
    else:
        target[:] = -1


@subroutine
def draw_targets(
    population: Any, key: Any, step: int, source: Any, where: Any, popular: Any, target: Any
) -> None:
    """Draw a `target` for each `source`. An agent that draws itself gets the next agent instead.

    `where` is (locality in ppm, community share in ppm, community size). `popular` is the alias
    table of popularity, or empty for uniform destinations.
    """
    bits = population.room[0]
    places = population.room[1]
    peers = population.room[2]
    agents = population.starts[len(population.starts) - 1]
    region = 0
    for low in range(0, len(source), BLOCK):
        size = min(BLOCK, len(source) - low)
        distant = 0
        senders = source[low : low + size]
        receivers = target[low : low + size]
        for j in range(size):
            bits[j] = np.int64(draw_of(key, step, low + j, PEER))
            places[j] = scaled64(draw_of(key, step, low + j, PLACE), PPM) >= where[0]
        for j in range(size):
            far = places[j]
            places[distant] = j
            distant += far
        for k in range(distant):
            peers[k] = scaled64(np.uint64(bits[places[k]]), agents)
            prefetch(popular, peers[k])
        region = draw_near(population.starts, region, senders, bits, receivers)
        if len(popular) > 0:
            apply_popularity(population, popular, distant)
        for k in range(distant):
            receivers[places[k]] = peers[k]
        for j in places[: distant if where[1] > 0 else 0]:
            if scaled64(draw_of(key, step, low + j, ALIAS), PPM) < where[1]:
                receivers[j] = draw_mate(
                    population.mates, senders[j], np.uint64(bits[j]), where[2], agents
                )
        for j in range(size):
            other = receivers[j] + (receivers[j] == senders[j])
            receivers[j] = choose(other == agents, 0, other)


@inlined
def draw_near(starts: Any, region: int, senders: Any, bits: Any, receivers: Any) -> int:
    """Draw receivers in the senders' own regions.

    `region` is where the search for the first sender's region starts. Returns the last region.
    """
    first = 0
    while first < len(senders):
        region = region_of(starts, senders[first], region)
        end = first
        start = starts[region]
        width = starts[region + 1] - starts[region]
        while end < len(senders) and start <= senders[end] < start + width:
            end += 1
        for j in range(first, end):
            receivers[j] = start + scaled64(np.uint64(bits[j]), width)
        first = end
    return region


@noinline
def apply_popularity(population: Any, popular: Any, count: int) -> None:
    """Map the uniform destinations of a chunk's non-local messages through an alias table."""
    bits = population.room[0]
    places = population.room[1]
    peers = population.room[2]
    columns = population.room[3]
    tosses = population.room[4]
    agents = len(popular)
    ranks = (population.ranks[0], population.ranks[1], population.ranks[2])
    for k in range(count):
        columns[k] = popular[peers[k]]
        tosses[k] = bits[places[k]]
    for k in range(count):
        # The low 32 bits have not been used yet, so they serve as the alias coin.
        aliased = tosses[k] & LOW >= columns[k] >> 31
        peers[k] = unpermute(ranks, choose(aliased, columns[k] & ALIAS_MASK, peers[k]), agents)


@inlined
def unpermute(permutation: Any, value: int, modulus: int) -> int:
    """Invert an affine permutation of 0 .. modulus - 1. Its offset must be below `modulus`."""
    moved = value - permutation[2]
    if moved < 0:
        moved += modulus
    product = moved * permutation[1]
    if modulus >= 1 << 26:
        return modulo64(product, modulus)
    # Below 2**52 the floating-point quotient is off by at most one, which is corrected here. It is
    # much cheaper than an integer division.
    left = product - np.int64(np.float64(product) * (1.0 / np.float64(modulus))) * modulus
    if left < 0:
        return left + modulus
    return left - modulus if left >= modulus else left


@inlined
def draw_mate(mates: Any, me: int, bits: Any, members: int, agents: int) -> int:
    """Draw a destination from the community of agent `me`."""
    mine = (me * mates[0] + mates[2]) % agents
    first = mine - mine % members
    return int(unpermute(mates, first + scaled64(bits, min(members, agents - first)), agents))


@compiled
def alias_columns(scaled: Any, threshold: Any, alias: Any, small: Any, large: Any) -> None:
    """Fill Vose's alias table from `scaled`, the probabilities times n, which is overwritten.

    `small` and `large` are scratch space for n numbers each.
    """
    n = len(scaled)
    smalls = 0
    larges = 0
    for i in range(n):
        if scaled[i] < 1.0:
            small[smalls] = i
            smalls += 1
        else:
            large[larges] = i
            larges += 1
    while smalls > 0 and larges > 0:
        smalls -= 1
        low = small[smalls]
        high = large[larges - 1]
        threshold[low] = np.int64(scaled[low] * 4294967296.0)
        alias[low] = high
        scaled[high] -= 1.0 - scaled[low]
        if scaled[high] < 1.0:
            larges -= 1
            small[smalls] = high
            smalls += 1
    for i in range(larges):
        threshold[large[i]] = 4294967296
        alias[large[i]] = large[i]
    for i in range(smalls):
        threshold[small[i]] = 4294967296
        alias[small[i]] = small[i]


def alias_table(probabilities: NDArray[np.float64]) -> I64:
    """Build an alias table whose entries are threshold << 31 | alias.

    To sample, draw a column i uniformly. Take i if 32 random bits are below its threshold, and its
    alias otherwise. There must be fewer than 2**31 columns. Source: M. Vose, "A linear algorithm
    for generating random numbers with a given distribution", IEEE Trans. Software Eng. 17(9), 1991.
    """
    count = len(probabilities)
    threshold = np.empty(count, dtype=np.int64)
    alias, small, large = np.empty((3, count), dtype=np.int32)
    alias_columns(probabilities * count, threshold, alias, small, large)
    return (threshold << 31) | alias
