"""The scorecards of Phase 7 and of the recommended design, and the latter under stress."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ProcessPoolExecutor
from math import floor
from multiprocessing import get_context
from typing import Any, NamedTuple

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from sim.analysis.cost.bill import MonthlyCosts
from sim.engine.judging.aftermath import after_loss
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.probe import Probe
from sim.experiments import recovery
from sim.experiments.scorecard.catalogue import OFF, TARGETS
from sim.experiments.scorecard.experience import AgentExperience
from sim.experiments.scorecard.of_losses import LOSSES
from sim.experiments.scorecard.timed import TIMINGS
from sim.scenario import sizing
from sim.scenario.standby import StandbyStream, standby_streams
from sim.search.capacity.recovery import Disturbance, recovery_trial
from sim.world.cloud.limits import tunnel_counts
from sim.world.cloud.settings import TUNNEL_BITS_PER_S
from sim.world.cloud.tunnels import pair_rates

DOCUMENTED = "phase7"
RECOMMENDED = "designs/recommended"
DESIGNS = (DOCUMENTED, RECOMMENDED)
SEEDS = (2026, 1, 2)
"""The first is the scenarios' own. A seed draws the stakes, the leaders and the requests."""
SHORT = {"duration": "20 s"}
"""This suffices for a latency, a bill, or a resource that is full."""
RATE = "agents.workload.transactions.arrivals.rate"
WORKERS = 2
_BENCHMARKED = {key for keys in TIMINGS.values() for key in keys} - {
    "agent_query",
    "fork_detection",
}
_WITHOUT_BENCHMARKS = [f"--limit={key}={OFF}" for key in sorted(_BENCHMARKED)]
IN_THE_DOCUMENT = [key for key, target in TARGETS.items() if target.is_documented]
_COLUMNS = ("key", "part", "is_main", "verdict", "value", "share_ppm", "reason", "basis", "note")
"""The extrapolated `margin` is left out, because `headroom` measures it."""
_SPIKE = "for 5 s within 30 s"


def side_by_side(work: Any, jobs: Any) -> list[Any]:
    """Return the result of each job, from two processes."""
    with ProcessPoolExecutor(WORKERS, get_context("spawn"), max_tasks_per_child=1) as pool:
        return list(pool.map(work, jobs))


def fingerprint(*, shows_cost: bool = True) -> Fingerprint:
    scenarios = map(sim.load_scenario, DESIGNS)
    settings = [fingerprints.of_settings(each, shows_cost=shows_cost) for each in scenarios]
    return fingerprints.of(settings, runs=fingerprints.of_designs(*DESIGNS))


def other_verdicts(others: pl.DataFrame, first: pl.DataFrame) -> list[dict[str, Any]]:
    """Return each verdict on a documented target in `others` that `first` does not have."""
    columns = ["key", "verdict"]
    judged = others.filter(pl.col("key").is_in(IN_THE_DOCUMENT)).select(columns)
    return judged.join(first, columns, "anti").unique().sort(columns).to_dicts()


def standby_stream(design: str) -> StandbyStream:
    """Return a design's fullest stream to a standby."""
    return standby_streams(sim.load_scenario(design))[0]


def standby_headroom() -> float:
    """Return the load, rounded down to a tenth, that fills the slowest stream to a standby."""
    return floor(10 / standby_stream(RECOMMENDED).used) / 10


def _priced_tunnels(bill: MonthlyCosts) -> int | None:
    """Return the slowest link between the clouds that a bill buys, unless its run had the same."""
    bought = bill.usage.tunnel_rates(bill.scenario)
    simulated = pair_rates(sizing.cloud_links(bill.scenario))
    if all(bought[pair] >= rate for pair, rate in simulated.items()):
        return None
    return TUNNEL_BITS_PER_S * min(min(each.values()) for each in tunnel_counts(bought).values())


def _bill_columns(bill: MonthlyCosts) -> dict[str, Any]:
    """Return what a bill costs and buys. The mappings are JSON."""
    machines = Counter[str]()
    for group in bill.machines:
        machines[group.machine.name] += group.count
    return {
        "monthly_usd": round(bill.total_usd),
        "assumed_usd": round(bill.assumed_usd),
        "items_usd": json.dumps({item: round(usd) for item, usd in bill.by_item().items()}),
        "machines": json.dumps(machines),
        "tunnel_bits_per_s": _priced_tunnels(bill),
    }


def _scorecard(design: str, seed: int, *options: str) -> pl.DataFrame:
    """Run the command as a user would. The figures of the whole run are in the agents' row."""
    with tempfile.TemporaryDirectory() as out:
        arguments = [sys.executable, "-m", "sim", "targets", design, f"--seed={seed}", *options]
        done = subprocess.run(
            [*arguments, "--out", out, "--json"], stdout=subprocess.PIPE, check=False
        )
        answer = json.loads(done.stdout)
        whole = _bill_columns(sim.cost(f"{out}/{sim.load_scenario(design).name}/latest"))
    whole |= {name: answer["values"][name] for name in AgentExperience._fields}
    print(f"{design}, seed {seed}: {answer['card']['answer']}", flush=True)
    rows = (
        {name: row[name] for name in _COLUMNS}
        | {"design": design, "seed": seed}
        | (whole if row["key"] == "agents" else dict.fromkeys(whole))
        for row in answer["frames"]["targets"]
    )
    return pl.DataFrame(rows, infer_schema_length=None)


def _first_seed() -> pl.DataFrame:
    return pl.concat([_scorecard(each, SEEDS[0]) for each in DESIGNS], how="vertical_relaxed")


def _other_seeds() -> pl.DataFrame:
    frames = [_scorecard(RECOMMENDED, seed, *_WITHOUT_BENCHMARKS) for seed in SEEDS[1:]]
    return pl.concat(frames, how="vertical_relaxed").filter("is_main")


def _as_priced() -> pl.DataFrame:
    """Check Phase 7, which names no machines, on the types and tunnels that its bill buys.

    The outage trials are left out. They take most of the time, and no machine restores a quorum.
    """
    with tempfile.TemporaryDirectory() as out:
        bill = _bill_columns(sim.cost(sim.run(DOCUMENTED, out, progress=False).path))
    types = json.loads(bill["machines"])
    by_provider = {name.partition(":")[0]: name for name in types}
    if len(by_provider) < len(types):
        raise SystemExit(f"the bill buys several types from one provider: {types}")
    options = [f"--set=validators.machine={json.dumps(by_provider)}"]
    if bits_per_s := bill["tunnel_bits_per_s"]:
        options.append(f"--set=clouds.tunnels.bandwidth={bits_per_s} bit/s")
    options += [f"--limit={key}={OFF}" for key in ("recovery_time", "recovery_point")]
    return _scorecard(DOCUMENTED, SEEDS[0], *options, *_WITHOUT_BENCHMARKS).filter("is_main")


class Change(NamedTuple):
    """Some settings on top of the recommended design, and the target that they put at risk."""

    key: str
    settings: Mapping[str, Any]


_GOVCLOUD = ["aws:us-gov-west-1", "aws:us-gov-east-1"]
_LOSSY = {
    "network.connections": {"slow_start": {}, "congestion_control": "cubic"},
    "network.loss": "0.1 %",
}
_SIGNED = {
    "agents.workload.messages.size": "4883 B",
    "agents.workload.messages.signature": "4627 B",
    "agents.directory.answer_size": "7552 B",
    "crypto.costs": "pqcrypto",
}
_OUTAGE = {"kind": "region_outage", "regions": _GOVCLOUD[1:], "at": "2 s"}
LYING_HOSTS = {"kind": "lying_host", "hosts": {"ids": [1, 5, 7, 8, 9]}, "lie": "deny"}
_GIVE_UP_AFTER = "network.connections.reconnect.give_up_after"
_LONG_PARTITION = {
    "duration": "3 min",
    "faults": [_OUTAGE | {"regions": ["az:usgovtexas"], "at": "1 s", "cut_off": True}],
}
_ROLLOUTS: list[dict[str, Any]] = [
    {"kind": "rollout", "nodes": {"ids": [first, first + 1]}, "at": "2 s", "downtime": "8 s"}
    | {"strategy": {"kind": "rolling", "wave": 1}}
    for first in range(0, 150, 30)
]
"""One validator per region restarts at a time, as the exported disruption budget allows."""
_PACED_ROLLOUTS = {
    "duration": "60 s",
    "faults": [each | {"nodes": {"ids": each["nodes"]["ids"][:1]}} for each in _ROLLOUTS],
}
_HARSHER = {
    **{key: value for key, value in _SIGNED.items() if key != "crypto.costs"},
    "network.loss": "0.01 %",
    "validators.fsync": "4 ms",
    "validators.max_connections": 250_000,
    "validators.disk.write_per_second": "125 MB",
    "agents.placement": {
        "az:usgovvirginia": "35 %",
        "aws:us-gov-west-1": "25 %",
        "aws:us-gov-east-1": "20 %",
        "az:usgovtexas": "10 %",
        "az:usgovarizona": "10 %",
    },
    "agents.execution.service": "200 us",
    "agents.directory.lease": "24 h",
    "clouds.tunnels.bandwidth": "1.25 Gbit/s",
    "faults": [
        {"kind": "clock_skew", "nodes": {"ids": [1, 2, 3, 4, 5]}, "at": "5 s", "ahead": "50 ms"}
    ],
}
_PEAK = {
    "agents.placement": {
        "az:usgovvirginia": "40 %",
        "aws:us-gov-east-1": "25 %",
        "aws:us-gov-west-1": "15 %",
        "az:usgovtexas": "10 %",
        "az:usgovarizona": "10 %",
    },
    "agents.workload.messages.arrivals.rate": "0.33 /s",
    RATE: "0.0165 /s",
    "agents.workload.transactions.size": "10 KiB",
}
_BBR = {"network.connections.congestion_control": "bbr"}
_AUTOMATIC = _BBR | {"clouds.recovery.decision": {"kind": "fixed", "value": "30 s"}}
CHANGES = {
    "heavy peak": Change("agents", _PEAK),
    "slow execution": Change("agents", {"agents.execution.service": "500 us"}),
    "harsher": Change("agents", _HARSHER),
    "rolling upgrade": Change("agent_query", {"faults": _ROLLOUTS}),
    "paced upgrade": Change("agent_query", _PACED_ROLLOUTS),
    "lossy links": Change("agents", _LOSSY),
    "agents in one region": Change("agents", {"agents.placement": _GOVCLOUD[:1]}),
    "signed messages": Change("agents", _SIGNED),
    "standard tunnels": Change("agents", {"clouds.tunnels.bandwidth": "1.25 Gbit/s"}),
    "lying hosts": Change("agents", {"adversaries": [LYING_HOSTS]}),
    "query without a region": Change("agent_query", {"faults": [_OUTAGE]}),
    "quorum reads": Change("agent_query", {"agents.directory.reads": "quorum"}),
    "slow reconnect": Change("fork_detection", {_GIVE_UP_AFTER: "30 s"}),
    "backups": Change("recovery_point", {"clouds.recovery.standby": "backup"}),
}
SPIKE_FACTOR = 10


def _judge_change(name: str) -> dict[str, Any]:
    """Judge one target after a change, and bill the changed design."""
    key, settings = CHANGES[name]
    scenario = sim.load_scenario(RECOMMENDED, SHORT | dict(settings))
    limits = {other: OFF for other in TARGETS if other != key}
    with tempfile.TemporaryDirectory() as out:
        answer = sim.targets(scenario, limits=limits, out=out, workers=0, progress=False)
    row = answer.frame("scorecard").select("verdict", "value", "reason").row(0, named=True)
    print(f"{name}: {row}", flush=True)
    usd = round(answer.values()["monthly_usd"])
    return {"change": name, "key": key, **row, "monthly_usd": usd}


def _judge_spike(factor: int) -> dict[str, Any]:
    """Return whether the design recovers from a spike, by the rule of `capacity --recover-from`."""
    scenario = Disturbance.parse(f"{factor}x {_SPIKE}").apply_to(sim.load_scenario(RECOMMENDED))
    with tempfile.TemporaryDirectory() as out:
        run = sim.open_run(sim.run(scenario, out, progress=False).path)
        missed = recovery_trial(run, scenario, factor).missed
        in_time_ppm = int(run.results[0].metrics["served_in_time_ppm"])
    row = {"verdict": "missed" if missed else "met", "value": in_time_ppm, "reason": missed}
    return {"change": "spike", "key": "spike", **row}


def _lost_provider() -> dict[str, Any]:
    """Return the recovery time of the design after the loss of a whole cloud."""
    scenario = sim.load_scenario(RECOMMENDED)
    drawn = recovery.recoveries(scenario, LOSSES, recovery.simulate_losses(scenario, ["provider"]))
    time_ns = recovery.summary(drawn).rto_p95_ns
    verdict = "met" if time_ns <= recovery.RTO_NS else "missed"
    named = {"change": "lost provider", "key": "recovery_time"}
    return named | {"verdict": verdict, "value": time_ns}


def _longest_lag() -> dict[str, Any]:
    """Return the longest median lag of the standby, in whole 10 s, that meets the RPO."""
    design = sim.load_scenario(RECOMMENDED)
    survivals = recovery.survivals_of(design, {"region": None})
    lag_s = 0
    while True:
        slower = design.set({"clouds.recovery.lag.median": f"{lag_s + 10} s"})
        if recovery.rpo_ns(recovery.recoveries(slower, LOSSES, survivals)) > recovery.RPO_NS:
            break
        lag_s += 10
    named = {"change": "longest lag", "key": "lag"}
    return named | {"verdict": "met", "value": lag_s * 10**9}


def _documented_with(change: str, settings: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Calculate the RTO and RPO of Phase 7 after a region outage, under other assumptions."""
    design = sim.load_scenario(DOCUMENTED, settings)
    drawn = recovery.recoveries(design, LOSSES, recovery.survivals_of(design, {"region": None}))
    found = {
        "recovery_time": (recovery.summary(drawn).rto_p95_ns, recovery.RTO_NS),
        "recovery_point": (recovery.rpo_ns(drawn), recovery.RPO_NS),
    }
    return [
        {"change": change, "key": key, "verdict": "met" if value <= limit else "missed"}
        | {"value": value}
        for key, (value, limit) in found.items()
    ]


def _long_partition() -> dict[str, Any]:
    """Return for how long a region's partition disturbs the service, and whether it then holds."""
    scenario = sim.load_scenario(RECOMMENDED, {"seed": SEEDS[1], **_LONG_PARTITION})
    account = MachineAccount(scenario, Probe(scenario).run().tables)
    after = after_loss(account, scenario.faults[0].at_ns, scenario.expect)
    is_met = not after.unmet and not after.unserved_share
    row = {"verdict": "met" if is_met else "missed", "value": after.first * 10**9}
    return {
        "change": "long partition",
        "key": "settled",
        **row,
        "reason": str(next(iter(after.unmet), "sustained")),
    }


def _changes() -> pl.DataFrame:
    rows = [_longest_lag(), _lost_provider(), _long_partition(), _judge_spike(SPIKE_FACTOR)]
    rows += _documented_with("bbr", _BBR) + _documented_with("automatic failover", _AUTOMATIC)
    rows += side_by_side(_judge_change, CHANGES)
    return pl.DataFrame(rows, infer_schema_length=None)


MEASUREMENTS = (
    Measurement("targets", _first_seed, fingerprint, "over 20 CPU-minutes, on a quiet machine"),
    Measurement("targets_as_priced", _as_priced, fingerprint, "about 2 CPU-minutes"),
    Measurement("target_seeds", _other_seeds, fingerprint, "about 8 CPU-minutes"),
    Measurement("target_changes", _changes, fingerprint, "about 20 CPU-minutes"),
)
