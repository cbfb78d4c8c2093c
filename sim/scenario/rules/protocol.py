"""Refuses settings that the chosen protocol does not support.

A setting that has its default value is always accepted.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import fields
from typing import Any

from sim.attacks.base import OwnAttack, ValidatorAttack
from sim.attacks.triggers import ByHeights, ByProbability, ByViews
from sim.scenario.rules.rulebook import Finding, needs
from sim.scenario.sections.chain import (
    Consensus,
    LeaderReputation,
    LedgerSettings,
    NetworkSettings,
    Quorum,
    Weights,
)
from sim.scenario.sections.checks import Level
from sim.scenario.sections.protocols import (
    Creto,
    HotStuffSettings,
    Normal,
    OwnProtocol,
    PbftSettings,
    Protocol,
    StreamletSettings,
    is_chained,
    rules_of,
)
from sim.scenario.sections.validators import Validators
from sim.scenario.stakes import genesis_stakes
from sim.settings.fields import yaml_key
from sim.settings.quantities import DURATION
from sim.world.crypto.schemes import figures_of

_CONSENSUS: Mapping[str, str] = {
    "epoch_blocks": "no epochs",
    "leader_seed": "no epochs",
    "stable_from_ns": "no derived bound on its waits",
    "ask_to_return": "no jailing",
    "fair_queueing": "no fair queueing by stake",
    "shut_out_ns": "no peer banning",
    "late_vote_leaders": "no attendance",
    "max_block_operations": "no validator operations",
    "max_block_evidence": "no evidence",
    "max_block_attendance": "no attendance",
    "mempool_operations": "no validator operations",
    "on_safety_violation": "no reconciliation: a validator that sees two conflicting commits halts",
    "fork_margin_ppm": "no reconciliation",
    "fork_choice": "no reconciliation",
}
"""Settings of the main protocol, each with the feature that the other protocols lack."""
_BY_THE_CLOCK: Mapping[str, str] = {
    "timer_backoff_ppm": "fixed-length epochs",
    "timer_max_ns": "fixed-length epochs",
    "min_block_interval_ns": "one block per epoch: set `timer_base`",
}
"""Settings that Streamlet has no use for."""
_VALIDATORS: Mapping[str, str] = {
    "initial_reputation_ppm": "no reputation",
    "initial_uptime_ppm": "no uptime",
    "candidates": "no validator registration",
}


_SURROUNDINGS: Mapping[str, str] = {
    "clouds": "no cloud model",
    "alerts": "no built-in alert rules",
    "storage": "no ledger to store",
    "start_from": "no ledger to start from",
    "compliance": "no audit log",
}
ON_SIGNED_MESSAGES = (
    "any_message",
    "delay_proposals",
    "double_vote",
    "equivocate",
    "lazy_vote",
    "selective_send",
    "silent",
    "twins",
    "withhold",
)
"""Attacks by validators that work on every protocol, and have no rules to state."""
_ON_ANY = tuple(sorted((*ON_SIGNED_MESSAGES, "adaptive_corruption", "message_rules")))


def _asked_for(section: Any, kind: type[Any], names: Mapping[str, str]) -> Iterator[str]:
    defaults = {item.name: item.default for item in fields(kind)}
    yield from (name for name in names if getattr(section, name) != defaults[name])


def _only(kind: str, has: str) -> str:
    return f"`{kind}` has {has}; remove this key, or use `protocol: {{kind: creto}}`"


@needs("protocol", "consensus")
def _consensus(protocol: Protocol, consensus: Consensus) -> Iterator[Finding]:
    """Refuse `consensus` settings that the chosen protocol does not support."""
    if not protocol.has_rules:
        return
    has = dict(_CONSENSUS)
    if isinstance(protocol, StreamletSettings):
        has |= _BY_THE_CLOCK
    if isinstance(protocol, PbftSettings):
        has["leader_reputation"] = "no leader reputation, as it keeps its primary until that fails"
    elif isinstance(protocol, OwnProtocol):
        has["leader_reputation"] = "no leader reputation"
    elif consensus.leader_reputation not in (None, LeaderReputation()) and is_chained(protocol):
        message = _only(protocol.kind, "no votes in its blocks, and counts failed turns instead")
        yield ("consensus", "leader_reputation", "blocks"), message
    for name in _asked_for(consensus, Consensus, has):
        yield ("consensus", yaml_key(name)), _only(protocol.kind, has[name])


@needs("consensus")
def _secret_leaders(consensus: Consensus) -> Iterator[Finding]:
    """Refuse `leader_seed: hash_chain` unless leader election is `weighted`."""
    if consensus.leader_seed == "hash_chain" and consensus.leader != "weighted":
        message = f"`{consensus.leader}` is a public rotation: use `weighted` with `hash_chain`"
        yield ("consensus", "leader"), message


@needs("network", "lockstep")
def _connections_in_rounds(network: NetworkSettings, lockstep: Any) -> Iterator[Finding]:
    if lockstep is not None and network.connections is not None:
        yield ("network", "connections"), "has no effect with `lockstep`, which sets all delays"


@needs("protocol", "consensus", "lockstep")
def _first_leader(protocol: Protocol, consensus: Consensus, lockstep: Any) -> Iterator[Finding]:
    """Refuse `first_leader` and initially suspended leaders where they are not supported."""
    reputation = consensus.leader_reputation
    if reputation and reputation.suspended and not protocol.has_backup_leaders:
        yield ("consensus", "leader_reputation", "suspended"), "only the main protocol supports it"
    if consensus.first_leader is None:
        return
    path = ("consensus", "first_leader")
    if not protocol.has_settable_leaders:
        yield path, "the main protocol rotates its leader in every view: remove this key"
    elif lockstep is not None:
        yield path, "the script selects the leaders: use `lockstep.leaders`"


@needs("protocol", "validators", "weights", "quorum", "ledger", maybe=("operations",))
def _no_ledger(
    protocol: Protocol,
    validators: Validators,
    weights: Weights,
    quorum: Quorum,
    ledger: LedgerSettings,
    operations: Any,
) -> Iterator[Finding]:
    """Refuse weight, quorum, ledger and operation settings for a protocol without a ledger."""
    if protocol.has_ledger:
        return
    kind = protocol.kind
    for name in _asked_for(validators, Validators, _VALIDATORS):
        yield ("validators", yaml_key(name)), _only(kind, _VALIDATORS[name])
    for path, section, default, has in (
        ("weights", weights, Weights(), "stake-based voting weights"),
        ("quorum", quorum, Quorum(), "a fixed quorum of n - f"),
        ("ledger", ledger, LedgerSettings(), "no ledger"),
        ("operations", operations, (), "no validator operations"),
    ):
        if section != default:
            yield (path,), _only(kind, has)


@needs("protocol", "validators", "consensus")
def _changes(protocol: Protocol, validators: Validators, consensus: Consensus) -> Iterator[Finding]:
    """Refuse validator set changes that are unsupported, invalid or leave under four members."""
    if not validators.changes:
        return
    path = ("validators", "changes")
    seen = set[tuple[int, int]]()
    if protocol.has_registration:
        yield path, "the main protocol changes its validator set through `operations`"
    elif not _is_reconfigurable(protocol):
        message = (
            "this protocol does not support validator set changes: use `tendermint`, or a custom "
            "protocol that declares `reconfigurable = True`"
        )
        yield path, message
    elif consensus.leader_reputation is not None:
        yield ("consensus", "leader_reputation"), "cannot be combined with `validators.changes`"
    for index, change in enumerate(validators.changes):
        if change.validator >= validators.count:
            yield (*path, index, "validator"), f"expected 0 to {validators.count - 1}"
        elif (change.height, change.validator) in seen:
            yield (*path, index), "an earlier change has the same height and validator"
        seen.add((change.height, change.validator))
    if all(change.validator < validators.count for change in validators.changes):
        for height, stakes in validators.later_sets(genesis_stakes(validators)):
            if (members := len(stakes) - stakes.count(0)) < 4:
                yield path, f"leaves {members} staked validators at height {height}; 4 are needed"


def _is_reconfigurable(protocol: Protocol) -> bool:
    """Return whether a protocol supports validator set changes; True if it fails to load."""
    try:
        return protocol.kind != "program" and rules_of(protocol)[0].reconfigurable
    except (Exception, SystemExit):
        return True  # Loading the protocol reports this error at its line.


@needs("protocol", maybe=("adversaries",))
def _foes(protocol: Protocol, adversaries: Any) -> Iterator[Finding]:
    """Refuse attacks and triggers that the chosen protocol does not support."""
    for index, adversary in enumerate(adversaries):
        path = ("adversaries", index)
        kind = adversary.kind
        if kind == "forking" and not isinstance(protocol, HotStuffSettings):
            message = (
                "this attack overwrites blocks that HotStuff has not locked; it needs `protocol: "
                "{kind: hotstuff}`"
            )
            yield (*path, "kind"), message
        if isinstance(protocol, Creto):
            continue
        shipped = isinstance(adversary, ValidatorAttack) and not isinstance(adversary, OwnAttack)
        is_available = kind in (*_ON_ANY, "forking", "bad_chunks") or protocol.kind == "program"
        if kind == "mute_leader" and protocol.kind != "program":
            if not protocol.next_leader_collects:
                message = (
                    f"not available for `{protocol.kind}`, whose next leader is not known to "
                    "collect the votes: use `withhold` with `what: [proposals]`"
                )
                yield (*path, "kind"), message
        elif shipped and not is_available:
            message = f"not available for `{protocol.kind}`, which supports: {', '.join(_ON_ANY)}"
            yield (*path, "kind"), message
        if kind == "delay_proposals" and adversary.amount_ns is None:
            yield path, f"cannot read the timers of `{protocol.kind}`: add `amount`"
        if not isinstance(adversary.when, ByHeights | ByProbability | ByViews | None):
            message = (
                f"`{protocol.kind}` has no epochs or quorum levels to trigger on: use "
                "`heights`, `probability` or `views`"
            )
            yield (*path, "when"), message


@needs("clients!", "agents!")
def _one_load(clients: Any, agents: Any) -> Iterator[Finding]:
    yield ("clients",), "cannot be combined with `agents`: remove one of them"


@needs("signatures!", "crypto")
def _real_signatures(signatures: Any, crypto: Any) -> Iterator[Finding]:
    """Refuse real signatures with any scheme but ML-DSA-87."""
    if crypto.signatures == "real" and figures_of(signatures) is not None:
        message = "real signatures are available only for ML-DSA-87: remove `crypto.signatures`"
        yield ("signatures",), message


@needs("protocol", "clouds", "alerts", "storage", "start_from", "compliance")
def _surroundings(protocol: Protocol, *sections: Any) -> Iterator[Finding]:
    """Refuse the sections that only the main protocol supports, such as `clouds`."""
    if isinstance(protocol, Creto):
        return
    for (name, has), section in zip(_SURROUNDINGS.items(), sections, strict=True):
        if section is not None:
            yield (name,), _only(protocol.kind, has)


@needs("protocol", "expect")
def _promises(protocol: Protocol, expect: Any) -> Iterator[Finding]:
    """Refuse expectations about quorum levels for a protocol with a fixed quorum."""
    for index, check in enumerate(expect):
        if isinstance(check, Level) and not protocol.has_quorum_levels:
            yield ("expect", index, "level"), _only(protocol.kind, "a fixed quorum of n - f")


@needs("network")
def _delays(network: Any) -> Iterator[Finding]:
    """Refuse normally distributed delays whose deviation exceeds a fifth of the mean."""
    delays = network.delays
    if isinstance(delays, Normal) and delays.deviation_ns * 5 > delays.mean_ns:
        yield (
            ("network", "delays", "deviation"),
            f"{DURATION.format(delays.deviation_ns)} is more than a fifth of the mean "
            f"({DURATION.format(delays.mean_ns)}), so delays would be clipped at zero",
        )
