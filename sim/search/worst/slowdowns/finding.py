"""An attack made of rules that is confirmed at full size, as numbers, words and a scenario."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from textwrap import shorten
from typing import Any

from sim.analysis.card import TextTable
from sim.analysis.formatting import number_text, plural, time_text
from sim.record.folder.naming import write_new_file
from sim.scenario.loading.own import seen_from
from sim.scenario.sections.service import SAFETY_ALONE
from sim.search.text import flow, scenario_text

_LONGEST_QUESTION = 600
_LONGEST_CELL = 120


@dataclass(frozen=True, slots=True, kw_only=True)
class Slowdown:
    """What some rules cost honest users. Figures are means over the seeds that confirmed it."""

    stake: float
    """The attackers' share of all stake, from 0 to 1."""
    weight: float
    attackers: int
    validators: int
    deeds: str
    """What the attackers do, in words that follow "they"."""
    is_primary: bool
    """Whether an attacker is the stable primary from the start."""
    wait_ns: int
    """The mean wait of honest users for a commit."""
    calm_wait_ns: int
    crash_wait_ns: int
    """Their mean wait if the attackers crash instead."""
    blocks: int
    calm_blocks: int
    served: float
    """The share of the honest transactions that were served in time, or may yet be."""
    bits_per_s: int
    """What the attackers send as consensus messages."""
    seeds: int
    proof: dict[str, Any] | None
    """The keys with which `plain` checks that the goal of the search was reached, if it was."""
    plain: dict[str, Any]
    """The YAML values of a scenario that repeats the attack, and expects its harm."""
    file: Path | None = None
    """That scenario as a file."""
    is_cut: bool = False
    """Whether no validator had so little stake, so that the smallest one's was cut."""

    @property
    def reached(self) -> bool:
        """Whether the attack reached the goal of the search under every seed."""
        return self.proof is not None

    @property
    def slowdown(self) -> float:
        """The mean latency of honest users, as a multiple of that in a fault-free run."""
        return self.wait_ns / self.calm_wait_ns

    @property
    def crash_slowdown(self) -> float:
        """The mean latency if the attackers crash instead, as a multiple of the fault-free one."""
        return self.crash_wait_ns / self.calm_wait_ns

    @property
    def rules(self) -> list[dict[str, Any]]:
        """The rules, as a scenario states them."""
        rules: list[dict[str, Any]] = self.plain["adversaries"][0]["rules"]
        return rules

    @property
    def stake_text(self) -> str:
        return f"{number_text(100 * self.stake, 3)} %"

    def sentences(self) -> str:
        """Return what the attackers do, and what that costs honest users."""
        who = f"{plural(self.attackers, 'validator')} with {self.stake_text} of the stake"
        if self.is_cut:
            who += " (the smallest validator, with its stake reduced to match)"
        if self.is_primary:
            who += " (the primary)" if self.attackers == 1 else ", including the primary,"
        them = "it" if self.attackers == 1 else "them"
        return (
            f"The attacker controls {who} and makes {them} {self.deeds}. "
            f"Mean latency for honest users is {number_text(self.slowdown, 2)}x the fault-free "
            f"value, versus {number_text(self.crash_slowdown, 2)}x if the attackers simply crash."
        )

    def summary(self) -> str:
        """Return a sentence about the harm, for an answer that lists the attacks below it."""
        return (
            f"A message-rule attack with {self.stake_text} of the stake raises honest users' "
            f"mean latency to {number_text(self.slowdown, 2)}x the fault-free value."
        )

    def save_scenario(
        self, file: Path, write: Callable[[Path, str], Path] = write_new_file
    ) -> Slowdown:
        """Write the scenario with words for its readers, and return the attack with its file."""
        title = f"A message-rule attack with {self.stake_text} of the stake"
        question = f"Do honest users wait longer? {self.sentences()}"[:_LONGEST_QUESTION]
        name = f"{self.plain['name'][:30]}-{file.stem[:29]}"
        plain: dict[str, Any] = {"name": name, "title": title, "question": question}
        plain |= {key: value for key, value in self.plain.items() if key != "name"}
        plain["waive"] = list(SAFETY_ALONE)
        file = write(file, scenario_text(seen_from(file.parent, plain)))
        return replace(self, file=file)

    def row(self) -> dict[str, Any]:
        """Return the attack as a row of a frame."""
        return {
            "stake_percent": 100 * self.stake,
            "attackers": self.attackers,
            "validators": self.validators,
            "slowdown": self.slowdown,
            "crash_slowdown": self.crash_slowdown,
            "wait_s": self.wait_ns / 1e9,
            "calm_wait_s": self.calm_wait_ns / 1e9,
            "blocks": self.blocks,
            "calm_blocks": self.calm_blocks,
            "served_percent": 100 * self.served,
            "reached": self.reached,
            "how": self.sentences(),
            "rules": flow(self.rules),
            "file": self.file.name if self.file else "",
        }


def table_of(found: Sequence[Slowdown]) -> TextTable:
    """Return the attacks of a search, one in each row."""
    heads = ("attack", "file", "stake", "latency", "if crashed", "blocks")
    rows = [
        [
            shorten(each.deeds, _LONGEST_CELL, placeholder=" ..."),
            each.file.name if each.file else "",
            each.stake_text,
            f"{number_text(each.slowdown, 2)}x",
            f"{number_text(each.crash_slowdown, 2)}x",
            f"{each.blocks:,} of {each.calm_blocks:,}",
        ]
        for each in found
    ]
    note = (
        "Latency is honest users' mean commit latency, as a multiple of the fault-free "
        f"{time_text(found[0].calm_wait_ns)}. If the chain stalls, it grows with the run length."
    )
    return TextTable(heads, rows, labels=2, notes=[note], title="message-rule attacks")
