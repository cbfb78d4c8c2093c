"""Compile the agent model's kernels before they are first called."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Protocol

from sim.world.agents.state.model import AgentModelState
from sim.world.kernels.compiler import is_interpreted
from sim.world.kernels.precompile import KernelCall, precompile


class KernelCaller(Protocol):
    """A part of the agent model that calls kernels."""

    def kernel_calls(self, state: AgentModelState) -> Iterator[KernelCall]:
        """Yield an example of each kernel call, including those that only faults cause."""


class KernelCompiler:
    """Compiles the kernels of all `callers` once, and again after a checkpoint is restored."""

    def __init__(self, callers: Sequence[KernelCaller]) -> None:
        self._callers = callers
        self._is_done = False

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_is_done": False}

    def precompile(self, state: AgentModelState) -> None:
        """Compile every kernel that may be called, unless kernels are interpreted."""
        if not (self._is_done or is_interpreted()):
            precompile(call for caller in self._callers for call in caller.kernel_calls(state))
            self._is_done = True
