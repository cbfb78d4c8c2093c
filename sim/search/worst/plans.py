"""The space of attacks that the search explores, and how a point of it becomes `adversaries`.

A plan says what the attacker does, whatever its stake and the size of the network. It has a main
move and perhaps a second one. A move is one kind of attack with its settings. Every choice is made
by name through a function, so that an optimiser or a random draw can make it.

The main move starts at once, in an epoch or at a quorum level, or acts only in some views. The
second is made by the same identities until then, or by a quarter or half of them throughout. These
triggers build `sleeper` and `level_then_silence`, which are therefore no moves of their own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeAlias

from sim.attacks.base import OwnAttack, ValidatorAttack
from sim.attacks.kinds import Attack
from sim.attacks.triggers import LevelRange
from sim.scenario.model import Scenario
from sim.scenario.rules.protocol import ON_SIGNED_MESSAGES
from sim.search.worst.request import WorstRequest
from sim.settings.fields import kinds_of, to_plain
from sim.settings.quantities import DURATION
from sim.world.crypto.costs import load_costs

Choose: TypeAlias = Callable[[str, Sequence[Any]], Any]
Plan: TypeAlias = Mapping[str, Any]
"""The value of each choice by its name. Values are texts and numbers."""
Variants: TypeAlias = list[dict[str, Any]]

VICTIM = "the victim"
"""Stands for the validator at which an attack aims, whose number depends on the network."""
EVERYBODY = "everybody"
"""Stands for all validators."""
CORRUPTS = "second/corrupts"
"""The name of the choice whether to corrupt honest validators too, if that power is granted."""
SPLITS = (0.0, 0.25, 0.5, 1.0)
"""The number of identities, as a share of the most that the stake can pay for."""
_MOST_REGIONS = 3
_FLOOD_NS = 10**7
"""The time between two volleys of forged votes."""
_FLOOD_BLOCKS = 50
_SECOND_SHARES = {"a quarter": 0.25, "half": 0.5}


@dataclass(frozen=True, slots=True)
class AttackSpace:
    """The choices that one scenario and request leave to the attacker."""

    moves: Mapping[str, Variants]
    """The settings that each kind of attack is tried with."""
    turns: Mapping[str, tuple[Any, Any]]
    """The trigger of the main move, and the one that holds until then, if there is such a one."""
    places: tuple[str, ...]
    """Where the identities sit: `spread` like the validators, in one region, or on `seats`."""
    corruption: Mapping[str, Any] | None = None
    """The attack that corrupts honest validators; None if that power is not granted."""

    def draw(self, choose: Choose) -> dict[str, Any]:
        """Return a plan. Choices that an earlier one makes pointless are not asked for."""
        plan: dict[str, Any] = {}

        def ask(name: str, options: Sequence[Any]) -> Any:
            plan[name] = choose(name, options) if len(options) > 1 else options[0]
            return plan[name]

        def move(role: str) -> None:
            kind = ask(role, list(self.moves))
            ask(f"{role}/{kind}", range(len(self.moves[kind])))

        ask("size/split", SPLITS)
        ask("size/place", self.places)
        move("main")
        ask("second/turn", list(self.turns))
        if ask("second/by", ["nobody", "all", *_SECOND_SHARES]) != "nobody":
            move("second")
        if self.corruption is not None:
            ask(CORRUPTS, (False, True))
        return plan

    def adversaries(
        self, plan: Plan, stake_ppm: int, identities: int, aims: Mapping[str, Any]
    ) -> list[dict[str, Any]] | None:
        """Return the attacks of a plan, or None if there are too few identities to share them.

        `aims` gives the validators for which `VICTIM` and `EVERYBODY` stand.
        """
        place = plan["size/place"]
        by = plan["second/by"]
        where = {"spread": {}, "seats": {"seated": True}}.get(place, {"regions": [place]})

        def attack(role: str, count: int, when: Any, **named: str) -> dict[str, Any]:
            # Round up to 0.001 %, or an identity could fall just short of the minimum stake.
            thousandths = -(-stake_ppm * count // (10 * identities))
            nodes = {"stake": f"{thousandths / 1000:g} %", "identities": count, **where, **named}
            variant = self.moves[plan[role]][plan[f"{role}/{plan[role]}"]]
            settings = {k: aims.get(v, v) if isinstance(v, str) else v for k, v in variant.items()}
            if "signatures" in settings:
                # The identities share a flood, or the cost of simulating it would grow with them.
                settings["signatures"] = -(-settings["signatures"] // count)
            trigger = {} if when is None else {"when": when}
            return {"kind": plan[role], "nodes": nodes, **settings, **trigger}

        when, before = self.turns[plan["second/turn"]]
        if by == "nobody":
            return [attack("main", identities, when)]
        if by == "all":
            return [attack("second", identities, before), attack("main", identities, when)]
        others = max(1, round(identities * _SECOND_SHARES[by]))
        if others == identities:
            return None
        first = attack("second", others, None, name="second")
        return [first, attack("main", identities - others, when)]

    def neighbours(self, plan: Plan) -> list[dict[str, Any]]:
        """Return the changes of one choice each that keep the kinds of attack of a plan."""
        roles = [role for role in ("main", "second") if role in plan]
        options: dict[str, Iterable[Any]] = {
            **{f"{role}/{plan[role]}": range(len(self.moves[plan[role]])) for role in roles},
            "second/by": ["nobody"],
            "size/split": SPLITS,
            "size/place": self.places,
            "second/turn": self.turns,
            **({CORRUPTS: (False, True)} if CORRUPTS in plan else {}),
        }
        return [{name: v} for name, values in options.items() for v in values if v != plan[name]]

    def not_tried(self) -> list[str]:
        """Return the shipped attacks by validators that are not among the moves."""
        kinds = kinds_of(Attack).items()
        by_validators = [name for name, kind in kinds if issubclass(kind, ValidatorAttack)]
        apart = ("peer_flood", "message_rules")
        tried = [*self.moves, *apart, *([self.corruption["kind"]] if self.corruption else [])]
        return [name for name in by_validators if name not in tried and ":" not in name]


def alone(kind: str, variant: int) -> dict[str, Any]:
    """Return the choices of a plan with a single move that starts at once, without its size."""
    second = {"second/turn": "at once", "second/by": "nobody", CORRUPTS: False}
    return {"main": kind, f"main/{kind}": variant, **second}


def simpler(plan: Plan) -> list[dict[str, Any]]:
    """Return changes that would each make a plan easier to understand."""
    spread = [] if plan["size/place"] in ("spread", "seats") else [{"size/place": "spread"}]
    single: list[dict[str, Any]] = [{"second/by": "nobody"}]
    if kind := plan.get("second"):
        single.append(alone(kind, plan[f"second/{kind}"]))
    return [*spread, *single, {CORRUPTS: False}, {"second/turn": "at once"}, {"size/split": 0.0}]


def space_of(scenario: Scenario, request: WorstRequest, epochs: int) -> AttackSpace:
    """Return the choices for attacks on a scenario that are followed for some epochs."""
    protocol = scenario.protocol
    moves = _shipped_moves(scenario, request)
    if protocol.kind != "creto":
        on_hotstuff = ["forking", "mute_leader"] if protocol.kind == "hotstuff" else []
        usable = (*ON_SIGNED_MESSAGES, *on_hotstuff)
        moves = {kind: variants for kind, variants in moves.items() if kind in usable}
        moves["delay_proposals"] = [each for each in moves["delay_proposals"] if each]
    else:
        del moves["forking"]
    for attack in scenario.adversaries:
        if isinstance(attack, OwnAttack):
            plain = to_plain(attack)
            variant = {"settings": plain["settings"]} if "settings" in plain else {}
            moves.setdefault(plain["kind"], []).append(variant)
    turns: dict[str, tuple[Any, Any]] = {"at once": (None, None)}
    turns["in half the views"] = {"probability": "50 %"}, None
    if protocol.has_epochs:
        turns["at the end of epochs"] = {"phase": "epoch_end"}, None
        for epoch in range(3, min(epochs, 4) + 1):
            until = {"epochs": {"from": 2, "to": epoch - 1}}
            turns[f"from epoch {epoch}"] = {"epochs": {"from": epoch}}, until
    if protocol.has_quorum_levels and scenario.quorum.adaptive is not False:
        for level in range(scenario.quorum.initial_level + 1, scenario.quorum.top_level + 1):
            below = {"level": {"at_most": level - 1}}
            turns[f"from level {level}"] = from_level(scenario, level), below
    places = ["spread", *_regions(scenario)] if protocol.has_registration else []
    places += ["seats"] if "seats" in request.powers else []
    corruption: dict[str, Any] | None = None
    if "corruption" in request.powers:
        delay = {"delay": DURATION.format(request.corruption_ns)} if request.corruption_ns else {}
        corruption = {"kind": "adaptive_corruption", "nodes": {"share": "100 %"}, "budget": 1}
        corruption |= delay
    return AttackSpace(moves, turns, tuple(places), corruption)


def from_level(scenario: Scenario, level: int) -> dict[str, Any]:
    """Return the trigger that holds at a quorum level and at all higher ones."""
    top = scenario.quorum.top_level
    return {"level": {"at_least": level} | ({"at_most": top} if top > LevelRange().at_most else {})}


def _regions(scenario: Scenario) -> list[str]:
    """Return the largest regions, if there are several and the small network shares them."""
    validators = scenario.validators
    homes = validators.placement.each(validators.count)
    names = sorted(dict.fromkeys(homes), key=homes.count, reverse=True)
    return names[:_MOST_REGIONS] if len(names) > 1 and validators.file is None else []


def _shipped_moves(scenario: Scenario, request: WorstRequest) -> dict[str, Variants]:
    """Map each built-in attack kind that the request allows to the option sets to try."""
    timer_ns = scenario.consensus.timer_base_ns
    soon, late = (DURATION.format(max(10**6, timer_ns * tenths // 10)) for tenths in (5, 15))
    aims: Variants = [{}, {"victims": VICTIM}]
    parts = (["votes"], ["proposals"], ["timeouts"], ["votes", "proposals"])
    cuts = [False, True] if "partition" in request.powers else [False]
    moves: dict[str, Variants] = {
        "silent": [{}],
        "withhold": [{"what": what, **aim} for what in parts for aim in aims],
        "mute_leader": [{}],
        "selective_send": [{"reach": reach} for reach in ("20 %", "50 %", "80 %")],
        "equivocate": [{"twin_share": share} for share in ("20 %", "50 %")],
        "double_vote": [{}],
        "twins": [{"cut": cut, **sides} for cut in cuts for sides in ({}, {"balanced": True})],
        "delay_proposals": [{}, {"amount": soon}, {"amount": late}],
        "lazy_vote": [{"amount": soon}, {"amount": late}],
        "timeout_spam": [{"ahead": 0}, {"ahead": 1}],
        "attendance_theft": aims,
        "stake_grinding": [{"tries": 16}],
        "hide_certificate": [{}],
        "forking": [{}],
        "evidence_suppression": [{"protected": EVERYBODY}],
        "invalid_signature_flood": [_signature_flood(scenario)],
        "flood_blocks": [{"blocks": _FLOOD_BLOCKS}],
        "forge_certificate": [{}],
        "invented_history": [{}],
        "false_snapshot": [{"lie": lie} for lie in ("chunks", "offers")],
        "any_message": [{"every": soon}],
    }
    if "seats" in request.powers:
        # Only keys that held weight at genesis can certify another history.
        moves["long_range"] = [{"victims": VICTIM}]
    if request.goal == "censor":
        moves["censor"] = [{"validators": VICTIM, "refuse_votes": veto} for veto in (False, True)]
    return moves


def _signature_flood(scenario: Scenario) -> dict[str, Any]:
    """Return the settings of a flood that needs a quarter more CPU time than its victim has.

    It ends after five view timers, because every forged vote has to be simulated.
    """
    costs = load_costs(scenario.crypto.costs, scenario.crypto.suite)
    work_ns = _FLOOD_NS * scenario.validators.workers.consensus * 5 // 4
    signatures = min(10_000, -(-work_ns // max(1, costs.verify_ns)))
    every, end = map(DURATION.format, (_FLOOD_NS, 5 * scenario.consensus.timer_base_ns))
    return {"every": every, "signatures": signatures, "victims": VICTIM, "end": end}
