"""The evidence on one time without a commit, and its words: how the chain was held up."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property
from itertools import compress, pairwise
from typing import NamedTuple

import numpy as np
import polars as pl

from sim.analysis.diagnosis.account import Account, FailureKind
from sim.analysis.diagnosis.account_text import account_sentences, predicate, views_text
from sim.analysis.diagnosis.accounting import account_of, recovery_ns
from sim.analysis.diagnosis.activity import ValidatorActivity
from sim.analysis.diagnosis.causes import (
    ADAPTIVE_QUORUM,
    DOWNLINK,
    FIREWALL,
    GRAPH,
    SLOW_START,
    UPLINK,
    VIEW_TIMER,
    Cause,
    entries_of,
)
from sim.analysis.diagnosis.course import RunCourse
from sim.analysis.diagnosis.network_limits import network_suspects
from sim.analysis.diagnosis.situation import ROUNDING, Observation, Situation
from sim.analysis.diagnosis.wording import (
    instant_text,
    list_text,
    named_validators,
    sentence,
    shares_text,
)
from sim.analysis.formatting import plural, time_text
from sim.engine.judging.utilisation import ClassLoad
from sim.record.metrics.outcomes import few

_SIGNALS = {"byzantine": "proven offences", "missed": "missed votes"}
_REGIONS_NAMED = 3
_MOST_PARTS = 16
_MOST_SUSPECTS = 3
"""Entries that the account does not name are suspects only up to this number."""
_OF_THE_BLOCK = (FailureKind.RIVAL_BLOCKS, FailureKind.HEARD_BY_FEW)
"""These failures of a view explain it whatever else was measured on its leader."""
_WITHOUT_A_BLOCK = (FailureKind.NO_PROPOSAL, FailureKind.LATE)
"""These say less than a measured wait or silence of the leader, which is their reason."""
_USUAL_GAPS = 5
"""A wait of this many usual intervals between commits needs no remark."""


class QuorumRise(NamedTuple):
    """The quorum's share at first and in a stall, and the time and reason of its last rise."""

    first: float
    last: float
    at_ns: int
    reason: str


class StallEvidence:
    """What the records show from `from_ns` to `to_ns`.

    `full_between` returns the resources that were full in a period.
    """

    def __init__(
        self,
        course: RunCourse,
        from_ns: int,
        to_ns: int,
        full_between: Callable[[int, int], list[ClassLoad]],
        *,
        is_halt: bool = False,
    ) -> None:
        self._is_halt = is_halt
        self._course = course
        self._recorded = course.recorded
        self._from_ns = from_ns
        self._to_ns = to_ns
        self._full_between = full_between
        inside = (pl.col("to_ns") > from_ns) & (pl.col("from_ns") < to_ns)
        self._rows = few(self._recorded.table("pauses").filter(inside))
        self._activity = self._activity_of(self._rows)
        self._changes_ns = course.changes_ns()
        recorded_ns = np.concatenate([self._rows["from_ns"], self._rows["to_ns"]])
        self._edges_ns = np.unique([*self._changes_ns, *recorded_ns, from_ns])
        self._situations: dict[int, Situation] = {}

    def _activity_of(self, rows: pl.DataFrame) -> ValidatorActivity:
        span = (min(rows["from_ns"], default=0), max(rows["to_ns"], default=0))
        values = rows.select("node", "event", "what", "value").iter_rows()
        return ValidatorActivity(self._course.size, *span, values)

    @cached_property
    def _parts(self) -> dict[tuple[int, int], Situation]:
        """The longest periods in which the same entries act, the longest first."""
        changes = self._changes_ns
        inside = changes[(self._from_ns < changes) & (changes < self._to_ns)].tolist()
        periods = sorted(pairwise([self._from_ns, *inside, self._to_ns]), key=lambda p: p[0] - p[1])
        return {period: self._new_situation(sum(period) // 2) for period in periods[:_MOST_PARTS]}

    def _new_situation(self, at_ns: int) -> Situation:
        rows = self._rows.filter(pl.col("from_ns") <= at_ns, pl.col("to_ns") > at_ns)
        return Situation(self._course, at_ns, self._activity_of(rows))

    def _situation_at(self, at_ns: int) -> Situation:
        """Return the situation at a time. Times with the same entries and records share one."""
        place = int(np.searchsorted(self._edges_ns, at_ns, side="right"))
        if place not in self._situations:
            self._situations[place] = self._new_situation(at_ns)
        return self._situations[place]

    @cached_property
    def account(self) -> Account:
        """The lost quorum and the failed views of this time."""
        period = (self._from_ns, self._to_ns)
        return account_of(self._course, period, self._parts, self._situation_at)

    def situation(self, causes: Sequence[Cause] = ()) -> Situation:
        """Return the longest part of the stall in which most of some causes were in force.

        For a halt, a part without a quorum comes first, since failed leaders are no halt.
        """

        def rank(part: Situation) -> tuple[int, bool]:
            return sum(map(part.is_in_force, causes)), self._is_halt and part.lacks_quorum

        return max(self._parts.values(), key=rank)

    @cached_property
    def _full(self) -> list[ClassLoad]:
        """Return the loads of the resources that were saturated during the stall."""
        return self._full_between(self._from_ns, self._to_ns)

    @cached_property
    def _rise(self) -> QuorumRise | None:
        """How the adaptive quorum had risen before the stall, if it had."""
        epochs = self._recorded.epochs.filter(pl.col("started_ns") <= self.situation().at_ns)
        if epochs.is_empty() or epochs["level"][-1] <= epochs["level"][0]:
            return None
        first, last = (epochs["quorum"] / epochs["total_weight"])[[0, -1]]
        changes = self._recorded.table("levels").filter(pl.col("epoch") <= epochs["epoch"][-1])
        rises = few(changes.filter(pl.col("new_level") > pl.col("old_level"))).sort("time_ns")
        for time_ns, reason in rises.select("time_ns", "reason").tail(1).iter_rows():
            return QuorumRise(first, last, time_ns, reason.removeprefix("up:"))
        return None

    # -- what to test -------------------------------------------------------------------------

    @cached_property
    def candidates(self) -> list[Cause]:
        """All entries that began before the end. Those with the most evidence come first."""

        def rank(cause: Cause) -> tuple[float, bool]:
            part = self.situation([cause])
            return -part.harm(cause), not part.is_in_force(cause)

        return sorted(entries_of(self._recorded.scenario, before_ns=self._to_ns), key=rank)

    @cached_property
    def suspects(self) -> list[Cause]:
        """The few faults and attacks that could bear on the stall, the most likely first."""
        account = self.account
        since_ns = self._from_ns - recovery_ns(self._course)
        recent = self._course.acting_between(since_ns, self._to_ns - 1)
        recent |= {by for by, _ in self._course.cuts_backing_off(self._from_ns, self._to_ns)}
        # That an attacker did not propose does not show that its attack kept it from proposing.
        is_clear = all(each.failure != FailureKind.NO_PROPOSAL for each in account.views)
        if account.is_complete and is_clear:
            recent = set()
        if account.without_quorum:
            recent |= self.situation().behind_jailings()
        named = [each for each in account.entries if each in self.candidates]
        others = [each for each in self.candidates if each in recent and each not in named]
        return [*named, *others][: max(len(named), _MOST_SUSPECTS)]

    def late_causes(self, from_ns: int) -> Sequence[Cause]:
        """Return the entries that can be shown to be causes by removing them only from a time on.

        That cannot undo a suspect which had ended by then. In its aftermath, any harmless entry may
        seem to be the cause by shifting the timing, so only those count that the account names.
        """
        removable = self._course.acting_between(from_ns, self._recorded.end_ns)
        return self.candidates if removable.issuperset(self.suspects) else self.account.entries

    def time_without_quorum(self) -> tuple[int, int] | None:
        """Return the period in which no quorum could sign, if it is at least half the stall."""
        half_ns = (self._to_ns - self._from_ns) / 2
        return next((e for e in self.account.without_quorum if e[1] - e[0] >= half_ns), None)

    def settings(self) -> list[Cause]:
        """Return the settings and the resources that the evidence gives a reason to test."""
        part = self.situation()
        found = [FIREWALL] if FIREWALL in part.links else []
        rise = self._rise if part.lacks_quorum else None
        if rise is not None and part.reach >= rise.first - ROUNDING:
            found.append(ADAPTIVE_QUORUM)
        what = (part.longest_wait() or ("",))[0]
        if what == "uplink" and DOWNLINK in self._of_network and UPLINK not in self._of_network:
            what = "downlink"  # A message stays in a fast uplink until its slow receiver takes it.
        if what in ("cpu", "uplink", "downlink"):
            found.append(Cause("resource", -1, what))
        elif what == "transactions":
            found += [Cause("resource", load.node, load.resource) for load in self._full[:1]]
        # A limit that a setting names is a better answer than the link that waits for it, but
        # relaxing it may also end a stall by luck, so a measured wait for a CPU comes first.
        cpus = [each for each in found if each.section == "resource" and not each.is_link]
        found = [*cpus, *(each for each in self._of_network if each.section == "setting"), *found]
        found += self._of_network
        is_slow = bool(self._of_network) and not part.lacks_quorum
        if is_slow or 2 * self._round_trip_ns > self._recorded.timer_ns:
            found.append(VIEW_TIMER)
        return list(dict.fromkeys(found))

    @cached_property
    def _of_network(self) -> dict[Cause, str]:
        """What in the network itself may have held up the largest block that was waiting."""
        is_open = (pl.col("committed_ns") < 0) | (pl.col("committed_ns") > self._from_ns)
        waiting = self._recorded.table("blocks").filter(
            is_open, pl.col("proposed_ns") <= self._to_ns
        )
        # The batches to which a block refers come from several gateways at once.
        gateways = pl.col("batches").clip(1, self._course.size)
        size = pl.max_horizontal("size_bytes", pl.col("payload_bytes") // gateways)
        blocks = few(waiting.sort("proposed_ns", "proposer").select("proposer", size=size))
        first_proposer = next(iter(blocks["proposer"]), -1)
        found = network_suspects(self._course, max(blocks["size"], default=0), first_proposer)
        if SLOW_START in found and self._full:
            del found[SLOW_START]  # The block is large because of the saturated resource's backlog.
        return found

    @property
    def _round_trip_ns(self) -> int:
        """The longest round trip between two validators, with the interval between blocks."""
        delays = self._course.delays_ns
        pacing_ns = self._course.scenario.consensus.min_block_interval_ns
        return int((delays + delays.T).max()) + pacing_ns

    # -- words --------------------------------------------------------------------------------

    def observations(self, cause: Cause) -> list[Observation]:
        """Return what shows how a cause held up the chain; nothing if the records do not."""
        part = self.situation([cause])
        if cause == VIEW_TIMER:
            timer_ns = self._recorded.timer_ns
            clause = f"the view timer of {time_text(timer_ns)} was too short"
            if 2 * self._round_trip_ns > timer_ns:
                clause += f" for views with round trips of up to {time_text(self._round_trip_ns)}"
            return [Observation(clause, 0)]
        is_measured = cause.kind == (part.longest_wait() or ("",))[0]
        if cause in self._of_network and not is_measured:
            return [Observation(self._of_network[cause], 0)]
        if found := (
            self._early_timeouts(cause, part)
            or self._silenced_in_turn(cause, part)
            or self._as_leaders(cause, part, _OF_THE_BLOCK)
            or part.observations(cause)
            or self._as_leaders(cause, part, _WITHOUT_A_BLOCK)
        ):
            return found
        # Added load and a flood show as waits of validators that the entry does not name.
        wait = part.longest_wait()
        is_acting = cause.section == "resource" or part.is_in_force(cause)
        if wait is not None and is_acting:
            return [wait[1]]
        periods = (s for s in self._course.periods_between(0, self._to_ns) if s.cause == cause)
        nodes = sorted({node for period in periods for node in period.nodes})
        if not nodes:
            return []
        if cause.section == "adversaries":
            phrase = "took part" if is_acting else "had earlier taken part"
        elif is_acting:
            phrase = "were affected" if nodes[1:] else "was affected"
        else:
            phrase = "had earlier been affected"
        return [Observation(f"{part.who(nodes)} {phrase}", 0, tuple(nodes))]

    def _early_timeouts(self, cause: Cause, part: Situation) -> list[Observation]:
        """Return the validators of an attack whose early timeouts cut views short, if any did.

        Who led such views does not matter, since every leader's would have failed.
        """
        cut_short = (each for each in self.account.views if each.failure == FailureKind.CUT_SHORT)
        nodes = part.early_timeouts.get(cause)
        if not nodes or not any(cause in each.causes for each in cut_short):
            return []
        clause = f"{part.who(nodes)} cut views short with early timeouts"
        return [Observation(clause, float(part.weights[nodes].sum()), tuple(nodes))]

    def _silenced_in_turn(self, cause: Cause, part: Situation) -> list[Observation]:
        """Return that an attacker moved between leaders, if its victims outnumber those of `part`.

        A part of the stall shows only the victims of that moment, which are not to blame.
        """
        if cause.kind != "adaptive_corruption" or part.lacks_quorum:
            return []
        victims = {each.validator for each in self.account.views if cause in each.causes} - {None}
        present = {node for each in part.observations(cause) for node in each.nodes}
        if len(victims) < 2 or victims <= present:
            return []
        clause = f"{len(victims)} validators were silenced one after another as they became leaders"
        return [Observation(clause, part.harm(cause))]

    def _as_leaders(
        self, cause: Cause, part: Situation, failures: Sequence[FailureKind]
    ) -> list[Observation]:
        """Return the validators whose views the account puts down to a cause in certain ways."""
        found = []
        for failure in () if part.lacks_quorum else failures:
            views = (e for e in self.account.views if e.failure == failure and cause in e.causes)
            if nodes := sorted({each.validator for each in views if each.validator is not None}):
                clause = f"{part.who(nodes)} {predicate(failure, (), len(nodes))}"
                found.append(Observation(clause, float(part.weights[nodes].sum()), tuple(nodes)))
        return found

    def clause(self, cause: Cause) -> str:
        """Say how a cause held up the chain, and from when if commits had stopped before."""
        text = list_text(each.clause for each in self.observations(cause))
        began_ns = self._began_ns(cause)
        return f"{text} from {instant_text(began_ns)}" if self._is_late(began_ns) else text

    def _began_ns(self, cause: Cause) -> int:
        """Return when a cause began to hold up the chain, or 0 if the records do not say."""
        if all(each.span_ns is None for each in self.observations(cause)):
            return 0
        spans = [each.span_ns for each in self._course.periods if each.cause == cause]
        spans += [(rule.start_ns, rule.end_ns) for by, rule in self._course.rules if by == cause]
        return min((start_ns for start_ns, end_ns in spans if end_ns > self._from_ns), default=0)

    def _is_late(self, time_ns: int) -> bool:
        """Return whether a time is well after the last commit."""
        usual_ns = max(_USUAL_GAPS * self._recorded.usual_gap_ns, self._recorded.timer_ns / 10)
        return time_ns - self._from_ns > usual_ns

    def failed_leaders(self, causes: Sequence[Cause]) -> list[int]:
        """Return the validators of some causes whose views failed although a quorum could sign."""
        part = self.situation(causes)
        seen = [each for cause in causes for each in self.observations(cause)]
        nodes = sorted({node for each in seen for node in each.nodes})
        is_few = part.weights[nodes].sum() <= 1 - part.quorum + ROUNDING
        if part.lacks_quorum or not is_few:
            return []
        return [node for node in nodes if self._activity.copies("led")[node]]

    def sentences(self, causes: Sequence[Cause]) -> Iterator[str]:
        """Yield how some causes held up the chain, or the facts that are known without a cause."""
        part = self.situation(causes)
        seen = [each for cause in causes for each in self.observations(cause)]
        account = self.account
        names = self._recorded.names
        yield from self.descriptions(causes) if causes else account_sentences(account, names)
        yield from self._consequence_sentences(part, causes)
        if causes and (
            views := views_text(account, names, with_entries=not self._are_named(causes))
        ):
            yield sentence(views)
        # Where failed views explain it all, further facts would only look like further causes.
        is_open = bool(account.without_quorum) or not account.is_complete
        if self._rise is not None and (ADAPTIVE_QUORUM in causes or (is_open and not causes)):
            first, last = shares_text(self._rise.first, self._rise.last)
            reason = _SIGNALS.get(self._rise.reason, self._rise.reason)
            yield (
                f"The adaptive quorum had risen from {first} to {last}. It last rose at "
                f"{instant_text(self._rise.at_ns)}, because of {reason}."
            )
        yield from self._others_absent(causes)
        yield from self._late_loss()
        yield from self._forerunners(causes)
        yield from self._backoff_note()
        yield from self._signers(part) if is_open else ()
        wait = part.longest_wait()
        if wait is not None and not any(each.clause == wait[1].clause for each in seen):
            yield from () if part.lacks_quorum and causes else [sentence(wait[1].clause)]
        if not seen and not account.is_complete:
            yield self._blocks_text()
        if not part.lacks_quorum and self._full:
            full = list_text(f"the {load.located}" for load in self._full)
            yield f"During this period, {full} {'were' if self._full[1:] else 'was'} saturated."

    def _are_named(self, causes: Sequence[Cause]) -> bool:
        """Return whether the entries behind the failed views are all among some causes."""
        return all(set(each.causes) <= set(causes) for each in self.account.views)

    def descriptions(self, causes: Sequence[Cause]) -> Iterator[str]:
        """Yield when and where each of some causes acted."""
        for cause in causes:
            for observation in self.observations(cause):
                yield from self._describe_observation(cause, observation)

    def _describe_observation(self, cause: Cause, observation: Observation) -> Iterator[str]:
        """Yield sentences on what a cause did, when, and to which validators."""
        part = self.situation([cause])
        text = cause.behind(observation.clause)
        if observation.span_ns is not None:
            began, ended = map(instant_text, observation.span_ns)
            span = f"{began} on" if observation.span_ns[0] else "the start"
            if observation.span_ns[1] < self._recorded.end_ns:
                span = f"{span.removesuffix(' on')} to {ended}"
            text = f"from {span}, {text}"
        yield sentence(text)
        if observation.nodes:
            yield self._whereabouts(observation.nodes, part)
        if cause.section == "adversaries" and part.silent[list(observation.nodes)].any():
            yield from stake_text(self._course, observation.nodes, part.at_ns)

    def _whereabouts(self, nodes: Sequence[int], part: Situation) -> str:
        """Return a sentence that names the regions of these validators."""
        regions = self._course.places
        everyone = Counter(compress(regions, part.weights))
        counts = Counter(regions[node] for node in nodes).most_common()
        if len(nodes) == 1:
            return f"This validator is in {counts[0][0]}."
        if not counts[_REGIONS_NAMED:] and all(n == everyone[region] for region, n in counts):
            return f"These are all the validators in {list_text(region for region, _ in counts)}."
        if len(counts) == 1:
            return f"These validators are in {counts[0][0]}."
        places = [(f"in {region}", n) for region, n in counts[:_REGIONS_NAMED]]
        places.append(("elsewhere", sum(n for _, n in counts[_REGIONS_NAMED:])))
        parts = [f"{n:,} {'is' if n == 1 else 'are'} {place}" for place, n in places if n]
        return f"Of these validators, {list_text(parts, len(parts))}."

    def _consequence_sentences(self, part: Situation, causes: Sequence[Cause]) -> Iterator[str]:
        """Yield sentences on a partitioned peer graph and an unreachable quorum, if they apply."""
        if part.has_fallen_apart and GRAPH not in causes:
            largest = np.flatnonzero(part.groups[0]).tolist()
            yield (
                f"The peer graph split into {len(part.groups)} components. "
                f"The largest had only {named_validators(largest, self._recorded.names)}."
            )
        if part.lacks_quorum:
            reach, figure = shares_text(part.reach, part.quorum)
            quorum = self._recorded.stated_quorum.text(part.quorum, figure)
            yield (
                f"A leader could collect only {reach} of the voting weight in time, and a "
                f"certificate needs {quorum}."
            )

    def _others_absent(self, causes: Sequence[Cause]) -> Iterator[str]:
        """Yield who else was missing from a lost quorum, if the causes took too little of it."""
        part = next((each for each in self._parts.values() if each.lacks_quorum), None)
        if part is None:
            return
        absent = {
            entry: each
            for entry in self.candidates
            for each in part.observations(entry)
            if each.nodes and (part.down | part.silent)[list(each.nodes)].all()
        }
        if not causes or not all(cause in absent for cause in causes):
            return
        taken = sorted({node for cause in causes for node in absent[cause].nodes})
        others = [e.behind(each.clause) for e, each in absent.items() if e not in causes]
        if others and part.weights[taken].sum() <= 1 - part.quorum + ROUNDING:
            yield (
                f"The quorum was lost only because, in addition, {list_text(others)}. Even without "
                "that, failed leaders would stall the chain."
            )

    def _late_loss(self) -> Iterator[str]:
        """Yield the time at which the quorum was lost, if that was well after the last commit."""
        lost_ns = min((start_ns for start_ns, _ in self.account.without_quorum), default=0)
        if self._is_late(lost_ns):
            lost = instant_text(lost_ns)
            yield f"Commits stopped earlier, but a quorum was available until {lost}."

    def _forerunners(self, causes: Sequence[Cause]) -> Iterator[str]:
        """Yield what held up the chain until its causes began, if they all began late."""
        began_ns = min(map(self._began_ns, causes), default=0)
        earlier = [period for period in self._parts if period[1] <= began_ns]
        if not earlier or not self._is_late(began_ns):
            return
        part = self._parts[earlier[0]]
        others = [each for each in self.candidates if part.is_in_force(each)]
        clauses = [other.behind(e.clause) for other in others for e in part.observations(other)]
        if clauses:
            began = instant_text(began_ns)
            yield f"Commits had stopped before {began}, while {list_text(clauses)}."

    def _backoff_note(self) -> Iterator[str]:
        """Yield when the links healed, if connections may have backed off during the stall."""
        cuts = self._course.cuts_backing_off(self._from_ns, self._to_ns)
        healed_ns = max((rule.end_ns for _, rule in cuts), default=self._to_ns)
        if healed_ns < self._to_ns:
            yield (
                f"The links healed at {instant_text(healed_ns)}, but each connection resumes only "
                "at its next retransmission (`network.connections`)."
            )

    def _signers(self, part: Situation) -> Iterator[str]:
        """Name the validators that sent no signed message in the period of the explanation."""
        activity = part.activity
        if not self._activity.is_recorded:
            yield "The run did not record who signed during this period."
        elif activity.is_recorded:
            mute = np.flatnonzero((activity.copies("signed", "proposed") == 0) & (part.weights > 0))
            period = f"from {instant_text(activity.from_ns)} to {instant_text(activity.to_ns)}"
            if len(mute):
                yield sentence(f"{part.who(mute.tolist())} sent no signed message {period}")
            elif not (part.silent | part.down).any():
                yield f"Every validator sent signed messages {period}."

    def _blocks_text(self) -> str:
        """Return a sentence that counts the blocks proposed and certified during the stall."""
        inside = pl.col("proposed_ns").is_between(self._from_ns, self._to_ns)
        blocks = few(self._recorded.table("blocks").filter(inside).select("certified_ns"))
        certified = blocks.filter(pl.col("certified_ns").is_between(0, self._to_ns)).height
        proposed = plural(blocks.height, "block")
        return f"During this period, validators proposed {proposed} and certified {certified:,}."


def stake_text(course: RunCourse, nodes: Sequence[int], at_ns: int) -> Iterator[str]:
    """State attackers' share of the stake, which may be far below their share of the weight."""
    epoch = course.recorded.epochs.filter(pl.col("started_ns") <= at_ns)["epoch"].tail(1).to_list()
    accounts = course.recorded.table("validators").filter(pl.col("epoch").is_in(epoch))
    stakes = dict(few(accounts.select("validator", "stake")).rows())
    if total := sum(stakes.values()):
        (share,) = shares_text(sum(stakes.get(node, 0) for node in nodes) / total)
        yield f"{'They' if nodes[1:] else 'It'} held {share} of the bonded stake."
