"""The attacks that every search replays, in a form that fits a network of any size.

They are read from the files in `scenarios/findings` and from the scenario itself, so a new finding
needs no code. This module adds only those that are sized by the design or have no finding.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from functools import cache, partial
from typing import Any

from sim.attacks.base import OwnAttack, ValidatorAttack
from sim.attacks.sybils import Sybils
from sim.engine.faults.resolve import attack_key, members_of
from sim.engine.genesis import census_of
from sim.protocol.units import PPM
from sim.scenario.gateways import dht_nodes
from sim.scenario.loading.library import files_of, shipped
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.scenario.sybils import groups_of
from sim.search.worst.networks import least_stake_ppm
from sim.search.worst.request import WorstRequest
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION, RATE, SIZE
from sim.settings.selection import MAX_VALIDATORS, AgentShare, RandomAgents
from sim.world.agents.directory_settings import AgentNodes, GatewayNodes, OneHop
from sim.world.chance import Chance
from sim.world.crypto import schemes
from sim.world.crypto.costs import load_costs

IDS = "the attacker's validators"
"""Stands for the ids of its peers without stake, or of the smallest validators that it can buy."""
AGENTS = "the attacker's agents"
OWN = "the scenario's own"
_BY_IDS = {"ids": IDS}
_LATEST = "600 s"
_LARGEST = "1 MiB"
_FASTEST = "10 /s"
"""The rate of an agent at its extreme. It is limited because every request is simulated."""
_FLOODERS = (3, 6)
"""The numbers of identities that are tried. Three are the fewest that overload a victim."""
_REQUEST_NS = 20 * 10**6
"""The time between requests. The 14 blocks of 150 validators take 13 ms of a 6 Gbit/s uplink."""
_VOLLEY_NS = 5 * 10**6
"""Volleys are at least this far apart, because every message has to be simulated."""
_IDLE_PER_VALIDATOR = 4
_FEW_PPM = 10_000
_SPAMMERS_PPM = 40_000
_SEATS_PPM = 100_000


@dataclass(frozen=True, slots=True)
class StatedAttack:
    """An attack, as entries of `adversaries` and `faults`, with the resources that it needs.

    Its attackers are `Sybils`, `IDS` or `AGENTS`. A float under `ids` stands for that share of the
    honest validators, beginning with the largest.
    """

    name: str = field(compare=False)
    moves: tuple[dict[str, Any], ...] = ()
    stake_ppm: int = 0
    agents_ppm: int = 0
    peers: int = 0
    is_own: bool = field(default=False, compare=False)
    """Whether it comes from the scenario that is searched."""
    buys_seats: bool = False
    """Whether `IDS` stands for validators, and not for peers without stake."""


def rewritten(value: Any, change: Callable[[str, Any], Any], key: str = "") -> Any:
    """Return YAML values in which `change` has replaced each one, given its key, inside out."""
    if isinstance(value, dict):
        value = {name: rewritten(each, change, name) for name, each in value.items()}
    elif isinstance(value, list | tuple):
        value = type(value)(rewritten(each, change) for each in value)
    return change(key, value)


@cache
def findings() -> dict[str, Scenario]:
    """Return the scenarios of the published findings, by name."""
    return {file.stem: load_scenario(file) for file in files_of(shipped() / "findings")}


def replays_for(design: Scenario, request: WorstRequest) -> list[StatedAttack]:
    """Return each different attack as it is stated and at its extremes, the cheapest first."""
    found = [_read(OWN, design, request, is_own=True)]
    for name, finding in findings().items():
        attacks = finding.adversaries
        fits = design.protocol.kind == "creto" or not any(isinstance(a, OwnAttack) for a in attacks)
        may_fork = any(isinstance(a, ValidatorAttack) and a.signs_twice for a in attacks)
        if fits and (may_fork or request.goal != "fork"):
            found.append(_read(name.removesuffix("_recommended"), finding, request))
    found = [each for each in found if each.moves]
    if request.goal == "deny":
        found += _on_service(design)
    found += [
        replace(e, name=f"{e.name}, extreme", moves=rewritten(e.moves, _extreme)) for e in found
    ]
    if not request.quick:
        found += _floods(design, request.goal)
    distinct = [each for place, each in enumerate(found) if each not in found[:place]]
    return sorted(distinct, key=lambda each: (each.stake_ppm, each.agents_ppm))


def _extreme(key: str, value: Any) -> Any:
    """Return the longest delay or the most traffic in place of a setting."""
    if isinstance(value, dict) and value.get("agents") == AGENTS:
        return value | {"size": _LARGEST, "rate": max(value["rate"], _FASTEST, key=RATE.parse)}
    return _LATEST if key == "amount" else value


def split_fully(replays: Iterable[StatedAttack]) -> list[StatedAttack]:
    """Return the attacks with stake, each with as many new identities as the stake can seat."""

    def split(_: str, value: Any) -> Any:
        is_new = isinstance(value, Sybils) and not value.seated
        return replace(value, identities=MAX_VALIDATORS) if is_new else value

    # A flood needs few identities, and costs too much to simulate with many.
    staked = (e for e in replays if e.stake_ppm and e.moves[0]["kind"] != "peer_flood")
    return [replace(each, moves=rewritten(each.moves, split)) for each in staked]


def _read(
    name: str, source: Scenario, request: WorstRequest, *, is_own: bool = False
) -> StatedAttack:
    """Return a scenario's attacks with only the granted powers. The first one starts at once."""
    census = census_of(source, Chance(source.seed, 0))
    count = source.validators.count
    first_ns = min((each.start_ns for each in source.adversaries), default=0)
    moves = []
    members: set[int] = set()
    agents_ppm = 0
    for index, stated in enumerate(source.adversaries):
        end_ns = stated.end_ns and stated.end_ns - first_ns
        attack: Any = replace(stated, start_ns=stated.start_ns - first_ns, end_ns=end_ns)
        move = {key: v for key, v in to_plain(attack).items() if key != "start" or attack.start_ns}
        if not is_own:
            move = rewritten(move, lambda key, v: len(v) / count if key == "ids" else v)
        if move.get("cut") and "partition" not in request.powers:
            move["cut"] = False
        if not isinstance(attack, ValidatorAttack):
            key = next((each for each in ("relays", "hosts") if each in move), None)
            if request.goal != "deny":
                continue
            if key is not None:
                members.update(census.select(getattr(attack, key), attack_key(index)))
                move[key] = _BY_IDS
            elif share_ppm := _share_of_agents(attack, source):
                agents_ppm = max(agents_ppm, share_ppm)
                move["agents"] = AGENTS
            else:
                continue
        elif attack.corrupts:
            delay_ns = max(DURATION.parse(move["delay"]), request.corruption_ns)
            move["delay"] = DURATION.format(delay_ns)
        elif isinstance(attack.nodes, Sybils):
            seated = attack.nodes.seated if "seats" in request.powers else None
            move["nodes"] = replace(attack.nodes, seated=seated)
        else:
            members.update(members_of(source, census, index))
            move["nodes"] = _BY_IDS
        moves.append(move)
    held = sum(census.stakes[who] for who in members if who < count)
    stake_ppm = -(-held * PPM // sum(census.stakes))
    buys_seats = bool(held) and "seats" in request.powers
    if held and not buys_seats:
        newcomers = Sybils(identities=len(members), stake_ppm=stake_ppm)
        moves = rewritten(moves, lambda _, value: newcomers if value == _BY_IDS else value)
    stake_ppm += sum(group.stake_ppm for group in groups_of(source.adversaries))
    peers = 0 if held else len(members)
    return StatedAttack(name, tuple(moves), stake_ppm, agents_ppm, peers, is_own, buys_seats)


def _share_of_agents(attack: Any, source: Scenario) -> int:
    """Return the share of the agents that an attack samples, or 0."""
    chosen = getattr(attack, "agents", None)
    if isinstance(chosen, RandomAgents) and source.agents is not None:
        return -(-chosen.random * PPM // source.agents.count)
    return chosen.share_ppm if isinstance(chosen, AgentShare) else 0


def _floods(design: Scenario, goal: str) -> Iterator[StatedAttack]:
    """Yield floods by peers without stake, and by members in case only those are heard.

    Each identity asks for half of the CPU time or uplink of the coming leaders, or of one victim.
    """
    if not design.protocol.has_registration or goal in ("fork", "censor"):
        return
    crypto = design.crypto
    costs = schemes.sizes_and_costs(design.signatures, load_costs(crypto.costs, crypto.suite))[1]
    work_ns = design.validators.count * costs.verify_ns // design.validators.workers.consensus
    votes = "forged_votes" if design.consensus.shut_out_ns is None else "valid_votes"
    aim = {"victims": {"ids": 0.0}} if goal == "isolate" else {}
    for what, every_ns in ((votes, max(_VOLLEY_NS, 2 * work_ns)), ("requests", _REQUEST_NS)):
        name = f"flood of {what.replace('_', ' ')}"
        every = DURATION.format(every_ns // 10**6 * 10**6)
        flood = {"kind": "peer_flood", "nodes": _BY_IDS, "what": what, "every": every, **aim}
        yield StatedAttack(name, (flood,), peers=_FLOODERS[0])
        for count in _FLOODERS:
            nodes = Sybils(identities=count, stake_ppm=least_stake_ppm(design, count))
            yield StatedAttack(name, (flood | {"nodes": nodes},), nodes.stake_ppm)
    if goal in ("slow", "isolate"):
        # Every broadcast goes to them too. They have no vote to withhold.
        idle = {"kind": "withhold", "what": ["votes"], "nodes": _BY_IDS}
        yield StatedAttack(
            "idle peers", (idle,), peers=_IDLE_PER_VALIDATOR * design.validators.count
        )


def _on_service(design: Scenario) -> Iterator[StatedAttack]:
    """Yield the attacks on the agents' service that have no finding."""
    if (agents := design.agents) is None:
        return
    flood = {"kind": "registration_flood", "agents": AGENTS, "rate": _FASTEST}
    yield StatedAttack("registration flood", (flood,), agents_ppm=_FEW_PPM)
    # A quota charges whole tokens, so the attacker fills one.
    quota = agents.admission.per_agent
    size = SIZE.format(max(5 << 10, quota.token_size_bytes if quota else 0))
    for what, each in (("transactions", size), ("messages", _LARGEST)):
        spam = flood | {"kind": "agent_spam", "what": what, "size": each}
        yield StatedAttack(f"spam of {what}", (spam,), agents_ppm=_SPAMMERS_PPM)
    rules = {"kind": "message_rules", "nodes": _BY_IDS}
    by_seats: dict[str, dict[str, Any]] = {
        "dropped traffic": rules | {"rules": [{"action": "drop"}]},
        "delayed traffic": rules | {"rules": [{"action": "delay", "amount": _LATEST}]},
        "lying hosts": {"kind": "lying_host", "hosts": _BY_IDS, "lie": "deny"},
    }
    routing = agents.directory.routing
    nodes = 0 if isinstance(routing, OneHop) else dht_nodes(agents, design.validators)
    if not isinstance(routing, OneHop) and isinstance(routing.nodes, AgentNodes):
        for move in ({"kind": "lookup_drop"}, {"kind": "table_poisoning", "contacts": "50 %"}):
            share_ppm = max(1, _FEW_PPM * nodes // agents.count)
            yield StatedAttack(move["kind"], (move | {"nodes": AGENTS},), agents_ppm=share_ppm)
    elif nodes == design.validators.count and getattr(routing, "nodes", None) == GatewayNodes():
        by_seats["lookup_drop"] = {"kind": "lookup_drop", "nodes": {"gateways": IDS}}
    seated = partial(StatedAttack, stake_ppm=_SEATS_PPM, buys_seats=True)
    yield from (seated(name, (move,)) for name, move in by_seats.items())
    if agents.failover is not None:
        crash = {"kind": "crash", "nodes": _BY_IDS, "at": "0 s"}
        yield seated("crash during a flood", (crash, flood), agents_ppm=_FEW_PPM)
