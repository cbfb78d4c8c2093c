"""Drive single components of the simulator, and compare them with closed forms.

The components are queues (stations), the block tree, link delays and the registry. Each function
takes seconds, is deterministic, and returns the frame of `rows`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations
from math import sqrt
from typing import Any

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.engine.events.loop import Loop
from sim.engine.links.lanes import Lane
from sim.engine.links.transfers import CallbackTransfer
from sim.protocol.fork_detector import BlockTree
from sim.protocol.gate import VerifiedBlock, VerifiedQC, genesis
from sim.protocol.types import QC, Block
from sim.world.chance import I64, Chance, mix_array
from sim.world.network.paths import FIRST_EDITION
from sim.world.network.regions import round_trip
from sim.world.network.stations import Cpu, serialisation_ns
from sim.world.network.tables import build_tables
from sim.world.registry.limits import RegistrationBuckets, RegistrationMeter, TokenBucket
from sim.world.registry.placement import shards_of
from tests.paper.theory import closed_forms
from tests.paper.theory.rows import ComparedValue, frame
from tests.world.network.rtt_table import matrix_regions
from tests.world.registry.kernel_loops import admit_many, quorum_waits_ns

SEED = 1
UTILISATIONS = (0.3, 0.5, 0.7, 0.8, 0.9)
WORKERS = (1, 3, 8)
CUSTOMERS = 200_000
BATCHES = 40
"""Consecutive waits are split into this many batches, whose means are nearly independent."""
SERVICE_NS = 1_000_000
SIGNATURE_BYTES = 4_627
LANE_BITS_PER_S = 10**9
CATCH_UPS = ((0.1, 1), (0.1, 2), (0.2, 1), (0.2, 3), (0.3, 2), (0.3, 5), (0.3, 10))
"""Pairs of the attacker's share and the number of confirmations. Nakamoto's table has (0.1, 1),
(0.1, 2), (0.3, 5) and (0.3, 10)."""
TRIALS = 1_000
_HOPELESS = 1e-5
"""A race is given up when the attacker's chance of drawing level is below this."""


# -- stations -----------------------------------------------------------------------------------


def stations(customers: int = CUSTOMERS) -> pl.DataFrame:
    """Measure mean waits at CPUs (M/M/c) and links (M/D/1), in units of the service time."""
    return frame(_station_rows(customers))


def _station_rows(customers: int) -> Iterator[ComparedValue]:
    """Compare the waits at CPUs and links with those of M/M/c and M/D/1 queues."""
    for place, utilisation in enumerate(UTILISATIONS):
        for workers in WORKERS:
            rng = Chance(SEED, workers).stream(f"validation/m_m_c/{place}")
            gaps = rng.exponential(SERVICE_NS / (workers * utilisation), customers)
            services = np.maximum(rng.exponential(SERVICE_NS, customers), 1).astype(np.int64)
            arrivals = np.cumsum(gaps).astype(np.int64)
            ends = _finish_times(arrivals, services.tolist(), Cpu(workers).serve)
            waits = (ends - arrivals - services) / SERVICE_NS
            expected = closed_forms.wait_m_m_c(workers, utilisation)
            yield _compare_wait(f"M/M/{workers}", utilisation, expected, waits)
        service_ns = serialisation_ns(SIGNATURE_BYTES, LANE_BITS_PER_S)
        rng = Chance(SEED, 0).stream(f"validation/m_d_1/{place}")
        gaps = rng.exponential(service_ns / utilisation, customers)
        arrivals = np.cumsum(gaps).astype(np.int64)
        ends = _departure_times(arrivals, SIGNATURE_BYTES)
        waits = (ends - arrivals - service_ns) / service_ns
        yield _compare_wait("M/D/1", utilisation, closed_forms.wait_m_d_1(utilisation), waits)


def _departure_times(arrivals: I64, size_bytes: int) -> I64:
    """Send equal messages on one connection of a lane; return the time at which each has left."""
    env = Loop()
    lane = Lane(env.queue, LANE_BITS_PER_S)
    ends: list[int] = []

    def note_end(_value: None, _has_passed: bool) -> None:
        ends.append(env.now)

    def send(_: None) -> None:
        lane.submit(CallbackTransfer(size_bytes, 0, note_end, None), env.now)

    for arrival_ns in arrivals.tolist():
        env.at(arrival_ns, send)
    env.run()
    return np.array(ends, np.int64)


def _finish_times(arrivals: I64, work: Sequence[int], serve: Callable[[int, int], int]) -> I64:
    """Serve customers one by one; return the time at which each is done."""
    ends = [serve(now, amount) for now, amount in zip(arrivals.tolist(), work, strict=True)]
    return np.array(ends, dtype=np.int64)


def _compare_wait(
    case: str, utilisation: float, expected: float, waits: NDArray[np.float64]
) -> ComparedValue:
    """Compare the mean wait, leaving out the first twentieth of the jobs as warm-up."""
    settled = waits[waits.size // 20 :]
    return ComparedValue(
        "waits", case, utilisation, expected, float(settled.mean()), _error(settled), settled.size
    )


def _error(values: NDArray[Any]) -> float:
    """Return the standard error of the mean of values that depend on their neighbours."""
    means = np.array([part.mean() for part in np.array_split(values, BATCHES)])
    return float(means.std(ddof=1)) / sqrt(BATCHES)


# -- races --------------------------------------------------------------------------------------

HONEST = 0
ATTACKER = 1
GENESIS = genesis(Block(1, 0, 0, 0, bytes(32), QC(1, 0, bytes(32), 0)))


class Race:
    """Two branches above genesis. Votes for the attacker's branch weigh more, so it wins a tie."""

    def __init__(self) -> None:
        self.tree = BlockTree(GENESIS, lambda qc: qc.signers)
        self.tips = [GENESIS, GENESIS]
        self.views = 0

    def mine(self, who: int) -> None:
        """Add a certified block to a branch."""
        parent = self.tips[who]
        self.views += 1
        justify = self.tree.certificate(parent.id) or QC(1, 0, parent.id, 0)
        block = VerifiedBlock(Block(1, self.views, parent.height + 1, who, parent.id, justify))
        self.tree.insert(block)
        self.tree.certify(VerifiedQC(QC(1, block.view, block.id, 1 + who)))
        self.tips[who] = block

    @property
    def deficit(self) -> int:
        """Blocks that the attacker is behind."""
        return self.tips[HONEST].height - self.tips[ATTACKER].height

    @property
    def caught_up(self) -> bool:
        """True if the fork choice takes the attacker's branch."""
        return self.tree.fork_choice() == self.tips[ATTACKER].id


def attack(q: float, z: int, rng: np.random.Generator, *, poisson: bool) -> bool:
    """Mine z honest blocks and the attacker's blocks of that time, then race to the end.

    With `poisson`, the z blocks take their expected time, as Nakamoto assumes. Otherwise both
    branches grow at random, as in Rosenfeld's model.
    """
    race = Race()
    if poisson:
        for _ in range(z):
            race.mine(HONEST)
        for _ in range(rng.poisson(z * q / (1 - q))):
            race.mine(ATTACKER)
    else:
        while race.tips[HONEST].height < z:
            race.mine(ATTACKER if rng.random() < q else HONEST)
    while not race.caught_up:
        if (q / (1 - q)) ** race.deficit < _HOPELESS:
            return False
        race.mine(ATTACKER if rng.random() < q else HONEST)
    return True


def catch_up_share(q: float, z: int, trials: int, *, poisson: bool) -> float:
    """Return the share of races in which an attacking miner drew level after z confirmations."""
    rng = Chance(SEED, z).stream(f"validation/race/{round(10 * q)}/{poisson}")
    return sum(attack(q, z, rng, poisson=poisson) for _ in range(trials)) / trials


def races(trials: int = TRIALS) -> pl.DataFrame:
    """Drive the block tree with two miners, and compare with Nakamoto's and Rosenfeld's results."""
    rows = []
    for name, law in (("Nakamoto", closed_forms.nakamoto), ("Rosenfeld", closed_forms.rosenfeld)):
        for q, z in CATCH_UPS:
            found = catch_up_share(q, z, trials, poisson=name == "Nakamoto")
            expected = law(q, z)
            error = sqrt(expected * (1 - expected) / trials)
            case = f"{name}, q = {q}"
            rows.append(ComparedValue("races", case, z, expected, found, error, trials))
    return frame(rows)


# -- delays -------------------------------------------------------------------------------------

PROBABILITIES = (0.5, 0.99)
PAIR_DRAWS = 20_000


def delays(draws: int = PAIR_DRAWS) -> pl.DataFrame:
    """Draw one-way delays for all pairs of regions, and compare p50 and p99 with the table.

    Values are in ms, and `case` names the quantile. The standard error of a quantile is read from
    the sample's neighbouring ranks. One pair's spread is truncated so that no delay beats the speed
    of light (see `sim.world.network.tables.build_tables`). Its p99 is the part "delays, cut".
    """
    names = matrix_regions()
    tables = build_tables(names, edition=FIRST_EDITION)  # That of `round_trip`.
    key = Chance(SEED, 0).key("validation/delays")
    rows = []
    for number, (a, b) in enumerate(combinations(range(len(names)), 2)):
        bits = mix_array(key, np.arange(draws), number)
        drawn = np.sort(tables.delay_array(np.array(a), np.array(b), bits)) / 1e6
        trip = round_trip(names[a], names[b])
        figures = (trip.rtt_p50_ns / 2e6, trip.rtt_p99_ns / 2e6)
        whole = figures[1] - figures[0] <= int(tables.spread_ns[a, b]) / 1e6 + 1e-5
        for probability, expected in zip(PROBABILITIES, figures, strict=True):
            cut = probability > 0.5 and not whole
            part = "delays, cut" if cut else "delays (ms)"
            found, error = _quantile(drawn, probability)
            # Round-trip times are halved and rounded to whole nanoseconds.
            row = ComparedValue(
                part, f"p{probability * 100:g}", expected, expected, found, error, draws, 1e-6
            )
            rows.append(row)
    return frame(rows)


def _quantile(ordered: NDArray[np.float64], probability: float) -> tuple[float, float]:
    """Return a sample quantile, and its standard error from the ranks one deviation away."""
    n = ordered.size
    rank = probability * n
    spread = sqrt(n * probability * (1 - probability))
    low, high = int(max(0, rank - spread)), int(min(n - 1, rank + spread))
    return float(ordered[int(rank)]), float(ordered[high] - ordered[low]) / 2


# -- the registry -------------------------------------------------------------------------------

LOADS = (0.2, 0.6, 1.0, 2.0)
REPLICAS = (2, 3, 5, 7)
SHARDS = 150
RECORDS = (15_000, 60_000, 150_000)
PLACEMENTS = 60
ARRIVALS = 100_000
ROWS = 40_000


def registry() -> pl.DataFrame:
    """Compare the limits, the quorums and the placement of the registry with their closed forms."""
    return frame([*_refusal_rows(), *_quorum_rows(), *_hottest()])


def _refusal_rows() -> Iterator[ComparedValue]:
    """Compare the share that a token bucket refuses with its closed form."""
    bucket = TokenBucket(rate_nhz=1_000 * 10**9, burst=1)
    for place, load in enumerate(LOADS):
        rng = Chance(SEED, 0).stream(f"validation/bucket/{place}")
        times = np.cumsum(rng.exponential(bucket.step_ns / load, ARRIVALS)).astype(np.int64)
        meter = RegistrationMeter(RegistrationBuckets(gateway=bucket), 1)
        refused = admit_many(meter, np.zeros(ARRIVALS, dtype=np.int64), times) != 0
        expected = closed_forms.blocked(load)
        found = float(refused.mean())
        yield ComparedValue(
            "registry: refused", "burst 1", load, expected, found, _error(refused), ARRIVALS
        )


def _quorum_rows() -> Iterator[ComparedValue]:
    """Compare the wait for a quorum of replicas with the order statistic of their delays."""
    unit_ns = 1_000_000
    for replicas in REPLICAS:
        rng = Chance(SEED, replicas).stream("validation/quorum")
        trips = rng.exponential(unit_ns, (ROWS, replicas - 1)).astype(np.int64)
        waits = quorum_waits_ns(trips, replicas) / unit_ns
        error = float(waits.std(ddof=1)) / sqrt(ROWS)
        expected = closed_forms.fastest(replicas - 1, replicas // 2)
        yield ComparedValue(
            "registry: quorum", "wait", replicas, expected, float(waits.mean()), error, ROWS, 1e-6
        )


def _hottest() -> Iterator[ComparedValue]:
    """Compare the load of the fullest shard with the expected maximum."""
    for records in RECORDS:
        tops = []
        for placement in range(PLACEMENTS):
            key = Chance(SEED, placement).key("validation/shard")
            held = np.bincount(shards_of(key, np.arange(records), SHARDS), minlength=SHARDS)
            tops.append(int(held.max()))
        most = np.array(tops) / (records / SHARDS)
        error = float(most.std(ddof=1)) / sqrt(PLACEMENTS)
        expected = closed_forms.hottest(records, SHARDS) / (records / SHARDS)
        yield ComparedValue(
            "registry: hottest", "shard", records, expected, float(most.mean()), error, PLACEMENTS
        )
