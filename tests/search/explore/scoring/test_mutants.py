"""The mutator makes one mistake at a time, and the search of a mutant has the right outcome."""

import sys
import time
from types import SimpleNamespace

import pytest

from sim.protocol.baselines.bullshark import Bullshark
from sim.protocol.baselines.hotstuff import HotStuff
from sim.search.explore.workers import FoundViolation, WorkerCoverage
from sim.search.protocols import parts_of
from sim.settings.user_code.own import OwnKind, load
from tests.search.explore.scoring import mutants as scoring
from tests.search.explore.scoring.mutator import Mutator, own_kind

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
    found = scoring.searched({"kind": own_kind(mutant.sources, "Mine")}, 1, 120)
    assert (found.outcome, found.finding) == (outcome, finding)


def test_a_mutant_in_an_endless_loop_does_not_hold_up_the_others(monkeypatch):
    monkeypatch.setattr(scoring, "_HANGS_AFTER_S", 0.1)
    text = PROTOCOL.replace("super().start()", "while True: pass").encode()
    protocol = {"kind": own_kind((("mine.py", text),), "Mine")}
    assert scoring.searched(protocol, 1, 60).outcome == "raises an exception"


@pytest.mark.integration
def test_a_slow_search_is_not_taken_for_an_endless_loop(monkeypatch):
    def confirm_slowly(protocol, *_):
        rules, end_s = load(protocol["kind"]), time.process_time() + 0.35
        while time.process_time() < end_s:
            rules.on_notarized_chain(SimpleNamespace(lock=0, quorum=3), None)
        return WorkerCoverage(finding=FoundViolation("standstill", ["a fault"], "timed", 4))

    monkeypatch.setattr(scoring, "_HANGS_AFTER_S", 0.1)
    monkeypatch.setattr(scoring, "_covered", confirm_slowly)
    protocol = {"kind": own_kind((("mine.py", PROTOCOL.encode()),), "Mine")}
    assert scoring.searched(protocol, 1, 60).outcome == "caught"


@pytest.mark.integration
def test_a_mutant_does_not_stay_loaded_at_the_cost_of_later_ones(tmp_path):
    mutator = mutator_of(tmp_path)
    before = {name for name in sys.modules if name.startswith("own_")}
    for sources in (mutator.mutants()[0].sources, mutator.sources()):
        scoring.searched({"kind": own_kind(sources, "Mine")}, 1, 0.01)
    assert {name for name in sys.modules if name.startswith("own_")} == before
    assert mutator.mutants(), "the protocol itself is still loaded"
