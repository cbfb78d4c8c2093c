"""Refuses attacks that contradict each other, and attacks or faults on agents that cannot act.

The checks of an attack's own settings are in its class, in the method `findings`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import combinations
from typing import Any

from sim.attacks import on_agents
from sim.attacks.base import EVERYTHING, ValidatorAttack
from sim.attacks.omission import Censor
from sim.attacks.on_agents import AgentAttack, LyingHost, TablePoisoning
from sim.attacks.patience import LevelThenSilence, Sleeper
from sim.attacks.sybils import Sybils
from sim.attacks.triggers import ByLevel, Range, exclude_each_other
from sim.attacks.twins import Twins
from sim.faults.kinds import AgentFault, MassDisconnect, OverloadBurst, ShardLoss
from sim.faults.places import members
from sim.scenario.coalitions import overlap_in_time, simultaneous_twins
from sim.scenario.gateways import dht_nodes, gateways_and_regions
from sim.scenario.notes.exposure import ids_of
from sim.scenario.rules.agents import flows_of
from sim.scenario.rules.rulebook import Finding, each, hint, needs
from sim.scenario.sections.chain import Consensus, LedgerSettings
from sim.scenario.sections.validators import LEAST_VALIDATORS, Validators
from sim.scenario.stakes import WeightRules, genesis_stakes
from sim.scenario.sybils import groups_of, seats_taken, stakes_of
from sim.settings import selection
from sim.settings.errors import Path
from sim.settings.fields import to_plain
from sim.settings.labels import ids_with_labels
from sim.settings.quantities import SHARE
from sim.settings.walk import inside
from sim.world.agents.directory_settings import AgentNodes, OneHop, server_counts
from sim.world.agents.settings import ClosedLoop

ON_NODES = (
    *(on_agents.LookupDrop, on_agents.LookupMisroute),
    *(on_agents.Eclipse, on_agents.TablePoisoning),
)
_WHOLE = 1_000_000
_SELECTING = ("agents", "faults", "adversaries", "consensus")


# -- attacks that contradict each other -----------------------------------------------------------


@needs("adversaries", "validators", "weight_rules", "consensus")
def _attacks_agree(
    adversaries: Any, validators: Validators, weight_rules: WeightRules, consensus: Consensus
) -> Iterator[Finding]:
    """Refuse two attacks that control the same behaviour of one validator at the same time."""
    amounts = validators.placement.amounts
    if amounts is not None and sum(amounts) != validators.count:
        return

    def contradiction(first: Any, second: Any) -> tuple[str, str, str] | None:
        shared = _shared_aspect(first.decides, second.decides)
        whom = (
            None if shared is None else _both(first.nodes, second.nodes, validators, weight_rules)
        )
        if whom is None:
            return None
        advice = "use different validators or times"
        if isinstance(first.nodes, Sybils) and first.nodes == second.nodes:
            advice = "use different times, or give one group of identities a `name`"
        return whom, f" both control {shared}; {advice}", "nodes"

    yield from _contradictions(adversaries, ValidatorAttack, contradiction, consensus)


@needs("adversaries", "agents", "consensus", "validators")
def _attacks_on_agents_agree(
    adversaries: Any, agents: Any, consensus: Consensus, validators: Validators
) -> Iterator[Finding]:
    """Refuse simultaneous attacks that disagree about a DHT node, a routing table or a host."""

    def contradiction(first: Any, second: Any) -> tuple[str, str, str] | None:
        key = "nodes"
        what = "a DHT node may be"
        if isinstance(first, TablePoisoning) and isinstance(second, TablePoisoning):
            return "the DHT routing tables are", _OTHERS, key
        if isinstance(first, LyingHost) and isinstance(second, LyingHost):
            key = "hosts"
            what = "a registry host may be"
            apart = first.lie == second.lie
        else:
            nodes = isinstance(first, ON_NODES) and isinstance(second, ON_NODES)
            apart = not nodes or first.then == second.then
        if apart or _disjoint(getattr(first, key), getattr(second, key), validators):
            return None
        return what, _OTHERS, key

    yield from _contradictions(adversaries, AgentAttack, contradiction, consensus)


_OTHERS = "; use different targets or times"


def _contradictions(
    adversaries: Any,
    kind: type[Any],
    find: Callable[[Any, Any], tuple[str, str, str] | None],
    consensus: Consensus,
) -> Iterator[Finding]:
    """Yield a finding for each pair of simultaneous attacks in which `find` sees a conflict.

    `find` returns the subject of the message, its ending, and the key at which it is reported.
    """
    for (path, first), (other, second) in combinations(each("adversaries", adversaries, kind), 2):
        in_turn = exclude_each_other(first.when, second.when, consensus.epoch_blocks)
        found = None if in_turn or not overlap_in_time(first, second) else find(first, second)
        if found is not None:
            whom, rest, key = found
            pair = f"adversaries {path[1]} ({first.kind}) and {other[1]} ({second.kind})"
            yield (*other, key), f"{whom} under conflicting attacks: {pair}{rest}"


def _shared_aspect(first: tuple[str, ...], second: tuple[str, ...]) -> str | None:
    """Return a phrase for a behaviour that two attacks both control, or None."""
    if EVERYTHING in (first, second):
        return "everything that it sends"
    return next((f"its {aspect}" for aspect in first if aspect in second), None)


def _members(nodes: Any, validators: Validators, weight_rules: WeightRules) -> list[int] | None:
    """Return the validators of an attack, candidates included, or None if chance decides."""
    if isinstance(nodes, selection.Ids):
        return list(nodes.ids)
    return ids_of(nodes, validators, weight_rules)


def _both(one: Any, other: Any, validators: Validators, weight_rules: WeightRules) -> str | None:
    """Return a phrase such as `validator 3 is` if two selections may overlap, else None."""
    groups = [nodes for nodes in (one, other) if isinstance(nodes, Sybils)]
    if len(groups) == 2:
        return "the attacker's identities are" if one == other else None
    if groups and not groups[0].seated:
        return None
    first, second = (_members(nodes, validators, weight_rules) for nodes in (one, other))
    if first is None or second is None:
        # A random draw may overlap the other attack, and some replicates would then fail.
        return "a validator may be"
    common = min((i for i in first if i in second), default=None)
    return None if common is None else f"validator {common} is"


def _disjoint(first: Any, second: Any, validators: Validators) -> bool:
    """Return whether two selections certainly share nobody."""
    one, other = (_listed_validators(each, validators) for each in (first, second))
    if one is not None and other is not None:
        return set(one).isdisjoint(other)
    both = isinstance(first, selection.InRegion) and isinstance(second, selection.InRegion)
    return both and first.region != second.region


def _listed_validators(chosen: Any, validators: Validators) -> Sequence[int] | None:
    """Return the validators that a selection names by number or by label, or else None."""
    match chosen:
        case selection.AtGateways(gateways=ids) | selection.Ids(ids=ids):
            return ids
        case selection.WithLabel(label=wanted):
            return ids_with_labels(wanted, validators.labels)
    return None


# -- attacks by validators ------------------------------------------------------------------------


@needs("validators", "weight_rules", maybe=_SELECTING)
def _selections_choose_somebody(
    validators: Validators, weight_rules: WeightRules, *selecting: Any
) -> Iterator[Finding]:
    """Refuse a selection by share that is too small to include any validator."""
    sections = dict(zip(_SELECTING, selecting, strict=True))
    for path, nodes in (found for key, part in sections.items() for found in inside((key,), part)):
        if not isinstance(nodes, selection.Heaviest | selection.Lightest | selection.DrawnShare):
            continue
        ((key, share),) = to_plain(nodes).items()
        amounts: Sequence[int] = weight_rules.at_genesis(validators)
        if isinstance(nodes, selection.DrawnShare):
            amounts, _ = selection.measured_by(nodes, genesis_stakes(validators), amounts)
        if not selection.up_to_share(amounts, SHARE.parse(share), heaviest=key == "heaviest"):
            reason = {
                "share": f"{share} of {validators.count} validators is less than one",
                "stake": f"every validator holds more than {share} of the stake",
                "weight": f"every validator holds more than {share} of the weight",
            }.get(key, f"the {key} validator holds more than {share} of the weight")
            yield (*path, key), f"selects no validators: {reason}"


@needs("adversaries", "consensus")
def _there_are_chunks(adversaries: Any, consensus: Consensus) -> Iterator[Finding]:
    """Refuse the `bad_chunks` attack unless dissemination is erasure-coded."""
    for path, adversary in each("adversaries", adversaries):
        if adversary.kind == "bad_chunks" and consensus.dissemination.kind != "coded":
            yield (*path, "kind"), "needs `consensus.dissemination: {kind: coded}`"


@needs("adversaries")
def _triggers_can_fire(adversaries: Any) -> Iterator[Finding]:
    """Refuse an attack trigger whose range is empty."""
    for path, adversary in each("adversaries", adversaries):
        when = adversary.when
        if isinstance(when, ByLevel) and when.level.at_least > when.level.at_most:
            message = "`at_least` is greater than `at_most`, so the attack would never start"
            yield (*path, "when", "level"), message
        for place, numbers in inside((*path, "when"), when):
            last = numbers.highest if isinstance(numbers, Range) else None
            if last is not None and last < numbers.lowest:
                yield place, "`to` is less than `from`, so the attack would never start"


@needs("adversaries", "validators", "weight_rules", "ledger")
def _attacks_can_be(
    adversaries: Any, validators: Validators, weight_rules: WeightRules, ledger: LedgerSettings
) -> Iterator[Finding]:
    """Refuse invalid attack settings, an unreachable reputation, and too many provokers."""
    for path, attack in each("adversaries", adversaries, ValidatorAttack):
        for within, message in attack.findings():
            yield (*path, *within), message
        if isinstance(attack, Sleeper):
            reputation_ppm = attack.until_reputation_ppm
            ceiling_ppm = ledger.reputation.ceiling_ppm
            if reputation_ppm is not None and reputation_ppm > ceiling_ppm:
                yield (
                    (*path, "until_reputation"),
                    f"{SHARE.format(reputation_ppm)} is above the reputation ceiling of "
                    f"{SHARE.format(ceiling_ppm)}, so the attack would never start",
                )
        elif isinstance(attack, LevelThenSilence):
            count = len(_members(attack.nodes, validators, weight_rules) or ())
            count = attack.nodes.identities if isinstance(attack.nodes, Sybils) else count
            if 0 < count <= attack.provokers:
                yield (
                    (*path, "provokers"),
                    f"{attack.provokers} provokers among {count} attackers leave none to go silent",
                )


@needs("adversaries", "validators", "weight_rules")
def _sides_are_apart(
    adversaries: Any, validators: Validators, weight_rules: WeightRules
) -> Iterator[Finding]:
    """Refuse sides of Twins that share a validator, unless it is one of the twins."""
    for place, attack in enumerate(adversaries):
        if not isinstance(attack, Twins) or attack.sides is None:
            continue
        regions = validators.regions()
        first, second = (members(side, regions, validators.labels) for side in attack.sides)
        common = set(first).intersection(second)
        for other in simultaneous_twins(adversaries, place) if common else ():
            common -= set(_members(adversaries[other].nodes, validators, weight_rules) or ())
        if common:
            yield ("adversaries", place, "sides", 1), f"validator {min(common)} is on both sides"


@needs("adversaries", "validators", "ledger", "protocol", "start_from")
def _identities_can_join(
    adversaries: Any, validators: Validators, ledger: LedgerSettings, protocol: Any, start_from: Any
) -> Iterator[Finding]:
    """Refuse Sybil groups that break the limits on seats, validator count or stake."""
    stated = [getattr(attack, "nodes", None) for attack in adversaries]
    paths = {
        group: ("adversaries", stated.index(group), "nodes") for group in groups_of(adversaries)
    }
    homes = list(dict.fromkeys(validators.regions())) if paths else []
    found: list[Finding] = []
    seats = newcomers = stake_ppm = 0
    for group, path in paths.items():
        found += _group_findings(path, group, homes, protocol, start_from)
        seats += group.identities if group.seated else 0
        newcomers += 0 if group.seated else group.identities
        stake_ppm += group.stake_ppm
        if seats >= validators.count:
            message = f"{seats} of {validators.count} seats would leave no honest validator"
            found.append(((*path, "identities"), message))
        if len(validators.regions()) + newcomers > selection.MAX_VALIDATORS:
            message = f"a run supports at most {selection.MAX_VALIDATORS:,} validators"
            found.append(((*path, "identities"), message))
        if stake_ppm >= _WHOLE:
            message = f"the attackers would hold {SHARE.format(stake_ppm)} of the total stake"
            found.append(((*path, "stake"), message))
    yield from found
    if found or not paths:
        return
    least = ledger.min_stake if protocol.has_ledger else 1
    genesis = genesis_stakes(validators)
    taken = seats_taken(genesis, seats)
    stakes = stakes_of(list(paths), genesis)
    at_start = [stake for who, stake in enumerate(genesis) if who not in taken]
    at_start += [stake for group in paths if group.seated for stake in stakes[group]]
    voters = sum(stake >= least for stake in at_start)
    for group, amounts in stakes.items():
        if not min(amounts):
            yield (
                (*paths[group], "identities"),
                f"an identity would have no stake: add stake, or use at most {sum(amounts):,} "
                "identities",
            )
        elif group.seated and min(amounts) < least and voters < LEAST_VALIDATORS:
            yield (
                (*paths[group], "identities"),
                f"identities below the minimum stake of {least:,} cannot vote, and consensus needs "
                f"at least {LEAST_VALIDATORS} members: give them more stake",
            )
        elif ledger.max_stake and max(amounts) > ledger.max_stake:
            yield (
                (*paths[group], "identities"),
                f"an identity would hold {max(amounts):,} stake units, above the maximum stake of "
                f"{ledger.max_stake:,}: use more identities",
            )


def _group_findings(
    path: Path, group: Sybils, homes: list[str], protocol: Any, start_from: Any
) -> Iterator[Finding]:
    """Yield errors for a Sybil group that cannot join this run, or has invalid regions."""
    if start_from is not None:
        yield path, "not supported with `start_from`: select validators, or use `operations`"
    if not group.seated and not protocol.has_registration:
        fixed = f"`{protocol.kind}` has a fixed membership"
        yield path, f"{fixed}, so no one can join: add `seated: true`"
    if group.regions == ():
        yield (*path, "regions"), "must list at least one region"
    elif group.regions and group.seated:
        yield (*path, "regions"), "seated identities use the regions of the replaced validators"
    for rank, region in enumerate(group.regions or ()):
        if region not in homes:
            meant = hint(region, homes, f"validators are in {', '.join(homes)}", cutoff=0.6)
            yield (*path, "regions", rank), f"there are no validators in `{region}`; {meant}"


# -- attacks and faults on agents -----------------------------------------------------------------


def _struck(adversaries: Any, faults: Any) -> Iterator[tuple[Path, Any]]:
    """Yield the attacks and faults that affect agents, with their paths."""
    yield from each("adversaries", adversaries, AgentAttack)
    yield from each("faults", faults, AgentFault)


@needs("agents", maybe=("adversaries", "faults"))
def _there_are_agents(agents: Any, adversaries: Any, faults: Any) -> Iterator[Finding]:
    for path, item in _struck(adversaries, faults) if agents is None else ():
        yield (*path, "kind"), f"`{item.kind}` affects agents, but there are none: add `agents`"


@needs("adversaries", "agents", "validators")
def _censored_agents_exist(adversaries: Any, agents: Any, validators: Any) -> Iterator[Finding]:
    """Refuse censorship of agents that do not exist or send no transactions."""
    for path, attack in each("adversaries", adversaries, Censor):
        where = (*path, "agents")
        if attack.agents is None:
            continue
        if agents is None or agents.workload.transactions is None:
            yield where, "no agent sends transactions: add `agents.workload.transactions`"
        else:
            yield from _check_pick(where, attack.agents, agents, validators, agents.count, "agents")


@needs("agents!", "validators", maybe=("adversaries", "faults"))
def _somebody_is_chosen(
    agents: Any, validators: Any, adversaries: Any, faults: Any
) -> Iterator[Finding]:
    """Refuse attacks and faults with an invalid selection of agents, DHT nodes or regions."""
    for path, item in _struck(adversaries, faults):
        for key, name in (("agents", "agents"), ("to", "target"), ("victims", "victims")):
            who = getattr(item, name, None)
            yield from _check_pick((*path, key), who, agents, validators, agents.count, "agents")
        if isinstance(item, ON_NODES):
            yield from _nodes((*path, "nodes"), item.nodes, agents, validators)
        if isinstance(item, MassDisconnect) and item.region is not None:
            yield from _check_region((*path, "region"), item.region, agents)
        for rank, region in enumerate(getattr(item, "regions", ())):
            yield from _check_region((*path, "regions", rank), region, agents)


def _check_pick(
    path: Path, who: Any, agents: Any, validators: Any, count: int, what: str
) -> Iterator[Finding]:
    """Yield what is wrong with a selection among `count` agents, or nodes of the DHT."""
    match who:
        case selection.AgentIds(ids=ids):
            if not ids:
                yield (*path, "ids"), "must list at least one agent"
            for rank, number in enumerate(ids):
                if number >= count:
                    message = f"there is no agent {number}: expected 0 to {count - 1}"
                    yield (*path, "ids", rank), message
        case selection.InRegion(region=region):
            yield from _check_region((*path, "region"), region, agents)
        case selection.RandomAgents(random=number) if number > count:
            yield (*path, "random"), f"cannot select {number:,} of {count:,} {what}"
        case selection.AtGateways(gateways=gateways):
            known = _listed_validators(agents.gateways, validators) or range(validators.count)
            if not gateways:
                yield (*path, "gateways"), "must list at least one gateway"
            for rank, gateway in enumerate(gateways):
                if gateway not in known:
                    message = f"validator {gateway} is not a gateway for agents"
                    yield (*path, "gateways", rank), message
        case selection.AgentShare(share_ppm=share_ppm) if count * share_ppm < _WHOLE:
            yield (
                (*path, "share"),
                f"{SHARE.format(share_ppm)} of {count:,} {what} is less than one: use `random: 1` "
                "or more",
            )


def _nodes(path: Path, who: Any, agents: Any, validators: Any) -> Iterator[Finding]:
    """Yield errors for an attack's selection of DHT nodes, or if the directory has no DHT."""
    routing = agents.directory.routing
    if isinstance(routing, OneHop):
        yield (
            path,
            "a `one_hop` directory queries hosts directly and has no DHT nodes to attack: set "
            "`agents.directory.routing` to `kademlia` or `hierarchical`",
        )
        return
    count = dht_nodes(agents, validators)
    if isinstance(routing.nodes, AgentNodes):
        count, _ = server_counts(count, routing.nodes.share_ppm, routing.nodes.undialable_ppm)
    if isinstance(who, selection.InRegion) and not isinstance(routing.nodes, AgentNodes):
        if who.region not in validators.placement.each(validators.count):
            yield (*path, "region"), f"there are no DHT nodes in `{who.region}`"
    elif isinstance(who, selection.NearKey):
        if who.near >= agents.count:
            yield (*path, "near"), f"there is no agent {who.near}: expected 0 to {agents.count - 1}"
        if who.nodes >= count:
            yield (*path, "nodes"), f"{who.nodes:,} of {count:,} nodes would leave no honest node"
    else:
        yield from _check_pick(path, who, agents, validators, count, "DHT nodes")


def _check_region(path: Path, region: str, agents: Any) -> Iterator[Finding]:
    """Yield an error if no agents are placed in a region."""
    placement = agents.placement
    amounts = placement.amounts or (1,) * len(placement.regions)
    homes = [name for name, amount in zip(placement.regions, amounts, strict=True) if amount]
    if region not in homes:
        yield path, f"there are no agents in `{region}`; agents are in {', '.join(homes)}"


@needs("agents!", "validators", maybe=("adversaries", "faults"))
def _there_is_an_aim(
    agents: Any, validators: Any, adversaries: Any, faults: Any
) -> Iterator[Finding]:
    """Refuse attacks and faults on agents whose target, such as a shard, is absent or invalid."""
    directory = agents.directory
    versions = directory.replicas > 1 or directory.replicas_per_region or directory.re_home
    for path, item in _struck(adversaries, faults):
        match item:
            case on_agents.AgentSpam(what="transactions") if item.target:
                message = "transactions have no recipient: remove this key, or send `messages`"
                yield (*path, "to"), message
            case on_agents.RegistrationFlood() if item.shard is not None:
                yield from _shards((*path, "shard"), (item.shard,), agents, validators)
            case LyingHost(lie="stale") if not versions:
                yield (
                    (*path, "lie"),
                    "with one replica, a host has no stale version to return: set "
                    "`agents.directory.replicas` to 2 or more, or use `lie: deny`",
                )
            case on_agents.WithholdBatches() if not (
                agents.transaction_relays or agents.transaction_fanout
            ):
                yield (
                    (*path, "kind"),
                    "no validator relays batches, so there is nothing to withhold: add "
                    "`agents.transaction_relays` or `agents.transaction_fanout`",
                )
            case OverloadBurst():
                yield from _bursts(path, item, agents.workload)
            case ShardLoss(shards=shards):
                if item.hosts is None and shards is None:
                    yield path, "would lose every shard on every host: add `hosts` or `shards`"
                if shards == ():
                    yield (*path, "shards"), "must list at least one shard"
                where = (*path, "kind" if shards is None else "shards")
                yield from _shards(where, shards or (0,), agents, validators)


def _shards(path: Path, shards: tuple[int, ...], agents: Any, validators: Any) -> Iterator[Finding]:
    """Yield errors for shard numbers that the directory does not have."""
    if not isinstance(agents.directory.routing, OneHop):
        yield (
            path,
            f"a `{agents.directory.routing.kind}` directory has no shards: remove this key, or use "
            "`one_hop`",
        )
        return
    gateways, _ = gateways_and_regions(agents, validators)
    count = min(agents.directory.shards or gateways, gateways)
    for shard in shards:
        if shard >= count:
            yield path, f"there is no shard {shard}: expected 0 to {count - 1}"


def _bursts(path: Path, fault: OverloadBurst, load: Any) -> Iterator[Finding]:
    """Yield errors if an overload burst multiplies traffic that is absent or closed-loop."""
    flows = {"_".join(keys): flow for keys, flow in flows_of(load).items()}
    for rank, kind in enumerate(fault.kinds):
        where = (*path, "kinds", rank)
        if flows[kind] is None:
            yield where, f"the agents' workload has no `{kind}` to multiply"
        elif isinstance(flows[kind].arrivals, ClosedLoop):
            yield (
                where,
                "agents in a closed loop wait for their commits, so their rate cannot be "
                "multiplied: use open arrivals (`poisson`)",
            )
