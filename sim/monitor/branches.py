"""Monitors of forks: the fork choice, the transactions of losing branches, and missed conflicts.

They read the validators' block trees and check entire branches rather than single commits. They do
not depend on how the fork choice ranks branches.
"""

from __future__ import annotations

from collections.abc import Mapping

from sim.monitor.base import NOBODY, Monitor, MonitorContext
from sim.protocol.chain import Chain
from sim.protocol.effects import Forked, Reconciled
from sim.protocol.fork_detector import BlockTree
from sim.protocol.types import PayloadRef

NEAR = 256
"""The largest gap between final heights at which chains are compared, as each check walks it."""


class ForkChoice(Monitor):
    """The block that a validator's fork choice selects extends its last final block."""

    name = "fork_choice"

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        """Report each validator whose fork choice does not extend its final block."""
        for node, chain in chains.items():
            tree = chain.tree
            chosen = tree.fork_choice()
            final = tree.final
            if chosen != final.id and not tree.extends(chosen, final.id):
                proof = {"chosen": chosen, "final": final.id, "final_height": final.height}
                self._fire(node, now_ns, self._since_ns, **proof)
            self._since_ns = now_ns


class OrphansReturned(Monitor):
    """The transactions of a losing branch return to the mempool or are on the winning branch.

    Each validator is checked at the end of the run against its final chain. Transactions on that
    chain are not lost, however often the branches changed places. Pruned blocks are not checked.
    """

    name = "reconciliation"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._owed: dict[int, dict[PayloadRef, tuple[int, int]]] = {}
        self._chains: Mapping[int, Chain] = {}

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        return context.knows_blocks and not context.baseline

    def _on_reconciled(self, node: int, now_ns: int, seen: Reconciled) -> None:
        """Track the orphaned batches that a reorganisation did not return to the mempool."""
        owed = self._owed.setdefault(node, {})
        for block_id in seen.orphaned:
            block = self._context.block(block_id)
            for ref in () if block is None else block.payload:
                owed.setdefault(ref, (now_ns, seen.depth))
        for ref in seen.returned:
            owed.pop(ref, None)

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        self._chains = chains

    def finish(self, now_ns: int) -> None:
        """Check the orphaned batches still unaccounted for against each validator's final chain."""
        for node, chain in self._chains.items():
            if self._owed.get(node):
                self._check_final_chain(now_ns, node, chain.tree, self._owed[node])

    def _check_final_chain(
        self, now_ns: int, node: int, tree: BlockTree, owed: dict[PayloadRef, tuple[int, int]]
    ) -> None:
        """Report an orphaned batch that was neither returned nor committed in the final chain."""
        held = {ref for block in tree.path(tree.final.id, 0, 1 << 30) for ref in block.payload}
        lost = [ref for ref in owed if ref not in held]
        if lost and tree.lowest_height == 0:
            since_ns, depth = owed[lost[0]]
            self._fire(
                node,
                now_ns,
                since_ns,
                gateway=lost[0].gateway,
                first=lost[0].first,
                last=lost[0].last,
                depth=depth,
                batches_lost=len(lost),
                why="neither returned nor on the branch that won",
            )


class ConflictNoticed(Monitor):
    """If honest validators' final chains conflict, the `agreement` monitor has reported it.

    A monitor that misses observations would let every run pass. This one guards against that: it
    reads the final chains from the block trees, and shares neither data nor code with `Agreement`.
    A conflict that a validator itself reports also counts, because the other branch may not be
    final at any other honest validator.
    """

    name = "conflict_noticed"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._first_report: tuple[int, int, Forked] | None = None

    def _on_forked(self, node: int, now_ns: int, seen: Forked) -> None:
        if seen.kind == "finality" and self._first_report is None:
            self._first_report = node, now_ns, seen

    def finish(self, now_ns: int) -> None:
        """Report a finality fork that a validator saw but no monitor recorded as a conflict."""
        if self._first_report is None or self._context.conflict_ns is not None:
            return
        node, since_ns, fork = self._first_report
        block, other = fork.branches[:2]
        self._fire(NOBODY, now_ns, since_ns, validator=node, block=block, other_block=other)

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        """Compare each final chain with the longest, unless it is over `NEAR` blocks behind."""
        if not chains or self._context.conflict_ns is not None:
            return
        # Validators with the same final block are represented by the one with the lowest id.
        ends = {chains[node].tree.final.id: node for node in sorted(chains, reverse=True)}
        if len(ends) == 1:
            return
        trees = [(node, chains[node].tree) for node in ends.values()]
        ranked = sorted(trees, key=lambda each: (-each[1].final.height, each[0]))
        best, longest = ranked[0]
        for node, tree in ranked[1:]:
            height = tree.final.height
            if height < max(1, longest.lowest_height, longest.final.height - NEAR):
                continue
            above = longest.path(longest.final.id, height - 1, 1)
            if above and above[0].id != tree.final.id:
                self._fire(
                    NOBODY,
                    now_ns,
                    0,
                    height=height,
                    validator=node,
                    block=tree.final.id,
                    other_validator=best,
                    other_block=above[0].id,
                )
