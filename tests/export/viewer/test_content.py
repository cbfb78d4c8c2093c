"""What the viewer says and holds, checked against hand arithmetic and the run's tables."""

from __future__ import annotations

import json
import re
import shutil
from html import unescape
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.message_trace import Stretch
from sim.cli.main import app
from sim.export.viewer import chain, messages, page, steps
from sim.study.replay import replay
from tests.shared_runs import shared_run
from tests.support.paths import ROOT
from tests.tiers import slow_after

pytestmark = pytest.mark.integration

STORED = ROOT / "tests/release/stored"


def read(viewer) -> tuple[str, dict]:
    """Return the text of a page's header, and the data of its charts."""
    text = Path(viewer).read_text("utf-8")
    header = re.sub(r"<[^>]*>", " ", text[text.index("<header>") : text.index("</header>")])
    data = text.partition('id="data">')[2].partition("</script>")[0]
    return " ".join(unescape(header).split()), json.loads(data)


def test_an_outage_beyond_the_quorum_is_explained(run_of) -> None:
    text, data = read(run_of("outage").view())
    assert "halted since" in text
    assert "From 1 s on, 3 validators with 42.9 % of the voting weight were down" in text
    assert "“region outage” (faults.0). These are all the validators in aws:us-gov-east-1" in text
    assert (
        "could collect only 57.1 % of the voting weight in time, and a certificate needs 67 %"
        in text
    )
    assert data["weight"]["signing"][0] == 100
    assert data["weight"]["signing"][-1] == pytest.approx(400 / 7, abs=0.05)
    assert data["outcomes"][data["views"]["outcome"][-1]] == "never ended"


def test_an_isolated_region_is_cut_off_and_not_down(run_of) -> None:
    text, data = read(run_of("isolation").view())
    assert "were cut off from the rest due to the fault “region outage” (faults.0)" in text
    assert [data["state_names"][int(row[-1])] for row in data["states"]].count("cut off") == 3


def test_a_partition_that_heals_is_explained(run_of) -> None:
    text, data = read(run_of("partition").view())
    assert re.search(r"No commit from \S+ m?s to 3", text)
    assert "due to the fault “partition” (faults.0). Of these validators, 2 are in" in text
    assert "2 are in aws:us-gov-west-1 and 1 is in aws:us-gov-east-1" in text
    step = data["steps"].index(1.0)
    assert data["weight"]["second"][step] == pytest.approx(300 / 7, abs=0.05)
    assert (data["weight"]["signing"][-1], data["weight"]["second"][-1]) == (100, 0)


def test_a_raised_quorum_with_silent_attackers_is_explained(run_of) -> None:
    run = run_of("silence")
    text, data = read(run.view())
    assert "had risen from 67 % to 82 %" in text
    assert (
        "could collect only 80 % of the voting weight in time, and a certificate needs 82 %" in text
    )
    assert "3 validators with 20 % of the voting weight were silent" in text
    assert data["weight"]["attackers"][0] == 25
    measured = run.results[0].metrics["signing_weight_ppm"] / 1e4
    assert data["weight"]["voting"][-1] == pytest.approx(measured, abs=1e-3)


def test_newcomers_have_weight_once_they_are_members(run_of) -> None:
    text, data = read(run_of("newcomers").view())
    assert "8 validators with" in text
    assert "only recorded with --detail blocks" in text
    assert [each["attacker"] for each in data["validators"]] == [False] * 5 + [True] * 8
    assert data["weight"]["attackers"][0] == 0 < 33 < data["weight"]["attackers"][-1]


def test_the_attackers_stake_and_the_newcomers_are_stated(run_of) -> None:
    text = read(run_of("newcomers").view())[0]
    assert "5 validators and 8 candidates" in text
    assert "They held 30 % of the bonded stake" in text


def test_validators_are_not_shown_committing_after_the_halt(run_of) -> None:
    run = run_of("outage")
    bands = read(run.view())[1]["commits"]
    last = run.table("commits").group_by("node").agg(pl.col("time_ns").max()).collect()
    for node, time_ns in last.rows():
        assert len(bands[node].rstrip()) == time_ns * len(bands[node]) // 4_000_000_000 + 1
    assert "0" * 50 in bands[0]
    assert not "".join(read(run.view(start="3 s"))[1]["commits"]).strip()


@pytest.mark.slow
def test_events_are_not_named_like_validators_or_forks(run_of) -> None:
    def names(run: str) -> set[str]:
        return {lane["name"] for lane in read(run_of(run).view())[1]["lanes"]}

    assert {"crash", "block skipped"} <= names("crash")
    assert {"crash (faults.0)", "crash (faults.1)"} <= names("late")


@pytest.mark.slow
def test_a_quorum_that_is_lost_after_the_last_commit_is_dated(run_of) -> None:
    assert "a quorum was available until 2 s" in read(run_of("late").view())[0]
    assert "was available until" not in read(run_of("outage").view())[0]


@pytest.mark.fixed_leaders
def test_conflicting_certificates_without_a_fork_are_explained(run_of) -> None:
    text = read(run_of("certified").view())[0]
    assert "Two different blocks were certified in one view. No honest validators" in text
    assert "Two quorums of 67 % may overlap in only 34 %" in text
    assert (
        "42.9 % of the voting weight signed on both sides in the attack “twins” (adversaries.0)"
        in text
    )
    assert "neither forked" not in text
    assert "violated Expected: safety held. Observed: certificate uniqueness violated" in text


def test_a_fault_that_adds_to_a_halt_is_drawn_but_not_blamed(run_of) -> None:
    text, data = read(run_of("both").view(start="3.5 s"))
    assert "were down due to the fault “region outage” (faults.0)" in text
    assert "partition" not in text
    assert data["state_names"][int(data["states"][0][-1])] == "cut off"
    assert data["weight"]["signing"][-1] == pytest.approx(300 / 7, abs=0.05)


@pytest.mark.slow
def test_a_throttle_is_blamed_and_not_the_attackers_that_sign(run_of) -> None:
    text, data = read(run_of("throttle").view())
    assert "for the throttled uplink due to the fault “throttle” (faults.0)" in text
    assert not re.search("silent|“stake.grinding”|attackers", text)
    assert data["weight"]["voting"] == data["weight"]["signing"]
    uplink = next(curve for curve in data["resources"] if "uplink" in curve["name"])
    assert uplink["values"][0] < 50 < 99 < uplink["values"][-1]


@pytest.mark.slow
def test_a_fork_far_behind_the_chain_is_explained_and_drawn(run_of) -> None:
    run = run_of("late_fork")
    text, data = read(run.view())
    forked = r"Fork at 1[6-9]\S* s Honest validators committed different blocks from height 15\b"
    assert re.search(forked, text)
    assert "signed on both sides in the attack “twins” (adversaries.0)" in text
    assert not re.search("No honest validators|Cause unknown|validity", text)
    assert {0, 1} <= set(data["blocks"]["branch"])
    honest = run.table("commits").filter(pl.col("node") < 12).collect()["block"]
    recorded = run.table("blocks").filter(pl.col("committed_ns") >= 0).collect()
    assert set(recorded["block"]) == set(honest)
    assert sorted(recorded.filter(height=15)["status"].cast(str)) == ["committed", "orphaned"]


@pytest.mark.slow
def test_an_overload_leads_with_the_requests_of_honest_users(run_of) -> None:
    run = run_of("spam")
    text, data = read(run.view())
    waiting = run.results[0].metrics["honest_transactions_waiting"]
    backlog = f"with {waiting:,} transactions from honest users pending"
    assert re.search(rf"overloaded a backlog has been growing since \d s, {backlog}", text)
    curves = {curve["name"]: curve["values"] for curve in data["waiting"] + data["resources"]}
    assert curves["transactions"][-1] == waiting
    assert curves["uplink for transaction batches"][-1] > 90


def test_a_chain_that_never_starts(run_of) -> None:
    text = read(run_of("stillborn").view())[0]
    assert (
        "No commit at all (4 s) From the start, 4 validators with 100 % of the voting weight"
        in text
    )
    assert "could collect only 0 %" in text


def test_viewing_runs_none_of_a_scenarios_code(tmp_path: Path, monkeypatch) -> None:
    file = ROOT / "scenarios" / "own" / "disorder.yaml"
    path = shared_run(file).path
    monkeypatch.setattr(
        "sim.settings.user_code.own._module", lambda *_: pytest.fail("code was loaded")
    )
    data = read(sim.open_run(path).view(tmp_path / "page.html"))[1]
    assert data["state_names"][int(data["states"][3][data["steps"].index(1.0)])] == "degraded"


def test_a_fork_has_two_branches_and_two_quorums(run_of) -> None:
    run = run_of("fork")
    text, data = read(run.view())
    assert "2 validators with 50 % of the voting weight signed on both sides" in text
    assert "overlap in only 34 %" in text
    assert data["weight"]["signing"][-1] == data["weight"]["second"][-1] == 75
    broken = run.table("violations").filter(monitor="agreement").collect()
    assert data["fork"] == pytest.approx(broken["time_ns"][0] / 1e9, abs=1e-6)
    assert {0, 1} <= set(data["blocks"]["branch"])
    assert {row.rstrip()[-1] for row in data["commits"][2:]} == {"0", "1"}


@pytest.mark.slow
@pytest.mark.parametrize(("name", "start"), [("born_split", None), ("fork", "250 ms")])
def test_every_branch_is_joined_to_its_parent(run_of, name: str, start: str | None) -> None:
    """One chain forks at the genesis block, and the other before the window begins."""
    blocks = pl.DataFrame(read(run_of(name).view(start=start))[1]["blocks"])
    assert blocks["parent"].null_count() == blocks["parent_branch"].null_count() == 0
    first = blocks.filter(branch=1).row(0, named=True)
    if start is None:
        assert (first["height"], first["parent"], first["parent_branch"]) == (1, 0, 0)
    else:
        assert first["parent"] < 0.25 <= first["proposed"]


@pytest.mark.slow
def test_only_validators_that_are_corrupted_at_the_time_count_as_attacking(run_of) -> None:
    run = run_of("corruption")
    text, data = read(run.view())
    assert re.search(r"\d validators were silenced one after another", text)
    assert min(data["weight"]["voting"]) > 50
    weight_ppm = run.summary["replicates"][0]["metrics"]["attacker_weight_ppm"]
    assert weight_ppm == pytest.approx(1e6 / 7, rel=0.02)


@pytest.mark.parametrize("name", slow_after(1, ["crash", "vrf"]))
def test_views_without_a_proposal_name_their_scheduled_leader(run_of, name: str) -> None:
    run = run_of(name)
    views = pl.DataFrame(read(run.view())[1]["views"])
    timed_out = views.filter(outcome=chain.OUTCOMES.index("timed out"))
    assert timed_out.height == run.table("certificates").filter(kind="timeout").collect().height
    assert set(timed_out.filter(pl.col("blocks").is_null())["leader"]) == {2}


@pytest.mark.slow
def test_a_failed_view_names_the_leader_that_reputation_chose(run_of) -> None:
    run = run_of("reputation")
    views = pl.DataFrame(read(run.view())[1]["views"])
    failed = run.table("failed_views").select("epoch", "view", "leader").collect()
    assert failed.height >= 2
    assert set(failed.rows()) <= set(views.select(failed.columns).rows())


@pytest.mark.parametrize("kind", slow_after(1, ["pbft", "tendermint", "hotstuff"]))
def test_protocols_written_as_rules(run_of, kind: str) -> None:
    run = run_of("outage", f"protocol: {{kind: {kind}}}")
    text, data = read(run.view())
    assert "57.1 % of the voting weight in time, and a certificate needs more than two" in text
    assert data["stated_quorum"]["words"] == "more than two thirds"
    committed = run.table("blocks").filter(status="committed").collect().height
    assert data["views"]["status"].count("committed") == committed > 0
    assert min(data["certificates"]["share"]) >= 71.4


@pytest.mark.slow
def test_a_study_shows_its_worst_run_unless_one_is_named(run_of) -> None:
    study = run_of("crash", "sweep: {grid: {faults.0.nodes: [{ids: [2]}, {ids: [1, 2]}]}}")
    worst, named = study.view(), study.view(point=0)
    assert worst.path.name == "view-point-1-replicate-0.html"
    assert read(worst)[1]["target"].endswith("--point 1 --replicate 0")
    assert "halted" in read(worst)[0]
    assert "halted" not in read(named)[0]


@pytest.mark.fixed_leaders
def test_a_long_run_is_merged_and_loses_no_view(run_of, monkeypatch, tmp_path: Path) -> None:
    run = run_of("partition")
    whole = read(run.view())[1]
    limits = (chain, "MOST_VIEWS", 6), (chain, "MERGED", 4), (messages, "MOST_MESSAGES", 20)
    for limit in (*limits, (steps, "MOST_STEPS", 2)):
        monkeypatch.setattr(*limit)
    text, data = read(run.view(tmp_path / "short.html"))
    assert "the others are merged" in text
    assert "could collect only 57.1 %" in text
    assert len(data["views"]["count"]) < 16 < sum(data["views"]["count"])
    assert sum(data["views"]["count"]) == len(whole["views"]["count"])
    assert len(data["blocks"]["height"]) < 16
    assert len(data["messages"]["rows"]["sent"]) == 20
    assert data["messages"]["held"][0] > 0


def test_the_messages_of_a_replay_join_the_page_once(run_of, tmp_path: Path) -> None:
    original = run_of("partition").path
    run = sim.open_run(shutil.copytree(original, tmp_path / original.name))
    again = sim.open_run(replay(run, Stretch(0, 0, 0, 800_000_000)).path)
    found = read(run.view())[1]["messages"]
    assert found["recorded"] == [[0, 0.8]]
    assert len(found["rows"]["sent"]) == again.table("messages").collect().height
    assert read(again.view())[1]["target"].endswith(original.name)


def test_the_command_writes_a_window_and_names_mistakes(run_of, tmp_path, monkeypatch) -> None:
    def view(*options: str):
        return CliRunner().invoke(app, ["view", str(run_of("outage").path), *options])

    out = tmp_path / "part.html"
    assert view("--from", "500 ms", "--to", "2 s", "-o", str(out)).stdout == f"{out}\n"
    assert read(out)[1]["window"] == [0.5, 2]
    assert out.stat().st_size < 10e6
    for options, words in (
        (("--point", "1"), "there is no point 1"),
        (("--from", "9 s"), "the time window must start before"),
        (("--to", "soon"), "--to"),
    ):
        ended = view(*options)
        assert (ended.exit_code, words in ended.output) == (2, True)
    monkeypatch.setattr(page, "find_spec", lambda name: None)
    ended = view()
    assert (ended.exit_code, "pip install 'plotly>=" in ended.output) == (2, True)


@pytest.mark.fixed_leaders
def test_each_branch_has_its_own_views(run_of) -> None:
    run = run_of("amnesia", no_causes=True)
    views = pl.DataFrame(read(run.view())[1]["views"])
    blocks = run.table("blocks").filter(pl.col("committed_ns") >= 0).collect()
    for block in blocks.iter_rows(named=True):
        branch = int(block["status"] != "committed")
        (view,) = views.filter(branch=branch, view=block["view"]).to_dicts()
        assert view["height"] == block["height"]
        assert view["from"] - 1e-6 <= block["proposed_ns"] / 1e9 <= view["to"]
    # The main branch begins with views that fail, although the other one has committed in them.
    first = blocks.filter(status="committed")["view"].min()
    early = views.filter(pl.col("view") < first, branch=0)
    assert early["outcome"].to_list() == [chain.OUTCOMES.index("timed out")] * (first - 1)


@pytest.mark.slow
def test_a_run_is_repeated_only_after_saying_so_and_unless_that_was_declined(
    tmp_path, monkeypatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("s.yaml").write_text(
        "duration: 2 s\nvalidators: {count: 4}\nconsensus: {timer_base: 200 ms}\n"
        "faults: [{kind: crash, nodes: {ids: [0, 1]}, at: 500 ms}]\n"
    )
    for options, is_repeated in (((), True), (("--no-causes",), False)):
        made = CliRunner().invoke(app, ["run", "s.yaml", "--quiet", *options])
        run = sim.open_run(made.stdout.strip())
        ended = CliRunner().invoke(app, ["view", str(run.path)])
        assert ("repeating the run" in ended.stderr) == is_repeated
        assert (run.folder(0, 0) / "causes.json").exists() == is_repeated
    assert run.diagnosis(test=True).stop.causes
