"""The block tree: branches, fork detection, fork choice, finality and reconciliation.

The tree holds all known blocks from `keep` heights below the final block upwards. It ranks
branches, but never decides what a validator may vote for.

The kind of a fork follows from the tree alone:

- equivocation: two blocks have the same epoch, view and proposer, whatever their parents.
- view_change: two siblings have different views, and at most one branch is certified. The later
  leader skipped a block that was never certified.
- partition: both branches are certified. The later quorum timed out or voted without knowing the
  earlier certificate.
- amnesia: like partition, but the later sibling breaks the voting rule, or its TC holds a timeout
  that names a lower QC than its signer had voted on in the earlier branch.
- finality: a block that conflicts with the final block has also been committed.

Branches of different epochs are not a fork: they are an epoch's discarded tail and the first block
of the next epoch.

An epoch's tail is the empty blocks that follow its last block, only to commit it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from sim.protocol.effects import Forked
from sim.protocol.evidence import vote_rule
from sim.protocol.gate import VerifiedBlock, VerifiedQC, justification
from sim.protocol.policies import Branch, ForkRule, LongestBranch
from sim.protocol.types import BlockId, PayloadRef

TWINS = 4
"""Maximum number of blocks kept per proposer and view, not counting a certified one. Two suffice to
convict the proposer, and only a certified one can matter, so a flood displaces no other block."""
_LIVE: Final = 0
_FINAL: Final = 1
_DEAD: Final = 2


class Finalized(NamedTuple):
    """The result of `BlockTree.finalize`.

    `final` holds the newly final blocks, ascending. `orphaned` holds the newly abandoned blocks of
    other branches, and `tail` the empty blocks that only served to commit the last block of a
    closed epoch. If the block conflicts with the final chain, `fork` is set and nothing changes.
    """

    final: tuple[VerifiedBlock, ...]
    orphaned: tuple[VerifiedBlock, ...]
    tail: tuple[VerifiedBlock, ...]
    fork: Forked | None


class Reconciliation(NamedTuple):
    """The result of `BlockTree.reconcile`.

    `winner` is the final block now, and `depth` the number of final blocks undone, which is 0 if
    our branch won. `orphaned` is the losing branch, and `adopted` holds the newly final blocks,
    ascending. `returned` is the payload of the losing branch that the winning one lacks.
    """

    winner: BlockId
    depth: int
    orphaned: tuple[VerifiedBlock, ...]
    adopted: tuple[VerifiedBlock, ...]
    returned: tuple[PayloadRef, ...]


class TreeNode:
    __slots__ = ("block", "children", "marked", "parent", "qc", "state", "tail")

    def __init__(self, block: VerifiedBlock, state: int, parent: TreeNode | None) -> None:
        self.block = block
        self.state = state
        self.parent = parent  # None once the parent has been pruned.
        self.children: tuple[TreeNode, ...] = ()
        self.qc: VerifiedQC | None = None
        self.marked = False  # Whether this block or a descendant is certified.
        self.tail = False


class BlockTree:
    """The blocks that descend from the final block `root`. `weigh` returns a certificate's weight.

    `keep` final blocks stay below the last one, to serve lagging peers and to detect finality
    forks. Above it, each view adds at most `TWINS` conflicting proposals and a certified one, and a
    view ends only when a quorum has voted or timed out.
    """

    def __init__(
        self,
        root: VerifiedBlock,
        weigh: Callable[[VerifiedQC], int],
        *,
        keep: int = 128,
        rule: ForkRule | None = None,
    ) -> None:
        node = TreeNode(root, _FINAL, None)
        node.marked = True
        self._nodes = {root.id: node}
        self._weigh = weigh
        self._rule = rule or LongestBranch()
        self._keep = keep
        self._chain = deque([node])
        self._by_place = {root.place: node}
        self._twins: dict[bytes, int] = {}
        self._unreported: list[TreeNode] = []
        self.final = root
        """The last final block."""

    def __contains__(self, block_id: object) -> bool:
        return block_id in self._nodes

    def __len__(self) -> int:
        return len(self._nodes)

    @property
    def lowest_height(self) -> int:
        """The height of the oldest final block held. All other blocks are above it."""
        return self._chain[0].block.height

    def highest_height(self) -> int:
        """Return the height of the highest block on any branch. This takes linear time."""
        return max(node.block.height for node in self._nodes.values())

    def final_at(self, height: int) -> VerifiedBlock | None:
        """Return the final block at a height, or None if there is none or it has been pruned."""
        place = height - self.lowest_height
        return self._chain[place].block if 0 <= place < len(self._chain) else None

    def get(self, block_id: BlockId) -> VerifiedBlock | None:
        node = self._nodes.get(block_id)
        return None if node is None else node.block

    def certificate(self, block_id: BlockId) -> VerifiedQC | None:
        """Return the first certificate seen for the block, if any."""
        node = self._nodes.get(block_id)
        return None if node is None else node.qc

    def children(self, block_id: BlockId) -> tuple[BlockId, ...]:
        """Return the known children's ids, in order of arrival."""
        return tuple(child.block.id for child in self._nodes[block_id].children)

    def extends(self, block_id: BlockId, ancestor: BlockId) -> bool:
        """Return whether `ancestor` is the block itself or an ancestor. False if one is unknown."""
        node = self._nodes.get(block_id)
        goal = self._nodes.get(ancestor)
        if goal is None:
            return False
        while node is not None and node.block.height > goal.block.height:
            node = node.parent
        return node is goal

    def path(self, block_id: BlockId, above_height: int, limit: int) -> tuple[VerifiedBlock, ...]:
        """Return the lowest `limit` blocks above a height on the path to `block_id`, ascending."""
        found: deque[VerifiedBlock] = deque(maxlen=limit)
        node = self._nodes.get(block_id)
        while node is not None and node.block.height > above_height:
            found.appendleft(node.block)
            node = node.parent
        return tuple(found)

    # Adding blocks and certificates

    def check_insert(self, block: VerifiedBlock, *, certified: bool = False) -> str | None:
        """Return why a block cannot be added, or None if it can.

        The reason is known, unknown_parent, wrong_height or too_many_twins. A certified block is
        exempt from the limit on twins (blocks of one proposer and view): a view has only one, and
        the chain cannot do without it.
        """
        if block.id in self._nodes:
            return "known"
        parent = self._nodes.get(block.parent)
        if parent is None:
            return "unknown_parent"
        if block.height != parent.block.height + 1:
            return "wrong_height"
        if certified or not self._twins or self._twins.get(block.place, 0) < TWINS:
            return None
        return "too_many_twins"

    def insert(self, block: VerifiedBlock) -> list[Forked]:
        """Add a block, record the certificate that it carries, and return the resulting forks.

        The block itself causes at most one fork: with another block from the same proposer and
        view, or else with its latest sibling of the same epoch. Raises ValueError if `check_insert`
        refuses the block.
        """
        reason = self.check_insert(block)
        if reason is not None:
            raise ValueError(f"block {block.id.hex()[:8]} cannot be inserted: {reason}")
        return self.add(block)

    def add(self, block: VerifiedBlock) -> list[Forked]:
        """Add a block that `check_insert` has accepted, and return the resulting forks."""
        parent = self._nodes[block.parent]
        node = TreeNode(block, _LIVE, parent)
        if parent.state == _DEAD or (parent.state == _FINAL and parent.block is not self.final):
            # The block arrives too late: finality has already moved past its branch.
            self._mark_abandoned(node, parent)
        siblings = parent.children
        parent.children = (*siblings, node) if siblings else (node,)
        self._nodes[block.id] = node
        forks = self.certify(justification(block)) if parent.qc is None else []
        place = block.place
        twin = self._by_place.setdefault(place, node)
        if twin is not node:
            self._twins[place] = self._twins.get(place, 1) + 1
            base = self._common_ancestor(twin, node)
            if base is not None:
                pair = (twin.block.id, block.id)
                forks.append(Forked("equivocation", base.block.id, pair))
        elif siblings and (rivals := [c.block for c in siblings if c.block.epoch == block.epoch]):
            rival = max(rivals, key=lambda b: b.view)
            forks.append(Forked("view_change", block.parent, (rival.id, block.id)))
        return forks

    def certify(self, qc: VerifiedQC) -> list[Forked]:
        """Record a certificate, and return the forks that now have two certified branches.

        Nothing happens if the block is unknown or already certified, if the certificate's epoch or
        view is not the block's, or if it is the unsigned certificate that starts an epoch (view 0).
        """
        node = self._nodes.get(qc.block)
        if node is None or node.qc is not None or qc.view == 0:
            return []
        if qc.view != node.block.view or qc.epoch != node.block.epoch:
            return []
        node.qc = qc
        forks: list[Forked] = []
        while not node.marked:
            node.marked = True
            parent = node.parent
            if parent is None:
                break
            fork = self._certified_fork(parent, node)
            if fork is not None:
                forks.append(fork)
            node = parent
        return forks

    def _certified_fork(self, parent: TreeNode, node: TreeNode) -> Forked | None:
        """Return the fork between a newly certified branch and its latest certified rival."""
        if len(parent.children) == 1:
            return None
        block = node.block
        rivals = [
            c
            for c in parent.children
            if c.marked and c.block.epoch == block.epoch and c.block.view != block.view
        ]
        if not rivals:
            return None
        rival = max(rivals, key=lambda n: n.block.view)
        early, late = (rival, node) if rival.block.view < block.view else (node, rival)
        kind = "amnesia" if _shows_amnesia(early, late.block) else "partition"
        return Forked(kind, parent.block.id, (early.block.id, late.block.id))

    # Fork choice and finality

    def fork_choice(self) -> BlockId:
        """Return the best certified descendant of the final block, or else the final block.

        The order of preference is the latest epoch, the fork rule's score of the branch since
        the final block, and the lowest id. The epoch comes first because the blocks that follow the
        previous epoch's last one are discarded. Only descendants of the final block are considered,
        so no length or weight can override finality.
        """
        return self._best_tip(self._chain[-1], self._chain[-1]).block.id

    def advance(self, block_id: BlockId) -> VerifiedBlock | None:
        """Finalize and return the block if it is the only child of the final block.

        This is a fast path for the most common case. In any other case it does nothing and returns
        None, and the caller uses `finalize`.
        """
        node = self._nodes.get(block_id)
        if node is None or node.parent is None or node.parent.block is not self.final:
            return None
        if len(node.parent.children) != 1 or self._unreported:
            return None
        node.state = _FINAL
        node.marked = True
        chain = self._chain
        block = node.block
        chain.append(node)
        self.final = block
        if len(chain) > self._keep + 1:
            self._prune_old_blocks()
        return block

    def finalize(self, block_id: BlockId) -> Finalized:
        """Make a block and its ancestors final. Nothing happens if it is final already.

        Raises ValueError if the block is unknown.
        """
        node = self._require_node(block_id)
        if node.state == _FINAL:
            return Finalized((), (), (), None)
        tip = self._chain[-1]
        if node.state == _DEAD:
            # The block is on an abandoned branch. Report the conflict and leave the final chain as
            # it is: the caller decides whether to halt or reconcile.
            base = self._common_ancestor(tip, node)
            assert base is not None, "a dead block's branch is pruned with its fork point"
            fork = Forked("finality", base.block.id, (tip.block.id, block_id))
            return Finalized((), (), (), fork)
        path = self._path_between(tip, node)
        above = tip
        for step in path:
            self._finalize_child(above, step)
            above = step
        dead = self._unreported
        self._unreported = []
        orphaned = tuple(n.block for n in dead if not n.tail)
        tail = tuple(n.block for n in dead if n.tail)
        self._prune_old_blocks()
        return Finalized(tuple(n.block for n in path), orphaned, tail, None)

    def advantage(self, conflicting: BlockId) -> int:
        """Return how much more vote weight the winner of `reconcile` has than the loser.

        The result is negative if the fork rule prefers the lighter branch.
        """
        tip = self._chain[-1]
        other = self._require_node(conflicting)
        base = self._common_ancestor(tip, other)
        assert base is not None, "a dead block's branch is pruned with its fork point"
        ours = self._best_tip(tip, base)
        theirs = self._best_tip(other, base)
        lead = self._branch(ours, base).weight - self._branch(theirs, base).weight
        return -lead if self._outranks(theirs, ours, base) else lead

    def reconcile(self, conflicting: BlockId) -> Reconciliation:
        """Resolve a finality fork by the rule of `fork_choice`, counting votes from the fork.

        This is the only operation that can undo finality, and it is used only with
        `on_safety_violation: reconcile`. Raises ValueError if the block is unknown or does not
        conflict with the final chain.
        """
        other = self._require_node(conflicting)
        if other.state != _DEAD:
            raise ValueError(f"block {conflicting.hex()[:8]} does not conflict with finality")
        tip = self._chain[-1]
        base = self._common_ancestor(tip, other)
        assert base is not None, "a dead block's branch is pruned with its fork point"
        ours = self._best_tip(tip, base)
        theirs = self._best_tip(other, base)
        kept = self._path_between(base, tip)
        lost = self._path_between(base, other)
        if not self._outranks(theirs, ours, base):
            # Our branch wins, so the final chain stays as it is.
            return _reconciliation(tip, 0, _subtree(lost[0]), kept, ())
        # The other branch wins. Undo our final blocks down to the fork and adopt its blocks.
        undone = _subtree(kept[0])
        for node in undone:
            node.state = _DEAD
        for node in _subtree(other):
            node.state = _LIVE
            node.tail = False
        while self._chain[-1] is not base:
            self._chain.pop()
        for step in lost:
            step.state = _FINAL
            step.marked = True
            step.tail = False
            self._chain.append(step)
        self.final = self._chain[-1].block
        self._unreported = [n for n in self._unreported if n.state == _DEAD]
        return _reconciliation(other, len(kept), undone, lost, tuple(n.block for n in lost))

    # Internals

    def _require_node(self, block_id: BlockId) -> TreeNode:
        """Return a block's tree node, or raise ValueError if the block is unknown."""
        node = self._nodes.get(block_id)
        if node is None:
            raise ValueError(f"block {block_id.hex()[:8]} is unknown")
        return node

    def _common_ancestor(self, one: TreeNode, other: TreeNode) -> TreeNode | None:
        """Return the lowest common ancestor, or None if the tree no longer holds one."""
        a: TreeNode | None = one
        b: TreeNode | None = other
        while a is not None and b is not None and a is not b:
            if a.block.height >= b.block.height:
                a = a.parent
            else:
                b = b.parent
        return a if a is b else None

    def _path_between(self, base: TreeNode, node: TreeNode) -> list[TreeNode]:
        """Return the nodes from just after `base` to `node` inclusive, oldest first."""
        path = []
        step: TreeNode | None = node
        while step is not None and step is not base:
            path.append(step)
            step = step.parent
        path.reverse()
        return path

    def _best_tip(self, start: TreeNode, base: TreeNode) -> TreeNode:
        """Return the best certified tip in the subtree of `start`, or else `start` itself."""
        best = start
        extended: set[BlockId] = set()
        for node in reversed(_subtree(start)):
            if node.block.id not in extended:
                if node.qc is None or node is start:
                    continue
                if best is start or self._outranks(node, best, base):
                    best = node
            extended.add(node.block.parent)
        return best

    def _outranks(self, one: TreeNode, other: TreeNode, base: TreeNode) -> bool:
        """Return whether `fork_choice` prefers `one` to `other`, by their branches above `base`."""
        a, b = one.block, other.block
        if a.epoch != b.epoch:
            return a.epoch > b.epoch
        first = self._rule.score(self._branch(one, base))
        second = self._rule.score(self._branch(other, base))
        return bool(first > second or (first == second and a.id < b.id))

    def _branch(self, node: TreeNode, base: TreeNode) -> Branch:
        """Return the blocks after `base` up to `node`, with the total weight of their QCs."""
        path = self._path_between(base, node)
        weight = sum([self._weigh(step.qc) for step in path if step.qc is not None])
        return Branch(tuple([step.block for step in path]), weight)

    def _finalize_child(self, parent: TreeNode, node: TreeNode) -> None:
        """Make `node` final, and mark the subtrees of its siblings as dead."""
        node.state = _FINAL
        node.marked = True
        self._chain.append(node)
        self.final = node.block
        for rival in parent.children:
            if rival is node:
                continue
            closed = rival.block.epoch < node.block.epoch
            for dead in _subtree(rival):
                if dead.state == _LIVE:
                    dead.state = _DEAD
                    dead.tail = closed
                    self._unreported.append(dead)

    def _mark_abandoned(self, node: TreeNode, parent: TreeNode) -> None:
        """Mark a block as abandoned because it extends a branch that finality has passed."""
        node.state = _DEAD
        successor = next((c for c in parent.children if c.state == _FINAL), None)
        if successor is None:
            node.tail = parent.tail
        else:
            node.tail = node.block.epoch < successor.block.epoch
        self._unreported.append(node)

    def _prune_old_blocks(self) -> None:
        """Remove the final blocks beyond the retention limit, with their dead branches."""
        while len(self._chain) > self._keep + 1:
            oldest = self._chain.popleft()
            for child in oldest.children:
                if child is not self._chain[0]:
                    for node in _subtree(child):
                        self._remove_node(node)
            self._remove_node(oldest)

    def _remove_node(self, node: TreeNode) -> None:
        """Remove a node from the indexes, and detach its children."""
        for child in node.children:
            child.parent = None
        node.children = ()
        block = node.block
        del self._nodes[block.id]
        place = block.place
        if self._by_place.get(place) is node:
            del self._by_place[place]
            if self._twins:
                self._twins.pop(place, None)


def _subtree(node: TreeNode) -> list[TreeNode]:
    """Return `node` and its descendants, with every parent before its children."""
    found = [node]
    for each in found:
        found.extend(each.children)
    return found


def _shows_amnesia(early: TreeNode, late: VerifiedBlock) -> bool:
    """Return whether the later of two sibling blocks contradicts votes for the earlier one."""
    if vote_rule(late) is not None or late.tc is None:
        return True
    for node in _subtree(early):
        known = node.block.justify.view
        if node.qc is None or node.block.view > late.tc.view or known <= late.justify.view:
            continue
        for timeout in late.tc.timeouts:
            if timeout.high_qc_view < known and node.qc.signers >> timeout.signer & 1:
                return True
    return False


def _reconciliation(
    winner: TreeNode,
    depth: int,
    lost: list[TreeNode],
    held: list[TreeNode],
    adopted: tuple[VerifiedBlock, ...],
) -> Reconciliation:
    """Build the result of a reconciliation, with the batches of `lost` that `held` lacks."""
    last: dict[int, int] = {}
    for node in held:
        for ref in node.block.payload:
            last[ref.gateway] = max(ref.last, last.get(ref.gateway, -1))
    returned: dict[PayloadRef, None] = {}
    for node in lost:
        for ref in node.block.payload:
            if ref.last > last.get(ref.gateway, -1):
                returned[ref] = None
    orphaned = tuple(node.block for node in lost)
    return Reconciliation(winner.block.id, depth, orphaned, adopted, tuple(returned))
