"""Replay: equal rows in the stretch, every message accounted for, and what is shown of it."""

from __future__ import annotations

import xml.etree.ElementTree as ET
from pathlib import Path
from typing import Any

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.formatting import amount
from sim.analysis.message_trace import (
    ClusterView,
    ReplayEvent,
    Scene,
    Stretch,
    cluster_lines,
    scene,
)
from sim.cli.main import app
from sim.plots.spacetime import draw
from sim.plots.style import save_figure
from sim.record.folder.runs import Run, RunError, open_run
from sim.study.replay import compare_replay, first_violation, replay
from tests.engine.worlds import BUSY, MS, SECOND, Ran, crash, on_disk
from tests.tiers import slow_after

BLOCKS: dict[str, Any] = {**BUSY, "record": {"detail": "blocks"}}
SMALL_DESIGN = {"validators.count": 10, "agents.count": 3_000, "duration": "6 s"}


@pytest.fixture(scope="module")
def busy(tmp_path_factory: pytest.TempPathFactory) -> Ran:
    """A run with every source of chance and disorder, recorded without messages."""
    return on_disk(tmp_path_factory.mktemp("busy"), **BLOCKS)


def replayed(run: Run, begin: int, end: int, **more: Any) -> Run:
    return open_run(replay(run, Stretch(0, 0, begin, end), **more).path)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("begin", "end"),
    [(1_200 * MS, 1_450 * MS), (0, 4 * SECOND), (2_400 * MS, 3 * SECOND), (3 * SECOND, 3 * SECOND)],
)
def test_tables_that_both_keep_have_equal_rows_in_the_stretch(
    busy: Ran, begin: int, end: int
) -> None:
    again = replayed(busy.run, begin, end)
    same = compare_replay(busy.run, again)
    assert same.different == ()
    assert same.left_out == ()
    # All but `runs`, which is of the whole, and what has no rows in a run without compliance.
    without = {key[2] for key, digest in busy.digests().items() if digest.rows}
    assert same.tables >= len(without)
    assert same.rows > 0 or begin == end
    assert set(again.tables()) - set(busy.run.tables()) == {"messages", "samples"}
    assert again.state == "complete"


@pytest.mark.integration
@pytest.mark.parametrize(
    ("name", "changes", "end"),
    slow_after(
        1,
        [
            ("smoke", {}, "2 s"),
            ("designs/recommended", SMALL_DESIGN, "4 s"),
            ("compliance/insider_tampers_the_log", {}, "11 s"),
            ("clouds/trail_behind_a_lost_region", {}, "1501 s"),
        ],
    ),
)
def test_rows_that_the_end_cuts_off_are_no_difference(name, changes, end, tmp_path: Path) -> None:
    path = sim.run(sim.load_scenario(name, changes), tmp_path, progress=False).path
    assert sim.replay(path, "0 s", end, detail="blocks").exit_code == 0


@pytest.mark.integration
def test_a_replay_may_end_while_agents_are_cut_off(tmp_path: Path) -> None:
    """The rows of the time step that begins as the replay ends belong only to the whole run."""
    agents = {
        "count": 200,
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}},
    }
    down = {"kind": "crash", "nodes": {"ids": [0, 1, 2]}, "at": "2 s"}
    done = on_disk(tmp_path, duration="3 s", agents=agents, faults=[down])
    assert 2 * SECOND in done.frame("availability")["time_ns"]
    assert compare_replay(done.run, replayed(done.run, SECOND, 2 * SECOND)).different == ()


@pytest.mark.integration
def test_the_comparison_sees_a_run_of_other_chance(busy: Ran, tmp_path: Path) -> None:
    other = on_disk(tmp_path, **{**BLOCKS, "seed": 2})
    again = replayed(busy.run, SECOND, 2 * SECOND)
    different = compare_replay(other.run, again).different
    tables = [line.split(":")[0] for line in different]
    assert {"blocks", "commits", "traffic", "stations"} <= set(tables)
    with pytest.raises(RunError, match="not a replay"):
        compare_replay(again, busy.run)


@pytest.mark.integration
def test_every_message_of_the_tables_is_there_one_by_one(tmp_path: Path) -> None:
    """Kept from the start to the end, single messages add up to the counts by second."""
    whole = on_disk(tmp_path, **BUSY)
    rows = whole.frame("messages")
    traffic = whole.frame("traffic").filter(pl.col("lane") == "consensus")
    counted = {
        (r["kind"], r["outcome"], r["reason"]): r["messages"]
        for r in traffic.group_by("kind", "outcome", "reason")
        .agg(pl.col("messages").sum())
        .iter_rows(named=True)
    }
    for (kind, outcome, reason), count in counted.items():
        mine = rows.filter(pl.col("kind") == kind)
        if outcome == "delivered":
            mine = mine.filter(pl.col("outcome").is_in(["delivered", "corrupted"]))
        elif outcome == "dropped":
            mine = mine.filter(pl.col("reason") == reason)
        elif outcome == "offered":
            # A link that duplicates makes two of what was offered once.
            assert mine.height >= count
            continue
        assert mine.height == count, (kind, outcome, reason)
    assert {k[2] for k in counted if k[1] == "dropped"} >= {"duplicate", "receiver_down"}
    timed = rows.select(
        (pl.col("sent_ns") <= pl.col("departed_ns")).all().alias("departs"),
        (pl.col("sent_ns") <= pl.col("ended_ns")).all().alias("ends"),
    )
    assert timed.row(0) == (True, True)
    named = rows.filter(pl.col("view") < 0)["kind"].unique().to_list()
    assert set(named) <= {"operation", "blocks_request", "blocks_response"}


@pytest.mark.integration
def test_a_window_keeps_messages_that_it_meets_and_no_others(busy: Ran) -> None:
    # Begin just after a proposal, so that its copies are in flight.
    begin_ns = 1 + min(t for t in busy.frame("blocks")["proposed_ns"] if t > 1_200 * MS)
    end_ns = begin_ns + 250 * MS
    again = replayed(busy.run, begin_ns, end_ns)
    rows = again.table("messages").collect()
    assert rows["ended_ns"].min() >= begin_ns
    assert rows["sent_ns"].max() <= end_ns
    assert rows["sent_ns"].min() < begin_ns
    assert again.window is not None
    assert again.replay_of is not None
    # The original stays what `latest` names.
    assert (again.path.parent / "latest").resolve() == busy.run.path.resolve()


@pytest.mark.integration
def test_one_replicate_of_one_point_is_replayed_in_its_place(tmp_path: Path) -> None:
    swept = on_disk(
        tmp_path,
        duration="1500 ms",
        replicates=2,
        sweep={"grid": {"consensus.min_block_interval": ["50 ms", "80 ms"]}},
    )
    path = replay(swept.run, Stretch(1, 1, 200 * MS, 400 * MS)).path
    again = open_run(path)
    assert again.replicates() == ((1, 1),)
    assert compare_replay(swept.run, again).different == ()
    assert again.table("commits").collect()["time_ns"].max() <= SECOND  # the next whole second


@pytest.mark.integration
def test_a_stretch_that_is_not_there_is_refused(busy: Ran) -> None:
    for stretch, words in (
        (Stretch(1, 0, 0, 1), "no point 1"),
        (Stretch(0, 7, 0, 1), "no replicate 7 of point 0; available: 0"),
        (Stretch(0, 0, 5, 4), "end before it starts"),
        (Stretch(0, 0, 4 * SECOND, 5 * SECOND), "but the run ends at 4 s"),
    ):
        with pytest.raises(RunError, match=words):
            replay(busy.run, stretch)


# -- what is shown --------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def stall(tmp_path_factory: pytest.TempPathFactory) -> tuple[Run, Scene]:
    """Seven validators, two of which crash and come back: their turns to lead time out."""
    done = on_disk(
        tmp_path_factory.mktemp("stall"),
        duration="4 s",
        validators={"count": 7},
        faults=[crash([5, 6], "1 s", "2500 ms")],
        expect=[{"liveness": {"commit_within": "300 ms"}}],
    )
    stretch = Stretch(0, 0, 950 * MS, 3_400 * MS)
    again = open_run(replay(done.run, stretch).path)
    return done.run, scene(again, stretch)


def test_the_cluster_view_tells_the_course(stall: tuple[Run, Scene]) -> None:
    lines = cluster_lines(stall[1], range(7))
    texts = [line.text for line in lines]
    down = texts.index("validators 5, 6 are down (crash 0 begins)")
    back = texts.index("validators 5, 6 are back")
    assert lines[down].glyphs.endswith("xx")
    assert "x" not in lines[back].glyphs
    given_up = next(i for i, text in enumerate(texts) if text.endswith("first to time out"))
    ended = next(i for i, text in enumerate(texts) if "ends the view with" in text)
    assert down < given_up < ended
    assert "t" in lines[given_up].glyphs
    committed = [i for i, text in enumerate(texts) if "first to commit" in text]
    assert committed[0] < down
    assert committed[-1] > ended
    assert all(len(line.glyphs) == 7 for line in lines)
    assert [line.time_ns for line in lines] == sorted(line.time_ns for line in lines)


def test_states_follow_what_happens() -> None:
    cluster = ClusterView(4)
    for node in range(4):
        cluster.take(ReplayEvent(0, "entered", node, 1, 1))
    assert cluster.glyphs(range(4)) == "...."
    cluster.take(ReplayEvent(1, "proposed", 0, 1, 1))
    cluster.take(ReplayEvent(2, "voted", 1, 1, 1))
    cluster.take(ReplayEvent(2, "timed_out", 2, 1, 1))
    cluster.take(ReplayEvent(2, "down", 3))
    assert cluster.glyphs(range(4)) == "Lvtx"
    for view in (2, 3):
        for node in (0, 1):
            cluster.take(ReplayEvent(3, "entered", node, 1, view))
    cluster.take(ReplayEvent(4, "committed", 1, 1, 1))
    cluster.take(ReplayEvent(4, "up", 3))
    assert cluster.glyphs(range(4)) == ".ctb"


@pytest.mark.slow
def test_the_diagram_is_drawn_alike_each_time(stall: tuple[Run, Scene], tmp_path: Path) -> None:
    shown = stall[1]
    for name in ("a", "b"):
        (tmp_path / name).mkdir()
        files = save_figure(draw(shown, 1), tmp_path / name, "spacetime", png=name == "a")
        assert [file.suffix for file in files] == ([".svg", ".png"] if name == "a" else [".svg"])
    texts = [(tmp_path / name / "spacetime.svg").read_text() for name in ("a", "b")]
    assert texts[0] == texts[1]
    root = ET.fromstring(texts[0])
    words = {node.text for node in root.iter("{http://www.w3.org/2000/svg}text")}
    assert {"proposal", "vote", "timeout", "lost", "goes down", "commits"} <= words
    arrows = draw(shown, 1).axes[0].patches
    there = shown.messages.filter(pl.col("outcome") != "dropped")
    assert 0 < len(arrows) == there.height
    few = draw(shown, 1, [0, 4]).axes[0]
    assert [label.get_text() for label in few.get_yticklabels()] == ["0", "4"]
    assert len(few.patches) < len(arrows)


@pytest.mark.integration
def test_an_empty_stretch_has_no_diagram(busy: Ran) -> None:
    empty = Scene(Stretch(0, 0, 1, 2), 4, (), replayed(busy.run, 0, 0).table("messages").collect())
    with pytest.raises(ValueError, match="choose a longer one"):
        draw(Scene(empty.stretch, 4, (), empty.messages.clear()), 1)


# -- the command ----------------------------------------------------------------------------------


def call(*args: object) -> Any:
    return CliRunner().invoke(app, [str(arg) for arg in args], env={"COLUMNS": "80"})


@pytest.mark.integration
def test_the_command_shows_and_compares(stall: tuple[Run, Scene]) -> None:
    run, shown = stall
    done = call("replay", run.path, "--from", "950 ms", "--to", "1.2 s", "--rows", "3")
    assert done.exit_code == 0, done.output
    lines = done.stdout.splitlines()
    assert max(map(len, [ln for ln in lines if "/" not in ln and "exact" not in ln])) <= 80
    assert any(line.startswith("exact: ") for line in lines)
    path = Path(lines[-1])
    assert (path / "spacetime.svg").stat().st_size > 10_000
    assert any("validators 5, 6 are down" in line for line in lines)
    # Without a stretch it is the window of the first violation: here, of liveness.
    found = first_violation(run)
    assert found is not None
    first = call("replay", run.path, "--validators", "0,4-6", "--rows", "0")
    assert first.exit_code == 0, first.output
    start, end = amount(found.from_ns, "ns", 7), amount(found.to_ns, "ns", 7)
    assert f"replay of {start} to {end} of" in first.output
    assert "validators 0, 4, 5, 6" in first.output
    refused = call("verify", path)
    assert refused.exit_code == 3
    assert shown.validators == 7


@pytest.mark.integration
@pytest.mark.parametrize(
    ("options", "words"),
    [
        (("--from", "1 s"), "both the start and the end"),
        (("--from", "1", "--to", "2 s"), "the start of the window, 1: "),
        (("--from", "1 s", "--to", "2 s", "--detail", "rounds"), "blocks or messages"),
        (("--from", "9 s", "--to", "10 s"), "but the run ends at"),
        ((), "no violation to replay"),
    ],
)
def test_what_cannot_be_replayed_is_reported(
    busy: Ran, options: tuple[str, ...], words: str
) -> None:
    done = call("replay", busy.run.path, *options)
    assert done.exit_code == 2
    assert words in done.output


@pytest.mark.integration
def test_validators_that_are_not_there_are_reported(stall: tuple[Run, Scene]) -> None:
    run, _ = stall
    for names, words in (("9", "range from 0 to 6"), ("a", "numbers and ranges")):
        done = call("replay", run.path, "--from", "1 s", "--to", "1 s", "--validators", names)
        assert done.exit_code == 2
        assert words in done.output
