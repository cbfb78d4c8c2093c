"""Random walks for protocols written as `DagRules`, one round of the DAG at a time.

The walk chooses which blocks of a round each validator receives before it proposes, and so the
parents of its next block. The liar chooses its parents freely, and may propose twice.
"""

from __future__ import annotations

from collections.abc import Iterator

from sim.engine.validators.lockstep import Envelope
from sim.protocol.types import Block, BlockId
from sim.protocol.words import Certificate, Word
from sim.search.explore.clockless.signed import SignedStatement
from sim.search.explore.clockless.states import RESTART, TIMER, Move, Posted
from sim.search.explore.clockless.walk import Taken, Walk, WalkStage
from sim.search.explore.rounds.forging import new_block, vote_with
from sim.search.explore.rounds.schedule import BUNDLES
from sim.world.crypto.signing import MARK

# These numbers decide which walks are tried, and not how one is judged. Where a tuple lists
# several, one is drawn, so a repeated value is more likely.
_ROUNDS = (4, 6, 9)
"""The number of rounds by which one walk extends the DAG."""
_LAST_ROUND = 14
_AGREEMENT = (0.35, 0.55, 0.75)
"""The probability that a validator leaves out the blocks that are shunned in a round."""
_EQUIVOCATION = (0, 0.3, 0.8)
"""The probability that the liar has two blocks in a round."""
_SLEEP = (0, 0, 0.1, 0.3)
"""The probability that a validator that a quorum can spare is cut off for a few rounds."""
_WITNESSES = (0.1, 0.3, 0.6)
"""The probability that one validator sees all blocks of a round, and nobody sees its own."""
_RESTARTS = (0, 0.05, 0.2)


class DagWalk(Walk):
    """Keeps the support for some blocks low, so that validators come to differ on them."""

    manners = ((BUNDLES, None),)

    def stages(self) -> Iterator[tuple[WalkStage, int]]:
        rng = self.rng
        self._rules = self.network.rules
        self._equivocation = rng.choice(_EQUIVOCATION)
        self._sleep = rng.choice(_SLEEP)
        self._restarts = rng.choice(_RESTARTS) if self.network.forgets else 0
        self._shunned: list[int] = []
        """The proposers whose blocks of this round are to get little support."""
        self._about: dict[BlockId | None, list[Posted]] = {}
        """The honest messages by the block that they propose, vote for or certify."""
        self._indexed = 0
        first = max(each.node.core.view for each in self.states.values())
        self._witnesses = rng.choice(_WITNESSES)
        self._agreement = rng.choice(_AGREEMENT)
        self._witness: int | None = None
        self._mutes = self.flip(0.8)
        self._muted: list[int] = []
        """The validators that nobody hears."""
        if self.liar is not None and first == 1:
            self._forge_blocks(self.liar, first)
        for view in range(first, min(_LAST_ROUND, first + rng.choice(_ROUNDS))):
            self._mute()
            if self._rules.certified_by is not None:
                self._certify(view)
            self._leave(view)
            if self.broke or all(each.node.core.view <= view for each in self.states.values()):
                return
            is_hidden = self._is_hidden()
            decided = self.signed.blocks[self.chain[-1]].view if self.chain else 0
            undecided = min(8, view - decided)
            if is_hidden or self.flip(0.3):
                tension = 5 * is_hidden + undecided / 2 - view / 2
                yield WalkStage(tension, (is_hidden, undecided, view)), rng.getrandbits(40)

    def _mute(self) -> None:
        """Cut off those who alone have committed a block, or now and then any validator."""
        if self._mutes and self._is_hidden():
            self._muted = self._informed()
        elif self._witness is not None and self.flip(0.4):
            self._muted = [self._witness]
        elif not self._muted or self.flip(0.35):
            drawn = [self.rng.choice(self._shunned or self.honest)]
            self._muted = drawn if self.flip(self._sleep) and self._can_spare(drawn) else []
        self._witness = None

    def _informed(self) -> list[int]:
        return [me for me, state in self.states.items() if state.node.chain == self.chain]

    def _is_hidden(self) -> bool:
        return self._can_spare(self._informed())

    def _can_spare(self, some: list[int]) -> bool:
        rest = [me for me in range(self.network.size) if me not in some]
        return bool(self._rules.weight(rest) >= self._rules.quorum)

    def _blocks(self, view: int, *, are_usable: bool = True) -> list[Block]:
        """Return the blocks of a round, by default only those that can become parents."""
        blocks = [each for each in self.signed.blocks.values() if each.view == view]
        blocks = [each for each in blocks if not view or each.proposer not in self._muted]
        if not (view and are_usable) or self._rules.certified_by is None:
            return blocks
        certified = {each.value for each in self.signed.certified}
        return [each for each in blocks if each.id in certified]

    def _forge_blocks(self, liar: int, view: int) -> bool:
        """Make up the liar's blocks of a round, and return whether one builds on a shunned one."""
        is_exposed = False
        known = [b for b in self._blocks(view - 1) if b.id in self.signed.known_blocks]
        stances = [True, False] if self.flip(self._equivocation) else [self._shuns()]
        for shuns in stances if known else ():
            parents = self._choose(liar, known, shuns=shuns)
            if self.flip(self._equivocation / 2):
                parents += [each for each in known if each.proposer == liar and each not in parents]
            block = new_block(tuple(parents), view, 0, liar, 0)
            if block.id in self.signed.blocks:
                block = new_block(tuple(parents), view, 0, liar, 1)
            made = Taken(liar, Move(blocks=(block,)), [], ())
            self.trail.append(made)
            self.signed.note(made.move, [])
            is_exposed |= any(each.proposer in self._shunned for each in parents)
        return is_exposed

    def _shuns(self) -> bool:
        return self.flip(self._agreement)

    def _choose(self, me: int, blocks: list[Block], *, shuns: bool) -> list[Block]:
        """Draw the blocks of a round on which a validator builds: mostly a bare quorum."""
        order = self.rng.sample(blocks, len(blocks))
        if shuns or self.flip(0.7):
            order.sort(key=lambda each: (each.proposer in self._shunned) == shuns)
        if me != self.liar:
            order.sort(key=lambda each: each.proposer != me)
        takes_all = self.flip(0.12)
        chosen: dict[int, Block] = {}
        for block in order:
            if takes_all or self._rules.weight(chosen) < self._rules.quorum:
                chosen.setdefault(block.proposer, block)
        return list(chosen.values())

    def _certify(self, view: int) -> None:
        """Show each block of a round to enough voters, and give its proposer their votes."""
        blocks = self._blocks(view, are_usable=False)
        shown: dict[int, list[Block]] = {me: [] for me in self.honest}
        place = self._rules.certified_by, view, 0
        order = self._heard_validators()
        for block in blocks:
            voters = [] if block.proposer == self.liar else [block.proposer]
            for me in order:
                if me not in voters and not self.signed.is_quorum(place, voters):
                    voters.append(me)
                    shown[me].append(block)
            if block.proposer == self.liar:
                order.reverse()
        for me, own in shown.items():
            ancestors = self._history(me, [parent for each in own for parent in each.parents])
            proposals = [each for block in own for each in self._proposal(me, block)]
            self._deliver(me, ancestors + proposals)
            if self.flip(self._restarts):
                self._play(me, RESTART)
                self._deliver(me, [e for b in blocks[::-1] for e in self._proposal(me, b)])
        for block in blocks:
            if block.proposer != self.liar:
                self._deliver(block.proposer, self._support(block.proposer, block))

    def _leave(self, view: int) -> None:
        """Give each validator some blocks of a round, and fire its timers until it proposes."""
        rng = self.rng
        blocks = self._blocks(view)
        leaders = self.states[self.honest[0]].node.core.rules.leaders_of(view)
        if not self._shunned or self.flip(0.5 if leaders else 0.2):
            self._shunned = [rng.choice(leaders or range(self.network.size))]
        awake = self._heard_validators()
        exposed = []
        witness = rng.choice([me for me in awake if me in self._shunned] or awake)
        if self.flip(self._witnesses) and self._can_spare([witness, *self._muted]):
            # One validator sees the whole round, and the others do without its block.
            self._deliver(witness, self._history(witness, [each.id for each in blocks]))
            blocks = [each for each in blocks if each.proposer != witness]
            self._witness = witness
        for me in self._muted:
            if me != self.liar and not self._is_hidden():
                self._deliver(me, self._history(me, [each.id for each in blocks]))
        for me in awake:
            if self.flip(self._restarts):
                self._play(me, RESTART)
            chosen = self._choose(me, blocks, shuns=self._shuns())
            exposed += [me] * any(each.proposer in self._shunned for each in chosen)
            self._deliver(me, self._history(me, [each.id for each in chosen]))
            if self.states[me].node.core.view <= view:
                self._play(me, TIMER)
            if self.flip(0.08):
                self._deliver(me, self._history(me, [each.id for each in blocks]))
        for me in awake:
            is_stuck = self.states[me].node.core.view <= view
            if is_stuck or self.flip(0.5):
                self._deliver(me, self._other_messages(me))
            if is_stuck and self.states[me].node.core.view <= view:
                self._deliver(me, self._history(me, [each.id for each in blocks]))
                self._play(me, TIMER)
        if self.liar is not None:
            exposed += [self.liar] * self._forge_blocks(self.liar, view + 1)
        # Whoever has built on a shunned block now carries its support.
        self._shunned = exposed if len(exposed) < self.network.size - 1 else []

    def _heard_validators(self) -> list[int]:
        heard = [me for me in self.honest if me not in self._muted]
        return self.rng.sample(heard, len(heard))

    # The messages that carry blocks

    def _history(self, me: int, wanted: list[BlockId]) -> list[Envelope]:
        """Return the messages with which some blocks and their ancestors join a validator's DAG."""
        dag = self.states[me].node.core.blocks
        envelopes: list[Envelope] = []
        waiting = list(dict.fromkeys(wanted))
        for block_id in waiting:
            block = self.signed.blocks[block_id]
            if block.view and not any(each.id == block_id for each in dag.round(block.view).blocks):
                envelopes += self._proposal(me, block) + self._support(me, block)
                waiting += [each for each in block.parents if each not in waiting]
        return envelopes

    def _proposal(self, me: int, block: Block) -> list[Envelope]:
        """Return the signed form of a block, unless the validator has it."""
        if block.proposer != self.liar:
            return self.unread(me, [e for e in self._mail(block.id) if e.word.holds is Block])
        if block.id in self.states[me].node.core.blocks.held:
            return []
        word = self._rules.block_phase(block.view, 0, block, block.proposer, (), MARK)
        return [(block.proposer, word)]

    def _support(self, me: int, block: Block) -> list[Envelope]:
        """Return the votes and certificates for a block that a validator can get."""
        mail = [each for each in self._mail(block.id) if each.word.holds is not Block]
        envelopes = self.unread(me, mail)
        votes = [each for each in mail if type(each.word) is self._rules.certified_by]
        if self.liar is not None and votes:
            vote = votes[0].word
            certificate = self.signed.certificates.get(SignedStatement(type(vote), *vote[:3]))
            if certificate is not None:
                envelopes.append((self.liar, vote_with(certificate, self.liar)))
            elif votes[0].to == me:
                envelopes.append((self.liar, vote._replace(by=self.liar, proof=())))
        return envelopes

    def _other_messages(self, me: int) -> list[Envelope]:
        """Return the messages about no block, such as timeouts, and the liar's copies of them."""
        envelopes = self.unread(me, self._mail(None))
        if self.liar is None:
            return envelopes
        words = [each for _, each in envelopes if isinstance(each, Word)]
        copies = {(type(w), *w[:2]): w for w in words if self.signed.can_name(w.value)}.values()
        return envelopes + [(self.liar, w._replace(by=self.liar, proof=())) for w in copies]

    def _mail(self, block: BlockId | None) -> list[Posted]:
        """Return the honest messages about a block, or with None those about no block."""
        for taken in self.trail[self._indexed :]:
            for posted in taken.posted:
                named = posted.word.value
                if type(named) in (Block, Certificate):
                    named = named.id if type(named) is Block else named.value
                is_block = type(named) is bytes and named in self.signed.blocks
                self._about.setdefault(named if is_block else None, []).append(posted)
        self._indexed = len(self.trail)
        return self._about.get(block, [])

    def _deliver(self, me: int, envelopes: list[Envelope]) -> None:
        if not envelopes:
            return
        self._play(me, Move(tuple(envelopes)))
        # A validator keeps a second block of the liar only once another block waits for it.
        for _ in range(_LAST_ROUND):
            awaited = map(self.signed.blocks.get, self.states[me].node.core.blocks.waiting)
            own = [each for each in awaited if each and each.proposer == self.liar]
            loose = self.states[me].node.core.blocks.loose
            again = [e for b in own if b.id not in loose for e in self._proposal(me, b)]
            if not again:
                return
            self._play(me, Move(tuple(again)))

    def _play(self, me: int, move: Move) -> None:
        if not self.broke:
            self.draws += 8 * len(move.envelopes)
            self.take(me, move, self.transitions.apply(self.states[me], move))
