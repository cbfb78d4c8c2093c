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
    """Sybil identities, among which the attacker splits a share of the stake equally.

    They register when the run starts and become members in the second epoch. Those with less than
    `ledger.min_stake` get no seat and attack immediately. Attacks with the same values control the
    same identities.
    """

    identities: Some
    """Number of identities. New identities are numbered after the validators and the candidates."""
    stake_ppm: Annotated[int, share()]
    """Their share of the total stake, which includes their own. Their total is rounded up to a
    whole stake unit."""
    regions: tuple[Annotated[str, REGION_NAME], ...] | None = None
    """Validator regions to which the identities are assigned round-robin. Default: they are
    distributed like the genesis validators."""
    seated: Annotated[bool, Flag()] | None = None
    """With `true`, the identities hold seats from genesis instead of registering. They replace the
    same number of genesis validators, picked evenly across the stake ranking. Default: `false`."""
    name: Annotated[str, ROLLOUT_NAME] | None = None
    """A name that distinguishes two groups with otherwise equal values. Default: none."""


class Newcomers(Ids):
    """The numbers that a run has given to `Sybils` that register."""

    __slots__ = ()


Attackers: TypeAlias = Annotated[
    Ids | Sybils | Named | RunningVersion, ByKey("a selection of validators", takes_all=True)
]
"""The validators that an attack may control. `Sybils` precedes the other form with `stake`."""
