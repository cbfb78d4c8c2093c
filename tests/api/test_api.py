"""The public API as a notebook uses it: names, results, cards, progress and Stop."""

from __future__ import annotations

import inspect
import io
import pickle
import signal
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import polars as pl
import pytest

import sim
from sim.engine.run import run as engine_run

TINY = {"duration": "1 s", "validators": {"count": 4}}


@pytest.fixture(autouse=True)
def _in_an_empty_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.mark.slow
def test_the_session_of_an_analyst() -> None:
    net = sim.load_scenario({"duration": "10 s", "validators": {"count": 20}})
    assert "20 validators" in repr(net)
    quiet = net.with_attack("silent", nodes={"stake": "20 %"}, start="2 s")
    run = sim.run(quiet)
    assert run.scenario == quiet
    assert f": {run.verdict}\n" in repr(run)
    assert run.plot("latency").axes[0].get_xlabel() == "latency (ms)"
    stake, level = "adversaries.0.nodes.stake", "quorum.initial_level"
    study = sim.sweep(quiet, {stake: ["10 %", "20 %", "30 %"], level: [0, 1, 2]}, replicates=3)
    frame = study.frame()
    assert frame.height == 27
    # The three levels need 67 %, 75 % and 82 % of the weight, so these points can never commit.
    halted = frame.filter(pl.col("halted_since_s").is_not_null()).select(f"{stake}_percent", level)
    assert sorted(halted.rows()) == sorted([(20.0, 2), (30.0, 1), (30.0, 2)] * 3)
    assert study.plot("block_latency_p50").axes[0].get_xlabel().startswith("attackers' stake (%)")
    compared = sim.compare(run, sim.run(quiet.set({"quorum.liveness_guard": True})))
    assert "quorum.liveness_guard: false in A, true in B" in repr(compared)
    assert sim.load_scenario("million_agents").without("agents").agents is None


def test_completion_finds_every_name_and_each_is_documented() -> None:
    for module in (sim, sim.plots, sim.stats):
        assert set(module.__all__) <= set(dir(module))
        assert not [name for name in module.__all__ if not inspect.getdoc(getattr(module, name))]
    for function in (sim.run, sim.sweep, sim.run_study, sim.resume_study, sim.compare):
        parameters = inspect.signature(function).parameters
        assert not [name for name in parameters if f"    {name}: " not in function.__doc__]


def test_importing_the_package_loads_no_library() -> None:
    code = "import sys, sim; dir(sim); print({'numpy', 'polars', 'pydantic'} & set(sys.modules))"
    root = Path(sim.__file__).parent.parent
    assert subprocess.check_output([sys.executable, "-c", code], cwd=root, text=True) == "set()\n"


@pytest.mark.integration
def test_a_result_has_what_the_engine_returns_also_when_opened_again() -> None:
    scenario = sim.load_scenario(TINY)
    outcome, result = engine_run(scenario), sim.run(scenario)
    for each in (result, sim.open_run(result.path), pickle.loads(pickle.dumps(result))):
        assert (each.digest, each.state, each.exit_code) == (outcome.digest, "complete", 0)
        assert each.verdict == each.verdict.outcome == "met"
        assert each.verdict == outcome.verdict
        assert each.results[0].metrics == outcome.results[0].metrics
        assert each.scenario == scenario
        assert each.wall_ns > 0


@pytest.mark.slow
def test_the_card_says_why_a_run_halted_and_shows_text_as_text() -> None:
    net = sim.load_scenario(TINY).set(title="<script>$5</script>", duration="4 s")
    run = sim.run(net.with_fault("crash", nodes={"count": 2}, at="1 s"))
    text, page = repr(run), run._repr_html_()
    assert text.startswith("<script>$5</script>: missed\n  The run missed a check")
    assert "The chain halted after its last commit" in " ".join(text.split())
    assert "\n  halted " in text
    assert "only 50 % of the voting weight can still vote together, and the quorum is 67 %" in text
    assert len(text.splitlines()) <= 30, "with the answer and the explanation, it fits a screen"
    assert "&lt;script&gt;$5" in page
    assert "<script" not in page
    assert str(run.path) not in page
    assert sim.timeline(run).select("attack_s", "recovered_s").rows() == [(1.0, None)]


@pytest.mark.integration
def test_stop_saves_the_run_and_then_stops_the_caller() -> None:
    def stop_once(progress: Any) -> None:
        if progress.simulated_ns == 250_000_000:
            signal.raise_signal(signal.SIGINT)

    with pytest.raises(KeyboardInterrupt, match="the run is saved") as stopped:
        sim.run(TINY, progress=stop_once)
    saved = sim.open_run(stopped.value.result.path)
    assert (saved.state, saved.verdict) == ("interrupted", "inconclusive")
    assert "the run was interrupted" in repr(saved)
    assert saved.frame().select("state", "blocks_committed").rows() == [("interrupted", None)]
    assert saved.plot("traffic").axes[0].get_xlim() == (0, 0.25)
    assert sim.resume_study(saved, workers=0).digest == sim.run(TINY).digest


@pytest.mark.integration
def test_run_study_returns_after_a_stop_except_under_ipython(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def stopping() -> dict[str, Any]:
        signals = [signal.SIGINT]
        return {"workers": 0, "progress": lambda _: signals and signal.raise_signal(signals.pop())}

    many = {**TINY, "replicates": 20}
    assert sim.run_study(many, **stopping()).state == "interrupted"
    with pytest.raises(sim.Interrupted):
        sim.sweep(many, {"validators.count": [4]}, **stopping())
    monkeypatch.setitem(sys.modules, "IPython", SimpleNamespace(get_ipython=object))
    with pytest.raises(sim.Interrupted):
        sim.run_study(many, **stopping())


@pytest.mark.integration
def test_a_script_without_a_main_guard_sweeps_in_its_own_process(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, tmp_path: Path
) -> None:
    script = tmp_path / "unguarded.py"
    script.write_text("import sim\n")
    monkeypatch.setitem(sys.modules, "__main__", SimpleNamespace(__file__=str(script)))
    study = sim.sweep(TINY, {"validators.count": [4, 5]})
    assert (study.state, study.summary["supervision"]["workers"]) == ("complete", 1)
    assert "put the code in unguarded.py under" in caplog.text


class _Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


@pytest.mark.integration
def test_progress_is_shown_on_a_terminal_and_not_in_a_pipe(
    capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    sim.run(TINY)
    assert capfd.readouterr() == ("", "")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr(sys, "stderr", terminal := _Terminal())
    sim.run(TINY, progress=False)
    assert terminal.getvalue() == ""
    sim.run(TINY)
    assert "━" in terminal.getvalue()


def test_a_notebook_shows_a_bar_that_moves_and_is_blank_at_the_end(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    frames: list[dict[str, str]] = []

    def display(frame: dict[str, str], **_: object) -> SimpleNamespace:
        frames.append(frame)
        return SimpleNamespace(update=display)

    def wait_for_a_frame(phase: str) -> None:
        end = time.monotonic() + 30
        while phase == "writing" and 'value="1.000"' not in str(frames) and time.monotonic() < end:
            time.sleep(0.01)

    shell = SimpleNamespace(kernel=None)
    ipython = SimpleNamespace(get_ipython=lambda: shell, display=SimpleNamespace(display=display))
    monkeypatch.setitem(sys.modules, "IPython", ipython)
    sim.run(TINY, phase=wait_for_a_frame)
    assert frames[0]["text/html"].startswith("<progress style")
    assert 'value="1.000"' in frames[-2]["text/html"]
    assert frames[-1] == {"text/plain": ""}
