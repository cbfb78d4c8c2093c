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
    """The honest validators with the lowest ids that hold at most a share of the weight."""

    weight_ppm: Annotated[int, share()]
    """Share of all voting weight at genesis. At least one validator is selected, and `100 %`
    selects all."""
    distinct: Annotated[bool, Flag()] | None = None
    """Whether each attacker has its own set, which begins where that of the previous attacker
    ends. Default: all have the same."""
    others: Annotated[bool, Flag()] | None = None
    """Whether to select all other honest validators instead. Default: `false`."""


@settings
class DrawnPeers:
    """Honest validators that are drawn anew for each view, the same for all attackers."""

    share_ppm: Annotated[int, share()]
    """Share of the number of honest validators, rounded down."""
    others: Annotated[bool, Flag()] | None = None
    """Whether to select all other honest validators instead. Default: `false`."""


@settings
class LeadingPeers:
    """The leader of a view. A round of a DAG may have several leaders, or none."""

    leader: Literal["current", "next"]
    """The leader of the message's own view, or of the view after it."""
    others: Annotated[bool, Flag()] | None = None
    """Whether to select all other validators instead. Default: `false`."""


AnyPeers: TypeAlias = PeersByWeight | DrawnPeers | LeadingPeers | AnyEnd
Peers: TypeAlias = Annotated[AnyPeers, ByKey("a selection of peers")]


@settings
class MessageRule:
    """What attackers do with the messages that meet all of its conditions."""

    action: Literal["drop", "delay", "repeat", "replay", "pass"]
    """`drop` loses the message, and `delay` holds it for `amount`. `repeat` sends further `copies`
    at once. `replay` lets it pass, and sends it again after each `amount`, even if it is another
    validator's. Replays end with the attack, and with the rule's `phase`. `pass` keeps later rules
    from the message."""
    message: Annotated[str, Text(80, what="the name of a kind of message")] | None = None
    """A kind of message as the table `traffic` names it, such as `proposal`. Every protocol also
    has `proposals`, `votes`, `timeouts`, `ballots`, `consensus`, `relayed`, `transactions`,
    `batch`, `pull`, `pulled_batch`, `acknowledgement` and `batch_certificate`. Default: all traffic
    with peers."""
    source: Peers | None = None
    """Makes the rule apply to what an attacker receives from these peers. `{weight: 100 %}` selects
    all. Default: it applies to what an attacker sends."""
    target: Peers | None = None
    """The peers to which the message is sent. With `from`, those to which it is replayed. Default:
    all."""
    amount_ns: Annotated[int, duration("0 s", "10 min")] | None = None
    """The delay, or the time between two replays. Only `delay` and `replay` have one, and need
    it."""
    copies: Annotated[int, Count(1, 10_000)] | None = None
    """The number of further copies that `repeat` or `replay` sends. Default: 1."""
    probability_ppm: Annotated[int, share()] | None = None
    """Probability that the rule applies, drawn for each message and peer. Default: 100 %."""
    role: Literal["leader", "next_leader", "follower"] | None = None
    """The rule applies only if the attacker leads the message's view, leads the view after it, or
    does not lead its view. Default: in any role."""
    phase: Literal["progress", "stall"] | None = None
    """The rule applies only while the chain commits, or only once no attacker has seen a commit
    for `stall_after`. Default: in both phases."""
    once: Annotated[bool, Flag()] | None = None
    """Whether the rule applies only to the first such message between an attacker and each peer
    since the last commit. A `replay` then keeps sending that old message, and no newer one.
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
            yield (), f"`{action}` needs a time: add `amount`"
        if not is_timed and self.amount_ns is not None:
            yield ("amount",), f"`{action}` takes no time: leave it out, or use `delay` or `replay`"
        if action == "replay" and self.amount_ns == 0:
            yield ("amount",), "a replay comes later: give it a time above 0, or use `repeat`"
        if action not in ("repeat", "replay") and self.copies is not None:
            yield ("copies",), f"`{action}` makes no copies: leave it out, or use `repeat`"
        if self.source is not None and self.target is not None and action != "replay":
            yield ("to",), "a rule is for what is sent or for what is received: leave out one end"
        if self.source is not None and action == "repeat":
            yield ("from",), "only what is sent can be repeated: use `replay`"
        if self.message in (*CARRIED, TRANSACTIONS):
            yield from self.findings_if_carried()
        if self.message == RELAYED and self.source is not None:
            yield ("from",), "`relayed` is traffic that an attacker sends: use `to`"
        is_plain = action in ("drop", "pass") and self.source is None and self.target is None
        if self.message == TRANSACTIONS and not is_plain:
            yield ("message",), "`transactions` can only be dropped, and have no `from` or `to`"

    def findings_if_carried(self) -> Iterator[Finding]:
        """Yield the errors that a rule has if it names traffic that is not the protocol's own."""
        if self.action in ("repeat", "replay") and self.message != TRANSACTIONS:
            yield ("action",), f"`{self.message}` can only be dropped or delayed"
        if self.once:
            yield ("once",), f"only the protocol's own messages are counted, not `{self.message}`"
