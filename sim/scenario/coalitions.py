"""Decides which entries of `adversaries` cooperate, and which of them state one attack."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from sim.attacks.base import ValidatorAttack
from sim.attacks.patience import LevelThenSilence
from sim.attacks.sybils import Newcomers
from sim.attacks.twins import Twins
from sim.settings.selection import RunningVersion


def are_allied(first: ValidatorAttack, second: ValidatorAttack) -> bool:
    """Return whether the validators of two attacks belong to one coalition.

    An attack that corrupts validators names its possible targets, which are nobody's accomplices.
    """
    if first.coalition_name != second.coalition_name:
        return False
    return first is second or not (first.corrupts or second.corrupts)


def places_of_same_kind(adversaries: Sequence[Any], place: int) -> list[int]:
    """Return the entries that have the kind and the coalition of one entry, including itself."""
    attack = adversaries[place]
    return [
        index
        for index, other in enumerate(adversaries)
        if other.kind == attack.kind and are_allied(attack, other)
    ]


def differ_only_in_nodes(first: ValidatorAttack, second: ValidatorAttack) -> bool:
    """Return whether two entries state one attack, each for a part of its validators."""
    if first.corrupts or isinstance(first, LevelThenSilence):
        # Each entry has a `budget` or `provokers` of its own.
        return False
    if isinstance(first.nodes, RunningVersion) or isinstance(second.nodes, RunningVersion):
        # Its validators come and go with its own rollout.
        return False
    if isinstance(first.nodes, Newcomers) != isinstance(second.nodes, Newcomers):
        # Only an attack by newcomers lets their registrations through.
        return False
    return replace(first, nodes=second.nodes) == second


def overlap_in_time(first: Any, second: Any) -> bool:
    """Return whether two attacks are scheduled for a common time, whatever their triggers."""
    is_before = first.end_ns is not None and first.end_ns <= second.start_ns
    is_after = second.end_ns is not None and second.end_ns <= first.start_ns
    return not is_before and not is_after


def simultaneous_twins(adversaries: Sequence[Any], place: int) -> list[int]:
    """Return the entries that split the network together with a `twins` entry, including itself."""
    attack: Twins = adversaries[place]
    alike = places_of_same_kind(adversaries, place)
    return [index for index in alike if overlap_in_time(attack, adversaries[index])]
