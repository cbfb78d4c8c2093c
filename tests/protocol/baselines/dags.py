"""Draw DAGs block by block, and show them to single validators in any order."""

from __future__ import annotations

from random import Random

from sim.protocol.baselines.narwhal import Certified, Vote
from sim.protocol.effects import Committed
from sim.protocol.events import MessageReceived, Started
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.replica import Replica
from sim.protocol.types import QC, Block
from sim.protocol.words import Certificate
from tests.protocol.harness import settings


class Drawing:
    """The blocks of `count` validators. `self[view, proposer]` is a proposer's first version."""

    def __init__(self, rules, count=4, **own):
        self.rules, self.count, self.own = rules, count, own
        self.electorate = Electorate([1] * count, 0, "round_robin")
        self.rounds = [[self.electorate.genesis]]

    def __getitem__(self, place):
        return next(each for each in self.rounds[place[0]] if each.proposer == place[1])

    @property
    def blocks(self):
        return [block for blocks in self.rounds[1:] for block in blocks]

    def block(self, view, proposer, parents):
        """Add a block. A second one of the same proposer and round differs from the first."""
        self.rounds += [[] for _ in range(view + 1 - len(self.rounds))]
        first, *others = (each.id for each in parents)
        salt = QC(len(self.rounds[view]), 0, first, 0)
        block = Block(0, view, view, proposer, first, salt, others=tuple(others))
        self.rounds[view].append(block)
        return block

    def round(self, without=None, *, absent=()):
        """Add a round. `without` maps a proposer to one whose last block it does not name."""
        view, below = len(self.rounds), self.rounds[-1]
        for who in range(self.count):
            if who not in absent:
                left_out = (without or {}).get(who)
                self.block(view, who, [each for each in below if each.proposer != left_out])
        return self

    def full(self, rounds):
        for _ in range(rounds):
            self.round()
        return self

    def reader(self, blocks=None):
        """Return a validator that has received the given blocks, by default all."""
        reader = Reader(Replica(0, settings(), self.electorate, self.rules, self.own))
        for block in self.blocks if blocks is None else blocks:
            reader.show(block)
        return reader

    def leader(self, view):
        return self.reader([]).core.rules.leaders_of(view)[0]


class Reader:
    """A validator whose own messages are lost, so that it holds only what it is shown."""

    def __init__(self, core):
        self.core, self.effects, self.leaders = core, [], []
        commit = core.rules.commit

        def noted(block_id):
            self.leaders.append(core.catch_up.block(block_id))
            return commit(block_id)

        core.rules.commit = noted
        self.take(Started())

    def take(self, event):
        self.effects += self.core.handle(event, 0)

    def show(self, block, *, certified=True):
        rules, by = self.core.rules, block.proposer
        self.take(MessageReceived(by, rules.block_phase(block.view, 0, block, by)))
        if certified and rules.certified_by:
            signers = (1 << self.core.electorate.size) - 1
            certificate = Certificate(Vote, block.view, by, block.id, signers)
            self.take(MessageReceived(by, Certified(block.view, 0, certificate, by)))

    @property
    def order(self):
        return [each.block for each in self.effects if isinstance(each, Committed)]


def random_dag(rules, rng: Random) -> Drawing:
    """Draw rounds with random quorums as parents, and with twins if the DAG is uncertified.

    Troubled rounds alternate with calm ones, in which all blocks name the same parents. From
    some round on, nobody names the blocks of validator 1.
    """
    count = rng.choice((4, 4, 4, 4, 4, 7))
    drawing = Drawing(rules, count, leaders=rng.choice((1, 2))).round()
    faults, leaders_of = (count - 1) // 3, drawing.reader([]).core.rules.leaders_of
    liars = [] if rules.certified_by else rng.sample(range(count), faults)
    ignored_from = rng.randrange(3, 10)
    for view in range(2, 13):
        named = [who for who in range(count) if who != 1 or view <= ignored_from]
        below = [each for each in drawing.rounds[view - 1] if each.proposer in named]
        troubled = view < 10 and rng.random() < (0.8 if view <= ignored_from else 0.2)
        slow = rng.choice(leaders_of(view - 1) or range(count))
        for who in [*range(count), *(each for each in liars if rng.random() < 0.5)]:
            parents = below[: len(named)]
            if troubled:
                proposers = rng.sample(named, len(named))
                if rng.random() < 0.4:
                    proposers.sort(key=lambda each: each == slow)
                chosen = proposers[: count - faults]
                parents = [rng.choice([b for b in below if b.proposer == each]) for each in chosen]
            if 3 < view < ignored_from and rng.random() < 0.2:
                parents.append(rng.choice(drawing.rounds[view - 2]))
            drawing.block(view, who, parents)
    return drawing


def disagreement(rules, seed: int) -> tuple[bool, int]:
    """Show a random DAG to validators in different orders. Return if they fork, and the commits."""
    rng = Random(seed)
    drawing = random_dag(rules, rng)
    orders, by_id = [], {each.id: each for each in drawing.blocks}
    for lag in (-2, 0, 20):
        late = sorted(
            drawing.blocks, key=lambda b: b.view + rng.expovariate(0.7) + lag * (b.proposer == 1)
        )
        reader = drawing.reader([])
        for block in late:
            reader.show(block)
            while wanted := reader.core.blocks.missing(0):
                for each in wanted:
                    reader.show(by_id[each])
        orders.append(reader.order)
    longest = max(orders, key=len)
    return any(each != longest[: len(each)] for each in orders), len(longest)
