"""The known attacks on each goal, which `sim.price_attacks` prices and `sim.worst` tries first."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from sim.engine.protocol_parameters import ledger_parameters, level_by_stability
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.scenario.notes.fault_model import fault_model_of
from sim.search.worst.networks import newcomers_lead_late
from sim.search.worst.plans import VICTIM, from_level
from sim.search.worst.trial import PUNISHED, AttackOutcome
from sim.settings.quantities import SHARE

_BELOW_TOP = "below the top level"
_AT_TOP = "at the top level"
"""These stand for triggers, which depend on a design's quorum levels."""
_NO_PROPOSALS = {"kind": "withhold", "what": ["proposals"]}
_MUTE = {"kind": "mute_leader"}
_VETO = {"kind": "censor", "validators": VICTIM, "refuse_votes": True}


@dataclass(frozen=True, slots=True)
class KnownAttack:
    """An attack, as entries of `adversaries` without their `nodes`."""

    name: str
    moves: tuple[Mapping[str, Any], ...]
    suits: Callable[[Scenario], bool] = lambda _: True
    """Whether the attack is worth trying on a design."""
    more_epochs: int = 0
    """The epochs for which it is followed beyond those that the design needs to react."""
    provokes: bool = False
    """Whether a quarter of the identities vote twice instead of making the moves."""
    offends_once: bool = False
    """Whether all identities vote twice in one view, and make the moves from the next epoch on.
    Each holds enough stake to remain a member after the penalty."""
    splits_fully: bool = False
    """Whether the stake is split among as many identities as it can seat, whatever their weight."""

    def against(self, design: Scenario) -> KnownAttack:
        """Return the attack with a design's highest quorum in its name and its triggers."""
        top = design.quorum.top_level
        triggers = {_BELOW_TOP: {"level": {"at_most": top - 1}}, _AT_TOP: from_level(design, top)}
        moves = tuple(
            {key: triggers.get(v, v) if isinstance(v, str) else v for key, v in move.items()}
            for move in self.moves
        )
        name = self.name.format(top=SHARE.format(design.quorum.levels_ppm[top]))
        return replace(self, name=name, moves=moves)


@dataclass(frozen=True, slots=True)
class Goal:
    """A goal of `sim.worst`, perhaps with a further condition, and the attacks on it."""

    judged_as: str
    attacks: tuple[KnownAttack, ...]
    is_unslashed: bool = False
    needs_downtime_slashing: bool = False

    def attacks_on(self, design: Scenario) -> list[KnownAttack]:
        """Return the attacks that are worth trying on a design."""
        return [attack.against(design) for attack in self.attacks if attack.suits(design)]

    def is_reached(self, outcome: AttackOutcome) -> bool:
        """Return whether an attack succeeded and also meets this goal's conditions on slashing."""
        if not outcome.reached or (self.is_unslashed and outcome.burned):
            return False
        checks = [each.get("metric") for each in (outcome.proof or {})["expect"]]
        return not self.needs_downtime_slashing or any(each in PUNISHED for each in checks)

    def weight(self, scenario: Scenario, *, is_open: bool = True) -> float | None:
        """Return the share of the weight that the goal needs, if the quorum alone decides that.

        For a custom quorum rule it is a guess, since the rule may choose any level.
        """
        if self.judged_as == "fork":
            # Newcomers vote from the second epoch on, when latency alone may have raised the level.
            baseline = level_by_stability(scenario, 0) if is_open else 0
            model = fault_model_of(scenario, max(scenario.quorum.initial_level, baseline))
            return min(model.safety_limit() + 1, 2 * model.quorum(PPM) - PPM) / PPM
        if self.judged_as in ("halt", "censor"):
            return fault_model_of(scenario, self.highest_level(scenario)).liveness_limit() / PPM
        return None

    def highest_level(self, scenario: Scenario) -> int:
        """Return the highest quorum level to which an attacker with this goal can drive a chain."""
        quorum = scenario.quorum
        if quorum.adaptive is False:
            return quorum.initial_level
        if quorum.stability is None or not self.is_unslashed:
            return quorum.top_level
        # The chain must go on while the absent validators lower the mean uptime.
        absent_ppm = quorum.fault_model(0).liveness_limit()
        return max(quorum.initial_level, level_by_stability(scenario, absent_ppm))


def _spares_offenders(design: Scenario) -> bool:
    """Return whether a validator that votes twice raises the quorum and keeps its own vote."""
    terms = ledger_parameters(design).stake
    return design.quorum_adapts and not terms.jails("double_vote") and terms.double_vote_ppm < PPM


def _can_mute(design: Scenario) -> bool:
    return design.protocol.next_leader_collects


def _can_only_withhold(design: Scenario) -> bool:
    """Return whether withheld proposals are the most that a leader can do to its turn."""
    return not _can_mute(design) and design.protocol.kind != "program"


_MUTING = "count no votes and propose nothing"
_QUIET_HALTS = (
    KnownAttack("fall silent", ({"kind": "silent"},)),
    KnownAttack(
        f"{_MUTING} until the quorum is {{top}}, then fall silent",
        ({**_MUTE, "when": _BELOW_TOP}, {"kind": "silent", "when": _AT_TOP}),
        suits=lambda each: each.quorum_adapts,
    ),
    KnownAttack(_MUTING, (_MUTE,), lambda each: _can_mute(each) and not each.quorum_adapts),
)
_PROVOKED_HALT = KnownAttack(
    "a quarter vote twice, and the rest fall silent once the quorum is {top}",
    ({"kind": "silent", "when": _AT_TOP},),
    suits=lambda each: each.quorum_adapts,
    provokes=True,
)
_PAID_HALT = KnownAttack(
    "vote twice in one view, pay the penalty, and fall silent in the next epoch",
    ({"kind": "silent"},),
    suits=_spares_offenders,
    offends_once=True,
)
_VETOES = (
    KnownAttack(
        "a quarter vote twice, and the rest refuse to vote for the operation",
        (_VETO,),
        suits=lambda each: each.quorum_adapts,
        provokes=True,
    ),
    KnownAttack(
        "withhold proposals while the quorum is below {top}, and refuse to vote for the operation",
        ({**_NO_PROPOSALS, "when": _BELOW_TOP}, _VETO),
        suits=lambda each: each.quorum_adapts,
    ),
    KnownAttack("refuse to vote for the operation", (_VETO,)),
)
_TWINS = {"kind": "twins", "cut": True, "balanced": True}
_FORKS = (
    KnownAttack(
        "vote on both sides of a partition", (_TWINS,), lambda each: not newcomers_lead_late(each)
    ),
    # Until the newcomers lead, both sides would lose half of their views.
    KnownAttack(
        "vote honestly for an epoch, and then on both sides of a partition",
        ({**_TWINS, "when": {"epochs": {"from": 3}}},),
        suits=newcomers_lead_late,
        more_epochs=40,
    ),
)
_DELAYS = (
    # Further seats enlarge every block, and a failed turn suspends only one of them.
    KnownAttack(
        "ignore the votes, and propose just before the timer ends",
        ({"kind": "delay_proposals"},),
        suits=lambda each: each.uses_backup_leaders,
        splits_fully=True,
    ),
    # A leader that is then suspended fails only once, which a short run would take for a rate.
    KnownAttack("fall silent", ({"kind": "silent"},), lambda each: not each.uses_backup_leaders),
    KnownAttack(_MUTING, (_MUTE,), lambda each: _can_mute(each) and not each.uses_backup_leaders),
    KnownAttack("withhold proposals", (_NO_PROPOSALS,), suits=_can_only_withhold),
)
_SHUNNING = KnownAttack(
    "send the victim no proposals, votes or timeouts",
    ({"kind": "withhold", "what": ["proposals", "votes", "timeouts"], "victims": VICTIM},),
)
_FRAMING = KnownAttack(
    "send the victim no proposals, and leave its votes uncounted",
    ({"kind": "attendance_theft", "victims": VICTIM}, {**_NO_PROPOSALS, "victims": VICTIM}),
)
GOALS: Mapping[str, Goal] = {
    "halt": Goal("halt", (*_QUIET_HALTS, _PROVOKED_HALT, _PAID_HALT)),
    "halt unslashed": Goal("halt", _QUIET_HALTS, is_unslashed=True),
    "fork": Goal("fork", _FORKS),
    "censor": Goal("censor", _VETOES),
    "slow": Goal("slow", _DELAYS),
    "isolate": Goal("isolate", (_SHUNNING,)),
    "frame": Goal("isolate", (_FRAMING,), needs_downtime_slashing=True),
}
