"""The output of `run` fits a screen, opens with a summary block, and agrees with `show`."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.formatting import time_text
from sim.analysis.story.answer import answer
from sim.analysis.story.expectations import remark
from sim.analysis.story.requests import share_text
from sim.cli.main import app
from sim.export.report.page import render
from tests.monitor.test_accountability import FORK, TWINS
from tests.support.simple import simple

pytestmark = pytest.mark.integration

SCREEN_LINES = 36
OCCASIONAL_LINES = 2
"""The file that a scenario's name refers to, and the advice to compile."""
PROGRESS_LINES = 3
"""What a pipe receives in the first ten minutes of a run. A terminal keeps none of them."""
WEST, TEXAS, EUROPE = "aws:us-gov-west-1", "az:usgovtexas", "aws:eu-central-1"


def poisson(rate: str) -> dict[str, Any]:
    return {"arrivals": {"kind": "poisson", "rate": rate}}


def like_the_main_job() -> dict[str, Any]:
    """Return a small scenario with the words of the main job and each feature that it prints."""
    main = sim.load_scenario("phase7_under_fire")
    return {
        "title": main.title,
        "question": main.question,
        "duration": "12 s",
        "validators": {"count": 10, "placement": {WEST: 5, TEXAS: 1, EUROPE: 4}},
        "weights": {"cap": "20 %"},
        "consensus": {"timer_base": "400 ms", "min_block_interval": "100 ms", "epoch_blocks": 20},
        "agents": {
            "count": 120,
            "placement": [WEST, TEXAS, EUROPE],
            "workload": {
                "messages": poisson("0.5 /s"),
                "transactions": poisson("1 /s"),
                "lookups": {"by_id": poisson("0.2 /s")},
            },
        },
        "faults": [
            {"kind": "region_outage", "regions": [TEXAS], "at": "1 s", "until": "8 s"},
            {"kind": "partition", "groups": [{"regions": [EUROPE]}], "at": "3 s", "until": "6 s"},
        ],
        "adversaries": [
            {"kind": "double_vote", "nodes": {"ids": [0]}},
            {"kind": "delay_proposals", "nodes": {"ids": [1]}, "amount": "50 ms"},
        ],
        "expect": [
            {"safety": "held"},
            {"liveness": {"commit_within": "10 s"}},
            {"metric": "blocks_committed", "at_least": 5},
            {"metric": "transactions_committed", "at_least": 100},
            {"metric": "lookup_success", "at_least": "10 %"},
            {"metric": "lost_messages", "at_most": 0},
        ],
        "service_level": {"transactions": "30 %", "messages": "50 %", "lookups": "50 %"},
    }


def printed(*words: object, columns: int = 80, terminal: bool = False) -> list[str]:
    """Return the lines of a command's output, without colours and without its progress."""
    settings = {"COLUMNS": str(columns), "TTY_COMPATIBLE": str(int(terminal)), "TERM": "xterm"}
    done = CliRunner().invoke(app, list(map(str, words)), env=settings)
    assert done.exit_code in (0, 1), done.output
    text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", done.stdout)
    progress = re.compile(r"(. )?(building|compiling|simulating|writing|continuing)\b.*")
    lines = (line.rpartition("\r")[2] for line in text.split("\n")[:-1])
    return [line for line in lines if line and not progress.fullmatch(line)]


def ran(plain: dict[str, Any], **screen: Any) -> list[str]:
    Path("phase7_under_fire.yaml").write_text(sim.load_scenario(plain).to_yaml())
    return printed("run", "phase7_under_fire.yaml", **screen)


def flowing(lines: list[str]) -> str:
    return " ".join(" ".join(lines).split())


@pytest.fixture(scope="module", autouse=True)
def in_a_folder(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(tmp_path_factory.mktemp("glance"))
        yield


@pytest.fixture(scope="module")
def main(in_a_folder: None) -> list[str]:
    return ran(like_the_main_job())


@pytest.mark.slow
@pytest.mark.parametrize(("columns", "terminal"), [(80, False), (80, True), (100, True)])
def test_the_shape_of_the_main_job_fits_a_screen(
    columns: int, terminal: bool, main: list[str]
) -> None:
    lines = ran(like_the_main_job(), columns=columns, terminal=True) if terminal else main
    labels = {line[:14].strip() for line in lines}
    assert labels >= {"Safety", "Liveness", "Service", "Blocks", "Transactions", "Messages"}
    assert lines[-1].startswith("verdict: met")
    assert any(line.startswith("╭") for line in lines) == terminal
    rows = sum(-(-len(line) // columns) for line in lines)
    assert rows <= SCREEN_LINES - OCCASIONAL_LINES - (0 if terminal else PROGRESS_LINES), "\n".join(
        lines
    )


@pytest.mark.slow
def test_the_main_job_fits_a_terminal_of_80_columns() -> None:
    lines = printed("run", "phase7_under_fire", terminal=True)
    assert "verdict: met" in lines
    assert sum(-(-len(line) // 80) for line in lines) <= SCREEN_LINES, "\n".join(lines)


def test_the_result_opens_with_a_summary_and_ends_as_programs_expect(main: list[str]) -> None:
    run = sim.open_run(main[0])
    metrics = run.results[0].metrics
    assert main[2] == "repeating the run to test the causes; --no-causes skips this"
    assert main[3] == "Safety        held; 1 validator was slashed or jailed"
    assert main[4].startswith("Liveness ")
    assert f" {time_text(metrics['longest_commit_gap_ns'])} at " in main[4]
    # The partition takes the quorum away. The outage only fails some leaders before that.
    cause, _, rest = flowing(main[5:]).partition(" Service ")
    assert cause.endswith("due to the fault “partition” (faults.1)")
    assert rest.startswith(f"{share_text(metrics['served_in_time_ppm'])} of honest requests")
    latencies = " ".join(time_text(metrics[f"block_latency_{p}_ns"]) for p in ("p50", "p99"))
    assert f"Blocks {metrics['blocks_committed'] / 12:.3g}/s {latencies} Transactions" in rest
    assert flowing(main).count(main[0]) == flowing(main).count("verdict") == 1
    checks = "chain, limits, load, service.transactions, service.messages, service.lookups"
    assert f"met: safety held, {checks}, 5 expectations" in flowing(main)
    assert main[-4].endswith(f"run digest {run.digest[:16]}")
    latest = Path(main[0]).with_name("latest")
    assert flowing(main[-3:-1]) == f"Next: creto-sim show {latest} creto-sim view {latest}"
    assert main[-1].startswith("verdict: met, relaxing service.transactions to 30 %, ")


@pytest.mark.slow
def test_run_show_the_card_and_the_report_give_the_same_figures(main: list[str]) -> None:
    run = sim.open_run(main[0])
    metrics = run.results[0].metrics
    page = html.unescape(re.sub(r"<[^>]+>", " ", render(run).partition("<h2>Figures")[0]))
    others = [flowing(each) for each in (printed("show", run.path, "--all"), [repr(run)], [page])]
    rows = [line[14:] for line in main if line.startswith(("Blocks", "Transactions", "Messages"))]
    quoted = [*answer(run), *(cell for row in rows for cell in re.split(" {2,}", row.strip()))]
    assert len(rows) == 3
    offered, served = metrics["transactions_offered"], metrics["transactions_served"]
    for text in (each.replace("`", "") for each in others):
        assert [words for words in quoted if words not in text] == []
        assert f"of {offered:,} offered: {served:,} (" in text
        assert "(a self-check of the simulator" in text
        assert "not the agents' lookups" in text
        assert "a certificate needs" in text
        assert "No commit from" in text or "Stall: no commit for" in text
    counts = re.findall(r"(?:chain|blocks) committed:? (?:at least 5:? )?(\d+)", " ".join(others))
    assert len(counts) == 4, "three expectations and a tile"
    assert set(counts) == {f"{metrics['blocks_committed']:,}"}


def test_transactions_that_no_quorum_has_confirmed_are_named_beside_the_committed_ones() -> None:
    metrics = {"transactions_committed": 587_467, "transactions_served": 585_962}
    assert remark("transactions_committed", metrics) == (
        "in committed blocks, 1,505 of them not yet confirmed by a quorum"
    )
    assert remark("transactions_committed", dict.fromkeys(metrics, 9)) == ""


def test_each_expectation_that_is_not_met_is_printed_and_show_has_all() -> None:
    expect = [{"metric": "blocks_committed", "at_least": least} for least in (1, 2, 500, 600)]
    lines = ran({"duration": "500 ms", "validators": {"count": 4}, "expect": expect})
    outcomes = [line.rpartition(":")[0] for line in lines if line.startswith("missed: ")]
    assert outcomes == [f"missed: blocks_committed at least {least}" for least in (500, 600)]
    assert lines[-5] == "met: safety held, chain, limits, load, 2 expectations"
    shown = printed("show", lines[0])
    assert sum(bool(re.match("(met|missed): blocks committed at least", e)) for e in shown) == 4


@pytest.mark.slow
def test_a_met_expectation_is_printed_if_it_says_what_was_not_tested() -> None:
    lines = ran({**FORK, "adversaries": [TWINS]})
    assert lines[-1].startswith("verdict: met, but an invariant was violated")
    assert "accountability was not tested" in flowing(lines)


SPAM = {
    "duration": "12 s",
    "network": {"bandwidth": "10 Gbit/s", "flow_limit": "5 Gbit/s", "consensus_share": "60 %"},
    "validators": {
        "count": 10,
        "placement": [WEST, "aws:us-gov-east-1"],
        "workers": {"consensus": 8, "agents": 8},
    },
    "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
    "quorum": {"adaptive": False},
    "consensus": {"timer_base": "2 s", "epoch_blocks": 14, "leader_reputation": {}},
    "agents": {
        "count": 2000,
        "placement": [WEST, "aws:us-gov-east-1"],
        "failover": {},
        "workload": {"messages": poisson("0.22 /s"), "transactions": poisson("0.1 /s")},
    },
    "adversaries": [
        {
            "kind": "agent_spam",
            "agents": {"random": 30},
            "what": "transactions",
            "rate": "100 /s",
            "size": "1 MiB",
            "start": "2 s",
        }
    ],
    "expect": [
        {"metric": "transactions_committed", "at_least": 2300},
        {"metric": "agent_availability", "at_least": "99 %"},
    ],
}


@pytest.mark.slow
def test_spam_does_not_read_as_service() -> None:
    lines = ran(simple(SPAM))
    text, run = flowing(lines), sim.open_run(lines[0])
    metrics = run.results[0].metrics
    in_time_ppm = metrics["transactions_served_in_time_ppm"]
    assert in_time_ppm < 500_000
    assert answer(run)[1].startswith("The network was overloaded: ")
    assert f"(but only {share_text(in_time_ppm)} of transactions)" in answer(run)[1]
    rate = float(re.search(r"Transactions ([\d.]+)/s", text)[1])
    assert rate == pytest.approx(metrics["honest_transactions_served"] / 12, rel=0.05)
    assert rate < 100, "honest agents offer 200 per second"
    theirs = metrics["transactions_offered"] - metrics["honest_transactions_offered"]
    assert f"Attackers sent {theirs:,} transactions" in text
    assert metrics["agent_availability_ppm"] < 850_000
    shown = flowing(printed("show", run.path, "--all"))
    assert "% (averaged over time; `served_in_time` averages over requests)" in shown
    assert "including the attackers' own requests" in shown


def test_a_run_just_over_its_limit_is_missed_although_all_are_served(tmp_path: Path) -> None:
    """One worker checks 50 transactions per second, and is asked for 1 % more."""
    scenario = {
        "duration": "60 s",
        "validators": {"count": 4, "placement": [WEST], "workers": {"agents": 1}},
        "network": {"delays": {"kind": "constant", "delay": "10 ms"}},
        "signatures": {"kind": "ed25519"},
        "consensus": {"timer_base": "2 s", "min_block_interval": "500 ms"},
        "clients": {"rate": "50.5 /s", "spacing": "even", "costs": {"verify": "20 ms"}},
    }
    run = sim.run(scenario, tmp_path, progress=False)
    verdict, happened, limit = answer(sim.open_run(run.path))
    assert verdict.startswith("The run missed the check “load”")
    assert "100 % of honest requests were served" in happened
    assert limit.startswith("The bottleneck is the CPU for checking transactions")
