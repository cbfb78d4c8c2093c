"""The code that runs is the code that the user last defined, and the code that is stored."""

import importlib
import os
import sys
from pathlib import Path

import pytest
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

import sim
from sim.settings.user_code.own import load

NET = {"duration": "100 ms", "validators": {"count": 4}}
ATTACK = """import math
from sim.attacks.base import ValidatorAttack
class Late(ValidatorAttack):
    def change(self, me, effect, now_ns):
        yield effect
"""
PLACES = {
    "method": "    def delay(self): return math.floor(VALUE)\n",
    "default": "    def delay(self, ns=VALUE): return ns\n",
    "attribute": "    ns = int(VALUE)\n    def delay(self): return self.ns\n",
    "static": "    @staticmethod\n    def delay(): return VALUE\n",
    "constant": "    def delay(self): return NS[0]\nNS = [VALUE]\n",
    "helper": "    def delay(self): return ns()\ndef ns(): return VALUE\n",
}


def source(value, place="method"):
    return ATTACK + PLACES[place].replace("VALUE", str(value))


def attacked(kind):
    return sim.load_scenario(NET).with_attack(kind, nodes={"ids": [0]})


def delay(kind):
    """Return the delay of the class that a new scenario would run."""
    return object.__new__(load(attacked(kind).adversaries[0].kind)).delay()


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    yield
    for name in ("late", "late_helper", "late_inner", "late_other"):
        sys.modules.pop(name, None)


@pytest.fixture
def cell(tmp_path, monkeypatch):
    """Return a function that runs a cell, and returns the notebook's class `Late`."""
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])
    shell = InteractiveShell.instance(config=Config(HistoryManager={"enabled": False}))

    def run(text):
        shell.run_cell(text, store_history=True).raise_error()
        return shell.user_ns.get("Late")

    yield run
    InteractiveShell.clear_instance()


def imported(text, name="late"):
    Path(f"{name}.py").write_text(text)
    importlib.invalidate_caches()
    return importlib.import_module(name)


@pytest.mark.parametrize("how", ["%%time\n{0}", "%%capture\n{0}", "exec({0!r})", "%run late.py"])
def test_an_edit_in_a_cell_is_what_runs(cell, how):
    for number, place in enumerate(PLACES):
        assert delay(cell(source(99, place))) == 99
        Path("late.py").write_text(text := source(number, place))
        assert delay(cell(how.format(text))) == number, place


def test_a_definition_that_did_not_take_effect_is_not_taken(cell):
    cell("%%time\n" + source(1))
    assert delay(cell("%%timeit -n1 -r1\n" + source(2))) == 1


def test_a_class_whose_source_is_lost_is_refused(cell):
    cell(source(1))
    with pytest.raises(sim.ScenarioErrors, match="cannot find the current source of `Late`"):
        attacked(cell(f"exec({source(1)!r}.replace('1', '2'))"))


def test_a_default_or_a_global_that_the_class_does_not_see_is_refused(cell):
    cell("N = 1\n" + source("N", "default"))
    with pytest.raises(sim.ScenarioErrors, match="rerun that cell"):
        attacked(cell("N = 2"))
    Path("late.py").write_text(source(1, "constant"))
    cell("%run late.py")
    with pytest.raises(sim.ScenarioErrors, match="uses a different `NS`"):
        attacked(cell("NS = [2]"))


def test_a_module_that_a_cell_imports_is_checked_and_stored(cell):
    helper = imported("def ns(): return 1\n", "late_helper")
    late = cell("import late_helper\n" + source("late_helper.ns()"))
    assert dict(attacked(late).adversaries[0].kind.sources)["late_helper.py"].endswith(b"1\n")
    Path("late_helper.py").write_text("def ns(): return 2\n")
    with pytest.raises(sim.ScenarioErrors, match=r"importlib\.reload"):
        attacked(late)
    importlib.reload(helper)
    assert delay(late) == 2


@pytest.mark.integration
def test_a_stored_run_has_the_modules_of_a_cell_in_the_order_that_names_its_checkpoints(cell):
    imported("NS = 1\n", "late_inner")
    imported("NS = 2\n", "late_other")
    imported("from late_inner import NS\n", "late_helper")
    scenario = attacked(
        cell("import late_helper, late_other\n" + source("late_helper.NS + late_other.NS"))
    )
    stored = sim.run(scenario, progress=False).scenario
    assert len(scenario.adversaries[0].kind.sources) == 4
    assert stored.adversaries[0].kind.sources == scenario.adversaries[0].kind.sources


@pytest.mark.parametrize("place", PLACES)
def test_an_edited_module_is_refused_until_it_is_reloaded(place):
    module = imported(source(1, place))
    scenario = attacked(module.Late)
    before = os.stat("late.py")
    Path("late.py").write_text(source(2, place))
    os.utime("late.py", ns=(before.st_atime_ns, before.st_mtime_ns))
    importlib.reload(module)  # The size and the time are the same, so this uses stale bytecode.
    with pytest.raises(sim.ScenarioErrors, match=r"differs from its file late\.py"):
        attacked(module.Late)
    with pytest.raises(sim.RunError, match=r"importlib\.reload"):
        sim.run(scenario)
    assert not Path("results").exists()
    assert delay(importlib.reload(module).Late) == 2


def test_the_importer_of_an_edited_module_must_be_reloaded_too():
    helper = imported("NS = 1\n", "late_helper")
    module = imported("from late_helper import NS\n" + source("NS"))
    assert delay(module.Late) == 1
    Path("late_helper.py").write_text("NS = 22\n")
    for stale in (helper, module):
        with pytest.raises(sim.ScenarioErrors, match=f"module `{stale.__name__}` differs"):
            attacked(module.Late)
        importlib.reload(stale)
    assert delay(module.Late) == 22


def test_a_constant_that_the_program_has_set_is_refused():
    module = imported("NS = 1\n" + source("NS"))
    assert delay(module.Late) == 1
    module.NS = 2
    with pytest.raises(sim.ScenarioErrors, match="make it a setting"):
        attacked(module.Late)


def test_comments_and_values_that_differ_on_every_import_are_no_edits():
    text = "import os\nTOKEN = os.urandom(8)\n" + source(1)
    module = imported(text)
    Path("late.py").write_text(f"# A comment.\n{text}")
    assert delay(module.Late) == 1


@pytest.mark.integration
def test_a_scenario_that_holds_an_earlier_version_says_so(cell, caplog):
    Path("late.py").write_text(source(1))
    scenarios = attacked("late.py:Late"), attacked(cell(source(1)))
    sim.run(scenarios[1], progress=False)
    assert "was edited" not in caplog.text
    Path("late.py").write_text(source(2))
    assert delay("late.py:Late") == delay(cell(source(2))) == 2
    for scenario in scenarios:
        (stored,) = sim.run(scenario, progress=False).path.rglob("*.py")
        assert "floor(1)" in stored.read_text()
    assert caplog.text.count("`Late` was edited after") == 2
