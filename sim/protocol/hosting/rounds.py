"""The block store of a validator that runs `DagRules`: a DAG of signed blocks in rounds.

A block passes through three states. It is *loose* while a parent is missing. It is *held* once its
parents are delivered and it is well formed. It is *delivered* once its certificate has arrived, or,
in an uncertified DAG, its transactions. The commit rules see only delivered blocks.

Garbage collection follows the commits. The *floor* lies `depth` rounds below the last committed
leader. A block at or below the floor is never committed, so it needs no ancestors and no
certificate. Every validator has the same floor after the same commit, so all order the same blocks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import filterfalse
from typing import Any, Final, TypeAlias

from sim.protocol.hosting.blocks import BlockStore, HeldBlock, StoreState, commit_order
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.messages import Message
from sim.protocol.multi_signature import members
from sim.protocol.types import Block, BlockId, ValidatorId
from sim.protocol.unchecked import Unchecked
from sim.protocol.words import Again, Certificate, Phase, Word

Choice: TypeAlias = Callable[[Block, Any], Any]

_LINKS_KEPT: Final = 32
"""Number of rounds for which the validators of a run share their `Ancestry`."""


class Ancestry:
    """A DAG block's parent links and whether they are valid, computed once for all validators."""

    __slots__ = ("derived", "first", "named", "previous", "rest", "voted", "well_formed")

    def __init__(self, block: Block, parents: list[Block], depth: int, voters: Electorate) -> None:
        view = block.view
        self.previous = [each for each in parents if each.view == view - 1]
        """The parents in the previous round. Older parents are weak links."""
        self.first: dict[ValidatorId, BlockId] = {}
        """For each proposer, its first block in `previous`. This block votes for that one."""
        self.voted: list[Block] = []
        """The blocks of `first`."""
        self.rest: list[BlockId] = []
        """The other parents, which are usually few."""
        for block_id, each in zip(block.parents, parents, strict=True):
            if each.view == view - 1 and each.proposer not in self.first:
                self.first[each.proposer] = each.id
                self.voted.append(each)
            else:
                self.rest.append(block_id)
        self.named: dict[int, int] = {}
        """For each round, a bitmap of the proposers of the parents in it."""
        for each in parents:
            self.named[each.view] = self.named.get(each.view, 0) | 1 << each.proposer
        self.well_formed = (
            all(view - depth <= each.view < view for each in parents)
            and (view == 1 or voters.weight(self.first) >= voters.quorum)
            and _has_own_transactions(block)
        )
        self.derived: dict[Any, Any] = {}
        """A cache for the rules. Its values must depend only on the block and its ancestors."""

    def has_parent(self, block: Block) -> bool:
        return self.first.get(block.proposer) == block.id or block.id in self.rest


class _Count:
    """The choices of the earliest blocks of a round, and the weight of the proposers of each."""

    __slots__ = ("choices", "weights")

    def __init__(self) -> None:
        self.choices: list[Any] = []
        self.weights: dict[Any, int] = {}

    def copy(self) -> _Count:
        own = _Count()
        own.choices = self.choices.copy()
        own.weights = self.weights.copy()
        return own


class Round:
    """The delivered blocks of one round."""

    __slots__ = ("blocks", "certificates", "counts", "first", "row", "unnamed", "weight", "words")

    def __init__(self, validators: int) -> None:
        self.blocks: list[Block] = []
        """All blocks in order of delivery, with each version of an equivocating proposer's."""
        self.first: dict[ValidatorId, Block] = {}
        """The first block of each proposer."""
        self.row: list[Block | None] = [None] * validators
        """The same as a list, since each block of the next round looks up nearly all of them."""
        self.weight = 0
        """The weight of the proposers."""
        self.unnamed = 0
        """A bitmap of the proposers of which no delivered block has a parent in this round."""
        self.words: list[Word] = []
        """The signed blocks that peers may fetch, including those that fell below the floor."""
        self.certificates: dict[BlockId, Certificate] = {}
        self.counts: dict[tuple[str, Any], _Count] = {}

    def copy(self) -> Round:
        own = Round(0)
        own.blocks = self.blocks.copy()
        own.first = self.first.copy()
        own.row = self.row.copy()
        own.weight = self.weight
        own.unnamed = self.unnamed
        own.words = self.words.copy()
        own.certificates = self.certificates.copy()
        own.counts = {key: count.copy() for key, count in self.counts.items()}
        return own


_EMPTY: Final = Round(0)


class RoundStore(BlockStore):
    """One validator's DAG. With `certified_by`, a block needs a certificate of that phase."""

    def __init__(
        self,
        me: ValidatorId,
        electorate: Electorate,
        kept: int,
        depth: int,
        certified_by: Phase | None,
    ) -> None:
        genesis = electorate.genesis
        super().__init__(genesis, electorate.size, kept, chained=False)
        self.depth = depth
        self.top = 0
        """The highest round in which a quorum of blocks has been delivered."""
        self.changed = 0
        """The lowest round that has gained a block since the rules last reset this to 0."""
        self.arrived: list[Block] = []
        """The blocks that have become held. The rules remove those that they have dealt with."""
        self.waiting: dict[BlockId, list[Block]] = {}
        """The loose blocks, by each parent that they wait for."""
        self._me = me
        self._electorate = electorate
        self._certified_by = certified_by
        self._floor = self._pruned = -depth
        self._rounds: dict[int, Round] = {}
        self._usable = {genesis.id: genesis}
        """The blocks that others may build on: those delivered, and those below the floor."""
        self._proposals: dict[BlockId, Word] = {}
        """The signed form of each block that is not usable yet."""
        self._lacking: dict[BlockId, int] = {}
        """For each loose block, the number of parents that it waits for."""

    def become(self, other: BlockStore) -> None:
        assert isinstance(other, RoundStore)
        super().become(other)
        self.top = other.top
        self.changed = other.changed
        self.arrived = other.arrived.copy()
        self.waiting = {parent: children.copy() for parent, children in other.waiting.items()}
        self._floor = other._floor
        self._pruned = other._pruned
        self._rounds = {view: each.copy() for view, each in other._rounds.items()}
        self._usable = other._usable.copy()
        self._proposals = other._proposals.copy()
        self._lacking = other._lacking.copy()

    # Queries by rules

    def round(self, view: Unchecked[int]) -> Round:
        """Return the delivered blocks of a round."""
        return self._rounds.get(view, _EMPTY)

    def links(self, block: Block) -> Ancestry:
        """Return the cached parent links of a held block above the last committed leader."""
        shared = self._electorate.links
        known: Ancestry | None = shared.get(block.id)
        if known is None:
            if len(shared) >= _LINKS_KEPT * self._electorate.size:
                shared.clear()
            # A parent that was pruned while its child waited is too old, like the genesis block.
            parents = [self._usable.get(each, self._genesis) for each in block.parents]
            known = shared[block.id] = Ancestry(block, parents, self.depth, self._electorate)
        return known

    def votes(
        self, view: Unchecked[int], proposer: Unchecked[ValidatorId]
    ) -> dict[BlockId | None, int]:
        """Return the weight in the next round that votes for each of a proposer's blocks.

        The key None has the weight of the blocks that vote for none of them.
        """
        return self.tally(view + 1, self.vote, proposer)

    def vote(self, block: Block, proposer: Unchecked[ValidatorId]) -> BlockId | None:
        """Return the block of a proposer in the previous round for which a block votes, if any."""
        return self.links(block).first.get(proposer)

    def tally(self, view: Unchecked[int], choice: Choice, about: Any) -> dict[Any, int]:
        """Return the weight of a round's proposers for each result of `choice(block, about)`.

        The function is called once per block, so it must depend only on the block's ancestors.
        """
        own = self._rounds.get(view)
        if own is None:
            return {}
        key = (choice.__name__, about)
        count = own.counts.get(key)
        if count is None:
            count = own.counts[key] = _Count()
        choices = count.choices
        while len(choices) < len(own.blocks):
            block = own.blocks[len(choices)]
            who = block.proposer
            chosen = choice(block, about)
            # A proposer with several blocks counts once for each different choice.
            if own.row[who] is block or not any(
                own.blocks[at].proposer == who and each == chosen for at, each in enumerate(choices)
            ):
                count.weights[chosen] = count.weights.get(chosen, 0) + self._electorate.weights[who]
            choices.append(chosen)
        return count.weights

    def ancestors(self, block: Unchecked[Block], view: Unchecked[int]) -> list[Block]:
        """Return the blocks of an earlier round that a block reaches without weak links."""
        level = [block]
        for _ in range(int(block.view - view)):
            below = {each.id: each for above in level for each in self.links(above).previous}
            level = list(below.values())
        return level

    def tips(self, view: int) -> list[Block]:
        """Return the blocks that a block of this round can reach only through weak links."""
        found: list[Block] = []
        for below in range(max(1, view - self.depth), view - 1):
            own = self.round(below)
            if own.unnamed:
                found += [own.first[who] for who in members(own.unnamed)]
        return [each for each in found if each.id in self._open]

    def is_open(self, block: Block) -> bool:
        """Return whether a held block is neither final nor below the floor."""
        return block.id in self._open

    def is_final(self, block: Block) -> bool:
        held = self.held.get(block.id)
        return held is not None and held.final

    def missing(self, turn: int) -> list[BlockId]:
        """Return ancestors to fetch: the nearest ones below each proposer's latest loose block.

        An attacker's blocks with invented parents thus cannot displace what other blocks need.
        `turn` chooses among the paths through loose blocks.
        """
        found: list[BlockId] = []
        latest = {each.proposer: each for each in sorted(self.loose.values(), key=commit_order)}
        for block in latest.values():
            step = block
            while True:
                lacking = [each for each in step.parents if each not in self._usable]
                absent = [each for each in lacking if not self._has_arrived(each)]
                loose = [self.loose[each] for each in lacking if each in self.loose]
                if absent or not loose:
                    break
                step = loose[turn % len(loose)]
            found += absent[: 2 * self._electorate.size]
        return list(dict.fromkeys(found))

    def _has_arrived(self, block_id: BlockId) -> bool:
        signed = self._proposals.get(block_id)
        if signed is None:
            return False
        return self._certified_by is None or block_id in self.round(signed.view).certificates

    # Incoming blocks

    def add(self, blocks: tuple[Block, ...], now_ns: int) -> None:
        """Ignore blocks without signatures. Whoever names them as parents may have forged them."""

    def offer(self, signed: Word, first: bool, now_ns: int) -> bool:
        """Store a signed block if it is its proposer's first in its round, or a missing parent."""
        block: Block = signed.value
        if not (first or block.id in self.waiting):
            return False
        if block.id in self._usable or block.id in self._proposals:
            return False
        if block.height != block.view or block.view <= max(0, self._pruned):
            return False
        self._proposals[block.id] = signed
        if block.view <= self._floor or (self._has_parents(block) and self._hold(block, now_ns)):
            self._release(block, now_ns)
        return True

    def certify(self, certificate: Certificate, now_ns: int) -> bool:
        """Store the certificate of a block, and deliver the block if it is held."""
        if certificate.phase is not self._certified_by or certificate.view <= self._pruned:
            return False
        known = self._ensure_round(certificate.view).certificates
        if certificate.value in known:
            return False
        known[certificate.value] = certificate
        if certificate.value in self._open:
            self.deliver(self._open[certificate.value], now_ns)
        return True

    def deliver(self, block: Block, now_ns: int) -> None:
        """Add a stored block to the DAG of the commit rules, and unblock its waiting children."""
        if block.id in self._proposals:
            self._release(block, now_ns)

    def _ensure_round(self, view: int) -> Round:
        known = self._rounds.get(view)
        if known is None:
            known = self._rounds[view] = Round(self._electorate.size)
        return known

    def _has_parents(self, block: Block) -> bool:
        """Return whether all parents of a new block are usable. If not, let it wait for them."""
        lacking = list(filterfalse(self._usable.__contains__, self._parents_in_doubt(block)))
        if lacking:
            self.loose[block.id] = block
            self._lacking[block.id] = len(lacking)
            for each in lacking:
                self.waiting.setdefault(each, []).append(block)
        return not lacking

    def _parents_in_doubt(self, block: Block) -> Iterable[BlockId]:
        """Return a new block's parents, less some that are known to be delivered.

        Looking up every id takes an eighth of a run with 100 validators. Once any validator has
        resolved the parents, a comparison of pointers settles most of them.
        """
        links: Ancestry | None = self._electorate.links.get(block.id)
        previous = self._rounds.get(block.view - 1)
        if links is None or previous is None:
            return block.parents
        row = previous.row
        return links.rest + [each.id for each in links.voted if row[each.proposer] is not each]

    def _hold(self, block: Block, now_ns: int) -> bool:
        """Hold a well-formed block with usable parents. Return whether it has a certificate."""
        self._lacking.pop(block.id, None)
        if not self.links(block).well_formed:
            # It is kept, because validators with a higher floor accept its children.
            self.loose[block.id] = block
            return False
        self.loose.pop(block.id, None)
        self.held[block.id] = HeldBlock(block, self._next_tx(block), now_ns)
        self._open[block.id] = block
        self.arrived.append(block)
        return block.id in self.round(block.view).certificates

    def _next_tx(self, block: Block) -> tuple[int, ...]:
        """Return each gateway's next transaction after a block. Only its proposer needs that."""
        parent = self.held.get(block.parent) if block.proposer == self._me else None
        next_tx = self.tip.final_tx if parent is None else parent.next_tx
        if block.proposer != self._me or not block.payload:
            return next_tx
        return (*next_tx[: self._me], block.payload[-1].last + 1, *next_tx[self._me + 1 :])

    def _release(self, first: Block, now_ns: int) -> None:
        """Make a block usable, and then each certified block that has waited only for it."""
        released = [first]
        for block in released:
            self._usable[block.id] = block
            self._ensure_round(block.view).words.append(self._proposals.pop(block.id))
            if block.view > self._floor:
                self._add_to_round(block)
                for view, proposers in self.links(block).named.items():
                    self._ensure_round(view).unnamed &= ~proposers
            for child in self.waiting.pop(block.id, ()):
                self._lacking[child.id] -= 1
                if not self._lacking[child.id] and self._hold(child, now_ns):
                    released.append(child)

    def _add_to_round(self, block: Block) -> None:
        own = self._ensure_round(block.view)
        own.blocks.append(block)
        if not 0 < self.changed < block.view:
            self.changed = block.view
        if block.proposer not in own.first:
            own.first[block.proposer] = own.row[block.proposer] = block
            own.unnamed |= 1 << block.proposer
            own.weight += self._electorate.weights[block.proposer]
            if own.weight >= self._electorate.quorum and block.view > self.top:
                self.top = block.view

    # Commits and garbage collection

    def finalize(self, top: HeldBlock) -> list[Block] | None:
        """Finalize a leader's block and its ancestors above the floor, and return them in order."""
        held = self.held
        path = sorted(self._open_history(top.block), key=commit_order)
        after = list(self.tip.final_tx)
        for block in path:
            if block.payload:
                after[block.proposer] = max(after[block.proposer], block.payload[-1].last + 1)
        top.final_tx = tuple(after)
        for block in path:
            del self._open[block.id]
            done = held[block.id]
            done.final = True
            done.next_tx = top.final_tx
        self.final += path
        self.commits += len(path)
        self.tip = top
        if top.block.view - self.depth > self._floor:
            self._raise_floor(top.block.view - self.depth, top.seen_ns)
        return path

    def _open_history(self, top: Block) -> list[Block]:
        """Return an open block and the open blocks that it reaches through open ones.

        Each candidate looks for a child, which takes a few steps. Following all parent links
        instead would take a step for each pair of validators.
        """
        rounds: dict[int, list[Block]] = {}
        for block in self._open.values():
            if block.view < top.view:
                rounds.setdefault(block.view, []).append(block)
        found = [top]
        children = [self.links(top)]
        for view in sorted(rounds, reverse=True):
            level = [each for each in rounds[view] if any(c.has_parent(each) for c in children)]
            found += level
            # The nearest round goes first, because it has most of the children.
            children = [self.links(each) for each in level] + children
        return found

    def _raise_floor(self, floor: int, now_ns: int) -> None:
        """Garbage-collect the blocks up to round `floor`, and unblock their waiting children."""
        self._floor = floor
        for each in [block.id for block in self._open.values() if block.view <= floor]:
            del self._open[each], self.held[each]
        given_up: list[Block] = [p.value for p in self._proposals.values() if p.view <= floor]
        for block in given_up:
            self.loose.pop(block.id, None)
        if given_up:
            self._drop_idle_waits()
        for block in given_up:
            self._release(block, now_ns)

    def _drop_idle_waits(self) -> None:
        """Stop waiting for the parents of blocks that are no longer loose."""
        self._lacking = {each: count for each, count in self._lacking.items() if each in self.loose}
        for parent, children in list(self.waiting.items()):
            children[:] = [each for each in children if each.id in self.loose]
            if not children:
                del self.waiting[parent]

    def forget(self, needed: list[BlockId]) -> None:
        """Drop old rounds, and loose blocks that are not `needed` or an ancestor of one."""
        self._drop_old_final()
        # A peer that can still catch up may need parents of blocks just above its own floor.
        self._prune_rounds_up_to(self.tip.block.view - self.kept - 2 * self.depth)
        if self.loose:
            reached = self._within_quota(self._uncommitted([i for i in needed if i in self.loose]))
            for each in [each for each in self.loose if each not in reached]:
                del self.loose[each], self._proposals[each]
            self._drop_idle_waits()

    def _prune_rounds_up_to(self, view: int) -> None:
        if view > self._pruned:
            self._pruned = view
            for old in [self._rounds.pop(each) for each in list(self._rounds) if each <= view]:
                for block in [*old.blocks, *[signed.value for signed in old.words]]:
                    self._usable.pop(block.id, None)

    def skip_to(self, state: StoreState, now_ns: int) -> None:
        """Continue from the final blocks of a snapshot, and keep the blocks received since."""
        messages = [signed for each in self._rounds.values() for signed in each.words]
        messages += self._proposals.values()
        certificates = [c for each in self._rounds.values() for c in each.certificates.values()]
        self.loose = {}
        self.waiting = {}
        self.arrived = []
        self._rounds = {}
        self._proposals = {}
        self._lacking = {}
        super().skip_to(state, now_ns)
        self._floor = self.tip.block.view - self.depth
        self._pruned = self._floor - self.depth
        self._usable = {each: held.block for each, held in self.held.items()}
        self.top = 0
        for block in self.final:
            self._add_to_round(block)
        for certificate in certificates:
            self.certify(certificate, now_ns)
        for signed in messages:
            self.offer(signed, True, now_ns)

    # Serving peers

    def gaps(self, block_id: BlockId) -> list[BlockId]:
        """Return nothing, because `DagRules` decide when to fetch a block and from whom."""
        return []

    def reply(self, block_id: BlockId, above: int, most: int) -> Message | None:
        """Return a signed block, its proposer's earlier ones above a round, and their certificates.

        Replies for different proposers therefore do not overlap. Children come first, so that the
        receiver knows by then that it needs their parents.
        """
        parts: list[Any] = []
        block = self._usable.get(block_id)
        for _ in range(most):
            if block is None:
                break
            own = self.round(block.view)
            parts += _proposals_of(own.words, block.id)
            if block.id in own.certificates:
                parts.append(own.certificates[block.id])
            parent = self._usable.get(block.parent)
            continues = parent is not None and parent.proposer == block.proposer
            block = parent if parent is not None and continues and parent.view > above else None
        return Again(tuple(parts)) if parts else None


def _proposals_of(messages: Iterable[Word], block_id: BlockId) -> list[Word]:
    """Return the signed form of a block. There is none for the blocks of a snapshot."""
    return [signed for signed in messages if signed.value.id == block_id]


def _has_own_transactions(block: Block) -> bool:
    """Return whether a block holds only its proposer's transactions, in ascending order."""
    after = 0
    for ref in block.payload:
        if ref.gateway != block.proposer or not after <= ref.first <= ref.last:
            return False
        after = ref.last + 1
    return True
