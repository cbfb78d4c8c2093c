"""A search without a finding names the code that never ran, and says which schedules it tried."""

import json
from itertools import count

import pytest

from sim.search.explore.branches import BranchCoverage
from sim.search.explore.portfolio import explore
from sim.search.explore.workers import WorkerCoverage
from sim.settings.user_code.own import load

SOURCE = """\
from sim.protocol.baselines.simplex import Simplex


def unused():
    return 1


def sign(view):
    return 1 if view > 0 else -1


class Mine(Simplex):
    def upon(self):
        "A docstring is no statement."
        if sign(self.view) < 0:
            self.lost = [each for each in range(3) if each]
        super().upon()
"""
GAPS = [
    "mine.py:9: `view > 0` was never false",
    "mine.py:15: `sign(self.view) < 0` was never true",
    "mine.py:16: `self.lost = [each for each in range(3) if each]` never ran",
]
HELPERS = """\
from dataclasses import dataclass
from functools import cache


def act(node):
    if node.view < 0:
        node.commit(None)


@dataclass
class Log:
    size: int = 0

    def commit(self):
        if self.size:
            return "helper class"


@cache
def cached():
    return 1
"""
SPREAD = """\
import numpy

import helpers
from sim.protocol.baselines.simplex import Simplex


def logged(method):
    def wrapper(self):
        return method(self)

    return wrapper


def rule(is_first):
    def closure(self):
        if is_first:
            return 1
        return 2

    return closure


TABLE = {"key": lambda view: view > 0 or view < -1}


class Spread(Simplex):
    first = rule(True)
    second = rule(False)

    @logged
    def decorated(self):
        if self.view < 0:
            return "decorated"

    def upon(self):
        from late import late

        helpers.act(self)
        helpers.Log().commit()
        self.first(), self.second(), self.decorated(), late(), helpers.cached(), numpy.pi
        assert (0 and self.view) == 0 and TABLE["key"](1) is True
        self.kept = [each for each in range(3) if each > 5]
        super().upon()
"""


@pytest.fixture
def kind(tmp_path):
    (tmp_path / "mine.py").write_text(SOURCE, encoding="utf-8")
    return f"{tmp_path / 'mine.py'}:Mine"


def briefly(protocol, monkeypatch):
    turns = count()
    is_over = "sim.search.explore.portfolio._PortfolioSearch._is_over"
    monkeypatch.setattr(is_over, lambda *_: next(turns) >= 8)
    return explore(protocol, nodes=4, strategies=["clockless", "random"], workers=0, progress=False)


@pytest.mark.integration
def test_the_lines_and_branches_that_never_ran_are_named(kind, monkeypatch):
    before = load(kind).upon.__code__
    found = briefly(kind, monkeypatch)
    assert [each.strip() for each in found.coverage() if "mine.py" in each] == GAPS
    assert {*GAPS} <= {*found.unreached}
    assert load(kind).upon.__code__ is before
    (lane,) = found.lanes
    assert WorkerCoverage.of(json.loads(json.dumps(lane.plain()))).gaps == lane.gaps


@pytest.mark.integration
def test_modules_helper_classes_closures_and_operands_are_followed(tmp_path, monkeypatch):
    files = {
        "spread": SPREAD,
        "helpers": HELPERS,
        "late": "def late():\n    return 0 if 1 > 2 else 1",
    }
    for name, text in files.items():
        (tmp_path / f"{name}.py").write_text(text, encoding="utf-8")
    found = briefly(f"{tmp_path / 'spread.py'}:Spread", monkeypatch)
    lines = [each.strip() for each in found.coverage()]
    assert [each for each in lines if each.partition(".py")[0] in files] == [
        "helpers.py:6: `node.view < 0` was never true",
        "helpers.py:7: `node.commit(None)` never ran",
        "helpers.py:15: `self.size` was never true",
        "helpers.py:16: `return 'helper class'` never ran",
        "late.py:2: `1 > 2` was never true",
        "spread.py:23: `view > 0` was never false",
        "spread.py:23: `view < -1` never ran",
        "spread.py:32: `self.view < 0` was never true",
        "spread.py:33: `return 'decorated'` never ran",
        "spread.py:42: `each > 5` was never true",
        "helpers.py:7: node.commit(None)",
        "helpers.py:19: `cached`, whose results are cached",
    ]
    assert found.unwatched[1:] == ["the library `numpy`"]


@pytest.mark.integration
def test_it_says_why_it_cannot_tell_for_a_file_that_changes_its_variables(tmp_path, monkeypatch):
    source = SOURCE.replace("super().upon()", "MEMO[0] = super().upon()") + "MEMO = {}\n"
    (tmp_path / "memo.py").write_text(source, encoding="utf-8")
    found = briefly(f"{tmp_path / 'memo.py'}:Mine", monkeypatch)
    assert found.unreached is None
    assert any("changes a module or class variable" in line for line in found.coverage())


def test_the_error_for_a_package_beside_the_protocol_gives_the_remedy(tmp_path):
    (tmp_path / "parts_of_mine").mkdir()
    (tmp_path / "mine.py").write_text(f"import parts_of_mine.rules\n{SOURCE}", encoding="utf-8")
    with pytest.raises(Exception, match="but packages are not: move the package's files"):
        explore(f"{tmp_path / 'mine.py'}:Mine", progress=False)


@pytest.mark.integration
def test_it_cannot_tell_for_the_main_protocol(monkeypatch):
    found = briefly("creto", monkeypatch)
    assert found.unreached is None
    assert any("coverage is unavailable" in line for line in found.coverage())


def test_it_cannot_tell_if_the_code_is_not_that_of_the_source(kind, monkeypatch):
    protocol = load(kind)
    monkeypatch.setattr("linecache.getlines", lambda *_: [SOURCE.replace("< 0", "< 1")])
    assert BranchCoverage(protocol).gaps is None


def test_it_cannot_tell_while_another_search_has_probes_in_the_code(kind):
    first, second = BranchCoverage(load(kind)), BranchCoverage(load(kind))
    with first.probing(), second.probing():
        assert (first.gaps is None, second.gaps is None) == (False, True)
