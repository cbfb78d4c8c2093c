"""Describe the figures of the victims, which are the agents and validators that attacks name.

The figures of all users hide them: an eclipse of one agent among 500 costs 0.2 % of the lookups.
"""

from __future__ import annotations

from collections.abc import Iterator

from sim.analysis.formatting import plural, time_text
from sim.analysis.story.requests import Metrics, share_text
from sim.attacks.base import ValidatorAttack
from sim.attacks.omission import Censor
from sim.attacks.on_agents import AgentSpam, Eclipse
from sim.attacks.victims import victim_selections
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.settings.quantities import Between, share_at_best

_USUAL_LAG = 3
"""A healthy validator may be this many blocks behind the first one to commit."""


def targeted_agents(scenario: Scenario, metrics: Metrics) -> list[str]:
    """Return clauses on the requests of the agents that attacks aim at; none without such."""
    on_agents = [each for each in scenario.adversaries if not isinstance(each, ValidatorAttack)]
    whose = "the worst-served victims of one attack" if len(on_agents) > 1 else "the victims"
    return [*_request_clauses(metrics, whose), *_transaction_clauses(metrics)]


def targeted_validators(scenario: Scenario, metrics: Metrics) -> list[str]:
    """Return clauses on the validators that attacks aim at; none without such."""
    # By default, an attack aims at all other validators, which then need no figures of their own.
    aiming = [e for e in scenario.adversaries if victim_selections(e)]
    if not aiming:
        return []
    attacks = "attacks" if aiming[1:] else f"the attack “{aiming[0].kind.replace('_', ' ')}”"
    return list(_validator_clauses(metrics, f"the validators targeted by {attacks}"))


def may_have_unserved_victims(attack: object, metrics: Metrics, deadline_ns: int) -> bool:
    """Return whether an attack aims at single users, and some missed their deadline or may have."""
    if isinstance(attack, Censor):
        aims_at_users = attack.agents is not None or attack.gateways is not None
        return aims_at_users and (metrics.get("victim_transaction_wait_ns") or 0) > deadline_ns
    has_target = isinstance(attack, AgentSpam) and attack.target is not None
    if not (has_target or isinstance(attack, Eclipse)):
        return False
    if (share_ppm := metrics.get("victim_served_in_time_ppm")) is None:
        # Either nobody addressed the victims, or the run did not count their requests.
        return metrics.get("victim_requests") is None
    return share_at_best(share_ppm) < PPM


def _request_clauses(metrics: Metrics, whose: str) -> Iterator[str]:
    """Yield a clause on the share of requests to the victims that met the deadline."""
    count = metrics.get("victim_requests")
    if (share_ppm := metrics.get("victim_served_in_time_ppm")) is not None:
        requests = plural(count or 0, "request")
        served = share_text(share_ppm)
        rest = ", and some were still pending" if isinstance(share_ppm, Between) else ""
        yield f"of the {requests} addressed to {whose}, {served} were served in time{rest}"
    elif count is not None:
        yield "no honest request was addressed to the victims"


def _transaction_clauses(metrics: Metrics) -> Iterator[str]:
    """Yield a clause on the victims' committed transactions and longest wait, if measured."""
    if (committed := metrics.get("victim_transactions_committed")) is None:
        return
    wait_ns = metrics["victim_transaction_wait_ns"]
    text = f"the victims had {plural(committed, 'transaction')} committed"
    yield text if wait_ns is None else f"{text}, and their longest wait was {time_text(wait_ns)}"


def _validator_clauses(metrics: Metrics, who: str) -> Iterator[str]:
    """Yield clauses on the victim validators' weight, blocks, lag, jailing and operation delays."""
    if (weight_ppm := metrics.get("victim_weight_ppm")) is None:
        return
    text = f"{who} ended with {share_text(weight_ppm)} of the voting weight"
    if (blocks_ppm := metrics.get("victim_block_share_ppm")) is not None:
        text += f", and proposed {share_text(blocks_ppm)} of the committed blocks"
    yield text
    if (behind := metrics.get("victim_blocks_behind") or 0) > _USUAL_LAG:
        yield f"one of them was {behind:,} blocks behind at the end"
    if jailed := metrics.get("victims_jailed"):
        yield f"{jailed:,} of them were jailed at the end"
    if (wait_ns := metrics.get("victim_operation_wait_ns")) is not None:
        yield f"their operations waited up to {time_text(wait_ns)}"
