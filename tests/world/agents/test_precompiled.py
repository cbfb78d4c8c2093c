"""The agent model compiles all its kernels when it is built, so that no later step compiles."""

from __future__ import annotations

import pickle
import sys
from collections.abc import Iterable
from typing import Any

import pytest

from sim.world.agents import model as agent_model
from sim.world.agents.parts import compilation
from sim.world.chance import Chance
from sim.world.kernels.compiler import dispatcher_of, is_interpreted
from sim.world.kernels.precompile import KernelCall, precompile
from tests.engine.worlds import AGENTS, ran
from tests.world.agents.cases import failing_over, fixed_cases
from tests.world.agents.scripts import run_script

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(is_interpreted(), reason="nothing is compiled here"),
]


class KernelLog:
    """The kernels, with the types of their arguments, that were precompiled and that were called.

    It watches the calls, not Numba, so it does not depend on what is in the cache.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.precompiled: set[tuple[Any, ...]] = set()
        self.called: set[tuple[Any, ...]] = set()
        __import__("sim.world.agents.dht_directory")
        modules = [module for name, module in sys.modules.items() if name.startswith("sim.world.")]
        values = [value for module in modules for value in vars(module).values()]
        for kernel in {each for each in values if callable(each) and hasattr(each, "dispatcher")}:
            monkeypatch.setattr(kernel, "dispatcher", Watched(kernel, self.called))
        monkeypatch.setattr(compilation, "precompile", self._precompile)

    def _precompile(self, calls: Iterable[KernelCall]) -> None:
        calls = list(calls)
        self.precompiled |= {kernel.dispatcher.version(rest) for kernel, *rest in calls}
        precompile(calls)


class Watched:
    """Stands in for the dispatcher of a kernel, and adds each call to `called`."""

    def __init__(self, kernel: Any, called: set[tuple[Any, ...]]) -> None:
        self._dispatcher, self._called = dispatcher_of(kernel), called

    def version(self, arguments: Iterable[Any]) -> tuple[Any, ...]:
        return self.py_func, *map(self.typeof_pyval, arguments)

    def __call__(self, *arguments: Any) -> Any:
        self._called.add(self.version(arguments))
        return self._dispatcher(*arguments)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._dispatcher, name)


@pytest.mark.slow
def test_no_fault_or_attack_calls_a_kernel_that_was_not_precompiled(monkeypatch) -> None:
    log = KernelLog(monkeypatch)
    for case in (*fixed_cases(), *failing_over()):
        log.precompiled.clear()
        log.called.clear()
        model = agent_model.AgentModel(case.parameters, case.network, Chance(case.seed, 0))
        when_built = set(log.precompiled)
        run_script(model, case)
        model.drain(final=True)
        assert len(log.called) > 15
        assert log.called - when_built == set()


def test_a_run_calls_only_kernels_that_were_precompiled(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("sim.scenario.kernel_choice.takes_sources", lambda scenario: False)
    log = KernelLog(monkeypatch)
    ran(tmp_path, agents=AGENTS)
    assert len(log.called) > 15
    assert log.called - log.precompiled == set()


def test_a_model_precompiles_once_and_again_after_it_is_restored(monkeypatch) -> None:
    compilations: list[Any] = []
    monkeypatch.setattr(compilation, "precompile", compilations.append)
    case = next(iter(fixed_cases()))
    model = agent_model.AgentModel(case.parameters, case.network, Chance(case.seed, 0))
    restored = pickle.loads(pickle.dumps(model))
    model.precompile()
    assert len(compilations) == 1
    restored.precompile()
    assert len(compilations) == 2
