"""The plan of a schedule: which views are attacked, and what their messages wait for.

Validators differ most on a view that both succeeds and fails: its votes make a certificate, and a
quorum has also timed out in it. A plan treats a few views in a row in that way.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from random import Random
from typing import NamedTuple, TypeVar

from sim.search.explore.near_misses.search import leaders_of
from sim.search.explore.rounds.history import PROPOSAL, REPORT, VOTE
from sim.search.explore.rounds.network import SmallNetwork

T = TypeVar("T")


class HeldUntil(Enum):
    """What a held message waits for."""

    NOW = "nothing"
    TIMED_OUT = "its receiver and the others have timed out in its view"
    LEFT = "its receiver has left its view"
    RESTARTED = "its receiver has restarted in its view"
    NEVER = "the end of the attack"


class Moment(Enum):
    """When a Byzantine leader sends its rival block."""

    ON_ENTRY = "in place of all that it would send as leader"
    ON_PROPOSAL = "in place of its true proposal"
    AFTER_PROPOSAL = "after its true proposal"


class Treatment(NamedTuple):
    """What happens in one view."""

    proposals: HeldUntil = HeldUntil.NOW
    votes: HeldUntil = HeldUntil.NOW
    reports: HeldUntil = HeldUntil.NOW
    restart_after: str = ""
    """The role of the message after which each honest validator restarts, if any."""

    def hold_of(self, role: str) -> HeldUntil:
        return {PROPOSAL: self.proposals, VOTE: self.votes, REPORT: self.reports}[role]


class Rival(NamedTuple):
    """A block that the Byzantine leader of a view proposes and justifies falsely."""

    liar: int
    view: int
    moment: Moment
    is_plausible: bool
    """Whether its justification is what an honest leader might have, if the view before failed."""
    seed: int
    """The seed of the block's parent and of the false messages."""


class HoldPlan(NamedTuple):
    """An attack on some views in a row, from `view` on."""

    view: int
    height: int
    """The height that is attacked, or 0 for any if each block has a view of its own."""
    treatments: tuple[Treatment, ...]
    spared: tuple[str, ...] = ()
    """The phases of votes that are not held."""
    witness: int | None = None
    """The validator that gets all proposals and votes at once, and cannot tell what it learns."""
    outsider: int | None = None
    """A validator that gets no proposal of the last view."""
    rival: Rival | None = None

    @property
    def last_view(self) -> int:
        return self.view + len(self.treatments) - 1


# These weights are heuristics: they decide which schedules are tried, and not how one is judged.

_FAULT_FREE = Treatment()
_NO_PROPOSAL = Treatment(proposals=HeldUntil.NEVER)
_TREATMENTS = {
    # The validators vote, time out, and then learn of the certificate.
    Treatment(HeldUntil.NOW, HeldUntil.TIMED_OUT, HeldUntil.LEFT): 5,
    # They vote, and leave the view without the certificate.
    Treatment(HeldUntil.NOW, HeldUntil.NEVER, HeldUntil.NOW): 3,
    Treatment(HeldUntil.NOW, HeldUntil.LEFT, HeldUntil.NOW): 1,
    # They time out, and get the proposal while they are still in its view.
    Treatment(HeldUntil.TIMED_OUT, HeldUntil.NOW, HeldUntil.LEFT): 4,
    Treatment(HeldUntil.TIMED_OUT, HeldUntil.NEVER, HeldUntil.LEFT): 2,
    # They get the proposal in a later view.
    Treatment(HeldUntil.LEFT, HeldUntil.NOW, HeldUntil.NOW): 1,
    _NO_PROPOSAL: 1,
    _FAULT_FREE: 1,
}
_ONLY_TO_WITNESS = {
    HeldUntil.NOW: Treatment(HeldUntil.NOW, HeldUntil.NEVER, HeldUntil.NOW),
    HeldUntil.TIMED_OUT: Treatment(HeldUntil.TIMED_OUT, HeldUntil.NEVER, HeldUntil.LEFT),
}
"""The treatments of a last view whose votes only the witness gets, by when proposals arrive."""
_VIEWS_WITH_WITNESS = {1: 2, 2: 6, 3: 2}
"""Commit rules need certificates of one to three views, and most of them two."""
_VIEWS_WITHOUT_WITNESS = {1: 1, 2: 4, 3: 1, 4: 2}
_BLOCKS_BEFORE_WITNESS = {0: 4, 1: 1, 2: 1}
_BLOCKS_BEFORE_RIVAL = {0: 1, 1: 1, 2: 3, 3: 3}
"""Without a witness, a rival mostly needs an earlier block that is final."""
_RESTARTS = {VOTE: 6, REPORT: 2, PROPOSAL: 1}
_WITH_WITNESS = 0.6
_WITH_RIVAL = {True: 0.5, False: 0.85}
"""The probability of a rival block, by whether there is a witness."""
_WITH_RESTARTS = {True: 0.6, False: 0.03}
"""The probability of restarts, by whether the protocol forgets anything in them."""
_PLAUSIBLE = {True: 0.6, False: 0.15}
"""The probability of a plausible justification, by whether there is a witness."""
_LAST_LIKE_EARLIER = 0.7
"""The probability that the last proposal is as late as the earlier ones."""
_ALL_ONLY_TO_WITNESS = 0.6
"""Without a rival, an honest leader must be left ignorant, so earlier votes are hidden too."""
_WITH_OUTSIDER = {True: 0.3, False: 0.75}
"""The probability of an outsider, by whether there is a rival. It is mostly the next leader."""
_WITH_RECOVERY = 0.6
"""The probability that just the first view fails. That gives a liar rare messages to misuse."""
_WITH_SPARED_VOTES = 0.25
_WAITS_FOR_RESTART = 0.15
_RIVAL_AFTER_THE_ATTACK = 0.25
_ONLY_OTHER_LIES = 0.45
"""The probability that a varied plan keeps everything but the contents of its false messages."""


class Planner:
    """Draws and varies the plans for one network."""

    def __init__(self, network: SmallNetwork, rng: Random) -> None:
        self._network = network
        self._rng = rng
        self.leader_of = leaders_of(network)
        self._places = list(network.proposers) or [(1, 0)]
        if network.has_view_per_block:
            self._places = [(view, 0) for view, _ in self._places]
        self._vote_phases = [phase for phase, role in network.roles.items() if role == VOTE]

    def draw(self) -> HoldPlan:
        """Return a new plan."""
        has_witness = self._flip(_WITH_WITNESS)
        blocks = self._pick(_BLOCKS_BEFORE_WITNESS if has_witness else _BLOCKS_BEFORE_RIVAL)
        view, height = self._places[min(blocks, len(self._places) - 1)]
        has_rival = self._flip(_WITH_RIVAL[has_witness])
        treatments = self._treatments(has_witness=has_witness, has_rival=has_rival)
        plan = HoldPlan(view, height, treatments, self._draw_spared())
        if has_rival:
            plan = plan._replace(rival=self._rival(plan, has_witness=has_witness))
        return self._with_witness(plan) if has_witness else plan

    def vary(self, plan: HoldPlan) -> HoldPlan:
        """Return a plan that differs from another in one respect."""
        rng = self._rng
        has_witness = plan.witness is not None
        if plan.rival is not None and self._flip(_ONLY_OTHER_LIES):
            is_plausible = self._flip(_PLAUSIBLE[has_witness]) and not plan.rival.is_plausible
            lies = plan.rival._replace(is_plausible=is_plausible, seed=rng.getrandbits(32))
            return plan._replace(rival=lies)
        change = rng.choice(("view", "view", "rival", "witness" if has_witness else "view"))
        if change == "witness":
            return self._with_witness(plan)
        if change == "rival":
            rival = self._rival(plan, has_witness=has_witness)
            is_free = rival is not None and rival.liar not in (plan.witness, plan.outsider)
            return plan._replace(rival=rival if is_free else None)
        treatments = list(plan.treatments)
        at = rng.randrange(len(treatments))
        is_witnessed = has_witness and at == len(treatments) - 1
        drawn = self._only_to_witness(None) if is_witnessed else self._pick(_TREATMENTS)
        treatments[at] = self._restarting(drawn, treatments[at].restart_after)
        return plan._replace(treatments=tuple(treatments))

    def _treatments(self, *, has_witness: bool, has_rival: bool) -> tuple[Treatment, ...]:
        views = self._pick(_VIEWS_WITH_WITNESS if has_witness else _VIEWS_WITHOUT_WITNESS)
        usual = self._pick(_TREATMENTS)
        last = self._pick(_TREATMENTS)
        if has_witness and not has_rival and self._flip(_ALL_ONLY_TO_WITNESS):
            usual = self._only_to_witness(None)
        if has_witness:
            last = self._only_to_witness(usual if has_rival else None)
        earlier = [usual] * (views - 1)
        if not has_witness and self._flip(_WITH_RECOVERY):
            earlier = [_NO_PROPOSAL, _FAULT_FREE, _FAULT_FREE][: views - 1]
            last = _FAULT_FREE
        role = self._pick(_RESTARTS) if self._flip(_WITH_RESTARTS[self._network.forgets]) else ""
        return tuple(self._restarting(each, role) for each in (*earlier, last))

    def _only_to_witness(self, earlier: Treatment | None) -> Treatment:
        alike = earlier and _ONLY_TO_WITNESS.get(earlier.proposals)
        if alike and self._flip(_LAST_LIKE_EARLIER):
            return alike
        return self._rng.choice(list(_ONLY_TO_WITNESS.values()))

    def _restarting(self, treatment: Treatment, role: str) -> Treatment:
        if role and treatment.votes is not HeldUntil.NEVER and self._flip(_WAITS_FOR_RESTART):
            treatment = treatment._replace(votes=HeldUntil.RESTARTED)
        return treatment._replace(restart_after=role)

    def _draw_spared(self) -> tuple[str, ...]:
        """Draw the first phases of votes, so that only the certificate of a later one is late."""
        if len(self._vote_phases) < 2 or not self._flip(_WITH_SPARED_VOTES):
            return ()
        return tuple(self._vote_phases[: self._rng.randrange(1, len(self._vote_phases))])

    def _rival(self, plan: HoldPlan, *, has_witness: bool) -> Rival | None:
        """Draw a rival block, unless the fault model does not let its proposer be Byzantine."""
        network = self._network
        view = plan.last_view + self._flip(_RIVAL_AFTER_THE_ATTACK)
        liar = self.leader_of(view, plan.height)
        if not (network.model.byzantine and network.tolerated and liar in network.fallible):
            return None
        moment = self._rng.choice(list(Moment))
        if has_witness and view == plan.last_view:
            moment = Moment.AFTER_PROPOSAL  # The witness needs the true block.
        is_plausible = self._flip(_PLAUSIBLE[has_witness])
        return Rival(liar, view, moment, is_plausible, self._rng.getrandbits(32))

    def _with_witness(self, plan: HoldPlan) -> HoldPlan:
        """Draw the witness and the outsider. Leaders collect votes, and act on what they know."""
        rng = self._rng
        liar = plan.rival and plan.rival.liar
        honest = [me for me in range(self._network.size) if me != liar]
        views = plan.view, plan.last_view, plan.last_view + 1
        first, last, following = (self.leader_of(view, plan.height) for view in views)
        likely = (last, last, last) if last in honest else (first, first)
        witness = rng.choice([me for me in (*likely, *honest) if me in honest])
        others = [me for me in honest if me not in (witness, last)]
        outsiders = [me for me in (following, following, *others) if me in others]
        has_outsider = self._flip(_WITH_OUTSIDER[plan.rival is not None])
        outsider = rng.choice(outsiders) if outsiders and has_outsider else None
        return plan._replace(witness=witness, outsider=outsider)

    def _flip(self, probability: float) -> bool:
        return self._rng.random() < probability

    def _pick(self, weights: Mapping[T, int]) -> T:
        return self._rng.choices(list(weights), list(weights.values()))[0]
