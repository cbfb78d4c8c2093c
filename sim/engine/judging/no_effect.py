"""Find the faults and attacks that began in a run, but changed nothing in it.

`untested.py` finds those that never began. Where the engine cannot tell, an effect is assumed.
The README lists the cases.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

import polars as pl

from sim.attacks.message_rules import MessageRules
from sim.attacks.sybils import Newcomers
from sim.attacks.twins import Twins
from sim.engine.assembly import has_bulk_traffic
from sim.engine.attacks.attach import TimedAttack
from sim.engine.attacks.on_agents import TimedAgentAttack
from sim.engine.build import Replicate
from sim.engine.faults.resolve import fault_key
from sim.engine.judging.untested import idle_rules, timed_attacks
from sim.faults.base import Injection
from sim.faults.kinds import Outage
from sim.faults.of_machines import FailingDisk
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.outcomes import Tables, few
from sim.scenario.model import Scenario
from sim.world.agents.changes import Surge
from sim.world.agents.kinds import KINDS
from sim.world.agents.parameters import DhtAttack, Flood, Lies

_UNCHANGED = "it never changed, dropped, delayed or added anything"


def without_effect(replicate: Replicate, tables: Tables) -> dict[str, str]:
    """Return the faults, attacks and rules that had no effect, each with the reason."""
    resolved = replicate.resolved
    scenario = resolved.scenario
    found: dict[str, str] = {}
    for index, first in sorted(replicate.faults.impact.begun.items()):
        if resolved.variation.keeps("faults", index) and (why := _why_no_op(replicate, first)):
            found[f"faults.{index} ({scenario.faults[index].kind})"] = why
    for timed in timed_attacks(resolved):
        found |= _no_op_attack_parts(replicate, timed, tables)
    for each in resolved.agent_attacks:
        is_kept = resolved.variation.keeps("adversaries", each.place)
        if is_kept and (why := _why_agents_unaffected(scenario, each, tables)):
            found[f"adversaries.{each.place} ({each.attack.kind})"] = why
    return found


def _why_no_op(replicate: Replicate, first: Injection) -> str:
    """Return why a fault had no effect, given its first occurrence, or an empty string."""
    scenario = replicate.scenario
    impact = replicate.faults.impact
    if impact.has_effect(first.index):
        is_spared = isinstance(first.fault, FailingDisk) and not replicate.faults.has_lost_a_write
        return "no write failed" if is_spared else ""
    if isinstance(first.fault, Outage) and scenario.clouds is not None:
        return ""  # It also takes away the services of the cloud.
    if (change := first.changes[0]) is not None:
        is_neutral = isinstance(change, Surge) and change.factor_ppm == PPM
        return "it did not change the traffic" if is_neutral else ""
    paths = replicate.transport.paths
    prefix = f"{fault_key(scenario, first.index)}/"
    if any(rule.cause.startswith(prefix) for rule in paths.rules):
        has_met = any(cause.startswith(prefix) for cause in paths.causes_applied())
        return "" if has_met or has_bulk_traffic(scenario) else "it matched no message"
    if first.index in impact.calling:
        return "its validators were already down"
    return "it did not change its validators' state"


def _no_op_attack_parts(
    replicate: Replicate, timed: TimedAttack, tables: Tables
) -> Iterator[tuple[str, str]]:
    """Yield an attack by validators if it had no effect, or those of its rules that had none."""
    attack = timed.attack
    why = _why_unobservable(replicate, timed, tables)
    if isinstance(attack, MessageRules):
        for name in idle_rules(timed.place, attack, attack.effective):
            yield name, "it never dropped, delayed or duplicated anything"
    elif not timed.impact.has_effect and not getattr(attack, "has_acted", False):
        why = why or _UNCHANGED
    if why:
        kind = replicate.scenario.adversaries[timed.place].kind
        yield f"adversaries.{timed.place} ({kind})", why


def _why_unobservable(replicate: Replicate, timed: TimedAttack, tables: Tables) -> str:
    """Return why no honest validator could observe an attack, or an empty string."""
    attack = timed.attack
    if why := _why_without_seats(replicate, timed, tables):
        return why
    if isinstance(attack, Twins) and attack.sides and not all(attack.sides_at(timed.start_ns)):
        return "one of its sides had no honest validator"
    if attack.signs_twice and _was_cut_off(replicate, timed):
        return "all messages from its validators were dropped"
    return ""


def _was_cut_off(replicate: Replicate, timed: TimedAttack) -> bool:
    """Return whether link rules dropped all that a coalition sent, throughout an attack."""
    paths = replicate.transport.paths
    coalition = timed.attack.coalition
    from_ns = timed.start_ns
    if not paths.has_rules or paths.next_change_ns(from_ns) < min(timed.end_ns, replicate.now_ns):
        return False
    links = list(product(coalition.members, coalition.others()))
    return bool(links) and all(paths.is_blocked(source, to, from_ns) for source, to in links)


def _why_without_seats(replicate: Replicate, timed: TimedAttack, tables: Tables) -> str:
    """Return why the Sybils of a voting attack never got a vote, or an empty string."""
    attack = timed.attack
    # Without a seat, identities can still flood others, or fail to relay for them.
    if not isinstance(attack.nodes, Newcomers) or replicate.transport.paths.floods is not None:
        return ""
    identities = attack.nodes.ids
    if not attack.signs_twice and attack.withholds_for_good(identities[0]) is None:
        return ""
    scenario = replicate.scenario
    stakes = [each.amount for each in scenario.operations if each.validator in identities]
    if max(stakes) < scenario.ledger.min_stake:
        return "its identities held less than `ledger.min_stake`, so they had no vote"
    if few(tables("epochs").select("epoch")).n_unique() == 1:
        return "the first epoch never ended, so its identities had no vote"
    return ""


def _why_agents_unaffected(scenario: Scenario, timed: TimedAgentAttack, tables: Tables) -> str:
    """Return why an attack on agents had no effect, or an empty string."""
    assert scenario.agents is not None
    step_ns = scenario.record.step_ns or SECOND_NS
    is_since_start = pl.col("second") >= timed.start_ns // step_ns * step_ns // SECOND_NS

    def has_rows(table: str, *conditions: pl.Expr) -> bool:
        return not few(tables(table).filter(is_since_start, *conditions).head(1)).is_empty()

    match timed.parameters:
        case Flood(kind=kind):
            has_sent = has_rows("attack_traffic", pl.col("kind") == KINDS[kind])
            return "" if has_sent else "its agents sent nothing"
        case DhtAttack():
            return "" if has_rows("lookups") else "nothing was looked up"
        case Lies() if scenario.agents.directory.reads == "quorum":
            # Honest replicas may have outvoted every lie.
            has_read = has_rows("registry", pl.col("event") == "read")
            return "" if has_read else "nothing was read from the registry"
        case Lies(nodes=hosts):
            has_lied = has_rows("registry", pl.col("event") == "stale", pl.col("node").is_in(hosts))
            return "" if has_lied else "its hosts sent no false response"
    return "" if has_rows("traffic", pl.col("lane") == "batches") else "no batch was sent"
