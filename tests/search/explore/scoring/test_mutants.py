"""The mutator makes one mistake at a time, and `explore --mutants` counts those that it catches."""

import json
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.protocol.baselines.bullshark import Bullshark
from sim.protocol.baselines.hotstuff import HotStuff
from sim.search.explore.scoring import mutants as scoring
from sim.search.explore.scoring.mutator import Mutator, own_kind
from sim.search.explore.workers import FoundViolation, WorkerCoverage
from sim.search.protocols import parts_of
from sim.settings.user_code.own import OwnKind, load

PROTOCOL = """\
from sim.protocol.baselines.simplex import Simplex


class Unused(Simplex):
    def upon(self):
        return 1 < 2


class Mine(Simplex):
    def start(self):
        self.lock, self.größe = 0, 1
        super().start()

    def on_notarized_chain(self, block):
        return "ä" and (
            0 <= self.lock < self.quorum
        )
"""


def mutator_of(tmp_path, text=PROTOCOL):
    (tmp_path / "mine.py").write_text(text, encoding="utf-8")
    kind = OwnKind.read("mine.py:Mine", tmp_path)
    return Mutator(load(kind), kind.sources)


def test_each_kind_of_mistake_is_made_at_its_line(tmp_path):
    made = mutator_of(tmp_path).mutants()
    chain = "`0 <= self.lock < self.quorum` becomes"
    assert {(m.kind, m.line, m.change) for m in made if m.file == "mine.py"} == {
        ("restart", 11, "a restart sets `self.lock = 0`"),
        ("restart", 11, "a restart sets `self.größe = 1`"),
        ("condition", 15, "`'ä'` is left out"),
        ("condition", 15, "`0 <= self.lock < self.quorum` is left out"),
        ("condition", 16, f"{chain} `0 <= self.lock`"),
        ("condition", 16, f"{chain} `self.lock < self.quorum`"),
        ("comparison", 16, f"{chain} `0 < self.lock < self.quorum`"),
        ("comparison", 16, f"{chain} `0 >= self.lock < self.quorum`"),
        ("comparison", 16, f"{chain} `0 <= self.lock <= self.quorum`"),
        ("comparison", 16, f"{chain} `0 <= self.lock > self.quorum`"),
        ("threshold", 16, "`self.quorum` becomes `self.quorum - 1`"),
        ("threshold", 16, "`self.quorum` becomes `self.quorum + 1`"),
    }
    inherited = [m.change for m in made if m.file == "simplex.py"]
    assert "`leader == self.me` becomes `True`" in inherited
    assert not [change for change in inherited if "parent.view" in change], "it is overridden"


def test_a_restart_repeats_no_assignment_that_needs_a_local_variable(tmp_path):
    more = """
    def __init__(self, replica):
        super().__init__(replica)
        size = 4
        self.holds, self.size, self.seen = replica.transactions.holds, size, [at for at in range(4)]
"""
    made = [m.change for m in mutator_of(tmp_path, PROTOCOL + more).mutants() if m.line == 22]
    assert [each for each in made if " sets " in each] == [
        "a restart sets `self.seen = [at for at in range(4)]`"
    ]


@pytest.mark.parametrize("protocol", [HotStuff, Bullshark])
def test_every_mutant_loads_and_keeps_the_lines_of_the_original(protocol):
    mutator = Mutator(protocol)
    original = {file: text.splitlines() for file, text in mutator.sources()}
    made = mutator.mutants()
    assert len({m.sources for m in made} - {mutator.sources()}) == len(made) > 20
    assert parts_of({"kind": own_kind(mutator.sources(), protocol.__name__)}), "the copy is valid"
    for mutant in made:
        loaded = load(own_kind(mutant.sources, protocol.__name__))
        assert not {*loaded.__mro__} & {*protocol.__mro__[:1], *Bullshark.__bases__}
        now, before = dict(mutant.sources)[mutant.file].splitlines(), original[mutant.file]
        changed = [
            n for n, pair in enumerate(zip(now, before, strict=False), 1) if len({*pair}) > 1
        ]
        assert changed[:1] in ([], [mutant.line])


@pytest.mark.integration
@pytest.mark.parametrize(
    ("change", "outcome", "finding"),
    [
        ("a certificate of `Vote` needs a weight of one more", "caught", "standstill"),
        ("`self.on_notarized_chain(block)` is left out", "caught", "conflict"),
        ("`notarized.view >= view` becomes `True`", "fails without faults", "standstill"),
        ("`block` is left out", "raises an exception", "error"),
    ],
)
def test_the_search_of_a_mutant_has_the_right_outcome(tmp_path, change, outcome, finding):
    mutator = mutator_of(tmp_path, PROTOCOL[: PROTOCOL.index("class")] + "class Mine(Simplex): ...")
    [mutant] = [each for each in mutator.mutants() if each.change == change]
    found = scoring._search(scoring._MutantJob({"kind": own_kind(mutant.sources, "Mine")}, 1, 120))
    assert (found.outcome, found.finding) == (outcome, finding)


def test_a_mutant_in_an_endless_loop_does_not_hold_up_the_others(monkeypatch):
    monkeypatch.setattr(scoring, "_HANGS_AFTER_S", 0.1)
    text = PROTOCOL.replace("super().start()", "while True: pass").encode()
    job = scoring._MutantJob({"kind": own_kind((("mine.py", text),), "Mine")}, 1, 0.1)
    assert scoring._search(job).outcome == "raises an exception"


@pytest.mark.integration
def test_a_search_that_overruns_its_budget_is_not_taken_for_an_endless_loop(monkeypatch):
    def confirm_slowly(protocol, seed, cpu_s):
        rules, end_s = load(protocol["kind"]), time.process_time() + 0.35
        while time.process_time() < end_s:
            rules.on_notarized_chain(SimpleNamespace(lock=0, quorum=3), None)
        return WorkerCoverage(finding=FoundViolation("standstill", ["a fault"], "timed", 4))

    monkeypatch.setattr(scoring, "_HANGS_AFTER_S", 0.1)
    monkeypatch.setattr(scoring, "searched_alone", confirm_slowly)
    job = scoring._MutantJob({"kind": own_kind((("mine.py", PROTOCOL.encode()),), "Mine")}, 1, 0.01)
    assert scoring._search(job).outcome == "caught"


@pytest.mark.integration
def test_a_mutant_does_not_stay_loaded_at_the_cost_of_later_ones(tmp_path):
    mutator = mutator_of(tmp_path)
    before = {name for name in sys.modules if name.startswith("own_")}
    for sources in (mutator.mutants()[0].sources, mutator.sources()):
        scoring._search(scoring._MutantJob({"kind": own_kind(sources, "Mine")}, 1, 0.01))
    assert {name for name in sys.modules if name.startswith("own_")} == before
    assert mutator.mutants(), "the protocol itself is still loaded"


@pytest.mark.integration
def test_the_score_leaves_out_what_fails_without_faults_and_is_stored(monkeypatch, tmp_path):
    searched = []

    def search(protocol, seed, cpu_s):
        searched.append(text := protocol["kind"].sources[0][1])
        schedule = ["a fault"] if b"def quorum_of" in text else [] if b"(True)" in text else None
        found = None if schedule is None else FoundViolation("conflict", schedule, "timed", 4)
        return WorkerCoverage(finding=found)

    monkeypatch.setattr(scoring, "searched_alone", search)
    monkeypatch.setattr(scoring.MutantSearch, "holds_for", lambda *_: True)
    words = ["explore", "simplex", "--mutants", "--workers", "0", "--out", str(tmp_path), "--json"]
    ran = CliRunner().invoke(app, words, catch_exceptions=False)
    stored = sim.open(Path(json.loads(ran.stdout)["path"]))
    outcomes = stored.frame()["outcome"].to_list()
    assert ran.exit_code == 0
    assert len(searched) == len(outcomes) + 1
    assert stored.caught == 6, "three ballots, each with a smaller and a larger quorum"
    assert stored.survived == len(outcomes) - 6 - outcomes.count("fails without faults")
    assert stored.score == 6 / (6 + stored.survived)
    assert len(list(stored.path.glob("survivors/*/simplex.py"))) == stored.survived
    assert sim.mutants("simplex", workers=0, out=tmp_path, progress=False).score == stored.score
    assert len(searched) == len(outcomes) + 1


def test_a_stored_search_counts_only_if_the_new_budget_gives_the_same_outcome():
    survivor, late = (scoring.MutantSearch(each, cpu_s=10) for each in ("survived", "caught"))
    assert [survivor.holds_for(5), survivor.holds_for(20)] == [True, False]
    assert [late.holds_for(5), late.holds_for(20)] == [False, True]


@pytest.mark.integration
def test_a_broken_protocol_gets_no_score(tmp_path):
    text = PROTOCOL + "\n    def quorum_of(self, phase):\n        return self.n\n"
    mutator_of(tmp_path, text)
    found = sim.mutants(f"{tmp_path}/mine.py:Mine", workers=0, out=tmp_path, progress=False)
    assert (found.score, found.exit_code) == (None, 1)
    assert "The protocol itself has a violation" in str(found)


@pytest.mark.parametrize(
    ("words", "message"),
    [(["creto"], "`Rules` protocol"), (["pbft", "--nodes", "7"], "remove --nodes")],
)
def test_what_cannot_be_measured_is_refused(words, message):
    ran = CliRunner().invoke(app, ["explore", *words, "--mutants"])
    assert ran.exit_code == 2
    assert message in ran.output
