"""The section `lockstep`: a beginning in rounds, in which a story of `explore` is repeated."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Any, Literal

from sim.attacks.lies import AGAINST_ONE
from sim.scenario.rules.rulebook import Finding, each, needs
from sim.settings.fields import Count, duration, settings


@settings
class Deed:
    """What a validator does in a round, or from it on."""

    round: Annotated[int, Count(1, 10**6)]
    """The round; the first is 1."""
    node: Annotated[int, Count(0, 10**6)]
    """The validator."""
    does: Literal["early", "two_faced", "withhold", "stale", "rewrite", "forge", "invent", "flood"]
    """`early`: its clock jumps to its next timer. The others are lies, which last;
    `invent` and `flood` act in the main protocol only."""
    victim: Annotated[int, Count(0, 10**6)] | None = None
    """Whom `two_faced` and `withhold` concern."""


@settings
class Lockstep:
    """Validators act only at whole rounds: on all that has come, in one order, then on timers."""

    round_ns: Annotated[int, duration("100 us", "1 h")]
    """Length of a round."""
    rounds: Annotated[int, Count(1, 10**6)]
    """Number of rounds, after which validators act as things come."""
    deeds: tuple[Deed, ...] = ()
    """Early timers and lies."""
    honest_from: Annotated[int, Count(1, 10**6)] | None = None
    """Round from which nobody lies. Default: when the rounds end."""


@needs("lockstep!", "validators", "crypto", "adversaries", "agents", "clients", "clouds")
def _by_itself(lockstep: Lockstep, validators: Any, crypto: Any, *others: Any) -> Iterator[Finding]:
    if any(others) or crypto.signatures == "real":
        yield ("lockstep",), "goes without adversaries, agents, clients, clouds and real signatures"
    for path, deed in each("deeds", lockstep.deeds):
        if max(deed.node, deed.victim or 0) >= validators.count or deed.round > lockstep.rounds:
            yield ("lockstep", *path), "names a validator or a round that there is not"
        if (deed.victim is not None) != (deed.does in AGAINST_ONE):
            yield (
                ("lockstep", *path),
                f"`victim` goes with {' and '.join(AGAINST_ONE)}, and no other",
            )
