"""Decide whether the code in a stored result may run. `require_trust` is the only rule.

A class or a command is marked as received if its file, or the scenario file that names it, lies in
somebody else's result (`origins`). The mark travels with the name, into derived scenarios and into
workers, which may see neither that folder nor the user's key. Nothing that has the mark is
executed, and it is removed only after `require_trust` has passed.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, TypeAlias

from sim.escapes import printable
from sim.settings.errors import RunError

Allowed: TypeAlias = Literal["none", "own", "all"]
"""Whose stored code may run."""
_ALLOWED = ContextVar[Allowed]("ALLOWED", default="own")
_OPTION = "pass --trust, or trust=True in Python"
TO_LOAD = "pass --trust, or in Python, pass the scenario to `sim.load_scenario` with trust=True"
"""How to allow the code of a scenario, since most functions that take one cannot."""


class CodeName(str):
    """A class, or a word of a command, that a scenario names."""

    received_from: Path | None = None
    """The folder that it comes from, for as long as it must not be executed."""
    stored_module: tuple[tuple[str, bytes], ...] = ()
    """For `module:Class`, a run's copy of the module and of the files that it needs."""


@dataclass(frozen=True, slots=True)
class RunCode:
    """The code that simulating a stored result again executes with the user's rights."""

    actions: tuple[str, ...]
    """One phrase for each file or module, such as `execute own/mine.py`."""
    is_own: bool
    """Whether this user wrote all of it into the result."""

    def __str__(self) -> str:
        return ", ".join(self.actions)

    @property
    def is_allowed(self) -> bool:
        allowed = _ALLOWED.get()
        return not self.actions or allowed == "all" or (allowed == "own" and self.is_own)


class UntrustedCode(RunError):
    """The code in a stored result was not executed, because the user has not allowed it."""

    def __init__(self, folder: Path, code: RunCode, remedy: str = _OPTION) -> None:
        super().__init__(folder, code, remedy)
        self.folder = folder
        self.code = code

    def __str__(self) -> str:
        return printable(
            f"{self.folder} is not signed by you, and this would {self.code} with your privileges. "
            f"If you made it or trust its sender, {self.args[2]}"
        )


@contextmanager
def allowing(allowed: Allowed) -> Iterator[None]:
    """Set whose stored code may run inside this context."""
    token = _ALLOWED.set(allowed)
    try:
        yield
    finally:
        _ALLOWED.reset(token)


def trusting(trust: bool) -> AbstractContextManager[None]:
    """Return the context for the argument `trust` of a function."""
    return allowing("all") if trust else nullcontext()


def is_trusting() -> bool:
    """Return whether the user has allowed anybody's code in this context."""
    return _ALLOWED.get() == "all"


def require_trust(folder: Path, code: RunCode, remedy: str = _OPTION) -> None:
    """Raise UntrustedCode unless the code of the result in a folder may run."""
    if not code.is_allowed:
        raise UntrustedCode(folder, code, remedy)


def received_from(name: object) -> Path | None:
    """Return the folder from which a class or a command was received, if it may not run yet."""
    return name.received_from if isinstance(name, CodeName) else None


def refuse_received(*names: str) -> None:
    """Raise UntrustedCode if a class, or a command given as its words, is marked as received."""
    if folder := next(filter(None, map(received_from, names)), None):
        raise UntrustedCode(folder, RunCode((f"execute `{' '.join(names)}`",), False), TO_LOAD)
