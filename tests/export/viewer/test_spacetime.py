"""The marks for attackers and conflicting commits in a space-time diagram."""

from __future__ import annotations

import polars as pl

from sim.analysis.message_trace import ReplayEvent, Scene, Stretch
from sim.plots import spacetime


def test_a_large_diagram_explains_its_marks_and_hides_none() -> None:
    events = (
        ReplayEvent(10, "committed", 0, note="height 3", branch=1),
        ReplayEvent(20, "committed", 0, note="height 4", branch=1),
        ReplayEvent(30, "proposed", 2),
        ReplayEvent(30, "committed", 2),
        ReplayEvent(40, "timed_out", 70),
        ReplayEvent(90, "committed", 3, note="height 3", branch=2),
    )
    numbers = dict.fromkeys(("source", "destination"), pl.Int64)
    words = dict.fromkeys(("reason", "kind", "outcome"), pl.String)
    scene = Scene(Stretch(0, 0, 0, 100), 80, events, pl.DataFrame(schema=numbers | words), (1,))
    figure = spacetime.draw(scene, 1, range(60))
    (axis,) = figure.axes
    assert [text.get_text() for text in axis.texts] == ["height 3", "height 3"]
    legend = [text.get_text() for text in figure.legends[0].get_texts()]
    assert "attacker" in legend
    assert "times out" not in legend
    marks = {line.get_label(): line for line in axis.lines}
    assert marks["proposes"].get_markersize() > marks["commits"].get_markersize()
    assert marks["proposes"].get_zorder() < marks["commits"].get_zorder()
    assert marks["commits"].get_zorder() < marks["commits on branch 2"].get_zorder()
