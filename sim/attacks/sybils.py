"""The setting with which an attacker splits a share of the stake among identities of its own.

`sim.scenario.sybils` computes their stakes and regions, and `sim.engine.attacks.sybils` adds them
to a run.
"""

from __future__ import annotations

from typing import Annotated, TypeAlias

from sim.settings.fields import ByKey, Flag, settings, share
from sim.settings.selection import REGION_NAME, ROLLOUT_NAME, Ids, Named, RunningVersion, Some


@settings
class Sybils:
    """Identities of the attacker's own, among which it divides a share of the stake equally.

    They register when the run starts, and are members from the second epoch on. Those with less
    than `ledger.min_stake` get no seat, and attack at once. Attacks that state the same values
    control the same identities.
    """

    identities: Some
    """Number of identities. Newcomers are numbered after the validators and the candidates."""
    stake_ppm: Annotated[int, share()]
    """Their share of all stake, the attackers' own included. Their total is rounded up to a whole
    stake unit."""
    regions: tuple[Annotated[str, REGION_NAME], ...] | None = None
    """Regions of the validators in which the identities run, in turn. Default: they are spread like
    the genesis validators."""
    seated: Annotated[bool, Flag()] | None = None
    """With `true`, the identities do not register, but hold seats from the start. They replace as
    many genesis validators, evenly from the smallest stake to the largest. Default: `false`."""
    name: Annotated[str, ROLLOUT_NAME] | None = None
    """A name that tells apart two groups with otherwise equal values. Default: none."""


class Newcomers(Ids):
    """The numbers that a run has given to `Sybils` that register."""

    __slots__ = ()


Attackers: TypeAlias = Annotated[
    Ids | Sybils | Named | RunningVersion, ByKey("a selection of validators", takes_all=True)
]
"""The validators that an attack may control. `Sybils` precedes the other form with `stake`."""
