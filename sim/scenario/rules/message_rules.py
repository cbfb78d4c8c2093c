"""Refuses rules of the attack `message_rules` that no traffic of the scenario could match."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.attacks import message_kinds as kinds
from sim.attacks.message_rules import MessageRules
from sim.attacks.rule_settings import MessageRule
from sim.protocol.words import phases_of
from sim.scenario.rules.batch_certificates import certificate_keys
from sim.scenario.rules.rulebook import Finding, each, expecting, hint, needs
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.protocols import ProgramSettings, Protocol, rules_of
from sim.settings.errors import Path

_OF_ALL = (*kinds.GROUPS, *kinds.CARRIED, kinds.TRANSACTIONS)


def _rules(adversaries: Any) -> Iterator[tuple[Path, MessageRule]]:
    for path, attack in each("adversaries", adversaries, MessageRules):
        yield from (((*path, "rules", index), rule) for index, rule in enumerate(attack.rules))


@needs("adversaries", "protocol", "consensus")
def _kinds_exist(adversaries: Any, protocol: Protocol, consensus: Consensus) -> Iterator[Finding]:
    """Refuse rules that name a kind of message which the protocol does not send."""
    rules = list(_rules(adversaries))
    if not rules or isinstance(protocol, ProgramSettings):
        return
    try:
        phases = phases_of(rules_of(protocol)[0]) if protocol.has_rules else None
    except (Exception, SystemExit):
        return  # Loading the protocol reports this error at its line.
    own = kinds.kinds_of_protocol(phases)
    for path, rule in rules:
        if rule.message in kinds.OF_CODING and rule.message not in own:
            yield from _of_coding(path, rule, consensus)
        elif rule.message is not None and rule.message not in (*own, *_OF_ALL):
            meant = hint(rule.message, [*own, *_OF_ALL], f"it has {', '.join(own)}", cutoff=0.75)
            yield (*path, "message"), f"the protocol has no message `{rule.message}`; {meant}"


def _of_coding(path: Path, rule: MessageRule, consensus: Consensus) -> Iterator[Finding]:
    """Yield the errors of a rule that names the messages of coded blocks."""
    if consensus.dissemination.kind != "coded":
        yield (*path, "message"), "requires coded blocks: set `consensus.dissemination` to `coded`"
    else:
        yield from (((*path, *key), text) for key, text in rule.findings_if_carried())


@needs("adversaries", "protocol")
def _programs_are_opaque(adversaries: Any, protocol: Protocol) -> Iterator[Finding]:
    """Refuse rules on an external program that need leaders or have a label with capitals."""
    for path, rule in _rules(adversaries) if isinstance(protocol, ProgramSettings) else ():
        if rule.needs_leaders:
            yield path, "a program does not report its leaders: select its messages by label"
        if rule.message is not None and rule.message != rule.message.lower():
            yield (*path, "message"), "write the label in snake case, as in the `traffic` table"


@needs("adversaries", "protocol", "consensus", "clients", "agents")
def _traffic_exists(
    adversaries: Any, protocol: Protocol, consensus: Consensus, clients: Any, agents: Any
) -> Iterator[Finding]:
    """Refuse rules about batches, transactions or relays that the scenario does not have."""
    if isinstance(protocol, ProgramSettings):
        return  # A program may give its messages any label.
    batches = None if clients is None else clients.batches
    is_certified = any(certificate_keys(clients, agents))
    for path, rule in _rules(adversaries):
        kind = rule.message
        where = (*path, "message")
        if is_certified and kind in (kinds.ACKNOWLEDGEMENT, kinds.BATCH_CERTIFICATE):
            if agents is not None and agents.batch_certificates.in_votes:
                yield where, "with `in_votes`, this message is not sent: use `votes` or `batch`"
        elif kind in kinds.OF_BATCHES and agents is None and batches is None:
            yield (
                where,
                "batches are not sent separately from blocks: add `clients.batches` or `agents`",
            )
        elif kind == kinds.BATCH_CERTIFICATE:
            key = "clients.batches.certificates" if agents is None else "agents.batch_certificates"
            yield where, f"batches have no certificates: set `{key}`"
        elif kind in kinds.OF_BATCHES and kind != kinds.BATCH and agents is not None:
            yield where, "with `agents`, a rule applies to all batch traffic on a link: use `batch`"
        elif kind == kinds.ACKNOWLEDGEMENT and batches is not None and not batches.acknowledged:
            yield where, "batches are not acknowledged: set `clients.batches.acknowledged`"
        elif kind == kinds.TRANSACTIONS and agents is None and clients is None:
            yield where, "there are no transactions: add `clients` or `agents`"
        elif kind == kinds.RELAYED and consensus.dissemination.kind == "star":
            advice = "choose another `consensus.dissemination`"
            if agents is not None and agents.transaction_relays is not None:
                advice += ", or use `batch` for `agents.transaction_relays`"
            yield where, f"`star` has no relays: {advice}"


@needs("expect", "adversaries", "clients", "agents")
def _waits_are_measured(
    expect: Any, adversaries: Any, clients: Any, agents: Any
) -> Iterator[Finding]:
    """Refuse expectations on `mean_honest_wait` without both message rules and a workload."""
    for path, metric in expecting(expect, ["mean_honest_wait"]):
        if not any(_rules(adversaries)) or (clients is None and agents is None):
            yield path, f"`{metric}` requires a `message_rules` attack, and `clients` or `agents`"
