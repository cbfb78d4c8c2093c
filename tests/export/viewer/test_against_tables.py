"""What the viewer and the report display in Chromium and Firefox, against the Parquet tables."""

from __future__ import annotations

import re
import shlex
from contextlib import chdir
from functools import cache
from itertools import pairwise
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner

from sim.analysis.formatting import quantity, time_text
from sim.cli.main import app
from tests.support.tabs import TABS, Tab
from tests.tiers import slow_after

pytestmark = [pytest.mark.integration, pytest.mark.fixed_leaders]


@pytest.fixture(scope="module", params=TABS)
def browser(request, tmp_path_factory):
    with TABS[request.param](tmp_path_factory.mktemp("profile")) as tab:
        yield tab


@pytest.fixture
def tab(browser):
    yield browser
    assert not browser.errors


class Pages:
    """The pages of a run, made in the directory that has its `results`, and its raw tables."""

    def __init__(self, run) -> None:
        self.run = run
        self.home = run.path.parents[2]
        with chdir(self.home):
            self.viewer = run.view(self.home / "viewer.html").path
            self.report = run.report(self.home / "report.html")

    def table(self, name: str, point: int = 0) -> pl.DataFrame:
        files = sorted(self.run.path.glob(f"**/replicate=000/{name}.parquet"))
        return pl.read_parquet(files[point], hive_partitioning=False)

    def gaps(self, point: int = 0) -> list[tuple[int, int]]:
        """Return the start and end of each wait for a commit that ended, the longest first."""
        commits = self.table("blocks", point).filter(status="committed")["committed_ns"].sort()
        return sorted(pairwise([0, *commits]), key=lambda gap: gap[0] - gap[1])


@pytest.fixture(scope="module")
def pages_of(run_of):
    return cache(lambda name: Pages(run_of(name, no_causes=True)))


def view(tab: Tab, pages: Pages) -> None:
    tab.open(pages.viewer)
    tab.until("document.body.dataset.ready")


def point_at(tab: Tab, chart: str, time_s: float, down: float = 0.5, *, click=False) -> int:
    """Move the mouse to a time, and return the time of the pixel that it has reached."""
    box = tab.box(f"#{chart} .nsewdrag")
    start, end = tab.evaluate("shown.range")
    x = box["x"] + box["width"] * (time_s - start) / (end - start)
    tab.point(x, box["y"] + box["height"] * down, click=click)
    tab.until(f"Math.abs(shown.time - {time_s}) < {2 * (end - start) / box['width']}")
    tab.until("shown.isPinned" if click else "true")
    return round(tab.evaluate("shown.time") * 1e9)


def facts(tab: Tab, selector: str = "#readout") -> dict[str, str]:
    return dict(zip(tab.texts(f"{selector} dt"), tab.texts(f"{selector} dd"), strict=True))


def rows_under(tab: Tab, head: str) -> list[dict[str, str]]:
    """Return the rows of the report's table that has a column."""
    cells = "[...table.rows].map(row => [...row.cells].map(cell => cell.textContent.trim()))"
    tables = tab.evaluate(f"[...document.querySelectorAll('table')].map(table => {cells})")
    heads, *rows = next(table for table in tables if head in table[0])
    return [dict(zip(heads, row, strict=True)) for row in rows]


def tile(tab: Tab, name: str) -> str:
    return next(text for text in tab.texts(".tile") if text.startswith(name)).removeprefix(name)


def numbers(text: str) -> list[int]:
    return [int(each.replace(",", "")) for each in re.findall(r"\d[\d,]*", text)]


def drawn(tab: Tab, chart: str, name: str) -> list[float]:
    """Return the times in a chart's trace."""
    traces = f"document.querySelector('#{chart} .plot').data"
    times = tab.evaluate(f"{traces}.find(trace => trace.name === '{name}')?.x ?? []")
    return [time for time in times if time is not None]


@pytest.mark.slow
def test_a_stall(tab, pages_of) -> None:
    pages = pages_of("many")
    from_ns, to_ns = pages.gaps()[0]
    length = time_text(to_ns - from_ns)
    view(tab, pages)
    assert length in tab.texts("#events text")
    point_at(tab, "weight", 2.3)
    seen = facts(tab)
    assert seen["stall"] == f"{length}, {from_ns / 1e9:.3f} s to {to_ns / 1e9:.3f} s"
    traffic = pages.table("traffic").filter(pl.col("second") < 2, kind="transaction")
    sums = dict(traffic.group_by("outcome").agg(pl.sum("messages")).rows())
    waiting = sums["offered"] - sums["delivered"] - sums.get("dropped", 0)
    assert seen["waiting"] == f"{waiting} transactions (at 2 s)"
    split = drawn(tab, "weight", "second-largest partition")
    assert (split[0], split[-1]) == (1, 2.5)
    green = drawn(tab, "views", "committed")
    assert green
    middles = [(left + right) / 2 for left, right in zip(green[::5], green[1::5], strict=True)]
    assert not [time for time in middles if from_ns < time * 1e9 < to_ns]

    tab.click(".marks button")
    tab.until("shown.range[0] > 0")
    start, end = tab.evaluate("shown.range")
    assert start < from_ns / 1e9 < to_ns / 1e9 < end
    assert "the fault “partition”" in tab.texts(".explanation:not([hidden])")[0]

    tab.open(pages.report)
    assert tile(tab, "longest time without a commit") == length
    committed = pages.table("blocks").filter(status="committed").height
    legend = next(text for text in tab.texts("svg text") if re.match(r"block \(\d", text))
    assert numbers(legend) == numbers(tile(tab, "blocks committed")) == [committed]


def test_one_of_many_validators_is_followed_through_a_stall(tab, pages_of) -> None:
    pages = pages_of("many")
    view(tab, pages)
    tab.click("#search")
    tab.type("17")
    tab.until("shown.followed === 17 && document.querySelector('#followed .nsewdrag')")
    assert "17" in tab.texts("#validators .ytick")
    for time_s, is_down in ((0.9, False), (1.6, True), (3.4, False)):
        at_ns = point_at(tab, "followed", time_s)
        entry, commit = (
            pages.table(name).filter(pl.col("time_ns") <= at_ns, node=17).sort("time_ns", "view")
            for name in ("views", "commits")
        )
        seen = facts(tab, "#own")
        assert (seen["state"] == "down") == is_down
        assert seen["its view"].startswith(f"view {entry['view'][-1]} of ")
        assert seen["last commit"].startswith(f"height {commit['height'][-1]} at ")

    pinned_ns = point_at(tab, "validators", 1.6, down=5.5 / 28, click=True)
    assert facts(tab, "#own")["validator"].startswith("5, ")
    box = tab.box("#weight .nsewdrag")
    tab.point(box["right"] - 5, box["y"] + 5)
    tab.click("#zoom-in")
    tab.until("shown.range[0] > 0")
    assert sum(tab.evaluate("shown.range")) / 2 == pytest.approx(pinned_ns / 1e9)


@pytest.mark.slow
def test_a_fork(tab, pages_of) -> None:
    pages = pages_of("amnesia")
    offenders = pages.table("evidence")["offender"].unique().sort().to_list()
    view(tab, pages)
    assert numbers(tab.texts("#blame")[0]) == offenders == [6, 7, 8, 9]
    marked = [text for text in tab.texts("#validators .ytick") if "offender" in text]
    assert marked == [f"{node} (offender)" for node in offenders]
    assert tab.texts(".verdict.missed")[0].startswith("met, but an invariant was violated")
    assert {f"drop (network.rules.{n})" for n in range(3)} <= set(tab.texts("#events .ytick"))

    # Both branches have used the numbers of the first views.
    blocks = pages.table("blocks").filter(pl.col("committed_ns") >= 0).sort("proposed_ns")
    reused = blocks.filter(pl.col("proposed_ns") > 2e9, pl.col("height").is_duplicated())
    assert reused.height
    for block in reused.head(3).iter_rows(named=True):
        tab.evaluate(f"pin({block['proposed_ns'] / 1e9 + 1e-5})")
        seen = facts(tab)
        is_main = block["status"] == "committed"
        assert seen["current" if is_main else "branch 1"].startswith(f"view {block['view']} of ")
        assert not is_main or seen["block"].startswith(f"height {block['height']}, ")
    gaps = [gap for gap in pages.gaps() if gap[1] - gap[0] > 0.4e9]
    assert len(drawn(tab, "events", "stall")) / 5 == len(gaps) > 3
    longest = time_text(gaps[0][1] - gaps[0][0])
    assert longest in tab.texts("#events text")

    tab.open(pages.report)
    incidents = [row["what"] for row in rows_under(tab, "why")]
    assert numbers(next(text for text in incidents if text.startswith("Fork"))) == offenders
    assert tile(tab, "longest time without a commit") == longest
    assert any(text.endswith(f"for {longest}.") for text in incidents)
    assert "Fault: drop rule (3 times)" in tab.texts(".chart .name")


@pytest.mark.slow
def test_reverted_transactions_count_once(tab, pages_of) -> None:
    pages = pages_of("undone")
    lost = pages.table("blocks").filter(pl.col("committed_ns") >= 0, status="orphaned")
    tab.open(pages.report)
    row = rows_under(tab, "transactions reverted")[-1]
    assert int(row["transactions reverted"]) == lost["transactions"].sum() > 0


def test_a_halt(tab, pages_of) -> None:
    pages = pages_of("stopped")
    stopped = pages.table("conflicts")["node"].n_unique()
    share = 100 - 25 * stopped
    assert share < 67
    view(tab, pages)
    point_at(tab, "weight", 4.9)
    assert f"only {share} % of the voting weight can still vote" in tab.texts("header")[0]
    assert facts(tab)["connected"] == f"{share} %"
    assert f"{stopped} stopped at the fork" in facts(tab)["validators"]
    tab.open(pages.report)
    assert rows_under(tab, "why")[-1]["what"].startswith(f"Halt: only {share} % of the voting")


def test_a_study(tab, pages_of) -> None:
    pages = pages_of("study")
    runs = pl.read_parquet(pages.run.path / "runs.parquet").sort("point")
    tab.open(pages.report)
    points = rows_under(tab, "verdicts")
    assert [row["verdicts"] for row in points] == [f"1 {each}" for each in runs["verdict"]]
    shown = [row["longest time without a commit"] for row in points]
    longest = (pages.gaps(point)[0] for point in runs["point"])
    assert shown == [quantity("longest_commit_gap_ns", b - a) for a, b in longest]
    view(tab, pages)
    point = int(re.search(r"point (\d)", tab.texts("header .faint")[0])[1])
    committed = pages.table("blocks", point).filter(status="committed").height
    assert f"{committed} blocks committed" in tab.texts("header .faint")[0]


def commands_in(tab: Tab) -> set[str]:
    texts = tab.evaluate("[...document.querySelectorAll('code, pre')].map(e => e.textContent)")
    return {line for text in texts for line in re.findall("(?m)^creto-sim .*", text)}


@cache
def run_once(command: str, home: Path, verdict_code: int) -> None:
    program, *words = shlex.split(command)
    with chdir(home):
        ended = CliRunner().invoke(app, words)
    wanted = verdict_code if words[0] == "run" else 0
    assert (program, ended.exit_code) == ("creto-sim", wanted), f"{command}\n{ended.output}"


@pytest.mark.parametrize("name", slow_after(1, ["stopped", "study", "amnesia", "many"]))
def test_every_command_on_a_page_runs(tab, pages_of, name: str) -> None:
    pages = pages_of(name)
    view(tab, pages)
    point_at(tab, "views", 0.1, click=True)
    tab.until("document.querySelector('#detail pre')")
    commands = commands_in(tab)
    tab.open(pages.report)
    commands |= commands_in(tab)
    assert {each.split()[1] for each in commands} == {"replay", "run", "show", "verify", "view"}
    for command in sorted(commands):
        run_once(command, pages.home, pages.run.exit_code)
