"""Measure what attacks have done to their victims, and what they have cost the attackers.

The victims are the honest validators that some attack names under `victims`, `validators` or
`gateways` or in a rule, and the agents that `censor`, `eclipse` or `agent_spam` names.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from math import inf
from typing import TYPE_CHECKING, Any, cast

from sim.attacks.message_rules import MessageRules
from sim.attacks.omission import Censor
from sim.attacks.victims import victim_selections
from sim.engine.attacks.attach import TimedAttack
from sim.engine.attacks.waits import HonestWaits
from sim.engine.faults.resolve import ends
from sim.engine.network import ResolvedNetwork
from sim.engine.payload.base import Payload
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.transport.node import Chained
from sim.monitor.base import NOBODY
from sim.protocol.ledger import Ledger
from sim.protocol.stake_manager import holdings
from sim.protocol.types import Block, BlockId, EpochParameters, PayloadRef
from sim.protocol.units import PPM
from sim.record.metrics.in_time import Timeliness, in_time_ppm
from sim.record.metrics.summary import Metrics
from sim.settings.quantities import AtLeast

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel


def weight_ppm(epoch: EpochParameters, validators: Iterable[int]) -> int:
    """Return the share of an epoch's voting weight that some validators hold."""
    return sum(epoch.weights.weights[who] for who in validators) * PPM // epoch.weights.total


def burned_stake(ledger: Ledger, tip: BlockId, validators: Collection[int]) -> int:
    """Return the stake that some validators have lost on the chain that ends at `tip`."""

    before = holdings(ledger.state(ledger.genesis_block.id).books.stake)
    after = holdings(ledger.state(tip).books.stake)
    return sum(before[who] - after[who] for who in validators)


def _named_victims(
    resolved: ResolvedNetwork, attackers: Mapping[int, Sequence[TimedAttack]]
) -> list[int]:
    """Return the validators that attacks aim at, without the attackers themselves."""
    attacks = {t.place: t.attack for each in attackers.values() for t in each}
    found: set[int] = set()
    for attack in attacks.values():
        for end in victim_selections(attack):
            found.update(ends(end, resolved.census))
        if getattr(attack, "victims", ()) is None:
            found.update(range(len(resolved.nodes)))
    return sorted(found.difference(attackers))


class Victims:
    """Tracks the victims' operations and transactions during one replicate."""

    def __init__(
        self,
        resolved: ResolvedNetwork,
        attackers: Mapping[int, Sequence[TimedAttack]],
        chain: ChainRows,
        agent_model: AgentModel | None,
        payload: Payload,
    ) -> None:
        self._resolved = resolved
        self._attackers = attackers
        self._chain = chain
        self._agent_model = agent_model
        self._validators = _named_victims(resolved, attackers)
        censors = [each for each in resolved.scenario.adversaries if isinstance(each, Censor)]
        self._agents = {who for each in censors if each.agents for who in each.agents.ids}
        self._committed = self._longest_ns = 0
        named = (ends(each.gateways, resolved.census) for each in censors if each.gateways)
        self._gateways = {who for each in named for who in each}
        self._at_gateways: HonestWaits | None = None
        """The waits of the transactions that enter at censored gateways."""
        if self._gateways and (agent_model is not None or resolved.scenario.clients is not None):
            others = set(range(len(resolved.nodes))) - self._gateways
            self._at_gateways = HonestWaits(others, chain, payload)
        self._blocks_by = Counter[int]()
        """The number of committed blocks of each proposer."""
        if self._validators:
            chain.first_commits.append(self._count_proposer)
        self.waits: HonestWaits | None = None
        """The waits of honest users. Only a run with the attack `message_rules` measures them."""
        if any(isinstance(each, MessageRules) for each in resolved.scenario.adversaries):
            self.waits = HonestWaits(attackers, chain, payload)
        if self._agents:
            # The agent model forgets who sent a transaction as soon as it learns of the commit.
            chain.first_commits.insert(0, self._count_victim_transactions)

    def _sent_ns(self, refs: Iterable[PayloadRef]) -> list[int]:
        """Return when the named agents sent their transactions in these uncommitted batches."""
        assert self._agent_model is not None
        uncounted = (ref for ref in refs if ref.gateway not in self._gateways)
        found = (each for ref in uncounted for each in self._agent_model.transactions(ref))
        return [sent_ns for agent, sent_ns in found if agent in self._agents]

    def _count_victim_transactions(self, block: Block, now_ns: int) -> None:
        """Count the victims' transactions in a committed block, and track their longest latency."""
        for sent_ns in self._sent_ns(block.payload):
            self._committed += 1
            self._longest_ns = max(self._longest_ns, now_ns - sent_ns)

    def _count_proposer(self, block: Block, now_ns: int) -> None:
        if block.proposer != NOBODY:
            self._blocks_by[block.proposer] += 1

    def request_metrics(self) -> Metrics:
        """Return the request metrics of the victim group with the lowest share served on time."""
        groups = [] if self._agent_model is None else self._agent_model.victim_outcomes()
        if not groups:
            return {}
        outcomes = min(groups, key=lambda each: each.in_time / sum(each) if sum(each) else inf)
        count = sum(outcomes)
        served = Timeliness(count, outcomes.in_time, outcomes.in_time + outcomes.undecided)
        return {"victim_requests": count, "victim_served_in_time_ppm": in_time_ppm([served])}

    def metrics(self, now_ns: int, operations: Iterable[dict[str, Any]]) -> Metrics:
        """Return the metrics about attackers and victims, given the rows of `operations`."""
        attackers = list(self._attackers)
        victims = self._validators
        ledger = self._resolved.ledger
        tip = self._chain.tip
        epoch = self._chain.epochs()[-1]
        found: Metrics = {}
        for name, group in (("attacker", attackers), ("victim", victims)):
            if group:
                found[f"{name}_stake_slashed"] = burned_stake(ledger, tip, group) if ledger else 0
        if victims:
            found["victim_weight_ppm"] = weight_ppm(epoch, victims)
            found["victim_blocks_behind"] = self._chain.height - min(map(self._height, victims))
        if victims and (blocks := self._blocks_by.total()):
            own = sum(self._blocks_by[who] for who in victims)
            found["victim_block_share_ppm"] = own * PPM // blocks
        if attackers:
            found["attacker_weight_ppm"] = weight_ppm(epoch, self._current_attackers())
        if victims and ledger is not None:
            jailed_until = ledger.state(tip).books.stake.jailed_until
            found["victims_jailed"] = sum(jailed_until[who] > 0 for who in victims)
            found["victim_operation_wait_ns"] = self._operation_wait_ns(now_ns, operations)
        if self.waits is not None:
            found["mean_honest_wait_ns"] = self.waits.mean_ns(now_ns)
        return found | self._transaction_metrics(now_ns)

    def _height(self, validator: int) -> int:
        """Return the height up to which a validator has committed."""
        if self._resolved.ledger is None:
            return self._chain.heights[validator]
        return cast("Chained", self._resolved.nodes[validator].validator).chain.tree.final.height

    def _transaction_metrics(self, now_ns: int) -> Metrics:
        """Return the metrics about the transactions of censored agents and gateways."""
        if not self._agents and self._at_gateways is None:
            return {}
        committed = self._committed
        longest_ns = self._longest_ns
        open_ns = []
        if self._agents and self._agent_model is not None:
            open_ns += [now_ns - at_ns for at_ns in self._sent_ns(self._agent_model.uncommitted())]
        if self._at_gateways is not None:
            committed += self._at_gateways.committed
            longest_ns = max(longest_ns, self._at_gateways.longest_ns)
            open_ns += self._at_gateways.ages_ns(now_ns)
        return {
            "victim_transactions_committed": committed,
            "victim_transaction_wait_ns": _longest([longest_ns] if committed else [], open_ns),
        }

    def _current_attackers(self) -> list[int]:
        """Return the attackers, without validators that could be corrupted but are not now."""
        return [
            who
            for who, attacks in self._attackers.items()
            if not all(each.attack.corrupts and each.attack.is_dormant(who) for each in attacks)
        ]

    def _operation_wait_ns(self, now_ns: int, operations: Iterable[dict[str, Any]]) -> int | None:
        """Return the longest time that a victim's operation waited to be applied or refused."""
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
