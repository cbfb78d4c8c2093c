"""Show the progress of a run or a study in a notebook or on a terminal."""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from html import escape
from typing import Any

from rich.console import Console, RenderableType
from rich.padding import Padding
from rich.progress_bar import ProgressBar

from sim.study.progress import RunStatus, StudyStatus, live_line

_REDRAW_EVERY_S = 0.25


def ipython_shell() -> object | None:
    """Return the running IPython shell, if there is one, without importing IPython."""
    ipython = sys.modules.get("IPython")
    return None if ipython is None else ipython.get_ipython()


@contextmanager
def display_status(
    status: RunStatus | StudyStatus,
    progress: Callable[[Any], None] | bool | None,
    advice: str | None = None,
) -> Iterator[Callable[[Any], None] | None]:
    """Display a status as the argument `progress` asks; yield the callback for the engine.

    The `advice` is printed first wherever the status is displayed, and stays there.
    """
    if callable(progress):
        yield progress
    elif progress is False:
        yield None
    elif hasattr(ipython_shell(), "kernel"):
        if advice:
            print(advice)
        with _notebook_bar(sys.modules["IPython"].display.display, status):
            yield status
    elif progress or (sys.stderr is not None and sys.stderr.isatty()):

        def bar() -> RenderableType:
            return Padding(ProgressBar(total=1, completed=status.share or 0, width=60))

        screen = Console(stderr=True, highlight=False, markup=False, emoji=False)
        if advice:
            screen.out(advice, style="yellow")
        with live_line(screen, status.line, bar):
            yield status
    else:
        yield None


@contextmanager
def _notebook_bar(display: Callable[..., Any], status: RunStatus | StudyStatus) -> Iterator[None]:
    """Redraw a bar in the running cell, and blank it at the end. It needs no widgets."""

    def frame() -> dict[str, str]:
        share = status.share
        line = status.line().replace("  ", " · ")
        value = "" if share is None else f' value="{share:.3f}"'
        bar = f'<progress{value} style="width:14em;vertical-align:middle"></progress>'
        return {"text/html": f"{bar}&ensp;{escape(line)}", "text/plain": line}

    handle = display(frame(), raw=True, display_id=True)
    ended = threading.Event()

    def redraw() -> None:
        while not ended.wait(_REDRAW_EVERY_S):
            handle.update(frame(), raw=True)

    # A thread redraws, because the engine reports nothing while it builds or compiles.
    thread = threading.Thread(target=redraw, name="progress", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()
        handle.update({"text/plain": ""}, raw=True)
