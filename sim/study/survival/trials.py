"""Decide which runs a loss needs, and join their results into one answer.

`recovery`, `resilience`, `plan` and `targets` all ask `Trials.survives`.
`README.md` in this package explains the method and its limits.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from sim.analysis.connected_weight import ConnectedWeight, bitmap_of
from sim.analysis.stated_quorum import StatedQuorum
from sim.engine.protocol_parameters import quorum_parameters
from sim.engine.resolved import resolve
from sim.protocol.adaptive_quorum import quorum_weight
from sim.protocol.units import PPM
from sim.scenario.geography import peers_of
from sim.scenario.model import Scenario
from sim.study.survival.budget import Budget
from sim.study.survival.chain import follow_chain, highest_level, time_within_epoch_ns
from sim.study.survival.load import LoadTrials
from sim.study.survival.losses import Loss, without_events, without_load
from sim.study.survival.outcomes import (
    BY_ARITHMETIC,
    BY_HEAVIER,
    GOES_ON,
    HALTS,
    MAY_HALT,
    RECOVERS,
    LossSurvival,
)
from sim.world.chance import Chance

_FEW_TIMEOUTS = 3
"""No run is begun unless the budget has room for this many views that time out."""
_LOAD_SPARES = 4
"""Runs with load are longer than those of the chain. A small network should still get all."""


class Trials:
    """The runs for one question about one scenario, such as "Can it lose any one region?".

    They share one budget for the chain and one for the load. The weights are those of the first
    replicate, and the scenario's own faults, attacks and operations are left out.
    """

    def __init__(self, scenario: Scenario) -> None:
        self._loaded = without_events(scenario)
        self._scenario = without_load(self._loaded)
        first = resolve(self._scenario, Chance(scenario.seed, 0)).first
        self.weights = first.weights.weights
        self.quorum = first.quorum
        """The weight of a certificate at genesis."""
        self.stated_quorum = StatedQuorum.of(scenario.protocol, self.quorum, sum(self.weights))
        peers = peers_of(scenario.consensus.dissemination, scenario.validators)
        self.graph = None if peers is None else ConnectedWeight(peers, self.weights)
        self._budget = Budget()
        self._load_budget = Budget(_LOAD_SPARES)
        self._checks = scenario.expect
        self._has_cut_off = False

    def prediction(self, loss: Loss) -> LossSurvival:
        """Return what the weights at genesis and the graph of peers predict, without any run."""
        total = sum(self.weights)
        if self.graph is None:
            left = total - self.weight(loss)
        else:
            left = self.graph.without(bitmap_of(loss.validators))
        top = highest_level(self._scenario, len(loss.validators))
        may_rise = top > self._scenario.quorum.initial_level
        highest = quorum_weight(total, top, self._scenario.quorum.levels_ppm)
        is_exposed = may_rise and self.quorum <= left < highest
        quorum = highest if is_exposed else self.quorum
        return LossSurvival(
            down=MAY_HALT if is_exposed else GOES_ON if left >= quorum else HALTS,
            basis=BY_ARITHMETIC,
            left_ppm=left * PPM // total,
            quorum_ppm=quorum * PPM // total,
            quorum_rule=self.stated_quorum.words,
            has_risen=is_exposed,
        )

    def survives(self, loss: Loss, *, with_load: bool = True) -> LossSurvival:
        """Simulate a permanent outage as a crash and as a partition, and return the outcome.

        If the budget ends first, the answer is that of `expected`. With `with_load`, a further run
        with the scenario's clients and agents follows the backlog and the failover.
        """
        found = self._one_way(loss, cut_off=False) or self.prediction(loss)
        could_be_worse = found.chain in (GOES_ON, RECOVERS) and found.is_confirmed
        is_majority = self.weight(loss) >= self.quorum
        if could_be_worse or (self._budget.is_ample and not is_majority):
            found = _both_ways(found, self._one_way(loss, cut_off=True))
        found = replace(found, quorum_rule=self.stated_quorum.words)
        return self._judge_under_load(loss, found) if with_load else found

    def survives_each(
        self, losses: Sequence[Loss], *, needed: Collection[Loss] = ()
    ) -> list[LossSurvival]:
        """Return `survives` for each of some losses, which are run the heaviest first.

        Unless runs are cheap, those that a heavier loss covers are left out. The load is
        followed through the `needed` losses in any case, such as the one that affects most agents.
        """
        found: dict[Loss, LossSurvival] = {}
        for loss in sorted(losses, key=lambda each: -self.weight(each)):
            heavier = list(found.values())
            answer = self._infer_survival(loss, heavier) or self.survives(loss, with_load=False)
            # Otherwise the load needs only the heaviest loss through which the chain goes on.
            is_tested = any(each.load for each in heavier)
            is_needed = loss in needed or (answer.chain == GOES_ON and not is_tested)
            if is_needed or self._load_budget.is_ample:
                answer = self._judge_under_load(loss, answer)
            found[loss] = answer
        return [found[loss] for loss in losses]

    def first_to_stop(self, losses: Sequence[Loss]) -> tuple[Loss, LossSurvival] | None:
        """Return the heaviest loss through which the chain does not go on, without any load."""
        heavier = list[LossSurvival]()
        for loss in sorted(losses, key=lambda each: -self.weight(each)):
            found = self._infer_survival(loss, heavier) or self.survives(loss, with_load=False)
            if found.chain != GOES_ON:
                return loss, found
            heavier.append(found)
        return None

    def _infer_survival(self, loss: Loss, heavier: Sequence[LossSurvival]) -> LossSurvival | None:
        """Return the answer for a loss that needs no run after the heavier ones, or None."""
        scenario = self._scenario
        expected = self.prediction(loss)
        if expected.chain != GOES_ON or self._budget.is_ample:
            return None
        # In a graph, and with leaders in a fixed order, it matters who is lost, not just how much.
        is_ordered = scenario.consensus.leader != "weighted" and not scenario.protocol.has_epochs
        if self.graph is not None or is_ordered or scenario.network.rules:
            return None
        is_covered = any(each.chain == GOES_ON and each.is_confirmed for each in heavier)
        return replace(expected, basis=BY_HEAVIER) if is_covered else None

    def _one_way(self, loss: Loss, *, cut_off: bool) -> LossSurvival | None:
        """Run a loss at the start of an epoch and, if the quorum may rise too far, within one.

        A loss at the start fills the whole window of the adaptive quorum at once. A later one gives
        the weights more time to shift away from the lost validators, but it can slip past the
        liveness guard, since the epoch's mean shows only a part of it.
        """
        scenario = self._scenario
        expected = self.prediction(loss)
        timeouts = float(_FEW_TIMEOUTS)
        if expected.chain == MAY_HALT:
            # The quorum rises only after an epoch, in which each turn of a lost leader costs two
            # views. With leader reputation, only its first turn fails, and costs one.
            turns = scenario.consensus.epoch_blocks * (1 - expected.left_ppm / PPM)
            has_reputation = scenario.consensus.leader_reputation is not None
            timeouts += min(turns, len(loss.validators)) if has_reputation else 2 * turns
        if not self._budget.affords(scenario, timeouts):
            return None
        early = follow_chain(scenario, loss, self._budget, at_ns=0, cut_off=cut_off)
        if early is None or not (early.has_risen or expected.chain == MAY_HALT):
            return early
        if early.stops and not early.has_risen:
            return early
        if not self._budget.is_ample and self._is_far_short(early, expected):
            return early
        later = None
        if self._budget.affords(scenario, timeouts):
            at_ns = time_within_epoch_ns(scenario, self._budget)
            later = follow_chain(scenario, loss, self._budget, at_ns=at_ns, cut_off=cut_off)
        return _both_times(early, later)

    def _is_far_short(self, early: LossSurvival, expected: LossSurvival) -> bool:
        """Return whether a chain that stopped would not be saved by a later rise of its quorum."""
        if self._scenario.own_rules():
            return False  # Custom rules may move the weights and the quorum at any pace.
        gained_ppm = max(0, early.left_ppm - expected.left_ppm)
        epochs = quorum_parameters(self._scenario).window_epochs
        return early.stops and early.left_ppm + epochs * gained_ppm < early.quorum_ppm

    def _judge_under_load(self, loss: Loss, found: LossSurvival) -> LossSurvival:
        """Refine an outage's outcome by runs under load, where they apply and the budget allows."""
        scenario = self._loaded
        has_backlog = scenario.clients is not None and found.chain == GOES_ON
        if scenario.agents is None and not has_backlog:
            return found
        is_total = len(loss.validators) == len(self.weights)
        if is_total or not self._load_budget.affords(scenario, _FEW_TIMEOUTS):
            return found
        # Only the heaviest loss through which the chain goes on is also cut off with its load.
        trials = LoadTrials(scenario, self._checks, self._load_budget)
        found = trials.follow(loss, found, also_cut_off=not self._has_cut_off)
        self._has_cut_off = self._has_cut_off or found.cut_off_agents is not None
        return found

    def weight(self, loss: Loss) -> int:
        """Return the voting weight that a loss takes at genesis."""
        return sum(self.weights[each] for each in loss.validators)


def _both_times(early: LossSurvival, later: LossSurvival | None) -> LossSurvival | None:
    """Join the runs of a loss at two times. The chain halts or goes on only if both agree."""
    if later is not None and early.chain == later.chain:
        return later
    stopped = next((each for each in (later, early) if each is not None and each.stops), None)
    if stopped is not None:
        return replace(stopped, down=MAY_HALT)
    return next((each for each in (later, early) if each and each.chain == MAY_HALT), None)


def _both_ways(down: LossSurvival, cut_off: LossSurvival | None) -> LossSurvival:
    """Merge an outage's crash and partition outcomes, with the figures of the deciding one."""
    if cut_off is None:
        return down
    is_decided = down.chain in (RECOVERS, cut_off.chain) and down.is_confirmed
    deciding = down if is_decided else max(down, cut_off, key=lambda each: each.severity)
    return replace(deciding, down=down.chain, cut_off=cut_off.chain)
