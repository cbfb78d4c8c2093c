"""Every request has one outcome, honest requests are counted apart, and none beats the network."""

from __future__ import annotations

import math
from itertools import product

import polars as pl

from sim.record.metrics.histogram import bucket_edges
from sim.search.draws import Rng
from sim.settings.quantities import DURATION
from tests.laws.case import Case
from tests.laws.cuts import ARRIVED
from tests.laws.generate import CITIES
from tests.laws.lawbook import Claims, law

GROUPS = {
    "transactions": ("transaction",),
    "messages": ("message",),
    "lookups": ("lookup_id", "lookup_capability"),
    "registrations": ("registration", "renewal"),
}
OUTCOMES = ("served", "waiting", "held", "refused", "expired", "failed")
_FLOODS = ("agent_spam", "registration_flood")
_FIBRE_NS_PER_KM = 4_900
_EARTH_KM = 6_371


def requests(case: Case, group: str, outcome: str) -> int:
    """Return how many requests of a group the table `traffic` gives an outcome."""
    of_group = pl.col("kind").is_in(GROUPS[group])
    return case.total("traffic", "messages", of_group, lane="agents", outcome=outcome)


@law()
def every_request_has_one_outcome(case: Case, rng: Rng) -> Claims:
    """The outcomes add up to what was offered, and metrics, traffic and latencies agree on them."""
    for group, kinds in GROUPS.items():
        if not (offered := requests(case, group, "offered")):
            continue
        counts = {outcome: case.metrics.get(f"{group}_{outcome}") or 0 for outcome in OUTCOMES}
        adds_up = sum(counts.values()) == offered == case.metrics[f"{group}_offered"]
        yield adds_up and min(counts.values()) >= 0, f"{offered:,} {group} ended as {counts}"
        delivered = requests(case, group, "delivered")
        timed = case.total("latency", "count", pl.col("kind").is_in(kinds))
        words = f"{counts['served']:,} {group} served, {delivered:,} delivered, {timed:,} timed"
        yield counts["served"] == delivered == timed, words
        ended = counts["refused"] + counts["expired"] + counts["failed"]
        yield ended == requests(case, group, "dropped"), f"{group} were dropped without an outcome"
    if len(ends := case.table("samples").filter(pl.col("outcome") != "stored")):
        yield ends.select("kind", "message").is_unique().all(), "a request ended twice"


@law()
def served_transactions_are_in_blocks(case: Case, rng: Rng) -> Claims:
    """No more transactions are served than a quorum has committed."""
    if served := requests(case, "transactions", "delivered"):
        final = case.total("blocks", "transactions", pl.col("committed_ns") >= 0)
        yield served <= final, f"{served:,} transactions were served, and {final:,} committed"


def least_delay_ns(case: Case, source: str, target: str) -> float:
    """Return a time below which nothing travels from a validator to another one."""
    delays = case.draft.get("network.delays")
    if delays["kind"] == "constant":
        return DURATION.parse(delays["delay"])
    if delays["kind"] == "table" and source != target:
        rows = case.draft.files[delays["file"]]
        rtt_ms = next(r["rtt (ms)"] for r in rows if (r["from"], r["to"]) == (source, target))
        return 0.9 * rtt_ms * 1e6 / 2  # The jitter of a table is a few per cent.
    if delays["kind"] == "regional" and source in CITIES:
        (north, east), (to_north, to_east) = (
            map(math.radians, CITIES[c]) for c in (source, target)
        )
        across = math.cos(north) * math.cos(to_north) * math.cos(east - to_east)
        angle = math.acos(min(1, math.sin(north) * math.sin(to_north) + across))
        return angle * _EARTH_KM * _FIBRE_NS_PER_KM
    return 0


@law()
def nothing_is_faster_than_the_network(case: Case, rng: Rng) -> Claims:
    """Messages take their link's delay, and a commit that needs a peer takes a round trip."""
    regions = case.regions
    if not any(least_delay_ns(case, regions[0], region) for region in regions):
        return
    rows = case.table("messages").filter(ARRIVED, pl.col("source") != pl.col("destination"))
    took = (pl.col("ended_ns") - pl.col("departed_ns")).min()
    is_mesh = case.records_whole_paths
    for source, target, took_ns in rows.group_by("source", "destination").agg(took).iter_rows():
        places = product(case.places_of(source), case.places_of(target))
        least_ns = min(least_delay_ns(case, *ends) for ends in places)
        if not (is_mesh and "latencies.csv" in case.draft.files):  # A detour may be faster.
            yield took_ns >= least_ns, f"a message from {source} to {target} took {took_ns:,} ns"
    hop_ns = min(least_delay_ns(case, a, b) for a in regions for b in regions if a != b)
    fastest = case.table("latency").group_by("kind", "source_region", "destination_region")
    for kind, source, target, bucket in fastest.agg(pl.col("bucket").min()).iter_rows():
        took_ns, ends = bucket_edges(bucket)[1], (source, target)
        stay = case.scenario.agents is None or case.scenario.agents.failover is None
        if kind == "message" and source != target and stay:
            if min(len(case.nodes_in(region)) for region in ends) > 1:
                yield took_ns >= hop_ns, f"a message from {source} to {target} took {took_ns:,} ns"
        elif kind == "transaction" and _needs_two_regions(case):
            yield took_ns >= hop_ns, f"a transaction from {source} committed in {took_ns:,} ns"


def _needs_two_regions(case: Case) -> bool:
    """Return whether no region ever holds more than 60 % of the weight."""
    return all(
        sum(weight.get(node, 0) for node in case.nodes_ever_in(region))
        <= 0.6 * sum(weight.values())
        for weight in case.weights
        for region in case.regions
    )


@law()
def honest_and_attackers_requests_add_up(case: Case, rng: Rng) -> Claims:
    """Honest requests are all requests without the attackers', for every outcome."""
    if not any(attack["kind"] in _FLOODS for attack in case.draft.get("adversaries", ())):
        return
    for group, kinds in GROUPS.items():
        for name, outcome in (("offered", "offered"), ("served", "delivered")):
            of_group = pl.col("kind").is_in(kinds)
            attackers = case.total("attack_traffic", "messages", of_group, outcome=outcome)
            honest, everybody = (
                case.metrics[f"honest_{group}_{name}"],
                requests(case, group, outcome),
            )
            words = f"{honest} honest and {attackers} other {group} of {everybody} were {name}"
            yield (honest or 0) + attackers == everybody, words
        counts = {each: case.metrics.get(f"honest_{group}_{each}") or 0 for each in OUTCOMES}
        within = all(0 <= n <= (case.metrics.get(f"{group}_{e}") or 0) for e, n in counts.items())
        offered = case.metrics[f"honest_{group}_offered"] or 0
        yield within and sum(counts.values()) == offered, f"{offered} honest {group}: {counts}"


@law()
def a_flood_adds_no_honest_request(case: Case, rng: Rng) -> Claims:
    """Honest agents offer the same messages and lookups with and without an attacker's flood.

    Transactions and registrations are left out, because they can depend on what was served.
    """
    attacks = case.draft.get("adversaries", [])
    if attacks and attacks[-1]["kind"] == "agent_spam":
        calm = case.edited("no_flood", case.draft.having(adversaries=attacks[:-1]))
        for group in ("messages", "lookups"):
            honest, usual = (
                case.metrics[f"honest_{group}_offered"],
                requests(calm, group, "offered"),
            )
            yield (honest or 0) == usual, f"{honest} honest {group}, and {usual} without the flood"


@law()
def without_a_flood_all_requests_are_honest(case: Case, rng: Rng) -> Claims:
    """Each honest figure equals the plain one unless an attack sends requests of its own."""
    if not any(attack["kind"] in _FLOODS for attack in case.draft.get("adversaries", ())):
        for name, value in case.metrics.items():
            if (honest := f"honest_{name}") in case.metrics and value:
                yield (
                    case.metrics[honest] == value,
                    f"{honest} is {case.metrics[honest]}, not {value}",
                )
