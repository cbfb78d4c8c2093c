"""Whether Phase 7 meets its targets: the scorecards, and what single changes do to them."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import cache, partial
from math import floor
from multiprocessing import get_context
from typing import Any, NamedTuple

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from sim.experiments import recovery
from sim.experiments.scorecard.catalogue import OFF, TARGETS, limits_of
from sim.experiments.scorecard.of_losses import LOSSES
from sim.experiments.scorecard.of_runs import run_figures
from sim.experiments.scorecard.timed import TIMINGS
from sim.experiments.scorecard.verdicts import judge_all
from sim.search.capacity.recovery import Disturbance, recovery_trial
from sim.settings.fields import to_plain

DOCUMENTED = "phase7"
ON_TARGET = "designs/on_target"
SEEDS = (2026, 1, 2)
"""The first is the scenarios' own. A seed draws the stakes, the leaders and the requests."""
SHORT = {"duration": "20 s"}
"""This suffices for a latency, a bill, or a resource that is full."""
RATE = "agents.workload.transactions.arrivals.rate"
WORKERS = 2
TIMED = {key for keys in TIMINGS.values() for key in keys} - {"agent_query"}
IN_THE_DOCUMENT = [key for key, target in TARGETS.items() if target.is_documented]
_COLUMNS = ("key", "part", "is_main", "verdict", "value", "margin", "is_impossible", "reason")
_SPIKE = "for 5 s within 30 s"


def side_by_side(work: Any, jobs: Any) -> list[Any]:
    """Return the result of each job, from two processes."""
    with ProcessPoolExecutor(WORKERS, get_context("spawn"), max_tasks_per_child=1) as pool:
        return list(pool.map(work, jobs))


def fingerprint() -> Fingerprint:
    designs = (DOCUMENTED, ON_TARGET)
    settings = [fingerprints.of_settings(sim.load_scenario(each)) for each in designs]
    return fingerprints.of(settings, runs=fingerprints.of_designs(*designs))


@cache
def provider_headroom() -> float:
    """Return the margin of the agents in the stored run of Phase 7, rounded down to a tenth."""
    served = judge_all(run_figures(sim.open_run(sim.experiments.example(DOCUMENTED))), limits_of())[
        0
    ]
    assert "VPN gateway" in served.reason, "the pages name the limit that binds"
    return floor(10 * served.margin) / 10


def price_change_text(usd: int) -> str:
    """Format the difference between two bills, to the nearest $1,000."""
    thousands = round(usd / 1_000)
    return f"{'+' if thousands > 0 else '-'}${abs(thousands):,},000" if thousands else "none"


def _scorecard(design: str, seed: int) -> pl.DataFrame:
    """Run the command as a user would. Only the first seed needs the timings of this machine."""
    is_first = seed == SEEDS[0]
    left_out = [] if is_first else [f"--limit={key}={OFF}" for key in sorted(TIMED)]
    with tempfile.TemporaryDirectory() as out:
        arguments = [sys.executable, "-m", "sim", "targets", design, f"--seed={seed}", *left_out]
        began_s = time.perf_counter()
        done = subprocess.run(
            [*arguments, "--out", out, "--json"], capture_output=True, check=False
        )
        wall_s = round(time.perf_counter() - began_s)
        answer = json.loads(done.stdout)
        bill = sim.cost(f"{out}/{sim.load_scenario(design).name}/latest")
    checks = pl.DataFrame(answer["frames"]["targets"], infer_schema_length=None).select(_COLUMNS)
    print(f"{design}, seed {seed}: {answer['card']['answer']}", flush=True)
    return checks.filter(pl.col("is_main") | is_first).with_columns(
        design=pl.lit(design),
        seed=seed,
        wall_s=wall_s,
        monthly_usd=round(bill.total_usd),
        assumed_usd=round(bill.assumed_usd),
        machines_usd=round(bill.by_item()["machines"]),
        egress_usd=round(sum(usd for item, usd in bill.by_item().items() if "egress" in item)),
    )


def _scorecards(seeds: Sequence[int]) -> pl.DataFrame:
    frames = [_scorecard(design, seed) for seed in seeds for design in (DOCUMENTED, ON_TARGET)]
    return pl.concat(frames, how="vertical_relaxed").with_columns(pl.col("margin").round(4))


class Change(NamedTuple):
    """Some settings on top of a design, and the target for which they are tried."""

    design: str
    key: str
    settings: Mapping[str, Any]


_ONE_HOP = {"agents.directory.routing": {"kind": "one_hop"}}
_FIXED = {"quorum.adaptive": False}
_GOVCLOUD = ["aws:us-gov-west-1", "aws:us-gov-east-1"]
_TWO_REGIONS = {
    "validators.placement": _GOVCLOUD,
    "validators.machine": None,
    "agents.placement": _GOVCLOUD,
    "agents.directory.replicas": 2,
    "agents.directory.writes": "one",
    "compliance": None,
}
_WIDE = to_plain(sim.load_scenario("million_agents"))
_FOURTEEN_REGIONS = {
    "validators.placement": _WIDE["validators"]["placement"],
    "agents.placement": _WIDE["agents"]["placement"],
}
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
CHANGES = {
    "unchanged": Change(DOCUMENTED, "agents", {}),
    "relays": Change(DOCUMENTED, "agents", {"agents.transaction_relays": {}}),
    "more replicas": Change(DOCUMENTED, "agent_query", {"agents.directory.replicas": 5}),
    "local replicas": Change(
        DOCUMENTED, "agent_query", _ONE_HOP | {"agents.directory.replicas": 5}
    ),
    "one replica fewer": Change(ON_TARGET, "agent_query", {"agents.directory.replicas": 4}),
    "quorum reads": Change(ON_TARGET, "agent_query", {"agents.directory.reads": "quorum"}),
    "fixed quorum": Change(DOCUMENTED, "recovery_time", _FIXED),
    "leader reputation": Change(
        DOCUMENTED, "recovery_time", _FIXED | {"consensus.leader_reputation": {}}
    ),
    "shorter timer": Change(
        DOCUMENTED,
        "recovery_time",
        _FIXED | {"consensus.leader_reputation": {}, "consensus.timer_base": "750 ms"},
    ),
    "automatic failover": Change(
        DOCUMENTED,
        "recovery_time",
        {"clouds.recovery.decision": {"kind": "fixed", "value": "1 min"}},
    ),
    "fourteen regions": Change(DOCUMENTED, "recovery_time", _FOURTEEN_REGIONS),
    "two regions": Change(ON_TARGET, "recovery_time", _TWO_REGIONS),
    "twice the transactions": Change(ON_TARGET, "recovery_time", {RATE: "0.022 /s"}),
    "four times the transactions": Change(ON_TARGET, "recovery_time", {RATE: "0.044 /s"}),
    "lossy links": Change(ON_TARGET, "agents", _LOSSY),
    "lossy links as documented": Change(DOCUMENTED, "agents", _LOSSY),
    "agents in one region": Change(ON_TARGET, "agents", {"agents.placement": _GOVCLOUD[:1]}),
    "signed messages": Change(ON_TARGET, "agents", _SIGNED),
    "query without a region": Change(ON_TARGET, "agent_query", {"faults": [_OUTAGE]}),
    "backups": Change(ON_TARGET, "recovery_point", {"clouds.recovery.standby": "backup"}),
}
SPIKES = ((DOCUMENTED, 3), (DOCUMENTED, 10), (ON_TARGET, 10))
"""The designs that get a spike, each with the factor on all its requests."""


def _judge_change(name: str) -> dict[str, Any]:
    """Judge one target after a change, and bill the changed design."""
    design, key, settings = CHANGES[name]
    scenario = sim.load_scenario(design, SHORT | dict(settings))
    limits = {other: OFF for other in TARGETS if other != key}
    with tempfile.TemporaryDirectory() as out:
        answer = sim.targets(scenario, limits=limits, out=out, workers=0, progress=False)
    row = answer.frame("scorecard").select("verdict", "value", "reason").row(0, named=True)
    print(f"{name}: {row}", flush=True)
    usd = round(answer.values()["monthly_usd"])
    return {"change": name, "design": design, "key": key, **row, "monthly_usd": usd}


def _judge_spike(spike: tuple[str, int]) -> dict[str, Any]:
    """Return whether a design recovers from a spike, by the rule of `capacity --recover-from`."""
    design, factor = spike
    scenario = Disturbance.parse(f"{factor}x {_SPIKE}").apply_to(sim.load_scenario(design))
    with tempfile.TemporaryDirectory() as out:
        run = sim.open_run(sim.run(scenario, out, progress=False).path)
        missed = recovery_trial(run, scenario, factor).missed
        in_time_ppm = int(run.results[0].metrics["served_in_time_ppm"])
    row = {"verdict": "missed" if missed else "met", "value": in_time_ppm, "reason": missed}
    return {"change": f"spike of {factor}", "design": design, "key": "spike", **row}


def _lost_provider() -> dict[str, Any]:
    """Return the recovery time of the changed design after the loss of a whole cloud."""
    scenario = sim.load_scenario(ON_TARGET)
    drawn = recovery.recoveries(scenario, LOSSES, recovery.simulate_losses(scenario, ["provider"]))
    time_ns = recovery.summary(drawn).rto_p95_ns
    verdict = "met" if time_ns <= recovery.RTO_NS else "missed"
    named = {"change": "lost provider", "design": ON_TARGET, "key": "recovery_time"}
    return named | {"verdict": verdict, "value": time_ns}


def _longest_lag() -> dict[str, Any]:
    """Return the longest median lag of the standby, in whole 10 s, that meets the RPO."""
    design = sim.load_scenario(DOCUMENTED)
    survivals = recovery.survivals_of(design, {"region": None})
    lag_s = 0
    while True:
        slower = design.set({"clouds.recovery.lag.median": f"{lag_s + 10} s"})
        if recovery.rpo_ns(recovery.recoveries(slower, LOSSES, survivals)) > recovery.RPO_NS:
            break
        lag_s += 10
    named = {"change": "longest lag", "design": DOCUMENTED, "key": "lag"}
    return named | {"verdict": "met", "value": lag_s * 10**9}


def _changes() -> pl.DataFrame:
    rows = [_longest_lag(), _lost_provider()]
    rows += side_by_side(_judge_change, CHANGES)
    rows += side_by_side(_judge_spike, SPIKES)
    return pl.DataFrame(rows, infer_schema_length=None)


MEASUREMENTS = (
    Measurement(
        "targets", partial(_scorecards, SEEDS[:1]), fingerprint, "5 minutes on a quiet machine"
    ),
    Measurement("target_seeds", partial(_scorecards, SEEDS[1:]), fingerprint, "8 CPU-minutes"),
    Measurement("target_changes", _changes, fingerprint, "about 15 CPU-minutes"),
)
