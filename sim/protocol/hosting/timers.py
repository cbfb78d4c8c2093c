"""The named timers of a `Rules` validator. The driver runs them and reports their expiry."""

from __future__ import annotations

from operator import index
from typing import Any, Final

from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.step import HandlerStep
from sim.protocol.pacemaker import ConsensusParameters, delay_ns
from sim.protocol.unchecked import Unchecked

REPAIR: Final = "(repair)"
"""The timer for requesting lost messages, if nothing was committed since it was set."""
_EXPIRED: Final = -1


class RuleTimers:
    """The timers of the rules and of the runtime, whose own have names in parentheses."""

    def __init__(
        self, step: HandlerStep, parameters: ConsensusParameters, electorate: Electorate
    ) -> None:
        self._step = step
        self._parameters = parameters
        self._electorate = electorate
        self._timeout_ns = delay_ns(parameters, 0)
        self.by_name: dict[str, Any] = {}
        """For each timer, the `about` value with which it was started, and its expiry."""

    def timer(self, name: Unchecked[str], after_ns: Unchecked[int], about: Any) -> bool:
        """Return whether a timer has expired. It restarts whenever `about` changes."""
        name = str(name)
        known = self.by_name.get(name)
        if known is not None and known[0] == about:
            return bool(known[1] == _EXPIRED)
        if type(after_ns) is not int or after_ns <= 0:
            raise ValueError(f"a timer needs a positive integer of nanoseconds, not {after_ns!r}")
        self.start(name, about, after_ns)
        return False

    def start(self, name: str, about: Any, after_ns: int) -> None:
        """Start a timer, replacing any other of that name."""
        self.by_name[name] = (about, self._step.now_ns + after_ns)
        self._step.out.append(self._electorate.timer(name, after_ns))

    def patience(self, failures: Unchecked[int] = 0) -> int:
        """Return the view timer of the scenario's `consensus` after `failures` failed views."""
        if failures <= 0:
            return self._timeout_ns
        return delay_ns(self._parameters, min(index(failures), 999))

    def expire(self, name: str) -> None:
        """Note that a timer has fired."""
        self.by_name[name] = (self.by_name[name][0], _EXPIRED)

    def resume(self) -> None:
        """After a restart, start the running timers again with the time that they have left."""
        for name, (about, due_ns) in list(self.by_name.items()):
            if due_ns != _EXPIRED and name != REPAIR:
                self.start(name, about, max(0, due_ns - self._step.now_ns))
