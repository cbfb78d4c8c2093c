"""Measure what attacks have done to their victims, and what they have cost the attackers.

The victims are the honest validators that some attack names under `victims`, `validators` or
`gateways`, and the agents that a `censor` attack names.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Any, cast

from sim.attacks.message_rules import MessageRules
from sim.attacks.omission import Censor
from sim.engine.attacks.waits import HonestWaits
from sim.engine.faults.resolve import ends
from sim.engine.recording.chain_rows import ChainRows, held
from sim.engine.resolved import ResolvedScenario
from sim.engine.transport.node import Chained
from sim.protocol.ledger import Ledger
from sim.protocol.types import Block, BlockId, EpochParameters, PayloadRef
from sim.protocol.units import PPM
from sim.record.metrics.summary import Metrics
from sim.settings.quantities import AtLeast
from sim.settings.selection import AnyEnd
from sim.world.payload import Payload

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


def weight_ppm(epoch: EpochParameters, validators: Iterable[int]) -> int:
    """Return the share of an epoch's voting weight that some validators hold."""
    return sum(epoch.weights.weights[who] for who in validators) * PPM // epoch.weights.total


def burned(ledger: Ledger, tip: BlockId, validators: Collection[int]) -> int:
    """Return the stake that some validators have lost on the chain that ends at `tip`."""

    def owned(block: BlockId) -> int:
        state = ledger.state(block)
        return sum(sum(held(state, who)) + state.books.stake.free[who] for who in validators)

    return owned(ledger.genesis_block.id) - owned(tip)


def _named_victims(resolved: ResolvedScenario) -> list[int]:
    attacks = {t.place: t.attack for each in resolved.validator_attacks.values() for t in each}
    found: set[int] = set()
    for attack in attacks.values():
        for key in ("victims", "validators", "gateways"):
            if isinstance(end := getattr(attack, key, None), AnyEnd):
                found.update(ends(end, resolved.census))
        if getattr(attack, "victims", ()) is None:
            found.update(range(len(resolved.nodes)))
    return sorted(found.difference(resolved.validator_attacks))


class Victims:
    """Follows the operations and transactions of the victims during one replicate."""

    def __init__(
        self,
        resolved: ResolvedScenario,
        chain: ChainRows,
        agent_model: AgentModel | None,
        payload: Payload,
    ) -> None:
        self._resolved = resolved
        self._chain = chain
        self._agent_model = agent_model
        self._validators = _named_victims(resolved)
        censors = [each for each in resolved.scenario.adversaries if isinstance(each, Censor)]
        self._agents = {who for each in censors if each.agents for who in each.agents.ids}
        self._committed = self._longest_ns = 0
        self.waits: HonestWaits | None = None
        """The waits of honest users. Only a run with the attack `message_rules` measures them."""
        if any(isinstance(each, MessageRules) for each in resolved.scenario.adversaries):
            attackers = resolved.validator_attacks
            self.waits = HonestWaits(
                attackers, chain, payload, agent_model, resolved.scenario.deadline_ns
            )
        if self._agents:
            # The agent model forgets who sent a transaction as soon as it learns of the commit.
            chain.first_commits.insert(0, self._count)

    def _sent_ns(self, refs: Iterable[PayloadRef]) -> list[int]:
        """Return when the victims sent their transactions in these uncommitted batches."""
        assert self._agent_model is not None
        found = (each for ref in refs for each in self._agent_model.transactions(ref))
        return [sent_ns for agent, sent_ns in found if agent in self._agents]

    def _count(self, block: Block, now_ns: int) -> None:
        for sent_ns in self._sent_ns(block.payload):
            self._committed += 1
            self._longest_ns = max(self._longest_ns, now_ns - sent_ns)

    def metrics(self, now_ns: int, operations: Iterable[dict[str, Any]]) -> Metrics:
        """Return the metrics about attackers and victims, given the rows of `operations`."""
        attackers = list(self._resolved.validator_attacks)
        victims = self._validators
        ledger = self._resolved.ledger
        tip = self._chain.tip
        epoch = self._chain.epochs()[-1]
        found: Metrics = {}
        for name, group in (("attacker", attackers), ("victim", victims)):
            if group:
                found[f"{name}_stake_slashed"] = burned(ledger, tip, group) if ledger else 0
        if victims:
            found["victim_weight_ppm"] = weight_ppm(epoch, victims)
        if attackers:
            found["attacker_weight_ppm"] = weight_ppm(epoch, self._controlled())
        if victims and ledger is not None:
            jailed_until = ledger.state(tip).books.stake.jailed_until
            found["victims_jailed"] = sum(jailed_until[who] > 0 for who in victims)
            chains = (cast("Chained", self._resolved.nodes[who].validator).chain for who in victims)
            lowest = min(chain.tree.final.height for chain in chains)
            found["victim_blocks_behind"] = self._chain.height - lowest
            found["victim_operation_wait_ns"] = self._operation_wait_ns(now_ns, operations)
        if self.waits is not None:
            found["mean_honest_wait_ns"] = self.waits.mean_ns(now_ns)
        if self._agents and self._agent_model is not None:
            waits_ns = [
                now_ns - sent_ns for sent_ns in self._sent_ns(self._agent_model.uncommitted())
            ]
            found["victim_transactions_committed"] = self._committed
            ended_ns = [self._longest_ns] if self._committed else []
            found["victim_transaction_wait_ns"] = _longest(ended_ns, waits_ns)
        return found

    def _controlled(self) -> list[int]:
        """Return the attackers, without validators that could be corrupted but are not now."""
        return [
            who
            for who, attacks in self._resolved.validator_attacks.items()
            if not all(each.attack.corrupts and each.attack.is_dormant(who) for each in attacks)
        ]

    def _operation_wait_ns(self, now_ns: int, operations: Iterable[dict[str, Any]]) -> int | None:
        times = defaultdict[tuple[int, int], list[int]](list)
        for row in operations:
            if row["validator"] in self._validators:
                times[row["validator"], row["nonce"]].append(row["time_ns"])
        ordered = [sorted(each) for each in times.values()]
        ended_ns = [each[1] - each[0] for each in ordered if len(each) > 1]
        return _longest(ended_ns, [now_ns - each[0] for each in ordered if len(each) == 1])


def _longest(ended_ns: list[int], open_ns: list[int]) -> int | None:
    """Return the longest wait. It is only a lower bound while some wait goes on."""
    return AtLeast(max(ended_ns + open_ns)) if open_ns else max(ended_ns, default=None)
