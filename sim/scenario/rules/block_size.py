"""Refuses a limit on the size of blocks that a transaction or a batch could exceed.

A block takes a batch whole or not at all, so such a batch would stop its gateway for good. The
batches of clients are cut to fit.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.attacks.on_agents import TRANSACTION_BYTES, AgentSpam
from sim.scenario.rules.rulebook import Finding, each, needs
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.lockstep import BATCH_BYTES

_PATH = ("consensus", "max_block_size")


@needs("consensus", "clients!")
def _of_clients(consensus: Consensus, clients: Any) -> Iterator[Finding]:
    if not consensus.transactions_per_block(clients.size_bytes):
        yield _PATH, "must fit one transaction: use at least `clients.size`"


@needs("consensus", "lockstep!")
def _of_scripts(consensus: Consensus, lockstep: Any) -> Iterator[Finding]:
    if lockstep.batches and not consensus.transactions_per_block(BATCH_BYTES):
        yield _PATH, f"must fit one of `lockstep.batches`: use at least {BATCH_BYTES} B"


@needs("consensus", "agents!", maybe=("adversaries",))
def _of_agents(consensus: Consensus, agents: Any, adversaries: Any) -> Iterator[Finding]:
    """Refuse a block size limit below a full agent batch plus the largest transaction."""
    sizes = list(_transaction_sizes(agents, adversaries))
    if consensus.max_block_size_bytes is None or not sizes:
        return
    # The transaction that takes a batch past its size still belongs to it.
    batch_bytes = agents.transaction_batch.size_bytes + max(sizes)
    if batch_bytes > consensus.max_block_size_bytes:
        message = (
            f"must fit a full agent batch plus one transaction: use at least {batch_bytes} B, or "
            "lower `agents.transaction_batch.size`"
        )
        yield _PATH, message


def _transaction_sizes(agents: Any, adversaries: Any) -> Iterator[int]:
    """Yield a bound on the size of a transaction for the workload, and for each flood."""
    if (flow := agents.workload.transactions) is not None:
        yield flow.size_bytes + flow.size_spread_bytes
    for _, spam in each("adversaries", adversaries, AgentSpam):
        if spam.what == "transactions":
            yield max(spam.size_bytes or 0, TRANSACTION_BYTES if flow is None else 0)
