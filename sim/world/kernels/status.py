"""Whether kernels are being compiled, for displays. Every command imports this module."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar

WATCHER: ContextVar[Callable[[bool], None]] = ContextVar("watcher", default=lambda begins: None)
"""Is called with True when compiling begins, and with False when it has ended."""


class Compilation:
    """The progress of kernel compilation in this process."""

    share: float | None = None
    """The part of the kernels' bytecode that is done; None unless this process has the turn."""
