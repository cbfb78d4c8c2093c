"""What the records show at one time of a stall: who was absent, who reached whom, and who waited.

This describes how a chain was held up. It does not decide what caused that, and it knows nothing of
what a kind of fault or attack can do: it reports what was measured on the validators of an entry.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.analysis.diagnosis.activity import MISSING, ValidatorActivity
from sim.analysis.diagnosis.causes import Cause
from sim.analysis.diagnosis.course import ActivePeriod, EffectOnLinks, Mask, RunCourse
from sim.analysis.diagnosis.wording import instant_text, shares_text, validators_text
from sim.analysis.formatting import plural, time_text
from sim.analysis.stats.intervals import F64
from sim.faults.effects import FaultEffect
from sim.world.network.links import DELAY

ROUNDING = 1e-9
WAITS = {
    "cpu": "had up to {} of work queued for the CPU",
    "uplink": "had up to {} of work queued for the uplink",
    "downlink": "had up to {} of work queued for the downlink",
    "execution": "signed nothing for up to {} while executing committed blocks",
    "missed blocks": "took up to {} to execute missed blocks",
    "held vote": "voted up to {} late",
    "held proposal": "proposed up to {} late",
    "transactions": "waited up to {} for a block's transactions",
}
"""The words for each wait in the table `pauses`. For a queue, the table has the backlog at the
speed of that time. Nobody waits that long if the speed rises or the run ends first."""
_THROTTLED = {
    "uplink": "had up to {} of work queued for the throttled uplink",
    "downlink": "had up to {} of work queued for the throttled downlink",
}
"""The words for the backlog of a link that will be faster again when its throttle ends."""
_ENDLESS = {
    "held vote": "withheld votes until the end of the run",
    "held proposal": "withheld proposals until the end of the run",
    "transactions": "never received a block's transactions",
}
"""The words for a wait that is longer than the run."""
_ABSENCES = {
    FaultEffect.DOWN: "{} down",
    FaultEffect.FROZEN: "{} frozen",
    FaultEffect.NO_DISK: "could not write to disk",
    FaultEffect.NO_KEYS: "could not sign",
}
"""The words for the effects that keep a validator from voting. The first that applies is used."""
_SURPLUS = 1.25
"""A validator times out early if it sends this many times as many timeouts as the others. One that
ends every view early sends twice as many, since it also joins in when the others do."""
_SLIGHT = 0.1
"""The factor on the harm of something that need not keep a validator from voting."""


class Observation(NamedTuple):
    """Something that the records show, in a clause.

    `nodes` are the validators that it names, and `span_ns` is when its cause began and ended.
    `harm` is roughly the share of the weight that it affects; it only orders the suspects.
    """

    clause: str
    harm: float
    nodes: tuple[int, ...] = ()
    span_ns: tuple[int, int] | None = None


class Situation:
    """One time of a run, with the `activity` of the validators around it."""

    def __init__(self, course: RunCourse, at_ns: int, activity: ValidatorActivity) -> None:
        self._course = course
        self.at_ns = at_ns
        self.activity = activity
        weights, quorums = course.weights([at_ns])
        self.weights: F64 = weights[0]
        self.quorum = float(quorums[0])
        self._timer_ns = course.recorded.timer_ns
        self._periods = _merge_periods(course.periods_between(at_ns, at_ns))
        self.links = course.links(at_ns)
        self._twin_splits = course.twin_splits(at_ns)

    def who(self, nodes: Sequence[int]) -> str:
        """Name some validators with their share of the weight."""
        return validators_text(nodes, self.weights[list(nodes)].sum(), self._course.recorded.names)

    def periods_on(self, node: int) -> list[ActivePeriod]:
        """Return the faults and attacks that are in force on a validator."""
        return [each for each in self._periods if node in each.nodes]

    def _mask(self, nodes: Sequence[int]) -> Mask:
        """Return a boolean array over all validators that is true at `nodes`."""
        mask = np.zeros(len(self.weights), np.bool_)
        mask[list(nodes)] = True
        return mask

    def _observation(
        self,
        nodes: Sequence[int],
        text: str,
        period: ActivePeriod | None = None,
        factor: float = 1,
    ) -> Observation:
        """Build an observation on `nodes`, whose harm is their voting weight times `factor`."""
        clause = f"{self.who(nodes)} {text.format('were' if nodes[1:] else 'was')}"
        harm = factor * float(self.weights[list(nodes)].sum())
        return Observation(clause, harm, tuple(nodes), None if period is None else period.span_ns)

    # -- the network as a whole ---------------------------------------------------------------

    @cached_property
    def down(self) -> Mask:
        """The validators that are not running."""
        return self._mask([node for each in self._periods if each.is_down for node in each.nodes])

    @cached_property
    def silent(self) -> Mask:
        """The validators with weight that ran under a fault or an attack, and sent no votes."""
        silent = self._mask([n for s in self._periods if s.prevents_signing for n in s.nodes])
        for period in self._periods:
            sends_none = self._taking_part(period.nodes) == 0
            if period.is_attack:
                # A vote may have a single receiver. If an attacker's messages reach only some
                # peers, a few views may pass without one although it votes in each.
                sends_none &= ~self.activity.sends_a_part(self._others(period.nodes))
                # A twin's copy sends no vote to a collector on the other side, although it votes.
                for _, _, twins in self._twin_splits:
                    sends_none &= ~twins
            silent |= self._mask(period.nodes) & sends_none
        mask: Mask = (silent | self.catching_up) & ~self.down & (self.weights > 0)
        return mask

    @cached_property
    def catching_up(self) -> Mask:
        """The running validators that spent most of this time executing blocks that they missed."""
        waited_ns = self.activity.value("waited", "missed blocks")
        mask: Mask = (2 * waited_ns > self.activity.to_ns - self.activity.from_ns) & ~self.down
        return mask

    def behind_backlog(self, node: int) -> tuple[Cause, ...]:
        """Return the entry that last stopped a validator, if any did."""
        begun = self._course.periods_between(0, self.at_ns)
        stops = [each for each in begun if each.is_down and node in each.nodes]
        return (max(stops, key=lambda each: each.to_ns).cause,) if stops else ()

    @cached_property
    def groups(self) -> list[Mask]:
        """The groups of running validators that have paths to one another, the heaviest first."""
        return self._connected_groups(self._is_present)

    @cached_property
    def _is_present(self) -> Mask:
        """The running validators that still send, even if their votes are missing for some."""
        return ~self.down & ~(self.silent & self._sent_nothing)

    @cached_property
    def _is_apart(self) -> Mask:
        """The validators that have no path to and from the heaviest group."""
        groups = self._connected_groups(~self.down)
        return ~groups[0] if groups else self.down

    def _connected_groups(self, members: Mask) -> list[Mask]:
        """Return the strongly connected components of `members` as masks, heaviest first."""
        parts = strong_components(self._course.open_links(self.at_ns), members)
        found = [self._mask(nodes.tolist()) for nodes in parts]
        return sorted(found, key=lambda group: -self.weights[group].sum())

    @cached_property
    def _peers(self) -> Mask:
        """Which running validators can exchange messages, directly or along a graph of peers.

        A twin has links to both sides of its partition, but no vote passes between its copies. Each
        validator therefore gets its best choice of peers without one side, or without the twins.
        """
        choices = [~self.down]
        for split in self._twin_splits:
            choices = [members & ~left_out for members in choices for left_out in split]
        peers = np.array([self._two_way_links(members) for members in choices])
        heaviest = (peers @ (self.weights * ~self.silent)).argmax(axis=0)
        mask: Mask = peers[heaviest, np.arange(len(self.weights))]
        return mask

    def _two_way_links(self, members: Mask) -> Mask:
        """Return a boolean matrix of the pairs of `members` that can reach each other."""
        if self._course.has_graph:
            peers = np.zeros((len(self.weights),) * 2, np.bool_)
            for group in self._connected_groups(members & self._is_present):
                peers |= np.outer(group, group)
            return peers
        is_open = self._course.open_links(self.at_ns)
        return is_open & is_open.T & np.outer(members, members)

    @cached_property
    def _reaches(self) -> F64:
        """The weight of the votes that each validator could collect, however late."""
        return self._peers @ (self.weights * (~self.down & ~self.silent))

    @property
    def reach(self) -> float:
        """The largest weight of the votes that one validator could collect, however late."""
        return float(self._reaches.max(initial=0))

    @cached_property
    def is_cut_off(self) -> Mask:
        """The running validators that reach no quorum, or else not the best-connected validator."""
        is_apart = self._peers @ (self.weights * self._is_present) < self.quorum - ROUNDING
        if self.lacks_quorum:
            is_apart = ~self._peers[np.argmax(self._reaches)]
        # A validator that relays nothing is in no group of a graph, although its links work.
        is_unlinked = self._course.has_graph & self.silent & self._sent_nothing
        mask: Mask = is_apart & ~self.down & ~is_unlinked & (self.reach > 0)
        return mask

    @property
    def lacks_quorum(self) -> bool:
        return self.reach < self.quorum - ROUNDING

    @property
    def has_fallen_apart(self) -> bool:
        """Whether a graph of peers is in several parts, none of which has a quorum."""
        return self._course.has_graph and len(self.groups) > 1 and self.lacks_quorum

    @cached_property
    def _sent_nothing(self) -> Mask:
        mask: Mask = self.activity.copies("proposed", "signed", "sent") == 0
        return mask

    def _others(self, nodes: Sequence[int]) -> Mask:
        """Return the members, apart from `nodes`, that run and have signed something."""
        has_signed = self.activity.copies("signed", "proposed") > 0
        return (self.weights > 0) & ~self.down & ~self._mask(nodes) & has_signed

    def sent_too_few(self, period: ActivePeriod) -> list[int]:
        """Return the running members of a period that sent clearly less than the others."""
        shares = self._taking_part(period.nodes)
        return [n for n in self._voters_in(period) if not self.down[n] and shares[n] < MISSING]

    def _taking_part(self, nodes: Sequence[int]) -> F64:
        """Return the share of its signed messages that each validator sent; 1 if that is unknown.

        The validators `nodes` are compared with the others that run.
        """
        signed = self.activity.copies("signed", "proposed")
        if (shares := self.activity.taking_part(self._others(nodes))) is not None:
            # A validator that gets no proposal has nothing to vote for.
            return np.where(self._is_apart & (signed > 0), 1.0, shares)
        # With nobody to compare with, only a silence that outlasts every timer is evidence.
        longest_ns = self._course.scenario.longest_timer_ns
        if self.activity.to_ns - self.activity.from_ns > longest_ns:
            return np.where(signed > 0, 1.0, 0.0)
        return np.ones(len(self.weights))

    @cached_property
    def early_timeouts(self) -> dict[Cause, list[int]]:
        """The validators that ended views by timing out early, by the attack that made them.

        It is empty if they weigh too little for the others to join in.
        """
        attacks = [each for each in self._periods if each.is_attack]
        attackers = self._mask([node for each in attacks for node in each.nodes])
        timeouts = self.activity.value("signed", "timeout")
        others = ~attackers & (timeouts > 0)
        if not others.any():
            return {}
        is_early = attackers & (timeouts >= _SURPLUS * np.median(timeouts[others]))
        if self.weights[is_early].sum() <= 1 - self.quorum + ROUNDING:
            return {}
        found: dict[Cause, list[int]] = {}
        for node in np.flatnonzero(is_early).tolist():
            on_node = [each.cause for each in attacks if node in each.nodes]
            for cause in self._course.controlling("timeouts", on_node):
                found.setdefault(cause, []).append(node)
        return found

    def longest_wait(self, nodes: Sequence[int] | None = None) -> tuple[str, Observation] | None:
        """Return the kind and the description of the longest wait of some or all validators."""
        chosen = self.weights > 0
        chosen &= True if nodes is None else self._mask(nodes)
        waits = {what: self.activity.value("waited", what) * chosen for what in WAITS}
        # A message holds its place in the uplink while it is being signed.
        waits["uplink"] = (waits["uplink"] - waits["cpu"]).clip(min=0)
        least_ns = self._timer_ns / 2
        # The wait for transactions follows from the others, so it is named last.
        what = max(
            waits, key=lambda w: min(waits[w].max(), least_ns if w == "transactions" else np.inf)
        )
        longest_ns = int(waits[what].max())
        if longest_ns < least_ns:
            return None
        text = WAITS[what]
        if longest_ns > self._course.recorded.end_ns:
            text = _ENDLESS.get(what, text)
        slowest = int(waits[what].argmax())
        if any(FaultEffect.THROTTLED in each.effects for each in self.periods_on(slowest)):
            text = _THROTTLED.get(what, text)
        nodes = np.flatnonzero(waits[what]).tolist()
        return what, self._observation(nodes, text.format(time_text(longest_ns)))

    # -- one entry ----------------------------------------------------------------------------

    def is_in_force(self, cause: Cause) -> bool:
        """Return whether an entry acts at this time."""
        return cause in self.links or any(period.cause == cause for period in self._periods)

    def observations(self, cause: Cause) -> list[Observation]:
        """Return what the records show on the validators and the links of an entry."""
        periods = [period for period in self._periods if period.cause == cause]
        found = [each for period in periods for each in self._observe_absence(period)]
        late = np.flatnonzero(self.catching_up & (self.weights > 0)).tolist()
        if late := [node for node in late if cause in self.behind_backlog(node)]:
            found.append(self._observation(late, "{} still executing missed blocks"))
        if cause in self.links:
            found += self._observe_link_effect(cause, self.links[cause])
        periods = periods or _merge_periods(self._periods_so_far(cause))
        for period in periods:
            # A jailing holds nobody up unless the remaining validators lack a quorum.
            jailed = list(self._jailings(period))[:1] if self.lacks_quorum else []
            found = found or jailed or self._first_anomaly(period)
        return found

    def harm(self, cause: Cause) -> float:
        """Return roughly the share of the weight that an entry hinders, to order the suspects.

        Fewer messages and views that timed out count here. They are no observation, because they
        follow from almost anything that disturbs a few views.
        """
        if found := self.observations(cause):
            return sum(each.harm for each in found)
        in_force = [period for period in self._periods if period.cause == cause]
        for period in in_force or _merge_periods(self._periods_so_far(cause)):
            nodes = [node for node in self._voters_in(period) if not self.down[node]]
            if self.sent_too_few(period):
                return float(self.weights[nodes].sum()) * (1 if in_force else _SLIGHT)
            if leaders := [node for node in nodes if self.activity.copies("led")[node]]:
                return float(self.weights[leaders].sum()) * _SLIGHT
        return 0

    def behind_jailings(self) -> set[Cause]:
        """Return the entries whose validators have lost their weight through a punishment."""
        begun = self._course.periods_between(0, self.at_ns)
        return {each.cause for each in begun if each.is_attack and any(self._jailings(each))}

    def _first_anomaly(self, period: ActivePeriod) -> list[Observation]:
        """Return a period's first anomaly, if any, without a span if it predates the activity."""
        found = list(self._anomalies(period))[:1]
        if period.to_ns > self.activity.from_ns:
            return found
        # It was measured after the period, so the times of the period are not its times.
        return [each._replace(span_ns=None) for each in found]

    def _periods_so_far(self, cause: Cause) -> list[ActivePeriod]:
        return [each for each in self._course.periods_between(0, self.at_ns) if each.cause == cause]

    def _voters_in(self, period: ActivePeriod) -> list[int]:
        return [node for node in period.nodes if self.weights[node]]

    def _observe_absence(self, period: ActivePeriod) -> Iterator[Observation]:
        """Yield one observation if a fault or attack period makes voters absent."""
        absences = [text for effect, text in _ABSENCES.items() if effect in period.effects]
        if absences and (nodes := self._voters_in(period)):
            yield self._observation(nodes, absences[0], period)

    def _jailings(self, period: ActivePeriod) -> Iterator[Observation]:
        """Yield the loss of the weight of validators that were punished."""
        punished = self._course.recorded.punished_ns
        nodes = [n for n in period.nodes if n in punished and not self.weights[n]]
        if nodes:
            at_ns = max(punished[node] for node in nodes)
            share = sum(map(self._last_weight, nodes))
            who = validators_text(nodes, share, self._course.recorded.names)
            clause = f"{who} had been jailed for an offence penalised at {instant_text(at_ns)}"
            yield Observation(clause, _SLIGHT * share, tuple(nodes))

    def _last_weight(self, node: int) -> float:
        """Return a validator's share of the weight in the last epoch in which it had any."""
        starts_ns = self._course.recorded.epochs["started_ns"].to_numpy()
        before_ns = starts_ns[starts_ns <= self._course.recorded.punished_ns[node]]
        # The block that punishes it may be the one that starts the epoch without it.
        shares = self._course.weights(before_ns[-2:])[0][:, node]
        return next((float(share) for share in shares[::-1] if share), 0.0)

    def _anomalies(self, period: ActivePeriod) -> Iterator[Observation]:
        """Yield what was unusual about the validators of a period, the most telling first."""
        nodes = [node for node in self._voters_in(period) if not self.down[node]]
        if not nodes:
            return
        factor = 1 if period.to_ns > self.at_ns else _SLIGHT
        wait = self.longest_wait(nodes)
        if wait is not None and wait[0] != "transactions":
            yield wait[1]._replace(harm=factor * wait[1].harm, span_ns=period.span_ns)
        shares = self._taking_part(nodes)
        mute = [node for node in nodes if not shares[node]]
        if mute and self._explains_by_silence(period, mute):
            signed = self.activity.copies("signed", "proposed")[mute].any()
            yield self._observation(
                mute, "sent no votes" if signed else "{} silent", period, factor
            )
        others = ~self._mask(nodes) & ~self.down
        if others.any() and self.activity.floods(nodes, others):
            yield self._observation(nodes, "sent far more messages than the others", period, factor)
        if wait is not None:
            yield wait[1]._replace(harm=_SLIGHT * wait[1].harm, span_ns=period.span_ns)

    def _explains_by_silence(self, period: ActivePeriod, mute: list[int]) -> bool:
        """Return whether it tells anything that some validators of a period sent no votes.

        While the others have a quorum, only a complete silence does. Attackers that have proposed
        blocks during their attack were not silent, even if nothing of theirs left in a short pause.
        """
        if self.lacks_quorum:
            return True
        if self.activity.copies("signed", "proposed")[mute].any():
            return False
        is_theirs = pl.col("leader").is_in(mute) & pl.col("proposed_ns").is_between(*period.span_ns)
        return not period.is_attack or self._course.views.filter(is_theirs).is_empty()

    def _observe_link_effect(self, cause: Cause, effect: EffectOnLinks) -> Iterator[Observation]:
        """Yield an observation on how a cause delayed, dropped or cut traffic on links, if so."""
        passes, delays, span_ns = effect
        lossy = passes < 1
        changed = lossy if lossy.any() else delays > 0
        if not changed.any():
            return
        count = int(self._course.edges.sum()) - len(self.weights)
        links = f"{changed.sum():,} of the {plural(count, 'link')}"
        harm = float(changed.sum()) / count
        if not lossy.any():
            clause = f"{links} delayed messages by {time_text(int(delays.max()))}"
            if 2 * self.activity.value("waited", "transactions").max() >= self._timer_ns:
                clause += ", and voters waited for batches in transit instead of pulling them"
            yield Observation(clause, harm * min(1, delays.max() / self._timer_ns), (), span_ns)
        elif passes[lossy].any():
            lost = float(1 - passes[lossy].mean())
            verdicts = {rule.verdict for by, rule in self._course.rules if by == cause}
            fate = "delayed" if verdicts == {DELAY} else "lost"
            clause = f"{links} {fate} {shares_text(lost)[0]} of their messages"
            yield Observation(clause, harm * lost, (), span_ns)
        elif nodes := self._cut_off(passes):
            way = "" if (lossy == lossy.T).all() else " in one direction"
            yield self._observation(nodes, f"{{}} cut off{way} from the rest")._replace(
                span_ns=span_ns
            )
        else:
            yield Observation(f"{links} were cut", harm, (), span_ns)

    def _cut_off(self, passes: F64) -> list[int]:
        """Return the validators that are cut off as a whole from the heaviest side, if any are."""
        if self._course.has_graph:
            return []
        arrives = passes * passes.T
        best = arrives[np.argmax(np.where(arrives.all(axis=1), 0, arrives @ self.weights))]
        if arrives[np.ix_(best == 0, best > 0)].any():
            return []
        return list(np.flatnonzero((best == 0) & (self.weights > 0)).tolist())


def strong_components(is_open: Mask, members: Mask) -> list[NDArray[np.intp]]:
    """Return the groups of `members` that have paths to each other over the open links."""
    nodes = np.flatnonzero(members)
    if not len(nodes):
        return []
    is_open = is_open[np.ix_(nodes, nodes)]
    # A plain partition leaves cliques. They need no search, and SciPy is slow to import.
    labels = is_open.argmax(axis=1)
    if (is_open != np.equal.outer(labels, labels)).any():
        from scipy.sparse.csgraph import connected_components

        _, labels = connected_components(is_open, connection="strong")
    return [nodes[labels == label] for label in np.unique(labels)]


def _merge_periods(periods: Sequence[ActivePeriod]) -> list[ActivePeriod]:
    """Join the periods that differ only in validators and times. Each gets the latest start."""
    found: dict[tuple[object, ...], ActivePeriod] = {}
    for period in periods:
        key = (period.cause, period.kind, period.effects)
        known = found.get(key, period)
        found[key] = period._replace(nodes=tuple(sorted({*known.nodes, *period.nodes})))
    return list(found.values())
