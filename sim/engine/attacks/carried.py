"""Apply the `message_rules` attack to traffic that the engine sends on behalf of attackers.

That traffic is batches with their pulls, acknowledgements and certificates, and the messages that
attackers relay. The agent model and `sim.engine.availability` compute their traffic in bulk, so
there the rules change an attacker's links. What twins relay is kept from crossing their partition.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence

from sim.attacks.base import ValidatorAttack
from sim.attacks.message_kinds import BATCH, CODED_CHUNK, REPAIR_REQUEST
from sim.attacks.message_rules import Hop, MessageRules, RuleAttack
from sim.attacks.rule_settings import MessageRule
from sim.attacks.twins import Twins
from sim.engine.attacks.attach import AttackedValidator, TimedAttack
from sim.engine.faults.on_agents import AgentModelFaults
from sim.engine.transport.node import Node
from sim.engine.transport.transmission import Transmission
from sim.engine.transport.transport import Transport
from sim.engine.validators.driver import Driver
from sim.protocol.types import PayloadRef
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.world.agents.kinds import GRID_NS
from sim.world.chance import mix
from sim.world.network.links import DROPPED, PASS, PPB, LinkRule, LinkVerdict, NodeGroup


def attacks_on_batches(scenario: Scenario) -> list[MessageRules]:
    """Return the attacks that have a rule for the batches of the agent model."""
    attacks = [each for each in scenario.adversaries if isinstance(each, MessageRules)]
    return [each for each in attacks if any(rule.message in (None, BATCH) for rule in each.rules)]


def turning_points(scenario: Scenario) -> list[int]:
    """Return the start and end times of the attacks that have a rule for batches."""
    attacks = attacks_on_batches(scenario)
    return [at for each in attacks for at in (each.start_ns, each.end_ns) if at is not None]


def install_tampering(
    scenario: Scenario, driver: Driver, agent_model: AgentModelFaults | None
) -> None:
    """Apply attackers' rules to the batches and relayed messages that the engine sends for them."""
    has_rules = any(isinstance(each, MessageRules) for each in scenario.adversaries)
    has_relays = scenario.consensus.dissemination.kind != "star"
    has_cut = any(isinstance(each, Twins) and each.cut for each in scenario.adversaries)
    if not has_rules and not (has_relays and has_cut):
        return
    traffic = driver.transport.paths.tampering = CarriedTraffic(driver.transport)
    if agent_model is not None and attacks_on_batches(scenario):
        for at_ns in turning_points(scenario):
            driver.env.at(at_ns, traffic.update_links, agent_model)
        driver.env.at(GRID_NS, traffic.update_each_step, agent_model)


def set_surroundings(attacks: Iterable[list[TimedAttack]], driver: Driver) -> None:
    """Give each rule-based attack access to its validators' peers and transaction source."""
    for of_validator in attacks:
        for timed in of_validator:
            if isinstance(timed.attack, RuleAttack):
                timed.attack.surroundings = _DriverSurroundings(driver)


class _DriverSurroundings:
    """Gives attacks the driver's peer graph and transaction source."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver

    def neighbours(self, me: int) -> Container[int] | None:
        floods = self._driver.transport.paths.floods
        return None if floods is None else floods.peers_of(me)

    def give_back(self, me: int, refs: tuple[PayloadRef, ...]) -> None:
        self._driver.payload.give_back(me, refs)


class CarriedTraffic:
    """Decides which batches and relayed messages the attackers' rules drop or delay."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._queue = transport.queue
        self._relays = 0

    def _active_attacks(self, node: int) -> Sequence[ValidatorAttack]:
        """Return the attacks that validator `node` is carrying out now."""
        attacked = self._transport.nodes[node].attacked
        return (
            attacked.acting_at(self._queue.now_ns)
            if isinstance(attacked, AttackedValidator)
            else ()
        )

    def _rule_attacks(self, node: int) -> list[MessageRules]:
        return [attack for attack in self._active_attacks(node) if isinstance(attack, MessageRules)]

    def _twins_with_cut(self, node: int) -> list[Twins]:
        return [each for each in self._active_attacks(node) if isinstance(each, Twins) and each.cut]

    def is_acting(self) -> bool:
        """Return whether any attacker applies its rules now, or keeps two sides apart."""
        nodes = self._transport.nodes
        return any(self._rule_attacks(node.id) or self._twins_with_cut(node.id) for node in nodes)

    def verdict(
        self, kind: str, source: int, target: int, bits: int, verdict: LinkVerdict | None
    ) -> LinkVerdict | None:
        """Return a link's `verdict` plus the drops and delays by attackers at either end."""
        now = self._queue.now_ns
        for me, peer in ((source, target), (target, source)):
            for attack in self._rule_attacks(me):
                rule = attack.rule_for_carried(kind, me, peer, now, bits, is_sent=me == source)
                if rule is not None:
                    verdict = _with_rule(verdict or LinkVerdict(), rule)
        return verdict

    def filter_relay_targets(self, node: Node, sent: Transmission, targets: list[int]) -> list[int]:
        """Return the targets that get a relayed message now; delay or drop it for the others."""
        if node.attacked is None:
            return targets
        targets = self._on_same_side(node, sent, targets)
        if not self._rule_attacks(node.id):
            return targets
        now = self._queue.now_ns
        self._relays += 1
        at_once = []
        for to in targets:
            bits = mix(self._relays, to)
            verdict = self._hop_verdict(node, Hop(sent.message, _coded_kind(sent), to, True, bits))
            if verdict.extra_ns:
                self._transport.outbound.fan_out_later(node, sent, to, now + verdict.extra_ns)
            elif not verdict.dropped:
                at_once.append(to)
        return at_once

    def _on_same_side(self, node: Node, sent: Transmission, targets: list[int]) -> list[int]:
        """Leave out the targets that a twin's partition separates from the origin of a message."""
        origin = sent.sender if sent.part is None else sent.part.block.whole.sender
        for twins in self._twins_with_cut(node.id):
            first, second = twins.sides_at(self._queue.now_ns)
            for own, other in ((first, second), (second, first)):
                if origin in own:
                    targets = [to for to in targets if to not in other]
        return targets

    def inbound_verdict(self, node: Node, sent: Transmission, peer: int) -> LinkVerdict:
        """Return the verdict of a validator's attack rules on a relayed message from `peer`."""
        return self._hop_verdict(node, Hop(sent.message, _coded_kind(sent), peer, False))

    def _hop_verdict(self, node: Node, hop: Hop) -> LinkVerdict:
        """Return what the message rules of an attacking relay do to one hop."""
        verdict = LinkVerdict()
        for attack in self._rule_attacks(node.id):
            if rule := attack.rule_for_hop(node.id, hop, self._queue.now_ns):
                verdict = _with_rule(verdict, rule)
        return verdict

    def update_each_step(self, agent_model: AgentModelFaults) -> None:
        """Bring the agents' links up to date after each time step, as roles and phases change."""
        self.update_links(agent_model)
        self._queue.at(self._queue.now_ns + GRID_NS, self.update_each_step, agent_model)

    def update_links(self, agent_model: AgentModelFaults) -> None:
        """Give the attackers' links in the agent model the effect of their rules for batches."""
        rules = self.link_rules(BATCH)
        if rules != agent_model.attackers_rules:
            agent_model.attackers_rules = rules
            agent_model.apply_link_rules(self._queue.now_ns)

    def link_rules(self, kind: str) -> list[LinkRule]:
        """Return what attackers do to one kind of traffic now, as rules for their links."""
        now = self._queue.now_ns
        rules = []
        for node in self._transport.nodes:
            for rank, attack in enumerate(self._rule_attacks(node.id)):
                for is_sent in (True, False):
                    cause = f"attacker {node.id} {rank} {is_sent}"
                    for rule, peers in attack.rules_by_peer(kind, node.id, now, is_sent=is_sent):
                        ends = NodeGroup((node.id,)), NodeGroup(peers)
                        if peers and rule.probability_ppm != 0:
                            rules.append(_link_rule(rule, ends if is_sent else ends[::-1], cause))
        return rules


def _coded_kind(sent: Transmission) -> str | None:
    """Return the kind of a message that belongs to a coded block, or None for any other."""
    if sent.part is None:
        return None
    return REPAIR_REQUEST if sent.part.is_request else CODED_CHUNK


def _with_rule(verdict: LinkVerdict, rule: MessageRule) -> LinkVerdict:
    """Return a verdict with the drop or the delay of a rule added."""
    if verdict.dropped or rule.action == "drop":
        return DROPPED
    return verdict._replace(extra_ns=verdict.extra_ns + (rule.amount_ns or 0))


def _link_rule(rule: MessageRule, ends: tuple[NodeGroup, NodeGroup], cause: str) -> LinkRule:
    """Convert an attack's rule to a link rule that takes precedence over its later rules."""
    return LinkRule(
        PASS if rule.amount_ns == 0 else rule.action,
        *ends,
        both_ways=False,
        probability_ppb=(rule.probability_ppm or PPM) * PPB // PPM,
        delay_ns=rule.amount_ns or 0,
        cause=cause,
        shields=True,
    )
