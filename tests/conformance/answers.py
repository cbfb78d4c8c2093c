"""Answer each kind of vector with the protocol's own functions, under `designs/as_coded`."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import Any

from sim import load_scenario
from sim.engine.protocol_parameters import ledger_parameters
from sim.protocol import reputation_tracker as reputation
from sim.protocol import stake_manager as stakes
from sim.protocol.adaptive_quorum import LevelState, next_level, quorum_weight
from sim.protocol.fork_detector import BlockTree
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.ledger import LedgerParameters
from sim.protocol.multi_signature import Accepted, VoteCollector
from sim.protocol.reputation_tracker import Activity
from sim.protocol.types import Operation
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import WeightParameters, weight_table
from sim.world.registry.agent_registry import AgentRegistry, RegistryParameters
from tests.protocol.test_forks import GENESIS, certificate, child
from tests.protocol.test_multi_signature import epoch, vote
from tests.protocol.test_quorum import CALM

OFFENCES = {"equivocation": "double_vote", "byzantine": "tc_rule", "timeout": "downtime"}
STAKING_MINIMUM = 1_000
"""The minimum stake of the staking module. The scenario has that of the voting module."""


@cache
def rules() -> LedgerParameters:
    return ledger_parameters(load_scenario("designs/as_coded"))


def ppm(share: float) -> int:
    return round(share * PPM)


# Weights


def formula(given: dict[str, Any]) -> list[float]:
    """Return the members' shares by the formula, before each of them is given one vote."""
    scores = ([ppm(each) for each in given[key]] for key in ("reputation", "uptime"))
    table = weight_table(given["stake"], *scores, replace(rules().weights, one_vote_each=False))
    return [weight / table.total for weight in table.weights]


def config_valid(given: Any) -> list[bool]:
    def is_valid(parts: list[float], cap: float) -> bool:
        shares = zip(("stake_ppm", "reputation_ppm", "uptime_ppm"), map(ppm, parts), strict=True)
        try:
            WeightParameters(**dict(shares), cap_ppm=ppm(cap), combine=rules().weights.combine)
        except ValueError:
            return False
        return True

    return [is_valid(**each) for each in given]


def may_vote(given: Any) -> list[bool]:
    state = stakes.genesis_stake(tuple(each["stake"] for each in given), (0,) * len(given))
    bonded, uptimes = stakes.eligible(state, rules().stake), [ppm(each["uptime"]) for each in given]
    return [w > 0 for w in weight_table(bonded, [0] * len(given), uptimes, rules().weights).weights]


def sole_heaviest(given: Any) -> int | None:
    shares = formula(given)
    return shares.index(max(shares)) if shares.count(max(shares)) == 1 else None


def group_share(given: Any) -> list[float]:
    return [sum(formula(given)[who] for who in group) for group in given["groups"]]


# Quorum and certificates


def votes_needed(given: Any) -> list[int]:
    """Return the sizes of quorums of the heaviest nodes, whose stakes and scores all differ."""
    ranks = range(given["nodes"], 0, -1)
    table = weight_table(ranks, ranks, [PPM - rank for rank in ranks], rules().weights)
    quorums = (quorum_weight(table.total, each) for each in given["levels"])
    return [min(k for k in ranks if sum(table.weights[:k]) >= quorum) for quorum in quorums]


def is_quorum(given: Any) -> list[bool]:
    needed = votes_needed({"nodes": given["nodes"], "levels": [0, 1, 2]})
    return [votes >= needed[at] for at, votes in given["cases"]]


def level(given: Any) -> int:
    assert not given["partitions"]
    stability = replace(rules().quorum.stability, latency_ns=given["latency_ms"] * 10**6)
    state, _ = next_level(
        LevelState(0),
        CALM,
        replace(rules().quorum, stability=stability),
        offenders_ppm=ppm(given["detected"] / given["nodes"]),
        uptime_ppm=ppm(given["uptime"]),
    )
    return state.level


def engine_quorum(given: Any) -> list[int]:
    """The published engine runs PBFT, so our PBFT's quorum answers for it."""
    return [Electorate([1] * nodes, 0, "round_robin").quorum for nodes in given["nodes"]]


def collect(given: Any) -> list[str]:
    collector = VoteCollector(epoch(tuple(map(ppm, given["weights"]))), 5)
    answers = (collector.add(vote(signer), True) for signer in given["signers"])
    return [
        ("certificate" if each.certificate else "counted")
        if isinstance(each, Accepted)
        else "refused"
        for each in answers
    ]


# Forks


def winner(given: Any) -> int | None:
    """Commit the second branch, and return the one that stands after the first commits too."""
    tree, tips = BlockTree(GENESIS, lambda qc: qc.signers), []
    for number, branch in enumerate(given):
        tip, each_ppm = GENESIS, ppm(branch["weight"]) // branch["length"]
        for view in range(1, branch["length"] + 1):
            tree.insert(tip := child(tip, 100 * number + view, signers=each_ppm))
        tree.certify(certificate(tip, each_ppm))
        tips.append(tip.id)
    tree.finalize(tips[1])
    if tree.advantage(tips[0]) < load_scenario("designs/as_coded").consensus.fork_margin_ppm:
        return None
    return tips.index(tree.reconcile(tips[0]).winner)


def fork_seen(given: Any) -> bool:
    tree = BlockTree(GENESIS, lambda qc: qc.signers)
    blocks = (child(GENESIS, 1 + view) for view in range(given["blocks_at_one_height"]))
    return any(tree.insert(block) for block in blocks)


# Reputation


def after(events: Any, initial: float = 0.5) -> reputation.ReputationState:
    """Return a validator's reputation after some events, each of which takes an epoch."""
    terms = rules().reputation
    state = reputation.genesis_reputation([ppm(initial)], 1, terms)
    activities = {"finalized": Activity(0, 0, 1, 0), "vote": Activity(1, 1, 0, 0)}
    for name, kind in OFFENCES.items():
        activities[name] = Activity(1, 0, 0, 1, dict(terms.penalties_ppm)[kind])
    for name, times in events:
        for _ in range(times):
            state = reputation.update(state, [activities[name]], terms)
    return state


def score(given: Any) -> float:
    return after(given["events"], given.get("initial", 0.5)).scores[0] / PPM


def scores(given: Any) -> list[float]:
    return [score({"events": events}) for events in given]


def decays(given: Any) -> bool:
    terms, (before,) = rules().reputation, after(given["events"]).scores
    left = reputation.decayed_score(before, given["half_lives"] * terms.half_life_epochs, terms)
    return abs(left - before / 2 ** given["half_lives"]) < 200


def mean_at_least(given: Any) -> bool:
    found = scores([[["finalized", blocks]] for blocks in given["finalized"]])
    return sum(found) / len(found) >= given["bound"]


def best(given: Any) -> list[int]:
    found = tuple(map(ppm, scores([[["finalized", blocks]] for blocks in given["finalized"]])))
    ranked = reputation.top(reputation.ReputationState(1, found, ()), given["count"])
    return [who for who, _ in ranked]


# Stake


def steps(given: Any) -> list[Any]:
    """Return what each step leaves bonded, or what it asks for. Each has an epoch of its own."""
    terms, wallet = replace(rules().stake, min_stake=STAKING_MINIMUM), 10**7
    state, answers = stakes.genesis_stake((0,) * 3, (wallet,) * 3), []
    deposited = [0] * 3
    for now, (what, *more) in enumerate(given, 1):
        who, value = (*more, None, None)[:2]
        if what == "total":
            answers.append(sum(state.bonded))
        elif what == "released":
            answers.append(state.free[who] + deposited[who] - wallet)
        elif what == "wait_unbonding":
            state = stakes.end_epoch(state, now + terms.unbonding_epochs, terms)
            answers.append(None)
        elif what == "slash":
            state = stakes.slash(state, who, OFFENCES[value], now, now, terms)
            answers.append(state.bonded[who])
        else:
            adding = "top_up" if state.bonded[who] else "register"
            operation = Operation(adding if what == "deposit" else "unbond", who, value, 0)
            refusal = stakes.check_operation(state, operation, now, terms)
            if refusal is None:
                state = stakes.apply_operation(state, operation, now, terms)
                deposited[who] += value if what == "deposit" else 0
            answers.append("refused" if refusal else state.bonded[who])
    return answers


def queue_in_order(given: Any) -> bool:
    terms, nodes = replace(rules().stake, min_stake=STAKING_MINIMUM), range(given["nodes"])
    state = stakes.genesis_stake((given["stake"],) * len(nodes), (0,) * len(nodes))
    for who in nodes:
        leaving = Operation("unbond", who, given["withdrawn"], 0)
        state = stakes.apply_operation(state, leaving, 1 + who, terms)
    queue = sorted(state.unbonding, key=lambda entry: entry.release_epoch)
    return [entry.validator for entry in queue] == list(nodes)


# Agents


def registered() -> AgentRegistry:
    registry = AgentRegistry(RegistryParameters(lease_ns=10**9))
    registry.register(0, home=0, region=0, capability=0, now_ns=0)
    return registry


def register_and_leave(_: Any) -> list[int]:
    registry = registered()
    before = len(registry)
    registry.leave(0, now_ns=1)
    return [before, len(registry)]


def renewal_is_later(_: Any) -> bool:
    registry = registered()
    before = registry.get(0).lease_until_ns
    registry.renew(0, now_ns=10**6)
    return registry.get(0).lease_until_ns > before
