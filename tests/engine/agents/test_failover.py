"""Whole runs that lose a region: availability, the headline, expectations and `recovery`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim import load_scenario
from sim.analysis.story.agent_outages import _agent_time
from sim.analysis.story.answer import answer
from sim.analysis.story.headlines import headlines
from sim.engine.probe import Probe
from sim.experiments.agent_recovery import AgentExposure
from sim.experiments.recovery import meets, recoveries, summary
from sim.record.folder.runs import NotRecorded
from sim.record.metrics.availability import Availability, by_region, overall
from sim.record.metrics.outcomes import Tables
from sim.settings.errors import ScenarioErrors
from sim.settings.quantities import AtLeast
from sim.study.survival.losses import places
from tests.engine.worlds import EAST, MS, SECOND, WEST, Ran, on_disk, ran, scenario

TEXAS, ARIZONA = "az:usgovtexas", "az:usgovarizona"
REGIONS = [WEST, EAST, ARIZONA, TEXAS, "az:usgovvirginia"]
QUICK = {"detection": "300 ms", "jitter": "0 s", "timeout": "200 ms"}


def lost_region(failover: dict[str, Any] | None, **agents: Any) -> dict[str, Any]:
    """Return a network in which Texas, with 2 of 10 validators and 40 of 200 agents, is lost."""
    stated = {
        "count": 200,
        "placement": REGIONS,
        "directory": {"replicas": 3, "writes": "quorum", "re_home": True, "timeout": "200 ms"},
        "retries": {"timeout": "200 ms", "limit": 1},
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}},
    }
    return {
        "duration": "4 s",
        "validators": {"count": 10, "placement": REGIONS},
        "consensus": {"timer_base": "200 ms", "timer_backoff": 1},
        "agents": stated | agents | ({} if failover is None else {"failover": failover}),
        "faults": [{"kind": "region_outage", "regions": [TEXAS], "at": "1 s"}],
        "expect": [
            {"metric": "agents_stranded", "at_most": 0},
            {"metric": "agent_availability", "region": TEXAS, "at_least": "75 %"},
            {"metric": "agent_availability", "region": WEST, "at_least": "95 %"},
        ],
    }


def lines_of(done: Ran, asked: Path) -> dict[str, str]:
    return dict(headlines(done.run, load_scenario(asked / "case.yaml"), done.outcome.results[0]))


def late_messages(done: Ran, outcome: str, **where: str) -> int:
    rows = done.frame("traffic").filter(pl.col("second") == 3, kind="message", outcome=outcome)
    return int(rows.filter(**where)["messages"].sum())


@pytest.mark.slow
def test_a_run_that_strands_agents_says_so(tmp_path: Path) -> None:
    done = on_disk(tmp_path, **lost_region(None))
    metrics = done.metrics()
    assert metrics["agents_stranded"] == metrics["agents_cut_off"] == 40
    # For 3 of 4 seconds, the messages from and to a fifth of the agents fail: 36 % of all.
    assert metrics["agent_minutes_lost"] == 4
    assert metrics["agent_availability_ppm"] == pytest.approx(730_000, abs=30_000)
    assert metrics["worst_region_availability_ppm"] == pytest.approx(250_000, abs=30_000)
    assert isinstance(metrics["agent_recovery_time_ns"], AtLeast)
    assert metrics["agent_recovery_time_ns"] == pytest.approx(3 * SECOND, abs=100 * MS)
    assert [line.outcome for line in done.judgement.lines] == ["missed"] * 3
    assert not late_messages(done, "delivered", source_region=TEXAS)
    lines = lines_of(done, tmp_path)
    assert lines["stranded"].startswith(f"since 1 s: 40 agents in {TEXAS} have no working gateway")
    assert "`agents.failover`" in lines["stranded"]
    assert f"\n{TEXAS} 2" in lines["agents"]
    lost_minutes = float(lines["agents"].split(" agent-minutes lost")[0].split()[-1])
    unserved_share = 1 - metrics["agent_availability_ppm"] / 1e6
    assert lost_minutes == pytest.approx(unserved_share * 200 * 4 / 60, abs=0.01)
    assert answer(done.run)[1].startswith("The network left 40 agents without a gateway")


@pytest.mark.slow
def test_with_failover_the_agents_send_and_receive_again(tmp_path: Path) -> None:
    done = on_disk(tmp_path, **lost_region(QUICK))
    assert done.verdict == "met", done.evidence
    assert done.metric("agents_failed_over") >= 40
    # Seen after 0.1 s, noticed 0.3 s later, one try at home, then a write to a quorum elsewhere.
    assert 700 * MS <= done.metric("agent_recovery_time_ns") <= 800 * MS
    for side in ("source_region", "destination_region"):
        assert late_messages(done, "delivered", **{side: TEXAS}) > 25
        assert not late_messages(done, "dropped", **{side: TEXAS})
    lines = lines_of(done, tmp_path)
    assert "stranded" not in lines
    assert "the longest outage in a region lasted" in lines["agents"]


@pytest.mark.integration
def test_a_reserve_lets_agents_fail_over_during_a_flood(tmp_path: Path) -> None:
    def outage(name: str, is_flooded: bool, **reserve: str) -> Ran:
        limits = {"rate": "2 /s", "burst": 80, **reserve}
        settings = lost_region(QUICK, directory={"registration_limits": limits})
        # The flooders are registered agents, so they may use the reserve too.
        flood = {"kind": "registration_flood", "agents": {"ids": [80, 81, 82]}, "rate": "200 /s"}
        return ran(tmp_path / name, **settings, adversaries=[flood] * is_flooded)

    def moves(done: Ran) -> list[tuple[int, int]]:
        return [(row["second"], row["count"]) for row in done.rows("registry", event="failed_over")]

    assert outage("unreserved", True).metric("agents_stranded") > 10
    flooded = outage("reserved", True, reserve="90 %")
    assert flooded.metric("registrations_limited") > 1_000
    assert flooded.metric("agents_stranded") == 0
    assert moves(flooded) == moves(outage("quiet", False, reserve="90 %"))


@pytest.mark.slow
def test_a_limit_on_registrations_stretches_the_storm(tmp_path: Path) -> None:
    directory = {"registration_limits": {"rate": "10 /s", "burst": 5}, "timeout": "200 ms"}
    rules = QUICK | {"jitter": "200 ms", "backoff": 1}
    done = on_disk(tmp_path, **lost_region(rules, directory=directory))
    # From 1.6 s on, the limit admits at most 5 + 2.4 x 10 of the 40 agents.
    assert 20 <= done.metric("agents_failed_over") <= 29
    assert done.metric("registrations_limited") > 40
    assert isinstance(done.metrics()["agent_recovery_time_ns"], AtLeast)
    refused = f"registration_limits` refused {done.metric('registrations_limited')} registrations"
    assert refused in lines_of(done, tmp_path)["stranded"]
    assert refused.replace("`", "") in " ".join(answer(done.run))


@pytest.mark.parametrize(
    ("seconds", "text"),
    [(2.8, "2.8 agent-seconds"), (60, "1 agent-minute"), (63, "1.05 agent-minutes")],
)
def test_the_time_that_agents_lost_is_not_rounded_up(seconds: float, text: str) -> None:
    assert _agent_time(round(seconds * SECOND)) == text


@pytest.mark.integration
def test_availability_is_whole_without_a_fault_and_absent_without_agents(tmp_path: Path) -> None:
    calm = lost_region(None) | {"faults": [], "duration": "1 s"}
    assert ran(tmp_path, **calm).metric("agent_availability_ppm") == 1_000_000
    assert ran(tmp_path, duration="1 s").metrics()["agent_availability_ppm"] is None


def of_an_earlier_release(frames: dict[str, pl.LazyFrame]) -> Tables:
    """Return the tables of a run that counted the agents of failed gateways, and no outcomes."""

    def table(name: str) -> pl.LazyFrame:
        if name not in frames:
            raise NotRecorded(name)
        return frames[name]

    return table


def test_stragglers_do_not_prolong_an_outage() -> None:
    counts = [(10, 1_000, 500), (16, 1_000, 5), (20, 500, 0), (90, 500, 50), (92, 500, 2)]
    rows = [(second * SECOND, WEST, online, cut_off) for second, online, cut_off in counts]
    frames = {
        "availability": pl.LazyFrame(
            rows, ["time_ns", "source_region", "online", "cut_off"], orient="row"
        ),
        "service": pl.LazyFrame(),
        "service_waits": pl.LazyFrame(),
        "ending": pl.LazyFrame({"time_ns": [100 * SECOND]}),
    }
    # Agent-seconds: 3,000 + 20 + 100 + 16. Seconds without service: 3 + 0.02 + 0.2 + 0.032.
    times = {"recovery_ns": 6 * SECOND, "lost_ns": 3_136 * SECOND}
    expected = Availability(967_480, 53, cut_off=500, stranded=2, **times)
    assert overall(of_an_earlier_release(frames)) == expected
    assert by_region(of_an_earlier_release(frames)) == {WEST: expected}


def test_the_recovery_time_leaves_out_the_longest_hundredth_of_the_waits() -> None:
    # Of 200 agents, 197 wait for 2 s, one for 4 s, and two for ever. Another 50 wait for 3 s.
    counts = [(10, 200), (12, 53), (14, 52), (15, 2)]
    waits = [(10, 10, 200), (12, 10, -197), (12, 12, 50), (14, 10, -1), (15, 12, -50)]
    frames = {
        "service": pl.LazyFrame(
            [(second * SECOND, WEST, 1_000, count) for second, count in counts],
            ["time_ns", "source_region", "online", "unserved"],
            orient="row",
        ),
        "service_waits": pl.LazyFrame(
            [(second * SECOND, WEST, since * SECOND, change) for second, since, change in waits],
            ["time_ns", "source_region", "since_ns", "change"],
            orient="row",
        ),
        "ending": pl.LazyFrame({"time_ns": [100 * SECOND]}),
    }
    for found in (
        overall(of_an_earlier_release(frames)),
        by_region(of_an_earlier_release(frames))[WEST],
    ):
        assert found.recovery_ns == 4 * SECOND
        assert not isinstance(found.recovery_ns, AtLeast)


@pytest.mark.slow
def test_recovery_waits_for_the_agents(tmp_path: Path) -> None:
    waiting, moving = (
        recoveries(scenario(tmp_path, **lost_region(rules)), 100).filter(scope="region")
        for rules in (None, {})
    )
    assert waiting["rto_ns"].equals(moving["rto_ns"])
    assert set(waiting["agents_cut_off"]) == {40}
    assert summary(waiting).rto_p50_ns > 300 * SECOND
    assert sum(map(meets, waiting.iter_rows(named=True))) < len(waiting)
    # 0.1 + 3 + 1 + 0.1 s, and the 99th percentile of two jitters of 2 s: 4 - 2 x sqrt(0.02) s.
    asked = scenario(tmp_path, **lost_region({}))
    west = next(place for place in places(asked) if place.name == WEST)
    estimate_ns = AgentExposure(asked).failover_ns(west.validators)
    assert estimate_ns == pytest.approx(7.917 * SECOND, rel=0.01)
    # A run gives the time of the last of only 40 agents, which is at most 8.2 s.
    assert all(7 * SECOND < time_ns <= 8.3 * SECOND for time_ns in moving["agents_rto_ns"])


@pytest.mark.integration
def test_recovery_counts_the_agents_that_a_run_cuts_off(tmp_path: Path) -> None:
    sections = lost_region(None, count=203) | {"duration": "1200 ms", "expect": None}
    sections["validators"] = {"count": 7, "placement": {WEST: 3, EAST: 1, ARIZONA: 2, TEXAS: 1}}
    sections["faults"] = [{"kind": "crash", "nodes": {"ids": [0, 1, 4, 6]}, "at": "1 s"}]
    asked = scenario(tmp_path, **sections)
    estimated = AgentExposure(asked).cut_off(frozenset({0, 1, 4, 6}))
    assert len(estimated) > 1
    assert ran(tmp_path, **sections).metric("agents_cut_off") == estimated.total()
    alone = next(place for place in places(asked) if place.name == EAST)
    assert not AgentExposure(asked).cut_off(alone.validators)


def test_impossible_failover_is_refused(tmp_path: Path) -> None:
    rules = {"regions": ["aws:eu-central-1"], "timeout": "5 s", "max": "1 s"}
    with pytest.raises(ScenarioErrors) as raised:
        scenario(tmp_path, **lost_region(rules))
    assert "aws:eu-central-1 has no gateway to fail over to" in str(raised.value)
    assert "at least `timeout` (5 s)" in str(raised.value)


def steady(**sections: Any) -> dict[str, Any]:
    """Return a network with the defaults, whose chain passes over lost leaders."""
    consensus = {"timer_base": "1 s", "min_block_interval": "500 ms", "leader_reputation": {}}
    return {
        "consensus": consensus,
        "quorum": {"adaptive": False},
    } | sections


def messages(rate: str) -> dict[str, Any]:
    return {"messages": {"arrivals": {"kind": "poisson", "rate": rate}}}


@pytest.mark.integration
def test_the_other_gateways_share_the_load_of_one_that_crashes() -> None:
    """Twelve gateways are 60 % busy, and eleven then 65 %. One heir alone would be at 120 %."""
    agents = {
        "count": 600,
        "workload": messages("1 /s"),
        "ingress": {"servers": 1, "service": "12 ms"},
        "directory": {"replicas": 3},  # Retries of failed lookups would add to the load.
    }
    crash = {"kind": "crash", "nodes": {"ids": [0]}, "at": "1 s"}
    validators = {"count": 12, "placement": ["aws:us-east-1"]}
    settings = steady(duration="16 s", validators=validators, agents=agents, faults=[crash])
    stations = Probe(load_scenario(settings)).run().tables("stations")
    late = stations.filter(pl.col("class") == "ingress", pl.col("second") >= 6)
    busy = late.group_by("station").agg(pl.sum("busy_ns") / (10 * SECOND)).collect()["busy_ns"]
    assert busy.sum() / 11 == pytest.approx(0.65, abs=0.04)
    assert busy.max() < 0.85


@pytest.mark.slow
def test_agents_recover_from_a_zone_as_soon_as_from_its_region() -> None:
    def recovery_ns(outage: dict[str, Any]) -> int:
        regions = ["aws:us-east-1", "aws:us-west-2", "az:eastus2", "az:centralus"]
        settings = steady(
            duration="30 s",
            validators={"count": 8, "placement": regions},
            agents={"count": 5_000, "workload": messages("0.02 /s")},
            faults=[outage | {"at": "2 s"}],
        )
        return overall(Probe(load_scenario(settings)).run().tables).recovery_ns

    zone_ns = recovery_ns({"kind": "zone_outage", "zones": ["aws:us-east-1/1"]})
    assert zone_ns < recovery_ns({"kind": "region_outage", "regions": ["aws:us-east-1"]})
