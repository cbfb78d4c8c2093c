"""Play the schedule of one plan. It tests only safety, and ends as soon as no fork is near.

The validators run exactly as in any other schedule. Rounds in which nothing arrives and no timer
expires are skipped.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from sim.engine.validators.lockstep import Envelope
from sim.protocol.hosting.replica import REPAIR
from sim.protocol.messages import BlocksRequest, BlocksResponse
from sim.protocol.rules import AuthorError
from sim.protocol.words import BlockWord, Word
from sim.search.explore.held.plan import HeldUntil, HoldPlan, Moment, Treatment
from sim.search.explore.held.rival import RivalLeader
from sim.search.explore.near_misses.attempt import Turns, by_message, has_timer_due
from sim.search.explore.near_misses.mail import HELD, HeldMail, PendingMessage
from sim.search.explore.near_misses.signed import SignedSoFar, Statement
from sim.search.explore.near_misses.signer import Forged
from sim.search.explore.rounds.history import PROPOSAL, REPORT, VOTE, role_of
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import BYZANTINE, STABLE, Schedule, Step, longer
from sim.search.explore.rounds.script_rules import drop
from sim.search.explore.rounds.watched import CONFLICT, ERROR, Chain, WatchedNode
from sim.search.explore.tactics.tactics import RETRANSMISSION

_MOST_STEPS = 120
"""The most rounds in which something happens."""
_MOST_QUIET_STEPS = 6
"""A schedule ends after so many of those rounds in a row without a new signed message."""
_MOST_BLOCKS = 9
"""A chain of this length has outlived every plan."""
_ROUNDS_TO_RESTART = 2
"""The rounds from a proposal to the restart of those who have voted for it."""
_ORDER_OF_RELEASE = (PROPOSAL, VOTE, REPORT)


class _Hold(NamedTuple):
    pending: PendingMessage
    role: str
    until: HeldUntil


class HeldAttempt:
    """One schedule, which follows from its plan."""

    def __init__(self, network: SmallNetwork, leader_of: Turns, plan: HoldPlan) -> None:
        self._plan = plan
        self._leader_of = leader_of
        self.nodes = network.nodes()
        self._round = 1
        self._mail = HeldMail()
        self._holds: list[_Hold] = []
        self._direct: dict[int, list[Envelope]] = {}
        """The requests for blocks and their answers, which arrive in the next round."""
        liars = () if plan.rival is None else (plan.rival.liar,)
        self.signed = SignedSoFar(self.nodes[0].core, liars)
        self._faults = [Step(1, BYZANTINE, (me,)) for me in liars]
        self._liar: RivalLeader | None = None
        if plan.rival is not None:
            node = self.nodes[plan.rival.liar]
            node.liar = True
            self._liar = RivalLeader(node.core, network.phases, self.signed, plan.rival)
        self._rival_round: int | None = None
        """The round in which the liar sends its rival block, once that is known."""
        self._forged: set[tuple[Any, ...]] = set()
        """The phases, views and heights in which the liar has sent a false message."""
        self._votes_to_second: list[tuple[Word, list[int]]] = []
        self._others = [node for node in self.nodes if node.core.me != plan.witness]
        self._timed_out = dict.fromkeys(range(network.size), (0, 0))
        """The last height and view in which each validator's timer has expired."""
        self._restarts: set[tuple[int, int]] = set()
        """Each validator and view in which it has restarted, or does so in the next round."""
        self._restarting: list[int] = []
        self._quiet = 0
        self._is_hopeless = False
        self.chain: Chain = ()
        self.is_opposed = False
        """Whether an honest validator has voted for a block that conflicts with a final one."""
        self.work = 0
        """The number of rounds that single validators have played."""

    def play(self) -> str:
        """Play until a violation, which is returned, or until none is near."""
        for _ in range(_MOST_STEPS):
            if broke := self._play_round():
                return broke
            if self._is_over() or not self._advance():
                break
        return ""

    def _is_over(self) -> bool:
        height = self._plan.height
        is_decided = height and any(len(node.chain) >= height for node in self._others)
        is_hopeless = self._is_hopeless or (is_decided and not self.is_opposed)
        return bool(is_hopeless) or len(self.chain) > _MOST_BLOCKS

    @property
    def is_hidden(self) -> bool:
        """Whether only the witness has committed the last final block."""
        return all(len(node.chain) < len(self.chain) for node in self._others)

    def schedule(self) -> Schedule:
        """Return the steps with which any execution repeats this one, and then heals."""
        steps = [*self._faults, drop(1, RETRANSMISSION, None, None), *self._mail.steps()]
        steps.append(Step(self._round + 1, STABLE))
        return tuple(sorted(steps, key=lambda step: step.round))

    # One round

    def _play_round(self) -> str:
        number = self._round
        restarting, self._restarting = self._restarting, []
        direct, self._direct = self._direct, {}
        self._faults += [Step(number, "restart", (me,)) for me in restarting]
        envelopes = self._mail.deliver(0, number, restarting)
        self._quiet += 1
        for me, node in enumerate(self.nodes):
            own = envelopes.get(me, []) + direct.get(me, [])
            actions = [("restart", None)] if me in restarting else []
            if not (own or actions or not 1 < number < node.next_round()):
                continue
            self.work += 1
            if has_timer_due(node, number):
                self._timed_out[me] = _place_of(node)
            try:
                effects = node.run_round(number, own, actions)
            except AuthorError:
                # An attacker that confuses its own code has found nothing.
                self._is_hopeless = True
                return "" if node.liar else ERROR
            both = longer(self.chain, node.chain)
            if node.broke or both is None:
                return node.broke or CONFLICT
            self.chain = both
            self._send(node, by_message(node.envelopes(effects)))
        return ""

    def _send(self, node: WatchedNode, sent: list[tuple[Any, list[int]]]) -> None:
        messages = [(each, to) for each, to in sent if isinstance(each, Word)]
        for message, receivers in sent:
            if isinstance(message, BlocksRequest | BlocksResponse):
                self._direct.setdefault(receivers[0], []).append((node.core.me, message))
        if node.liar:
            self._lie(node, [signed for signed, _ in messages])
        for signed, receivers in messages:
            statement = self.signed.add(signed)
            role = self._role(signed)
            for to in receivers:
                until = self._hold(signed, role, to)
                self._mail.post(self._pending_message(signed, statement, to, role, until))
            if self.signed.messages[statement][signed.by] is signed:
                self._quiet = 0
                if not node.liar:
                    self._watch(signed, role, receivers)

    def _pending_message(
        self, message: Word, statement: Statement, to: int, role: str, until: HeldUntil
    ) -> PendingMessage:
        """Return a message for one receiver, and note what it waits for."""
        due = 0 if until is HeldUntil.NOW else HELD
        pending = PendingMessage(message, statement, to, self._round, due)
        if until not in (HeldUntil.NOW, HeldUntil.NEVER):
            self._holds.append(_Hold(pending, role, until))
        return pending

    def _role(self, message: Word) -> str:
        """Return a message's role. What a leader reports before its timeout goes with its block."""
        role = role_of(message.value)
        if role == REPORT and not self._has_timed_out(self.nodes[message.by], message):
            leader = self._leader_of(message.view, message.height or self._plan.height)
            return PROPOSAL if leader == message.by else REPORT
        return role

    def _treatment(self, message: Word) -> Treatment | None:
        """Return the treatment of a message, or None if its view is not attacked."""
        plan = self._plan
        is_of_height = not plan.height or message.height in (0, plan.height)
        is_attacked = is_of_height and plan.view <= message.view <= plan.last_view
        return plan.treatments[message.view - plan.view] if is_attacked else None

    def _hold(self, message: Word, role: str, to: int) -> HeldUntil:
        plan = self._plan
        if self.nodes[message.by].liar and self._is_replaced(message, role):
            return HeldUntil.NEVER
        treatment = self._treatment(message)
        if treatment is None:
            is_later = message.view > plan.last_view or message.height > plan.height > 0
            is_cut_off = is_later and plan.witness in (message.by, to)
            return HeldUntil.NEVER if is_cut_off else HeldUntil.NOW
        if message.by == plan.witness and role_of(message.value) == REPORT:
            return HeldUntil.NEVER
        if to == plan.witness and role != REPORT:
            return HeldUntil.NOW
        if to == plan.outsider and role == PROPOSAL and message.view == plan.last_view:
            return HeldUntil.NEVER
        return HeldUntil.NOW if type(message).__name__ in plan.spared else treatment.hold_of(role)

    def _watch(self, message: Word, role: str, receivers: list[int]) -> None:
        """React to a new message of an honest validator."""
        if message.by == self._plan.witness:
            return
        treatment = self._treatment(message)
        is_first = (message.by, message.view) not in self._restarts
        if treatment is not None and treatment.restart_after == role and is_first:
            self._restarts.add((message.by, message.view))
            self._restarting += {message.by} - {*self._restarting}
        if role != VOTE or message.value not in self.signed.blocks:
            return
        if self.chain and self.signed.conflict(message.value, self.chain[-1]):
            self.is_opposed = True
            self._votes_to_second.append((message, receivers))
        elif message.view > self._last_disturbed_view():
            self._is_hopeless |= not self.chain or self.signed.extends(
                message.value, self.chain[-1]
            )

    def _last_disturbed_view(self) -> int:
        plan = self._plan
        return plan.last_view if plan.rival is None else plan.rival.view

    # The Byzantine leader

    def _is_replaced(self, message: Word, role: str) -> bool:
        """Return whether the liar keeps a true message to itself."""
        rival = self._plan.rival
        assert rival is not None
        is_leading = message.view == rival.view and role != REPORT
        if rival.moment is Moment.AFTER_PROPOSAL:
            return role != PROPOSAL and (type(message), *message[:2]) in self._forged
        has_struck = self._rival_round is not None
        return (is_leading and has_struck) or (type(message), *message[:2]) in self._forged

    def _lie(self, node: WatchedNode, true: list[Word]) -> None:
        """Note when the rival is due, given the true messages that the liar has just signed."""
        rival = self._plan.rival
        assert rival is not None
        if self._rival_round is not None or node.core.view != rival.view:
            return
        if 0 < node.core.epoch < self._plan.height:
            return
        proposes = any(isinstance(each, BlockWord) and each.view == rival.view for each in true)
        if proposes and rival.moment is Moment.AFTER_PROPOSAL:
            self._rival_round = self._round + _ROUNDS_TO_RESTART
        elif proposes or rival.moment is Moment.ON_ENTRY:
            self._rival_round = self._round

    def _forge(self, liar: RivalLeader) -> None:
        """Send the rival block if it is due, and vote wherever honest validators vote for one."""
        plan = self._plan
        assert plan.rival is not None
        if self._round == self._rival_round:
            is_commit_ahead = plan.witness is not None and plan.rival.view == plan.last_view
            final = None if is_commit_ahead or not self.chain else self.chain[-1]
            victim = self.signed.blocks.get(final or b"") or liar.latest_block()
            # The false messages must not overtake a true proposal that is held.
            is_behind = plan.rival.moment is Moment.AFTER_PROPOSAL and any(
                each.role == PROPOSAL and each.pending.message.by == plan.rival.liar
                for each in self._holds
            )
            until = HeldUntil.LEFT if is_behind else HeldUntil.NOW
            for forged in liar.propose(victim or self.signed.genesis):
                self._post_forged(forged, list(range(len(self.nodes))), until)
        votes, self._votes_to_second = self._votes_to_second, []
        for vote, receivers in votes:
            signers = self.signed.messages[self.signed.add(vote)]
            if plan.rival.liar not in signers and (seconded := liar.second(vote)):
                is_broadcast = len(receivers) > 1
                self._post_forged(seconded, [*receivers, *[vote.by] * is_broadcast], HeldUntil.NOW)

    def _post_forged(self, forged: Forged, receivers: list[int], until: HeldUntil) -> None:
        message = forged.message
        statement = self.signed.add(message)
        self._forged.add((type(message), *message[:2]))
        reached = [to for to in receivers if to not in (message.by, self._plan.witness)]
        signers = self.signed.messages[statement]
        if isinstance(message, BlockWord) and signers[message.by] is not message:
            reached = []  # It is the true proposal again, which was made only to number its block.
        copies = [self._pending_message(message, statement, to, REPORT, until) for to in reached]
        self._mail.post_forged(self._round, forged, copies)

    # Between two rounds

    def _advance(self) -> bool:
        """Move to the next round in which something happens, and return False if there is none."""
        if self._liar is not None:
            self._forge(self._liar)
        self._release([each for each in self._holds if self._is_due(each)])
        is_rival_due = self._rival_round is not None and self._rival_round > self._round
        is_busy = bool(self._direct or self._restarting or is_rival_due or self._mail.is_due(0))
        if not is_busy and self._holds and all(map(self._is_waiting, self._others)):
            # Nothing else can happen, so the earliest of the held messages go through.
            first = min(map(_rank, self._holds))
            self._release([each for each in self._holds if _rank(each) == first])
            self._quiet = 0
            is_busy = True
        if is_busy:
            self._round += 1
            return True
        if self._quiet > _MOST_QUIET_STEPS or not any(map(_has_timer, self._others)):
            return False
        self._round = max(self._round + 1, min(node.next_round() for node in self.nodes))
        if not any(has_timer_due(node, self._round) for node in self.nodes):
            self._quiet -= 1  # The validators only ask for lost messages.
        return True

    def _release(self, holds: list[_Hold]) -> None:
        for each in holds:
            each.pending.due = 0
        self._holds = [each for each in self._holds if each.pending.due]

    def _is_due(self, hold: _Hold) -> bool:
        message = hold.pending.message
        receiver = self.nodes[hold.pending.to]
        if _place_of(receiver) > _place_in(receiver, message):
            return True
        if hold.until is HeldUntil.TIMED_OUT:
            return all(self._has_timed_out(node, message) for node in self._others)
        return (
            hold.until is HeldUntil.RESTARTED and (hold.pending.to, message.view) in self._restarts
        )

    def _has_timed_out(self, node: WatchedNode, message: Word) -> bool:
        """Return whether a validator has timed out in the view of a message, or has left it."""
        place = _place_in(node, message)
        return self._timed_out[node.core.me] >= place or _place_of(node) > place

    def _is_waiting(self, node: WatchedNode) -> bool:
        """Return whether only a message can take a validator out of its view."""
        return self._timed_out[node.core.me] == _place_of(node) or not _has_timer(node)


def _place_of(node: WatchedNode) -> tuple[int, int]:
    return node.core.epoch, node.core.view


def _place_in(node: WatchedNode, message: Word) -> tuple[int, int]:
    """Return the height and view of a message. Heights count only if validators enter them."""
    entered = node.core.epoch
    return (message.height if entered and message.height else entered), message.view


def _has_timer(node: WatchedNode) -> bool:
    return any(name != REPAIR for name in node.timers)


def _rank(hold: _Hold) -> tuple[int, int]:
    return hold.pending.message.view, _ORDER_OF_RELEASE.index(hold.role)
