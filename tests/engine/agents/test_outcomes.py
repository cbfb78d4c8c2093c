"""Every request has exactly one outcome, and metrics, headlines and the report show them apart."""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim.analysis.story.headlines import headlines
from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.engine.run import ReplicateIndex, StopRequest, replicate
from sim.export.report.page import render
from sim.record.metrics.outcomes import OUTCOMES, Outcomes, outcome_of
from sim.record.metrics.unfinished import backlog
from sim.record.tables.definitions import table_of
from sim.settings.quantities import AtLeast
from sim.world.agents.kinds import GROUPS, KINDS, REASONS
from tests.engine.judging.networks import unmet
from tests.engine.worlds import EAST, SECOND, WEST, Ran, crash, on_disk, scenario
from tests.tiers import slow_after

pytestmark = pytest.mark.integration

AWAY = {"kind": "weibull", "on_shape": 1, "on_scale": "4 s", "off_shape": 1, "off_scale": "2 s"}


def flow(rate: str) -> dict[str, Any]:
    return {"arrivals": {"kind": "poisson", "rate": rate}}


def agents(workload: dict[str, Any], **more: Any) -> dict[str, Any]:
    return {"count": 40, "placement": [WEST], "workload": workload, **more}


def said(done: Ran, folder: Path, **sections: Any) -> dict[str, str]:
    return dict(headlines(done.run, scenario(folder, **sections), done.outcome.results[0]))


def drawn(seed: int) -> dict[str, Any]:
    """Return a small scenario with every kind of request, tight limits and two random faults."""
    rng = random.Random(seed)
    span = {"at": f"{rng.randint(500, 2000)} ms", "until": f"{rng.randint(2500, 4000)} ms"}
    faults = [
        {"kind": "crash", "nodes": {"random": rng.randint(1, 2)}, **span},
        {"kind": "partition", "groups": [{"regions": [EAST]}], **span},
        {"kind": "link_loss", "from": {"ids": [0, 3]}, "probability": "50 %", **span},
        {"kind": "overload_burst", "factor": 5, **span},
        {"kind": "mass_disconnect", "share": "60 %", "register": True, **span},
    ]
    workload = {
        "messages": flow("3 /s"),
        "transactions": flow("1 /s"),
        "lookups": {"by_id": flow("1 /s"), "by_capability": flow("0.5 /s")},
    }
    return {
        "seed": seed,
        "duration": f"{rng.randint(4000, 5000)} ms",
        "validators": {"placement": {WEST: 2, EAST: 2}},
        "faults": rng.sample(faults, 2),
        "agents": agents(
            workload,
            placement=[WEST, EAST],
            sessions=AWAY | {"renew_within": "200 ms"},
            access=[{"delay": "20 ms", "spread": "40 ms", "loss": f"{rng.randint(0, 10)} %"}],
            admission={"rate": f"{rng.randint(30, 90)} /s", "burst": 10},
            retries={"limit": rng.randint(0, 2), "timeout": "300 ms"},
            store={"ttl": f"{rng.randint(500, 2000)} ms", "messages_per_agent": rng.randint(2, 8)},
        ),
    }


@pytest.mark.parametrize("seed", slow_after(1, range(8)))
def test_outcomes_add_up_to_the_counters_of_the_agent_model(seed: int, tmp_path: Path) -> None:
    """The model counts what is in flight and in store from its own rows, not from `traffic`."""
    worlds: list[Replicate] = []
    counters: dict[int, Any] = {}

    def look(progress: Any) -> None:
        agent_model = worlds[0].agent_model
        assert agent_model is not None
        if progress.simulated_ns and progress.simulated_ns % SECOND == 0:
            counters[progress.simulated_ns // SECOND - 1] = agent_model.counters()

    asked, folder = scenario(tmp_path, **drawn(seed)), tmp_path / "replicate"
    place = ReplicateIndex(0, 1, 0, 1)
    result, _ = replicate(asked, folder, place, look, StopRequest(), built=worlds.append)

    def tables(name: str) -> pl.LazyFrame:
        file = folder / f"{name}.parquet"
        return (
            pl.scan_parquet(file) if file.exists() else pl.LazyFrame(schema=table_of(name).schema)
        )

    assert worlds[0].agent_model is not None
    last, outcomes = worlds[0].agent_model.counters(), Outcomes(tables)
    for group, kinds in GROUPS.items():
        codes = [KINDS.index(kind) for kind in kinds]
        entered = outcomes.of(*kinds).entered
        assert all(entered[outcome].cumsum().min() >= 0 for outcome in OUTCOMES)
        for second, then in counters.items():
            assert entered["waiting"][: second + 1].sum() == sum(then.in_flight[k] for k in codes)
            assert entered["held"][: second + 1].sum() == sum(then.stored[k] for k in codes)
        count = {each: result.metrics.get(f"{group}_{each}") or 0 for each in OUTCOMES}
        offered, served, held, waiting, dropped = (sum(c[k] for k in codes) for c in last[:5])
        assert sum(count.values()) == result.metrics[f"{group}_offered"] == offered > 0
        assert (count["served"], count["held"], count["waiting"]) == (served, held, waiting)
        assert count["refused"] + count["expired"] + count["failed"] == dropped
    for outcome in ("refused", "expired", "failed"):
        by_reason = zip(REASONS, last.dropped_by_reason, strict=True)
        wanted = sum(n for reason, n in by_reason if outcome_of(reason) == outcome)
        assert sum(result.metrics.get(f"{group}_{outcome}") or 0 for group in GROUPS) == wanted


@pytest.mark.parametrize("batches", [None, {"size": "100 KiB", "age": "50 ms"}])
def test_transactions_of_clients_are_committed_or_wait(batches: Any, tmp_path: Path) -> None:
    clients = {"rate": "100 /s"} | ({"batches": batches} if batches else {})
    expect = [{"metric": "transactions_refused_share", "at_most": "0 %"}]
    halt = [crash([2, 3], "3 s", None)]
    done = on_disk(tmp_path, clients=clients, faults=halt, expect=expect, waive=[])
    served, waiting = done.metric("transactions_served"), done.metric("transactions_waiting")
    assert served + waiting == done.metric("transactions_offered") == 500
    assert 260 < served <= 300
    assert unmet(done.judgement)["chain"] == "missed"


@pytest.mark.slow
def test_refused_transactions_are_a_share_of_their_own(tmp_path: Path) -> None:
    limits = {"admission": {"rate": "15 /s", "burst": 15}, "retries": {"limit": 0}}
    sections = {
        "duration": "10 s",
        "agents": agents({"transactions": flow("0.5 /s")}, **limits),
        "faults": [{"kind": "overload_burst", "at": "2 s", "until": "3 s", "factor": 20}],
        "expect": [{"metric": "commit_latency_p99", "at_most": "1 s"}],
    }
    done = on_disk(tmp_path, **sections)
    assert done.verdict == "met"
    assert not isinstance(done.metric("commit_latency_p99_ns"), AtLeast)
    # The burst offers 400; four gateways admit their 15 tokens and 15 more each.
    assert done.metric("transactions_refused") == pytest.approx(400 - 4 * 30, abs=50)
    lines = said(done, tmp_path, **sections)
    assert next(iter(lines)) == "overloaded"
    assert lines["overloaded"].startswith("from 2 s to ")
    assert "% were refused" in lines["transactions"].splitlines()[0]
    assert lines["transactions"].endswith("refused: rate_limited")


def test_what_leaves_a_store_does_not_lower_the_backlog(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path, duration="8 s", agents=agents({"messages": flow("3 /s")}, sessions=AWAY)
    )
    assert done.metric("messages_released") > 100
    waiting = Outcomes(done.run.table).of("message").entered["waiting"].cumsum().tolist()
    assert backlog(done.run.table, "message")[1] == waiting
    assert 0 <= min(waiting) <= max(waiting) < 30


@pytest.mark.slow
def test_held_messages_are_no_backlog_and_their_expiry_is_foretold(tmp_path: Path) -> None:
    sections = {
        "agents": agents({"messages": flow("3 /s")}, sessions=AWAY, store={"ttl": "2 s"}),
        "record": {"detail": "messages", "sample": "100 %"},
    }
    short = on_disk(tmp_path / "short", duration="4 s", **sections)
    held, expiring = short.metric("messages_held"), short.metric("messages_expiring")
    assert short.metric("messages_waiting") < 10 < expiring < held
    # The same run, continued, shows what becomes of them.
    long = on_disk(tmp_path / "long", duration="7 s", **sections)
    expired = long.frame("samples").filter(pl.col("created_ns") <= 4 * SECOND, reason="expired")
    missed = expired.height - short.metric("messages_expired") - expiring
    assert 0 <= missed <= short.metric("messages_waiting")
    lines = said(short, tmp_path, **sections)
    assert f"held for offline agents; {expiring} of them will expire" in lines["messages"]
    assert "overloaded" not in lines
    page = render(short.run)
    assert page.index("held for offline agents</th>") < page.index(f'<td class="n">{held} (')


def test_stored_messages_give_the_same_results_in_any_number_of_chunks(tmp_path, monkeypatch):
    away = agents({"messages": flow("3 /s")}, sessions=AWAY, store={"ttl": "2 s"})
    asked = scenario(tmp_path, duration="4 s", agents=away, faults=[crash([1], "1 s", None)])
    whole = Probe(asked).run()
    assert whole.metrics["messages_held"] > whole.metrics["messages_expiring"] > 7
    monkeypatch.setattr("sim.world.agents.parts.results._STORED_AT_ONCE", 7)
    chunked = Probe(asked).run()
    assert (chunked.digest, chunked.metrics) == (whole.digest, whole.metrics)


def test_lookups_that_fail_are_late(tmp_path: Path) -> None:
    asking = agents({"lookups": {"by_id": flow("1 /s")}}, retries={"limit": 0})
    done = on_disk(tmp_path, agents=asking, faults=[crash([3], "1 s", "3 s")])
    assert done.metric("lookups_failed") > done.metric("lookups_offered") // 50
    assert done.metric("lookup_latency_p50_ns") < SECOND // 5
    assert isinstance(done.metric("lookup_latency_p99_ns"), AtLeast)
