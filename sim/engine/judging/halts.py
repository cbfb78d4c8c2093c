"""Decide whether a chain has halted when its run ends: whether a quorum can ever sign again.

The answer comes from the state of the validators and from what the scenario has scheduled, not from
gaps between commits. Whatever might still recover counts as recovered, so the weight found is an
upper bound, and a chain that is not shown to have halted has at most stalled.
The `README.md` beside this module lists the cases.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import cast

from sim.attacks.message_rules import RuleAttack
from sim.attacks.triggers import ByProbability, ByReputation, ByViews, Trigger
from sim.engine.attacks.attach import TimedAttack
from sim.engine.build import Replicate
from sim.engine.judging.coming_halt import ComingHalt, projected_halt
from sim.engine.judging.least_quorum import least_quorum
from sim.engine.rollouts import RolloutState
from sim.engine.transport.node import Node, state_machine_of
from sim.faults.effects import NOT_RUNNING, NOT_SIGNING, FaultEffects
from sim.protocol.hosting.replica import Replica
from sim.protocol.types import EpochParameters
from sim.protocol.units import PPM
from sim.protocol.validator import Validator
from sim.record.metrics.summary import ChainState
from sim.scenario.sections.protocols import is_foreign
from sim.settings.user_code.own import is_own
from sim.world.network.links import CORRUPT, DELAY, DROP, FOREVER_NS, PPB, LinkRule, LinkRules

_BLOCKS_IN_FLIGHT = 3
"""Votes that were sent before a quorum was lost can still commit at most this many blocks."""


def chain_state(replicate: Replicate, *, in_whole_validators: bool = False) -> ChainState:
    """Return how much weight can still sign together, and whether the chain has halted.

    With `in_whole_validators`, the quorum is rounded up to a weight that some validators have.
    """
    losses = _Losses(replicate)
    groups = _connected_groups(replicate, losses)
    shares = [(_weight(e, groups, losses), _quorum(replicate, e), e) for e in _epochs(replicate)]
    signing, quorum, epoch = max(shares, key=lambda each: each[0] - each[1])
    halted = signing < quorum and _is_final(replicate, epoch, losses)
    total = epoch.weights.total
    if in_whole_validators:
        least = least_quorum(epoch.weights.weights, quorum)
        quorum = min(least, signing) if signing >= quorum else least
    since_ns = replicate.chain_rows.last_commit_ns
    return ChainState(signing * PPM // total, quorum * PPM // total, since_ns if halted else None)


def coming_halt(replicate: Replicate) -> ComingHalt | None:
    """Return the halt that the permanent losses lead to as the epochs go on, if they do."""
    if (ledger := replicate.ledger) is None or (losses := _Losses(replicate)).has_triggers:
        return None
    epoch = replicate.chain_rows.epochs()[-1]
    groups = _connected_groups(replicate, losses)
    group = max(groups, key=lambda each: _weight(epoch, {each}, losses), default=0)
    silent = losses.unsigned | losses.withholding
    signers = {node.id for node in replicate.nodes if group >> node.id & 1} - silent
    return projected_halt(ledger.state(replicate.chain_rows.tip), ledger.parameters, signers)


def may_be_silenced_for_good(replicate: Replicate) -> bool:
    """Return whether a custom attack is permanently active, and no disruption is due to end.

    No run can prove what such an attack withholds, so only a long silence shows its halt.
    """
    scenario = replicate.scenario
    lasting = (each for each in scenario.adversaries if each.end_ns is None)
    if not any(is_own(each.kind) and each.start_ns <= replicate.now_ns for each in lasting):
        return False
    ends_ns = [each.until_ns for each in replicate.resolved.injections()]
    ends_ns += [each.end_ns for each in (*scenario.adversaries, *scenario.network.rules)]
    return not any(replicate.now_ns < ns < FOREVER_NS for ns in ends_ns if ns is not None)


class _Losses:
    """The validators and links that are permanently lost."""

    def __init__(self, replicate: Replicate) -> None:
        self._replicate = replicate
        self.last_ns = 0
        """When the last of these losses began."""
        self.absent: set[int] = set()
        """Validators that never send anything again."""
        self.unsigned: set[int] = set()
        """Validators that sign nothing again, but may pass on the messages of others."""
        self.withholding: set[int] = set()
        """Validators whose votes count only where they collect the votes themselves."""
        self.movable: set[int] = set()
        """Validators that run at a standby site, or may be started there."""
        self.has_triggers = False
        """Whether a loss lasts only as long as the chain does not move."""
        self._add_permanent_faults()
        self._add_permanent_attacks()
        self.link_rules = list(self._best_link_rules())

    def _add_permanent_faults(self) -> None:
        """Add the validators that a fault without an end has stopped, or keeps from signing."""
        replicate = self._replicate
        stopped: set[int] = set()
        unable: set[int] = set()
        injections = replicate.resolved.injections()
        for each in injections:
            if each.until_ns is None and each.at_ns <= replicate.now_ns:
                effects = FaultEffects.of(each)
                stopped.update(effects.nodes_with(*NOT_RUNNING))
                unable.update(effects.nodes_with(*NOT_SIGNING))
                self.last_ns = max(self.last_ns, each.at_ns)
        for state in replicate.resolved.rollouts:
            for wave in state.course.dead if _is_irrevocable(state, replicate.now_ns) else ():
                stopped.update(wave.nodes)
                self.last_ns = max(self.last_ns, wave.at_ns)
        later = {
            node for each in injections if each.at_ns > replicate.now_ns for node in each.nodes
        }
        self.movable = set(_failover_nodes(replicate, stopped, later))
        # An adversary holds the keys of its validators, and may run further copies under them.
        attacks = replicate.resolved.validator_attacks
        owned = {
            node for node in attacks if any(a.end_ns > replicate.now_ns for a in attacks[node])
        }
        down = {node for node in stopped if not replicate.nodes[node].is_running}
        in_conflict = {node.id for node in replicate.nodes if _saw_conflict(node)} - owned
        self.absent = (down | in_conflict) - self.movable
        self.unsigned = unable - owned
        weights = replicate.chain_rows.epochs()[-1].weights.weights
        for fault in replicate.resolved.triggered:
            # Validators that wait for more weight than is left never resume.
            if fault.window.until_ns is None and not fault.is_enough(weights, down - self.movable):
                self.absent |= fault.in_force.keys() - self.movable

    def _add_permanent_attacks(self) -> None:
        """Add the attackers that will never again send anything, or never again vote."""
        lasting = [
            (node, timed, what)
            for node, attacks in self._replicate.resolved.validator_attacks.items()
            for timed in attacks
            if self._is_permanent(timed, node) and (what := timed.attack.withholds_for_good(node))
        ]
        mute = {node for node, _, what in lasting if what == "everything"}
        lasting = [each for each in lasting if not _is_heard_through_others(each[1], mute)]
        # The main protocol leaves a view only with a quorum of votes or of timeouts.
        views_stop = self._replicate.ledger is not None and all(w != "votes" for _, _, w in lasting)
        for node, timed, what in lasting:
            if timed.trigger is None or _keeps_holding(
                self._replicate, timed.trigger, node, views_stop
            ):
                (self.withholding if what == "votes" else self.absent).add(node)
                self.has_triggers |= timed.trigger is not None
                self.last_ns = max(self.last_ns, timed.start_ns)

    def _is_permanent(self, timed: TimedAttack, node: int) -> bool:
        """Return whether an attack is active in a validator, and cannot end or be rolled back."""
        now_ns = self._replicate.now_ns
        rollouts = (
            each for each in self._replicate.resolved.rollouts if each.course is timed.version
        )
        stays = all(_is_irrevocable(each, now_ns) for each in rollouts)
        return timed.end_ns == FOREVER_NS and timed.is_on(node, now_ns) and stays

    def _best_link_rules(self) -> Iterator[LinkRule]:
        """Yield the permanent partitions, and the rules that might let a message past them."""
        now_ns = self._replicate.now_ns
        for rule in self._replicate.transport.paths.rules:
            always = replace(
                rule, start_ns=0, end_ns=FOREVER_NS, probability_ppb=PPB, period_ns=0, active_ns=0
            )
            if rule.verdict not in (DROP, CORRUPT):
                if rule.end_ns > now_ns:
                    yield always
            elif rule.start_ns <= now_ns and replace(rule, start_ns=0) == always:
                self.last_ns = max(self.last_ns, rule.start_ns)
                yield always


def _is_irrevocable(rollout: RolloutState, now_ns: int) -> bool:
    """Return whether a rollout has not been aborted, and can no longer be."""
    can_be_noticed = rollout.course.noticed_ns is not None
    return rollout.cause == "none" and not can_be_noticed and not rollout.can_abort(now_ns)


def _failover_nodes(replicate: Replicate, down: set[int], struck_later: set[int]) -> Iterator[int]:
    """Yield the validators that run at the standby site of their region, or may come up there.

    A site takes over once no validator of the region runs, provided that the site itself stands.
    """
    clouds = replicate.scenario.clouds
    homes = replicate.regions
    if clouds is None or clouds.recovery.standby == "none":
        return
    for region, site in clouds.recovery.sites.items():
        members = [node for node in replicate.nodes if homes[node.id] == region]
        has_moved = any(node.region != replicate.tables.index(region) for node in members)
        may_be_lost = all(not node.up or node.id in struck_later for node in members)
        site_stands = any(home == site and node not in down for node, home in enumerate(homes))
        if (has_moved or may_be_lost) and (site_stands or any(node.up for node in members)):
            yield from (node.id for node in members)


def _saw_conflict(node: Node) -> bool:
    """Return whether a validator has halted because it saw two conflicting commits."""
    return bool(getattr(state_machine_of(node), "halted", False))


def _is_heard_through_others(timed: TimedAttack, mute: set[int]) -> bool:
    """Return whether an attack's rules spare an accomplice that still talks to everybody."""
    attack = timed.attack
    spares_accomplices = isinstance(attack, RuleAttack) and attack.spared() == "attackers"
    return spares_accomplices and not mute.issuperset(attack.coalition.members)


def _keeps_holding(replicate: Replicate, trigger: Trigger, node: int, views_stop: bool) -> bool:
    """Return whether an attack's trigger holds now, and will while no certificate is formed.

    It must also hold for the validator that is furthest ahead, because the attacker may catch up.
    """
    when = trigger.when
    changes_by_view = (isinstance(when, ByProbability) and when.probability_ppm < PPM) or (
        isinstance(when, ByViews) and when.views.highest is not None
    )
    if changes_by_view and not views_stop:
        return False
    validators = [cast("Validator", state_machine_of(each)) for each in replicate.nodes]
    own = validators[node]
    front = max(validators, key=lambda one: (one.epoch, one.view))
    if isinstance(when, ByReputation) and own.epoch == front.epoch:
        front = own
    return all(when.holds(trigger.key, one, one.epoch, one.view) for one in (own, front))


def _connected_groups(replicate: Replicate, losses: _Losses) -> set[int]:
    """Return the groups of validators that can reach one another both ways, as bitmaps.

    Messages may be relayed, so a group is a strongly connected component of the open links.
    """
    present = [node.id for node in replicate.nodes if node.id not in losses.absent]
    overlay = replicate.transport.paths.overlay
    if overlay is None and not any(rule.verdict in (DROP, CORRUPT) for rule in losses.link_rules):
        return {sum(1 << node for node in present)}
    links = LinkRules(losses.link_rules, replicate.regions)
    movable = losses.movable

    def is_open(a: int, b: int) -> bool:
        if a != b and overlay is not None and not overlay.graph.has_edge(a, b):
            return False
        return a == b or a in movable or b in movable or not links.severs(a, b, 0)

    reach = {a: sum(1 << b for b in present if is_open(a, b)) for a in present}
    for relay in present:
        for a in present:
            if reach[a] >> relay & 1:
                reach[a] |= reach[relay]
    # Two validators reach one another exactly if they reach the same validators.
    groups: defaultdict[int, int] = defaultdict(int)
    for node, reached in reach.items():
        groups[reached] |= 1 << node
    return set(groups.values())


def _weight(epoch: EpochParameters, groups: set[int], losses: _Losses) -> int:
    """Return the largest weight of the votes that one validator can still collect."""

    def collectable_weight(group: int) -> int:
        weights = {n: w for n, w in enumerate(epoch.weights.weights) if group >> n & 1}
        signing = {n: w for n, w in weights.items() if n not in losses.unsigned}
        kept_back = [w for n, w in signing.items() if n in losses.withholding]
        return sum(signing.values()) - sum(kept_back) + max(kept_back, default=0)

    return max(map(collectable_weight, groups), default=0)


def _epochs(replicate: Replicate) -> Sequence[EpochParameters]:
    """Return the newest epoch, and after a fork also the epochs of the other branches."""
    known = replicate.chain_rows.epochs()
    found = {known[-1].root: known[-1]}
    validators = [
        one for one in map(state_machine_of, replicate.nodes) if isinstance(one, Validator)
    ]
    for own in (one.chain.epoch for one in validators):
        recorded = replicate.chain_rows.epoch_rows.epoch_of(own.epoch)
        if recorded is not None and recorded.root != own.root:
            found[own.root] = own
    return list(found.values())


def _quorum(replicate: Replicate, epoch: EpochParameters) -> int:
    """Return a certificate's weight; for a user-defined protocol, the lowest of any phase."""
    if not is_own(replicate.scenario.protocol.kind):
        return epoch.quorum
    replicas = [one for one in map(state_machine_of, replicate.nodes) if isinstance(one, Replica)]
    used = [one.rules.quorum for one in replicas if one.heard.current.height > epoch.root_height]
    for one in replicas:
        for (_, _, height), tally in one.heard.slots.items():
            if one.electorate.at(height).height == epoch.root_height + 1:
                used.append(tally.quorum)
    return min([epoch.quorum, *filter(None, used)])


def _max_rule_delay_ns(replicate: Replicate, sent_ns: int) -> int:
    """Return the most that link rules add to the delay of a message that was sent by some time."""
    delaying = (rule for rule in replicate.transport.paths.rules if rule.verdict == DELAY)
    delays_ns = ((rule, rule.delay_ns + rule.jitter_ns) for rule in delaying)
    return sum(ns for rule, ns in delays_ns if rule.start_ns <= sent_ns < rule.end_ns + ns)


def _is_final(replicate: Replicate, epoch: EpochParameters, losses: _Losses) -> bool:
    """Return whether a lack of quorum is final, or messages in flight could still end it.

    They could close the epoch, and so change weights and level, or move the chain past a trigger.
    They count as arrived one `timer_base` after the last loss and the last commit, or later if
    link rules delay them.
    """
    chain = replicate.chain_rows
    consensus = replicate.scenario.consensus
    quiet_ns = replicate.now_ns - max(losses.last_ns, chain.last_commit_ns)
    if quiet_ns < _BLOCKS_IN_FLIGHT * _max_rule_delay_ns(replicate, losses.last_ns):
        return False
    is_quiet = quiet_ns >= consensus.timer_base_ns
    if is_foreign(replicate.scenario.protocol):
        # A protocol that went on committing after the loss needs less weight than it declares.
        return is_quiet and chain.last_commit_ns < losses.last_ns + consensus.timer_base_ns
    if not replicate.scenario.protocol.has_epochs:
        return is_quiet or not losses.has_triggers
    may_close = chain.height - epoch.root_height + _BLOCKS_IN_FLIGHT >= consensus.epoch_blocks
    return is_quiet or not (may_close or losses.has_triggers)
