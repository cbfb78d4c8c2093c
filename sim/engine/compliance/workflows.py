"""Workflows: SimPy processes that continue after a checkpoint.

Python cannot pickle a generator. A workflow therefore keeps no state in its generator, but records
its next step with that step's arguments. After a checkpoint, a new generator starts from that
record. The event that it waits for keeps its place in the queue, so the event order is unchanged.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import partial
from typing import Any, ParamSpec, TypeAlias

from simpy import Environment, Event, Process

P = ParamSpec("P")

Wait: TypeAlias = "tuple[Event, Callable[[], Wait]] | None"
"""The result of a step: the event to wait for and the step after it, or None at the end."""


def after(event: Event, step: Callable[P, Wait], *args: P.args, **kwargs: P.kwargs) -> Wait:
    """Return the result of a step whose workflow continues with `step` after `event`."""
    return event, partial(step, *args, **kwargs)


class Workflow(Process):
    """A SimPy process that starts with `step`, and runs until one of its steps returns None."""

    def __init__(
        self, env: Environment, step: Callable[P, Wait], *args: P.args, **kwargs: P.kwargs
    ) -> None:
        self._step: Callable[[], Wait] = partial(step, *args, **kwargs)
        super().__init__(env, self._run_steps())

    def _run_steps(self, *, is_restored: bool = False) -> Generator[Event, Any, None]:
        if is_restored:
            yield self.target
        while (wait := self._step()) is not None:
            event, self._step = wait
            yield event

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_generator": None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        self._generator = self._run_steps(is_restored=True)
        next(self._generator)  # The target's callbacks already hold this process.
