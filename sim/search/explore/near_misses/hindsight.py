"""Find the blocks that the messages signed so far could already decide.

The protocol's own code gives the answer. An observer, which takes no part in the schedule, receives
the messages and the certificates that they allow. Whatever it commits, any validator might commit.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from sim.protocol.rules import AuthorError
from sim.protocol.types import BlockId
from sim.protocol.words import Again, Ballot, BlockWord, Certificate, Word
from sim.search.explore.near_misses.forgery import carriers_of
from sim.search.explore.near_misses.signed import SignedSoFar, Statement
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.watched import Chain, WatchedNode

_ANSWERS_KEPT = 50_000


class PossibleCommit(NamedTuple):
    """The blocks that a validator commits if it receives the right messages."""

    chain: Chain
    block: BlockId
    """The block that the commit rule chooses."""
    dag: frozenset[BlockId] | None = None
    """In a DAG, the blocks on which the rule chooses it."""

    def is_helped_by(self, subject: bytes | None, signed: SignedSoFar) -> bool:
        """Return whether a validator that is to commit may receive messages about a subject."""
        if self.dag is None:
            return not signed.conflict(subject, self.block)
        return subject in self.dag or subject not in signed.blocks


class ChainObserver:
    """Shows the evidence for one branch at a time to a new validator, and remembers the answers."""

    def __init__(self, network: SmallNetwork) -> None:
        self._network = network
        self._carriers = carriers_of(network.phases)
        self._answers: dict[object, Chain] = {}

    def commits(self, signed: SignedSoFar, changed: list[Statement]) -> Iterator[PossibleCommit]:
        """Yield what can be committed with the statements that have gained signers."""
        tips = [
            each.subject
            for each in changed
            if each.subject in signed.proposals and signed.is_quorum(each, signed.messages[each])
        ]
        for tip in dict.fromkeys(filter(None, tips)):
            about = [each for each in signed.messages if signed.extends(tip, each.subject)]
            question = (signed.liars, *((each, signed.weight(each)) for each in about))
            if question not in self._answers:
                if len(self._answers) >= _ANSWERS_KEPT:
                    self._answers.clear()
                self._answers[question] = self._observe(signed, tip, about)
            if chain := self._answers[question]:
                yield PossibleCommit(chain, chain[-1])

    def _observe(self, signed: SignedSoFar, tip: BlockId, about: list[Statement]) -> Chain:
        certificates = [signed.certificates[each] for each in about if each in signed.certificates]
        evidence: list[Word | Certificate] = [*certificates]
        for statement in about:
            if not (issubclass(statement.phase, Ballot) and statement in signed.certificates):
                evidence += signed.messages[statement].values()
        for liar in signed.liars:
            # Only a signer's first message in a view counts, so each certificate gets its own.
            for later, each in enumerate(reversed(certificates)):
                view = certificates[-1].view + later
                evidence += [phase(view, each.height, each, liar) for phase in self._carriers]
        observer = self._network.node((*signed.liars, 0)[0])
        sender = (observer.core.me + 1) % observer.size
        observer.core.blocks.add(tuple(signed.chain_of(tip)), 0)
        with suppress(AuthorError):
            observer.run_round(1, [(sender, Again(tuple(evidence)))])
        return observer.chain


class DagObserver:
    """A validator that receives each block of a DAG, and its certificate, once they can exist."""

    def __init__(self, node: WatchedNode) -> None:
        self._node = node
        # Its own blocks would support anchors, although nobody else could ever receive them.
        node.core.rules.propose = lambda *values, **named: False

    def commits(self, signed: SignedSoFar, changed: list[Statement]) -> Iterator[PossibleCommit]:
        """Yield the observer's order, if the statements that have gained signers extend it."""
        node = self._node
        before = len(node.chain)
        news: list[Word | Certificate] = []
        for statement in changed:
            if statement in signed.certificates:
                news.append(signed.certificates[statement])
            elif issubclass(statement.phase, BlockWord):
                news += signed.messages[statement].values()
        if news:
            number = 2 if node.timers else 1
            with suppress(AuthorError):
                node.run_round(number, [((node.core.me + 1) % node.size, Again(tuple(news)))])
        if len(node.chain) > before:
            yield PossibleCommit(node.chain, node.chain[-1], frozenset(signed.blocks))
