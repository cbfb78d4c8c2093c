"""Attackers that vote like everybody else, but waste every turn that they get as leaders."""

from collections.abc import Iterator

from sim.attacks.base import Edited, ValidatorAttack, Withheld, message_of
from sim.protocol.adaptive_quorum import LEVELS
from sim.protocol.events import Event, MessageReceived
from sim.protocol.messages import Proposal, VoteMessage

HIGHEST_LEVEL = len(LEVELS) - 1
"""The level of the adaptive quorum at which a block needs 82 % of the weight."""


class MuteLeader(ValidatorAttack):
    """As a leader, count no votes and propose nothing.

    Each turn costs two views: the attacker's own, and the one before, whose votes it discards.
    The built-in attack `withhold` costs only the first, because it still forms the certificate and
    then reveals it in its timeout. The attackers keep voting, so reputation never skips them.
    """

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        if isinstance(event, MessageReceived) and isinstance(event.message, VoteMessage):
            return []
        return None

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        if not isinstance(message_of(effect), Proposal):
            yield effect


class MuteThenSilent(MuteLeader):
    """Waste views until the adaptive quorum is at its highest level, and then send nothing."""

    def change(self, me: int, effect: Edited, now_ns: int) -> Iterator[Edited]:
        is_message = message_of(effect) is not None
        if is_message and self.is_silent(me):
            return
        yield from super().change(me, effect, now_ns)

    def withholds_for_good(self, me: int) -> Withheld:
        return "everything" if self.is_silent(me) else None

    def is_silent(self, me: int) -> bool:
        return self.coalition.cores[me].chain.epoch.level == HIGHEST_LEVEL
