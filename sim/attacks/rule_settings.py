"""The settings of one rule of the attack `message_rules`: which traffic it selects, and its action.

`message_rules.py` carries the rules out.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Literal, TypeAlias

from sim.attacks.message_kinds import CARRIED, RELAYED, TRANSACTIONS
from sim.settings.errors import Finding
from sim.settings.fields import ByKey, Count, Flag, Text, duration, settings, share
from sim.settings.selection import AnyEnd


@settings
class PeersByWeight:
    """The lowest-numbered honest validators, up to a given share of the weight."""

    weight_ppm: Annotated[int, share()]
    """Share of all voting weight at genesis. At least one validator is selected, and `100 %`
    selects all."""
    distinct: Annotated[bool, Flag()] | None = None
    """Whether each attacker has its own set, starting where the previous attacker's ends. Default:
    all attackers use the same set."""
    others: Annotated[bool, Flag()] | None = None
    """Whether to select all other honest validators instead. Default: `false`."""


@settings
class DrawnPeers:
    """A random set of honest validators, resampled for each view and shared by all attackers."""

    share_ppm: Annotated[int, share()]
    """Share of the honest validators by count, rounded down."""
    others: Annotated[bool, Flag()] | None = None
    """Whether to select all other honest validators instead. Default: `false`."""


@settings
class LeadingPeers:
    """The leader of a view. A DAG round may have several leaders, or none."""

    leader: Literal["current", "next"]
    """The leader of the message's own view, or of the view after it."""
    others: Annotated[bool, Flag()] | None = None
    """Whether to select all other validators instead. Default: `false`."""


AnyPeers: TypeAlias = PeersByWeight | DrawnPeers | LeadingPeers | AnyEnd
Peers: TypeAlias = Annotated[AnyPeers, ByKey("a selection of peers")]


@settings
class MessageRule:
    """An action that attackers apply to the messages that match all of the rule's conditions."""

    action: Literal["drop", "delay", "repeat", "replay", "pass"]
    """`drop` discards the message, and `delay` holds it for `amount`. `repeat` immediately sends
    extra `copies`. `replay` lets the message through and resends it at intervals of `amount`, even
    if it is another validator's; replays stop when the attack or the rule's `phase` ends. `pass`
    exempts the message from later rules."""
    message: Annotated[str, Text(80, what="the name of a kind of message")] | None = None
    """A message kind as named in the `traffic` table, such as `proposal`. Every protocol also has
    `proposals`, `votes`, `timeouts`, `ballots`, `consensus`, `relayed`, `transactions`, `batch`,
    `pull`, `pulled_batch`, `acknowledgement` and `batch_certificate`. Default: all peer traffic."""
    source: Peers | None = None
    """Applies the rule to messages that an attacker receives from these peers. `{weight: 100 %}`
    selects all. Default: outgoing messages."""
    target: Peers | None = None
    """The message's recipients or, with `from`, the peers to which it is replayed. Default: all."""
    amount_ns: Annotated[int, duration("0 s", "10 min")] | None = None
    """The delay, or the interval between replays. Required for `delay` and `replay`, and not used
    by other actions."""
    copies: Annotated[int, Count(1, 10_000)] | None = None
    """Number of extra copies that `repeat` or `replay` sends. Default: 1."""
    probability_ppm: Annotated[int, share()] | None = None
    """Probability that the rule applies, sampled for each message and peer. Default: 100 %."""
    role: Literal["leader", "next_leader", "follower"] | None = None
    """Restricts the rule to attackers that lead the message's view, lead the next view, or do not
    lead the message's view. Default: any role."""
    phase: Literal["progress", "stall"] | None = None
    """Restricts the rule to periods when the chain is committing, or to stalls, in which no
    attacker has seen a commit for `stall_after`. Default: both phases."""
    once: Annotated[bool, Flag()] | None = None
    """Whether the rule applies only to the first matching message between an attacker and each peer
    since the last commit. A `replay` then keeps resending that message rather than newer ones.
    Default: `false`."""

    @property
    def needs_leaders(self) -> bool:
        """Whether the rule depends on who leads a view."""
        ends = self.source, self.target
        return self.role is not None or any(isinstance(end, LeadingPeers) for end in ends)

    @property
    def changes_traffic(self) -> bool:
        """Whether a message to which the rule applies fares differently from any other."""
        return self.action != "pass" and self.amount_ns != 0 and self.probability_ppm != 0

    def findings(self) -> Iterator[Finding]:
        """Yield each error in the settings, as the path of the key and a message."""
        action = self.action
        is_timed = action in ("delay", "replay")
        if is_timed and self.amount_ns is None:
            yield (), f"`{action}` requires a duration: add `amount`"
        if not is_timed and self.amount_ns is not None:
            yield ("amount",), f"has no effect with `{action}`: use `delay` or `replay`"
        if action == "replay" and self.amount_ns == 0:
            yield ("amount",), "`replay` requires a delay above 0: increase it, or use `repeat`"
        if action not in ("repeat", "replay") and self.copies is not None:
            yield ("copies",), f"`{action}` makes no copies: remove this key, or use `repeat`"
        if self.source is not None and self.target is not None and action != "replay":
            yield ("to",), "a rule matches either sent or received messages: remove `from` or `to`"
        if self.source is not None and action == "repeat":
            yield ("from",), "`repeat` applies only to sent messages: use `replay`"
        if self.message in (*CARRIED, TRANSACTIONS):
            yield from self.findings_if_carried()
        if self.message == RELAYED and self.source is not None:
            yield ("from",), "`relayed` matches only traffic that an attacker sends: use `to`"
        is_plain = action in ("drop", "pass") and self.source is None and self.target is None
        if self.message == TRANSACTIONS and not is_plain:
            yield ("message",), "`transactions` can only be dropped, without `from` or `to`"

    def findings_if_carried(self) -> Iterator[Finding]:
        """Yield the errors that a rule has if it names traffic that is not the protocol's own."""
        if self.action in ("repeat", "replay") and self.message != TRANSACTIONS:
            yield ("action",), f"`{self.message}` can only be dropped or delayed"
        if self.once:
            yield ("once",), f"`once` applies only to protocol messages, not `{self.message}`"
