"""Bugs that are planted for the search to find: in the protocol, and in what stands around it.

A worker of a search plants one before its first task: `planted(name)` is what the search is given
to warm its workers with, so that production code needs no way in. Plants replace attributes for
good: they belong into processes that end with the search.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest

from sim.engine.transport.pacing import Pacing
from sim.monitor.safety import Agreement
from sim.protocol import evidence as evidence_module
from sim.protocol import ledger as ledger_module
from sim.protocol import messages as messages_module
from sim.protocol.chain import Chain
from sim.protocol.duties import catching_up
from sim.protocol.effects import Committed
from sim.protocol.evidence import header_of
from sim.protocol.fork_detector import BlockTree, Reconciliation
from sim.protocol.gate import Gate, Refused, VerifiedBlock
from sim.protocol.limits import Limits
from sim.protocol.mempool import Mempool
from sim.protocol.messages import BlocksResponse, EvidenceMessage, Message
from sim.protocol.safety import SafetyRules
from sim.protocol.stake_manager import StakeParameters, StakeState
from sim.protocol.types import Block, Evidence
from sim.search.fuzz.campaign import get_ready
from sim.search.probe import INTERNAL_ERROR
from sim.world.crypto.signing import Signatures
from tests.protocol.test_planted_bugs import BUGS

Patch = pytest.MonkeyPatch


def lost_evidence(patch: Patch) -> None:
    """Who accuses keeps no evidence to propose."""

    def add(self: Mempool, evidence: Evidence, oldest_epoch: int, out: list) -> bool:
        return evidence.key() not in self.evidence

    patch.setattr(Mempool, "add_evidence", add)


def dropped_transactions(patch: Patch) -> None:
    """A reconciliation returns nothing of the branch that lost."""
    sound, adopt = BlockTree.reconcile, Chain._reconcile

    def reconcile(self: BlockTree, conflicting: bytes) -> Reconciliation:
        return sound(self, conflicting)._replace(returned=())

    def keep_nothing(self: Chain, block_id: bytes, out: list[Any]) -> None:
        before = list(self.returned)
        adopt(self, block_id, out)
        self.returned = before

    patch.setattr(BlockTree, "reconcile", reconcile)
    patch.setattr(Chain, "_reconcile", keep_nothing)


def blind_monitor(patch: Patch) -> None:
    """Agreement hears the lower half of the validators only: a link to it is cut in one way."""
    sound, heard = Agreement._on_committed, dict[int, int]()

    def committed(self: Agreement, node: int, now_ns: int, seen: Committed) -> None:
        most = heard[id(self)] = max(node, heard.get(id(self), 0))
        if 2 * node <= most:
            sound(self, node, now_ns, seen)

    patch.setattr(Agreement, "_on_committed", committed)


def jail_without_bars(patch: Patch) -> None:
    """Whoever holds the minimum stake is a member, jailed or not."""

    def eligible(state: StakeState, parameters: StakeParameters) -> tuple[int, ...]:
        return tuple(s if s >= parameters.min_stake else 0 for s in state.bonded)

    patch.setattr(ledger_module.stakes, "eligible", eligible)


def credulous_sync(patch: Patch) -> None:
    """Blocks that a peer sends are believed with the certificates that they carry."""

    def connected(chain: Chain, response: BlocksResponse) -> tuple[VerifiedBlock, ...] | Refused:
        if response.blocks[0].parent not in chain.tree:
            return Refused("blocks", "unconnected")
        return tuple(map(VerifiedBlock, response.blocks))

    patch.setattr(catching_up, "check_response", connected)


def credulous_gate(patch: Patch) -> None:
    """Certificates inside a proposal are believed, whoever has signed them."""

    def block(self: Gate, block: Block) -> VerifiedBlock | Refused:
        if block.epoch != self.epoch.epoch:
            return Refused("proposal", "wrong_epoch")
        return VerifiedBlock(block)

    patch.setattr(Gate, "block", block)


def forgotten_timeout_certificate(patch: Patch) -> None:
    """What is written to disk lacks the timeout certificate that ended the last view."""
    sound = SafetyRules.state
    patch.setattr(SafetyRules, "state", lambda self, high_qc, high_tc: sound(self, high_qc, None))


def crowded_tree(patch: Patch) -> None:
    """Blocks are limited for the tree as a whole, not for each proposer and view.

    512 for a handful of validators: 150 of them could have 4,096.
    """
    sound = BlockTree.check_insert

    def check_insert(
        self: BlockTree, block: VerifiedBlock, *, certified: bool = False
    ) -> str | None:
        reason = sound(self, block, certified=True)
        full = len(self) - len(self._chain) >= 512 and not certified
        return reason or ("too_many_blocks" if full else None)

    patch.setattr(BlockTree, "check_insert", check_insert)


def unseen_fork(patch: Patch) -> None:
    """The monitor of agreement compares commits, and nothing else."""
    patch.setattr(Agreement, "_on_forked", lambda *seen: None)
    patch.setattr(Agreement, "on_held", lambda *seen: None)


def unverified_sync(patch: Patch) -> None:
    """Of the blocks that a peer sends only the last one's certificate is verified."""
    sound = Signatures.verify

    def verify(self: Signatures, sender: int, message: Message) -> bool:
        if isinstance(message, BlocksResponse) and self._owned >> sender & 1:
            message = message._replace(blocks=())
        return sound(self, sender, message)

    patch.setattr(Signatures, "verify", verify)


def forgetful_penalty(patch: Patch) -> None:
    """The correlation penalty spares what was unbonded before the epoch of the conviction."""
    sound = ledger_module.stakes._charge_correlation_penalty

    def charge(state: StakeState, parameters: StakeParameters) -> StakeState:
        late = tuple(each._replace(since=each.epoch) for each in state.convictions)
        return sound(state._replace(convictions=late), parameters)

    patch.setattr(ledger_module.stakes, "_charge_correlation_penalty", charge)


def whole_blocks_in_proofs(patch: Patch) -> None:
    """A proof of a double proposal holds both blocks, and no message has a limit."""
    patch.setattr(evidence_module, "header_of", lambda block: block)
    patch.setattr(Block, "block", property(lambda block: block.id), raising=False)
    sound = messages_module._of

    def signatures(value: Any) -> Any:
        if isinstance(value, Evidence) and any(type(each) is Block for each in value.headers):
            return sound(
                tuple(header_of(each) if type(each) is Block else each for each in value.headers)
            )
        return sound(value)

    patch.setattr(messages_module, "_of", signatures)
    # Only the limit on evidence is missing, so that no other large message gives the bug away.
    limited = Limits.refusal

    def refusal(self: Limits, message: Message, size_bytes: int) -> str | None:
        proves = isinstance(message, EvidenceMessage) and message.evidence.headers
        return None if proves else limited(self, message, size_bytes)

    patch.setattr(Limits, "refusal", refusal)


def unlimited_peers(patch: Patch) -> None:
    """A peer may use any share of a validator's CPU and uplink."""
    patch.setattr(Pacing, "charge", lambda *work: None)


@dataclass(frozen=True)
class Plant:
    """A bug, the monitors of which one has to catch it, and where its search starts."""

    plant: Callable[[Patch], Any]
    caught_by: tuple[str, ...]
    first: int = 0
    """For a rare bug, a scenario that shows it. `found_and_shrunk` finds one with 1,000 runs."""


PLANTS: dict[str, Plant] = {
    "quorum off by one": Plant(BUGS["quorum off by one"][0], ("quorum_overlap",)),
    "stale timer": Plant(BUGS["stale timer"][0], ("liveness",)),
    "unpinned weights": Plant(BUGS["unpinned weights"][0], ("quorum_overlap",)),
    "lost persistence": Plant(BUGS["lost persistence"][0], ("vote_safety",)),
    "cap by clamp-and-renormalise": Plant(BUGS["cap by clamp-and-renormalise"][0], ("weight_cap",)),
    "missing equivocation check": Plant(BUGS["missing equivocation check"][0], ("conviction",)),
    "vote after timeout": Plant(BUGS["vote after timeout"][0], ("vote_safety",)),
    "TC without the high-QC rule": Plant(
        BUGS["TC without the high-QC rule"][0], ("vote_safety",), first=780
    ),
    "fork choice across finality": Plant(BUGS["fork choice across finality"][0], ("fork_choice",)),
    "supply not conserved": Plant(BUGS["supply not conserved"][0], ("supply_conservation",)),
    "lost evidence": Plant(lost_evidence, ("evidence_proposed",)),
    "reconciliation that drops transactions": Plant(dropped_transactions, ("reconciliation",)),
    "monitor that misses a one-way fork": Plant(blind_monitor, ("conflict_noticed",)),
    "jail not applied at the epoch": Plant(jail_without_bars, ("jail",)),
    "sync that accepts an uncertified chain": Plant(
        credulous_sync, ("validity", "agreement", "certificate_uniqueness")
    ),
    "gate that believes what a proposal carries": Plant(
        credulous_gate, ("validity", "agreement", "vote_safety")
    ),
    "timeout certificate not persisted": Plant(
        forgotten_timeout_certificate, ("liveness",), first=314
    ),
    "tree limited as a whole": Plant(crowded_tree, ("liveness",), first=575),
    "sync that passes on what it has not verified": Plant(
        unverified_sync, (INTERNAL_ERROR,), first=32
    ),
    "penalty that forgets unbonded stake": Plant(forgetful_penalty, ("penalty",)),
    "whole blocks in proofs": Plant(whole_blocks_in_proofs, ("peer_bounds",)),
    "peers without a share": Plant(unlimited_peers, ("peer_bounds",), first=32),
    "monitor that compares only commits": Plant(unseen_fork, ("conflict_noticed",), first=541),
}


def plant(name: str) -> None:
    """Get ready for work, and plant a bug in this process, for good."""
    get_ready()
    PLANTS[name].plant(pytest.MonkeyPatch())


def planted(name: str) -> Callable[[], None]:
    """Return what plants a bug in a worker; it can be pickled."""
    return functools.partial(plant, name)
