"""Honest users' figures leave the attackers' own requests out, in metrics, plots and `compare`."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim.analysis import series
from sim.analysis.compare import compare
from sim.analysis.frames import runs_frame
from sim.analysis.replicate import RunData
from sim.analysis.results import metric_of
from sim.plots import run as plots
from sim.protocol.units import PPM
from sim.record.folder.runs import NotRecorded, Run
from sim.record.metrics.outcomes import Outcomes
from sim.record.tables.definitions import TABLES
from sim.scenario.sections.checks import HONEST
from sim.settings.errors import ScenarioErrors
from sim.settings.quantities import AtLeast
from tests.engine.worlds import AGENTS, EAST, SECOND, WEST, Ran, on_disk, scenario

pytestmark = pytest.mark.integration


def flow(rate: str) -> dict[str, Any]:
    return {"arrivals": {"kind": "poisson", "rate": rate}}


CALM: dict[str, Any] = {
    "duration": "12 s",
    "network": {"bandwidth": "10 Gbit/s", "flow_limit": "5 Gbit/s", "consensus_share": "60 %"},
    "validators": {
        "count": 10,
        "placement": [WEST, EAST],
        "workers": {"consensus": 8, "agents": 8},
    },
    "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
    "quorum": {"adaptive": False, "liveness_guard": None},
    "consensus": {
        "timer_base": "2 s",
        "epoch_blocks": 14,
        "leader_reputation": {},
        **dict.fromkeys(("min_block_interval", "leader")),
    },
    "agents": {
        "count": 2_000,
        "placement": [WEST, EAST],
        "failover": {},
        "workload": {"messages": flow("0.22 /s"), "transactions": flow("0.1 /s")},
    },
    "expect": [
        {"metric": "honest_transactions_served", "at_least": 2_150},
        {"metric": "served_in_time", "at_least": "99 %"},
        {"metric": "honest_commit_latency_p90", "at_most": "1 s"},
    ],
    "waive": [],
}
SPAM = {"kind": "agent_spam", "agents": {"random": 30}, "what": "transactions"}
SPAMMED = CALM | {"adversaries": [SPAM | {"rate": "100 /s", "size": "1 MiB", "start": "2 s"}]}
"""Thirty agents without stake fill the gateways' uplinks with transactions of 1 MiB."""


@pytest.fixture(scope="module")
def calm(tmp_path_factory: pytest.TempPathFactory) -> Ran:
    return on_disk(tmp_path_factory.mktemp("calm"), **CALM)


@pytest.fixture(scope="module")
def spammed(tmp_path_factory: pytest.TempPathFactory) -> Ran:
    return on_disk(tmp_path_factory.mktemp("spammed"), **SPAMMED)


def test_spam_is_no_service(calm: Ran, spammed: Ran) -> None:
    assert spammed.metric("transactions_served") > calm.metric("transactions_served")
    assert spammed.metric("honest_transactions_offered") == calm.metric("transactions_offered")
    assert spammed.metric("honest_transactions_served") < calm.metric("transactions_served") / 2
    assert spammed.metric("transactions_served_in_time_ppm") < PPM / 2
    assert spammed.metric("messages_served_in_time_ppm") == calm.metric("served_in_time_ppm") == PPM
    assert calm.verdict == "met"
    outcomes = {name: outcome for name, outcome, _ in spammed.judgement.lines}
    assert [*outcomes.values()][:3] == ["missed"] * 3
    assert (outcomes["service.transactions"], outcomes["service.messages"]) == ("missed", "met")


def test_without_attackers_requests_the_honest_metrics_are_the_plain_ones(calm: Ran) -> None:
    metrics = calm.metrics()
    pairs = [(name, HONEST + name) for name in metrics if HONEST + name in metrics]
    assert len(pairs) == 36
    assert all(metrics[plain] == metrics[honest] for plain, honest in pairs)
    assert calm.frame("attack_traffic").is_empty()


@pytest.mark.slow
def test_a_recording_step_changes_no_figure_of_honest_users(spammed: Ran, tmp_path: Path) -> None:
    stepped = on_disk(tmp_path, **SPAMMED, record={"step": "5 s"})
    assert stepped.metrics() == spammed.metrics()
    backlogs = (
        Outcomes(each.run.table, honest=True).of("transaction") for each in (stepped, spammed)
    )
    assert len({tuple(requests.backlog) for requests in backlogs}) == 1
    sums = pl.col("sent_bytes", "received_bytes", "to_users_bytes", "from_users_bytes").sum()
    assert stepped.frame("machines").select(sums).equals(spammed.frame("machines").select(sums))


def test_plots_show_honest_users_and_the_attackers_apart(spammed: Ran) -> None:
    data = RunData.of(spammed.run)
    honest, everybody = (spammed.metric(f"{who}transactions_served") for who in (HONEST, ""))
    rates = series.throughput(data).filter(kind="transaction")
    assert (rates["per_s"].sum(), rates["attack_per_s"].sum()) == (honest, everybody - honest)
    assert rates["offered_per_s"].sum() == spammed.metric("honest_transactions_offered")
    timed = dict(series.latency_distribution(data).group_by("kind").agg(pl.sum("count")).rows())
    assert (timed["transaction"], timed["transaction of attackers"]) == (honest, everybody - honest)
    spam = series.bit_rates(data).filter(name="transaction of attackers")["bit_per_s"]
    assert spam[-1] == pytest.approx(30 * 100 * 8 * 2**20, rel=0.1)
    figure = plots.throughput(data)
    assert figure is not None
    assert figure.axes[-1].get_title("left") == "Transactions committed, honest users"


def test_compare_and_frames_lead_with_honest_users(calm: Ran, spammed: Ran) -> None:
    found = compare(calm.run, spammed.run)
    names = [row.metric.name for row in found.differences]
    assert names[:2] == ["served_in_time_ppm", "transactions_served_in_time_ppm"]
    assert names.index("honest_transactions_served") < names.index("transactions_served")
    assert any(caveat.startswith("attacks sent requests in B;") for caveat in found.caveats)
    assert runs_frame(spammed.run).columns[4] == "served_in_time_percent"
    alike = compare(calm.run, calm.run).unchanged
    of_honest_users = [row.metric.name for row in alike if row.metric.name.startswith(HONEST)]
    assert of_honest_users == ["honest_commit_latency_p90_ns"]  # Only this one has no plain twin.


def without_supplementary_tables(done: Ran) -> Callable[[str], pl.LazyFrame]:
    kept = [name for name in done.run.tables() if not TABLES[name].supplementary]
    return Run(done.run.path, {**done.run.manifest, "tables": kept}).table


def test_spam_that_was_not_recorded_apart_leaves_no_honest_figures(calm: Ran, spammed: Ran) -> None:
    with pytest.raises(NotRecorded, match="'attack_traffic' was not recorded"):
        Outcomes(without_supplementary_tables(spammed), honest=True)
    requests = Outcomes(without_supplementary_tables(calm), honest=True).of("transaction")
    assert requests.count("served") == calm.metric("transactions_served")


CLIENTS = {"rate": "200 /s"}
HALT = {"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "2 s"}


def test_clients_are_served_in_time_until_the_chain_stops(tmp_path: Path) -> None:
    expect = [{"metric": "served_in_time", "at_least": "99 %"}]
    sections = {"clients": CLIENTS, "request_deadline": "1 s", "duration": "4 s", "expect": expect}
    assert on_disk(tmp_path / "healthy", **sections).metric("served_in_time_ppm") == PPM
    halted = on_disk(tmp_path / "halted", **sections, faults=[HALT])
    assert halted.metric("served_in_time_ppm") == pytest.approx(PPM / 2, rel=0.1)
    assert halted.verdict == "missed"


def test_a_wait_that_has_not_reached_the_deadline_cannot_be_judged(tmp_path: Path) -> None:
    expect = [{"metric": "served_in_time", "at_least": "99 %"}]
    pause = HALT | {"until": "5 s"}
    sections = {"clients": CLIENTS, "duration": "4 s", "further_runs": False}
    done = on_disk(tmp_path, **sections, faults=[pause], expect=expect)
    assert isinstance(done.metric("served_in_time_ppm"), AtLeast)
    assert done.verdict == "not tested"


def test_requests_that_wait_for_a_halted_chain_are_late_at_once(tmp_path: Path) -> None:
    """The chain halts for good after half of the run, so about half of the requests are served."""
    expect = [{"metric": "served_in_time", "at_least": "99 %"}]
    done = on_disk(tmp_path, clients=CLIENTS, duration="4 s", faults=[HALT], expect=expect)
    served_ppm = done.metric("served_in_time_ppm")
    assert not isinstance(served_ppm, AtLeast)
    assert 450_000 < served_ppm < 500_000
    assert done.verdict == "missed"


def test_a_region_has_its_own_share_under_the_stated_deadline(tmp_path: Path) -> None:
    """The eastern agents' only gateway is down, so they retry in the west after the deadline."""
    local = {"destinations": {"kind": "uniform", "locality": "100 %"}}
    agents = AGENTS | {"placement": [WEST, EAST], "workload": {"messages": flow("2 /s") | local}}
    expect = [
        {"metric": "served_in_time", "region": each, "at_least": "1 %"} for each in (WEST, EAST)
    ]
    agents |= {"retries": {"timeout": "300 ms"}, "access": [{"delay": "5 ms", "loss": "0 %"}]}
    agents["directory"] = {"shards": 1}
    sections = {"agents": agents, "duration": "2 s", "expect": expect}
    sections["validators"] = {"placement": {WEST: 3, EAST: 1}}
    sections["faults"] = [{"kind": "crash", "nodes": {"ids": [3]}, "at": "1 ms"}]
    done = on_disk(tmp_path, **sections, request_deadline="200 ms")
    west, east = (done.metric(f"served_in_time_in_{region}_ppm") for region in (WEST, EAST))
    assert metric_of(f"served_in_time_in_{WEST}").name == f"served_in_time_in_{WEST}_ppm"
    assert west == PPM
    assert east == 0
    with pytest.raises(ScenarioErrors, match="requires per-second rows"):
        scenario(tmp_path, **sections, record={"step": "2 s"})


def test_the_deadline_is_five_seconds_and_absent_from_a_scenario_without_it(tmp_path: Path) -> None:
    plain = scenario(tmp_path)
    assert plain.deadline_ns == 5 * SECOND
    assert "request_deadline" not in plain.to_yaml()


MESSAGES = AGENTS | {"workload": {"messages": flow("3 /s")}}
LAPSING = MESSAGES | {
    # A read just after a registration can be stale, and counts as a failure. So nobody registers.
    "workload": {"messages": flow("3 /s"), "registrations": flow("0 /s")},
    "directory": {"registered": "70 %"},
    "sessions": {
        "kind": "weibull",
        "on_shape": 1,
        "on_scale": "2 s",
        "off_shape": 1,
        "off_scale": "1 s",
    },
    "access": [{"delay": "5 ms", "loss": "0 %"}],
}


def test_offline_and_unregistered_agents_do_not_lower_the_share(tmp_path: Path) -> None:
    done = on_disk(tmp_path, agents=LAPSING, request_deadline="500 ms")
    assert done.metric("messages_refused_share_ppm") > PPM / 3
    assert done.frame("blame")["held_too_long"].sum() > 10
    assert done.metric("served_in_time_ppm") == PPM


@pytest.mark.parametrize(
    "trouble",
    [
        {"adversaries": [{"kind": "lying_host", "hosts": {"ids": [0, 1]}, "lie": "deny"}]},
        {"faults": [{"kind": "shard_loss", "hosts": {"ids": [0, 1]}, "at": "1 s"}]},
    ],
    ids=["denied", "lost"],
)
def test_refusals_that_the_registry_causes_lower_the_share(
    trouble: dict[str, Any], tmp_path: Path
) -> None:
    done = on_disk(tmp_path, agents=MESSAGES, **trouble)
    refused_ppm = done.metric("messages_refused_share_ppm")
    assert refused_ppm > PPM / 5
    assert done.metric("served_in_time_ppm") == pytest.approx(PPM - refused_ppm, abs=20_000)
