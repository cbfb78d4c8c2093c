"""The `lockstep` section, which starts a run in rounds for a script or a counterexample."""

from __future__ import annotations

from typing import Annotated, Literal

from sim.scenario.sections.script import ScriptRule, Validators
from sim.settings.fields import Count, duration, settings

BATCH_BYTES = 100
"""The size of each of `lockstep.batches`."""


@settings
class LockstepAction:
    """A deviation by one validator, in one round or from that round on."""

    round: Annotated[int, Count(1, 10**6)]
    """The round in which the deviation begins. The first round is 1."""
    node: Annotated[int, Count(0, 10**6)]
    """Id of the validator."""
    does: Literal[
        "early",
        "hasty",
        "bundles",
        "oldest_first",
        "scripted",
        "twin",
        "two_faced",
        "withhold",
        "stale",
        "rewrite",
        "forge",
        "invent",
        "flood",
    ]
    """With `early`, the validator's clock jumps to its next timer. With `hasty`, its timers expire
    at the end of each round in which it receives a message, until `honest_from`. With `bundles`, it
    treats a round's signed messages that carry no block or attachment as one retransmission, until
    `honest_from`. With `oldest_first`, it handles the messages of each later round in the order of
    the certificates that they carry. With `scripted`, a Byzantine validator stops running the
    protocol permanently. It sends only what `script` specifies and the blocks that others request.
    The other values are Byzantine actions that last until `honest_from`. `twin` starts a second
    copy of the validator, or gives it other `peers`. `invent` and `flood` apply only to the main
    protocol."""
    victim: Annotated[int, Count(0, 10**6)] | None = None
    """Id of the validator that `two_faced` or `withhold` targets. Other actions have no victim."""
    peers: Validators | None = None
    """The validators that exchange messages with the second copy instead of the first. Required for
    `twin`. Default: none."""

    @property
    def is_byzantine(self) -> bool:
        return self.does not in ("early", "hasty", "bundles", "oldest_first")


@settings
class LockstepBatch:
    """A batch of one transaction, which reaches all validators at once unless it is withheld."""

    round: Annotated[int, Count(1, 10**6)]
    """The round in which the batch enters at its gateway."""
    gateway: Annotated[int, Count(0, 10**6)]
    """Id of the validator at which the batch enters."""
    withheld: bool = False
    """Whether the gateway, which `byzantine` must list, withholds the batch from everyone."""


@settings
class Lockstep:
    """Validators act only at the end of each round: first on all messages, in a fixed order, and
    then on their timers."""

    round_ns: Annotated[int, duration("100 us", "1 h")]
    """Length of a round."""
    rounds: Annotated[int, Count(1, 10**6)]
    """Number of rounds. After them, validators handle each event when it happens."""
    deeds: tuple[LockstepAction, ...] = ()
    """Early timers and Byzantine actions, each with its round and validator."""
    honest_from: Annotated[int, Count(1, 10**6)] | None = None
    """Round from which all validators behave honestly. Default: when the rounds end."""
    leaders: Validators | None = None
    """The leaders of turns 0, 1, 2 and so on, repeated for the whole run, in place of
    `consensus.leader`. Unsupported in the main protocol. Default: `consensus.leader`."""
    byzantine: Validators | None = None
    """The validators whose messages `script` may falsify. The monitors do not check them. Default:
    none."""
    script: tuple[ScriptRule, ...] | None = None
    """A scripted attack: rules that drop, delay or falsify messages by phase, view and link.
    Default: none."""
    batches: tuple[LockstepBatch, ...] | None = None
    """The transactions of the run. Not supported by the main protocol. Default: none, and a
    protocol that waits for transactions proposes as if some were always pending."""

    @property
    def is_ever_busy(self) -> bool:
        """Whether transactions are taken to wait at all times, because none is simulated."""
        return not self.batches
