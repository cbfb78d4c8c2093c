"""A protocol in a file of one's own: from `new` to a run, its records, and its author's errors."""

import hashlib
import json
import pickle
import shutil
from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.record.folder.runs import RunError
from sim.search.fuzz.around import draw_around
from sim.search.fuzz.campaign import fuzz
from sim.search.probe import probe
from sim.search.protocols import parts_of
from sim.settings.errors import ScenarioErrors
from sim.settings.fields import to_plain
from tests.support.paths import ROOT
from tests.tiers import slow_after

SHORT = ["duration=3 s", "faults=[]", "validators.count=4"]
SETS = [word for each in SHORT for word in ("--set", each)]
CODE, SCENARIO = Path("lab/mine.py"), "lab/mine.yaml"


def cli(*words):
    return CliRunner().invoke(app, list(map(str, words)))


def edit(old, new):
    """Change the protocol; return the number of the line."""
    text = CODE.read_text()
    CODE.write_text(text.replace(old, new))
    return text[: text.index(old)].count("\n") + 1


def load(*more):
    return sim.load_scenario(SCENARIO, [*SHORT, *more])


@pytest.fixture(autouse=True)
def lab(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    CODE.parent.mkdir()
    assert cli("new", "--protocol", CODE).exit_code == 0


@pytest.mark.integration
def test_the_start_runs_as_it_is_and_is_never_overwritten():
    assert "executed the code in mine.py" in cli("check", SCENARIO).output
    assert cli("run", SCENARIO).exit_code == 0
    assert cli("new", "--protocol", CODE).exit_code == 2


@pytest.mark.integration
@pytest.mark.parametrize("name", slow_after(1, ["disorder", "minimmit", "monadbft", "waves"]))
def test_shipped_examples_are_met(name):
    assert sim.run(ROOT / f"scenarios/own/{name}.yaml").verdict.outcome == "met"


@pytest.mark.integration
def test_an_own_fault_breaks_an_own_invariant():
    harder = ["faults.0.settings={times: 2000}"]
    verdict = sim.run(sim.load_scenario(ROOT / "scenarios/own/disorder.yaml", harder)).verdict
    assert verdict.outcome == "violated"
    assert "few_views_lost violated" in verdict.evidence[0]


@pytest.mark.integration
def test_a_copy_of_a_shipped_protocol_and_its_module_run_like_it():
    shutil.copy(ROOT / "sim/protocol/baselines/pbft.py", "lab")
    kinds = ("pbft", "pbft.py:Pbft", "sim.protocol.baselines.pbft:Pbft")
    assert len({sim.run(load(f"protocol={{kind: '{kind}'}}")).digest for kind in kinds}) == 1


@pytest.mark.integration
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_as_windows_saves_them(encoding):
    before = sim.run(load()).digest
    CODE.write_text(CODE.read_text(), encoding=encoding, newline="\r\n")
    assert sim.run(load()).digest == before


@pytest.mark.slow
def test_workers_run_the_text_that_was_loaded():
    scenario = load("sweep={grid: {protocol.settings.timeout: [30 ms, 500 ms]}}")
    CODE.unlink()
    here = sim.run(pickle.loads(pickle.dumps(scenario)))
    assert sim.run_study(scenario, workers=2).digest == here.digest
    assert [each.metrics["timeouts"] > 0 for each in here.results] == [True, False]


@pytest.mark.slow
def test_a_run_keeps_its_files_and_reports_a_changed_one(tmp_path):
    helper = CODE.with_name("helper.py")
    helper.write_text("FIRST = 1\n")
    edit("class Proposal", "import helper\nclass Proposal")
    run = sim.run(load()).path
    text = (run / "manifest.json").read_text()
    own = json.loads(text)["own"]
    assert own["helper.py"]["sha256"] == hashlib.sha256(helper.read_bytes()).hexdigest()
    assert str(tmp_path) not in text + (run / "scenario.yaml").read_text()
    helper.write_text("FIRST = 2\n")
    told = cli("verify", run)
    assert (told.exit_code, "helper.py has changed" in told.output) == (3, True)
    with pytest.raises(RunError, match="has changed"):
        sim.resume_study(run)
    shutil.rmtree("lab")
    assert cli("verify", run).exit_code == 0
    replayed = cli("replay", run, "--from", "1 s", "--to", "1.2 s")
    assert (replayed.exit_code, "confirm" in replayed.output) == (0, True)


@pytest.mark.slow
def test_inspecting_a_run_executes_no_user_code():
    run = sim.run(load()).path
    for file in (CODE, run / "own/mine.py"):
        file.write_text("open('ran', 'w').close()")
    for command in (("list", "lab"), ("show", run), ("report", run)):
        assert cli(*command).exit_code == 0
    assert not Path("ran").exists()


def test_paths_on_the_command_line_try_the_working_folder_first():
    costs = ROOT / "sim/world/crypto/data/costs.json"
    shutil.copy(costs, "lab")
    assert Path(load("crypto.costs=costs.json").crypto.costs) == Path("lab/costs.json")
    shutil.copy(costs, ".")
    assert load("crypto.costs=costs.json").crypto.costs == "costs.json"


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("from sim", "import random\nfrom sim", "self.coin"),
        ("from sim", "from time import monotonic\nfrom sim", "self.now_ns"),
        ("leader == self.me", "hash(b'') % 2", "differs from run to run"),
        ("def upon(self):", "def upon(self)", "SyntaxError"),
        ("Vote(Ballot)", "Vote(Balot)", "NameError"),
    ],
)
def test_check_names_the_line(old, new, words):
    line = edit(old, new)
    with pytest.raises(ScenarioErrors, match=rf"mine.py:{line}:\d+: .*{words}"):
        load()


def test_check_finds_all_at_once():
    edit("self.commit(self.high(Confirm).value)", "pass")
    with pytest.raises(ScenarioErrors) as caught:
        load("protocol.settings={timout: 1 s}", "seed=many")
    for words in (
        "`Confirm` is sent, but no rule reads it",
        "no rule calls `self.commit`",
        "did you mean `timeout`",
        "seed:",
    ):
        assert words in str(caught.value)


@pytest.mark.parametrize(
    ("kind", "words"),
    [
        ("none.py:A", "is not a readable file"),
        ("mine.py:MyProtcol", "did you mean"),
        ("mine.py:Vote", "not a subclass"),
        ("mine.py", "file.py:Class"),
        ("no.such:A", "No module named"),
    ],
)
def test_a_class_that_is_not_there(kind, words):
    with pytest.raises(ScenarioErrors, match=words):
        load(f"protocol.kind={kind}")


@pytest.mark.integration
@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("view, block.id)", "view, block)", "pass `block.id`"),
        ("self.parent(block)", "block.mother", "upon Proposal of view 1 from validator"),
        ("self.timeout_ns, view", "0.5, view", "positive integer of nanoseconds"),
        ("given_up = self.high(GiveUp)", "return self.enter(view + 1)", "loop for ever"),
    ],
)
def test_a_run_fails_at_the_authors_line_and_records_it(old, new, words):
    line = edit(old, new)
    told = cli("run", SCENARIO, *SETS)
    assert (told.exit_code, "Traceback" in told.output) == (2, False)
    for text in (told.output, Path("results/mine/latest/manifest.json").read_text()):
        assert f"mine.py:{line}:" in text
        assert words in text


@pytest.mark.integration
def test_a_misspelled_attribute_is_not_blamed_on_a_call():
    edit("self.parent(block)", "self.parent(block).veiw")
    told = cli("run", SCENARIO, *SETS)
    assert ("'veiw'" in told.output, "the call is" in told.output) == (True, False)


@pytest.mark.integration
def test_a_certificate_in_place_of_a_block_is_blamed_on_the_call():
    edit("self.parent(block)", "self.parent(self.high(Vote))")
    assert "the call is parent(block)" in cli("run", SCENARIO, *SETS).output


@pytest.mark.integration
def test_a_study_ends_with_its_authors_error():
    line = edit("self.parent(block)", "self.parent(block.id)")
    told = cli("run", SCENARIO, *SETS, "--replicates", 2, "--workers", 1)
    assert (told.exit_code, "resume" in told.output) == (2, False)
    assert f"mine.py:{line}:" in told.output
    assert "the call is parent(block)" in told.output


@pytest.mark.parametrize(
    ("base", "method", "words"),
    [
        ("Invariant", "commited(self, node, now_ns, block): pass", "did you mean `committed`"),
        (
            "Invariant",
            "committed(self, block): pass",
            "must accept the arguments (self, node, now_ns, block)",
        ),
        ("Invariant", "entered(self, node, now_ns, view): 1 // 0", "(node=0, now_ns=0, view=1)"),
        ("ValidatorAttack", "change(self, me, effect, now_ns): return effect", "must yield"),
    ],
)
def test_mistakes_in_attacks_and_invariants(base, method, words):
    imports = "from sim.attacks.base import *\nfrom sim.protocol.invariant import *"
    Path("x.py").write_text(f"{imports}\nclass X({base}):\n    def {method}\n")
    part = "monitors=[{" if base == "Invariant" else "adversaries=[{nodes: {ids: [1]}, "
    told = cli("run", SCENARIO, *SETS, "--set", part + "kind: 'x.py:X'}]")
    assert told.exit_code == 2
    assert words in told.output


@pytest.mark.integration
def test_blocks_that_nothing_commits_are_explained(caplog):
    edit("if safe and", "if self.me and self.me < 3 and")
    sim.run(load("network.connections=null"))
    assert "no block was ever committed" in caplog.text
    assert "by weight 2" in caplog.text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "monitor"),
    [
        ("SmallQuorum", "agreement"),
        pytest.param("NoLock", "agreement", marks=pytest.mark.slow),
        pytest.param("ForgottenVote", "said_once", marks=pytest.mark.slow),
    ],
)
def test_fuzz_finds_and_shrinks_wrong_protocols(name, monitor):
    found = fuzz(
        f"{ROOT}/tests/search/explore/wrong.py:{name}",
        runs=1_000,  # It stops at the first failure. NoLock needs about 300.
        workers=0,
        most_failures=1,
        out="f",
    )
    (failure,) = (each for each in found.failures if each.monitor == monitor)
    assert failure.lines <= 15
    assert monitor in probe(to_plain(sim.load_scenario(failure.path))).monitors


@pytest.mark.integration
def test_fuzz_draws_a_scenarios_own_attacks_and_faults():
    parts = parts_of(str(ROOT / "scenarios/own/disorder.yaml"))
    drawn = str([draw_around(parts, 1, number) for number in range(20)])
    assert all(name in drawn for name in ("LateFinalize", "Brownout", "FewViewsLost"))
