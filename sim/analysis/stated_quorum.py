"""How a quorum is stated, in every text and picture.

With five equal stakes, a quorum of more than two thirds takes four of them, which are 80 % of the
weight. The records hold that weight, and all comparisons use it. Readers are told the rule.
"""

from __future__ import annotations

from dataclasses import dataclass

import polars as pl

from sim.scenario.sections.protocols import OwnProtocol, ProgramSettings, Protocol, rules_of

_IN_WORDS = {2: ("half", "half"), 3: ("two thirds", "a third")}
"""The share that a quorum exceeds and the rest, by the `resilience` of a protocol."""
_ROUNDING = 1e-6
"""Metrics hold a share in whole parts per million."""


@dataclass(frozen=True, slots=True)
class StatedQuorum:
    """The rule for a protocol's quorum. Without one, the share in the records is stated.

    The main protocol has none here. Its quorum changes, and its weights are so fine that the
    records show the share of the level.
    """

    share: float | None = None
    words: str = ""
    """Such as `more than two thirds`."""
    halting_loss: str = ""
    """The share whose loss leaves no quorum, such as `a third or more`."""

    @classmethod
    def of(cls, protocol: Protocol, quorum: int, total: int) -> StatedQuorum:
        """Return the rule of a protocol whose first certificates need `quorum` of `total`."""
        if protocol.has_quorum_levels:
            return cls()
        if isinstance(protocol, ProgramSettings):
            return cls._all_but_the_faulty(protocol.resilience)
        if isinstance(protocol, OwnProtocol):
            # Reading a run must not execute its code, so the rule is told from its effect.
            fitting = (each for each in (3, 2) if quorum == total - (total - 1) // each)
            return next(map(cls._all_but_the_faulty, fitting), cls())
        rules, _ = rules_of(protocol)
        if percent := rules.quorum_percent:
            return cls(percent / 100, f"{percent} %", f"more than {100 - percent} %")
        return cls._all_but_the_faulty(rules.resilience)

    @classmethod
    def recorded(cls, protocol: Protocol, epochs: pl.LazyFrame) -> StatedQuorum:
        """Return the rule of a run, given its table `epochs`."""
        first = epochs.sort("epoch").select("quorum", "total_weight").head(1).collect()
        return cls() if first.is_empty() else cls.of(protocol, *first.row(0))

    @classmethod
    def _all_but_the_faulty(cls, resilience: int) -> StatedQuorum:
        """Return the rule n - f, where n exceeds `resilience` times f."""
        share = 1 - 1 / resilience
        figures = f"{100 * share:.3g} %", f"{100 / resilience:.3g} %"
        exceeded, rest = _IN_WORDS.get(resilience, figures)
        return cls(share, f"more than {exceeded}", f"{rest} or more")

    def text(self, needed: float, figure: str) -> str:
        """State a quorum that takes the share `needed` of the weight, which reads as `figure`."""
        # A user's protocol may have a phase that needs less than its rule says.
        follows_rule = self.share is not None and needed >= self.share - _ROUNDING
        return self.words if follows_rule else figure
