"""The monitor of what one peer can make an honest validator keep, verify and send."""

from __future__ import annotations

import gc
from collections import Counter, deque
from collections.abc import Mapping, Sequence
from typing import Any

from sim.monitor.base import Monitor, MonitorContext, kind_of
from sim.protocol.chain import Chain
from sim.protocol.fork_detector import TWINS
from sim.protocol.gate import Gate
from sim.protocol.hosting.blocks import UNCOMMITTED_BLOCKS
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.replica import Replica
from sim.protocol.hosting.tallies import KEPT_CERTIFICATES, KEPT_OF_EACH
from sim.protocol.ledger import Ledger
from sim.protocol.ledger_state import LedgerState
from sim.protocol.limits import Limits
from sim.protocol.messages import Message, part_size_bytes
from sim.protocol.rules import Rules
from sim.protocol.types import (
    QC,
    TC,
    Block,
    EpochParameters,
    EpochProof,
    Evidence,
    Operation,
    Timeout,
    Vote,
)
from sim.protocol.units import PPM, SECOND_NS
from sim.protocol.validator import Validator
from sim.protocol.words import Certificate, Word, phases_of

KEPT_STATEMENTS = 512
"""The most that a validator of the main protocol keeps of one signer, outside its block tree. The
limits of its single stores add up to about 300."""
_KEPT_BLOCKS = 2 * UNCOMMITTED_BLOCKS
"""The most blocks of one proposer that a `Rules` validator keeps besides `store_blocks`. It
leaves room for those that arrive between two prunings."""

_SIGNER = {
    Block: "proposer",
    Evidence: "offender",
    Operation: "validator",
    Timeout: "signer",
    Vote: "voter",
}
_CONTAINERS = (dict, list, tuple, set, deque)
_AGREED = (QC, TC, Certificate, EpochProof, EpochParameters, LedgerState)
"""Values that only a quorum can make, so that no single peer accounts for them."""
_SHARED = (Ledger, Electorate, Gate, Rules)
"""Caches that simulated validators share, and the state of a user's own rules."""


class PeerBounds(Monitor):
    """What an honest validator keeps, verifies and sends because of one peer is bounded.

    It sends no message above the limit of its kind, and verifies none. In every second, it spends
    at most the peer's share of its CPU time and of its uplink on an attacker, apart from the burst
    and one message. The statements that it keeps of an attacker are limited in number and size.
    For that last check, one honest validator per second is searched in turn.
    """

    name = "peer_bounds"
    of_baselines = True

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._limits: Limits | None = None
        self._cores: Sequence[Any] = ()
        self._used: dict[tuple[str, int, int], tuple[int, int]] = {}
        """By resource, validator and peer: the start of the current window, and the work in it."""

    def watch(self, limits: Limits, cores: Sequence[Any]) -> None:
        """Start to check the validators with the given state machines against `limits`."""
        self._limits = limits
        self._cores = cores

    def handles(self, node: int, now_ns: int, verb: str, message: Message, size: int) -> None:
        """Check the size in bytes of a message that a validator `sends` or `verifies`."""
        if self._limits is None or not self._context.accountable >> node & 1:
            return
        limit = self._limits.of(type(message))
        if size > limit:
            why = f"it {verb} a message above the limit of its kind"
            if verb == "sends" and isinstance(message, Word):
                why += f"; if the protocol needs that, set `max_bytes` in {type(message).__name__}"
            kind = kind_of(type(message))
            self._fire(node, now_ns, now_ns, why=why, kind=kind, bytes=size, limit_bytes=limit)

    def works(
        self, node: int, peer: int, now_ns: int, resource: str, servers: int, work_ns: int
    ) -> None:
        """Check that a validator may start more work for a peer on its `cpu` or `uplink`."""
        limits = self._limits
        if limits is None or not self._context.accountable >> node & 1:
            return
        since_ns, used_ns = self._used.get((resource, node, peer), (now_ns, 0))
        if now_ns - since_ns > SECOND_NS:
            since_ns = now_ns
            used_ns = 0
        bound_ns = (now_ns - since_ns + limits.burst_ns) * limits.share_ppm * servers // PPM
        if used_ns > bound_ns:
            why = f"one peer takes more than its share of the {resource}"
            self._fire(
                node, now_ns, since_ns, why=why, peer=peer, used_ns=used_ns, bound_ns=bound_ns
            )
        self._used[resource, node, peer] = (since_ns, used_ns + work_ns)

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        """Check what one honest validator retains, taking them in turn, if any is Byzantine."""
        trusted = self._context.accountable
        honest = [node for node in range(len(self._cores)) if trusted >> node & 1]
        if self._limits is not None and 0 < len(honest) < len(self._cores):
            self._check_retained(self._limits, honest[now_ns // SECOND_NS % len(honest)], now_ns)

    def _check_retained(self, limits: Limits, node: int, now_ns: int) -> None:
        """Check the number and size of the statements that a validator keeps of each attacker."""
        validator = self._cores[node]
        trusted = self._context.accountable
        if not isinstance(validator, (Validator, Replica)):
            return
        counts = Counter[int]()
        twins = Counter[bytes]()
        for signer, kept in statements_in(validator):
            if signer < 0 or trusted >> signer & 1:
                continue
            size = part_size_bytes(kept, limits.sizes)
            limit = limits.evidence if type(kept) is Evidence else max(limits.block, limits.word)
            if size > limit:
                why = "it keeps a statement above the limit of its kind"
                kind = kind_of(type(kept))
                facts = {"peer": signer, "kind": kind, "bytes": size, "limit_bytes": limit}
                self._fire(node, now_ns, now_ns - SECOND_NS, why=why, **facts)
            if type(kept) is Block and _is_in_chain(validator, kept):
                twins[kept.place] += 1
                if twins[kept.place] <= TWINS + 1:
                    continue
            counts[signer] += 1
        most = _most_kept(validator)
        for signer, count in sorted(counts.items()):
            if count > most:
                why = "it keeps too many statements of one peer"
                self._fire(node, now_ns, 0, why=why, peer=signer, kept=count, limit=most)


def statements_in(validator: Validator | Replica) -> list[tuple[int, Any]]:
    """Return every signed statement that a validator holds, with its signer.

    The search follows all references instead of a list of stores, so it also finds a store that
    somebody adds without a limit.
    """
    found: list[tuple[int, Any]] = []
    waiting: list[Any] = [validator]
    seen = {id(validator)}
    while waiting:
        for held in gc.get_referents(waiting.pop()):
            kind = type(held)
            if kind is int or kind is bytes or id(held) in seen:
                continue
            seen.add(id(held))
            if kind in _SIGNER:
                found.append((getattr(held, _SIGNER[kind]), held))
            elif isinstance(held, Word):
                found.append((held.by, held))
            elif kind in _CONTAINERS or (
                kind.__module__.startswith("sim.protocol")
                and not isinstance(held, _AGREED + _SHARED)
            ):
                waiting.append(held)
    return found


def _is_in_chain(validator: Validator | Replica, block: Block) -> bool:
    """Return whether a block is one of those whose number grows only with the chain."""
    if isinstance(validator, Validator):
        return block.id in validator.chain.tree
    held = validator.blocks.held.get(block.id)
    return held is not None and held.final


def _most_kept(validator: Validator | Replica) -> int:
    """Return how many statements of one signer a validator may keep outside its chain."""
    if isinstance(validator, Validator):
        return KEPT_STATEMENTS
    uncertified = KEPT_OF_EACH * (1 if validator.chained else validator.electorate.size)
    per_phase = uncertified + KEPT_OF_EACH + KEPT_CERTIFICATES
    phases = len(phases_of(type(validator.rules)))
    return phases * per_phase + _KEPT_BLOCKS + validator.parameters.store_blocks
