"""Summarise a replicate in labelled lines: what went wrong, how users fared, and what limits it.

`show`, cards and the report print these lines, so they always agree.
A metric that a run lacks is shown as "not recorded".
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property

from sim.analysis.diagnosis import Diagnosis
from sim.analysis.diagnosis.service import honest_outcomes
from sim.analysis.formatting import DIGITS, UNRECORDED, rate_text, time_text
from sim.analysis.story.agent_outages import availability_text
from sim.analysis.story.incidents import narrate_incidents
from sim.analysis.story.requests import (
    Metrics,
    attackers_text,
    group_text,
    in_time_shares,
    in_time_text,
    latency_text,
    of_honest_users,
)
from sim.analysis.story.troubles import troubles_of
from sim.analysis.story.victims import targeted_validators
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import ReplicateResult, Run
from sim.record.metrics.outcomes import Outcomes
from sim.record.metrics.rates import rate_per_s
from sim.scenario.model import Scenario
from sim.settings.quantities import BANDWIDTH, SIZE, plural
from sim.world.agents.kinds import GROUPS

Line = tuple[str, str]
"""A label and its text, which may have several lines."""
ON_ANY_BRANCH = "counted on every branch of the fork"
EVIDENCE = "explanation"
"""The label of the lines that explain a fork, a halt, a stall, a pause or a shortfall."""
_NOT_APART = "their requests were not recorded separately, so the lines above include them"
_NAMED_ALERTS = 3


class Headlines:
    """The labelled lines of one replicate. `scenario` is the one of its point.

    `announce` and `test` are those of `Diagnosis`.
    """

    def __init__(
        self,
        run: Run,
        scenario: Scenario,
        result: ReplicateResult,
        announce: Callable[[], object] | None = None,
        test: bool | None = None,
    ) -> None:
        self.run = run
        self.scenario = scenario
        self.result = result
        self.diagnosis = Diagnosis(run, scenario, result, test=test, announce=announce)

    @cached_property
    def troubles(self) -> list[Line]:
        """The (label, text) lines on forks, halts, stalls and service failures, the worst first."""
        return list(troubles_of(self.diagnosis))

    @cached_property
    def has_rival_branch(self) -> bool:
        """Whether honest validators committed blocks that are not on the main branch.

        The main branch is the one that more of them committed. The figures on blocks count only
        that one, but a transaction is confirmed on any branch.
        """
        diagnosis = self.diagnosis
        return diagnosis.fork is not None and any(
            diagnosis.recorded.committed["status"] != "committed"
        )

    def rate(self, counted: str) -> str:
        """Format the rate of a count, such as `messages_served`, for the honest users."""
        result = self.result
        tables = self.diagnosis.limits.account.tables
        metrics = of_honest_users(result.metrics)
        return rate_text(rate_per_s(tables, metrics, counted, result.simulated_ns))

    def in_full(self) -> list[Line]:
        """Return all non-empty (label, text) lines of the replicate's summary, failures first."""
        metrics = self.result.metrics
        lasted_ns = self.result.simulated_ns
        outcomes = honest_outcomes(self.run, self.result)[0]
        lines = [
            *self.troubles,
            self._service_line,
            self._blocks,
            (
                "state sync" if metrics.get("snapshots_bytes") else "catch-up",
                "" if metrics.get("rejoin_time_ns") is None else _rejoins(metrics),
            ),
            ("agents", availability_text(self.run, self.scenario, self.result)),
            *self._groups(outcomes),
            self._attackers_line,
            ("victims", "; ".join(targeted_validators(self.scenario, metrics))),
            ("alerts", _alerts(self.run, self.result)),
            ("network", _network(metrics, lasted_ns)),
            ("busiest", self._busiest_resource_text),
            ("machine needs", self.diagnosis.limits.needs),
            *(("unlimited", text) for text in self.diagnosis.limits.unlimited),
            *self._evidence(),
        ]
        return [line for line in lines if line[1]]

    def _evidence(self) -> Iterator[Line]:
        """Yield the full explanation of each incident, in the order of time."""
        diagnosis = self.diagnosis
        omitted = diagnosis.omitted_pauses_text(0, diagnosis.recorded.end_ns)
        for each, sentences in narrate_incidents(diagnosis.incidents, diagnosis.shortfalls):
            text = " ".join([f"{each.title}.", *sentences])
            if omitted and each.kind == "pause":
                text, omitted = f"{omitted} {text}", ""
            yield EVIDENCE, text

    def _groups(self, outcomes: Outcomes | None) -> list[Line]:
        """Return the lines of the groups of requests that honest users sent."""
        metrics = of_honest_users(self.result.metrics)
        found = []
        for group, kinds in GROUPS.items():
            requests = None if outcomes is None else outcomes.of(*kinds)
            if text := group_text(metrics, group, self.rate(f"{group}_served"), requests):
                found.append((group, self._by_branch(text) if group == "transactions" else text))
        return found

    def _by_branch(self, transactions: str) -> str:
        """Add to the first line on transactions how many are on the main branch of a fork."""
        if not self.has_rival_branch:
            return transactions
        first, *others = transactions.split("\n")
        kept = self.rate("transactions_committed")
        return "\n".join([f"{first}, {ON_ANY_BRANCH}; the main branch has {kept}", *others])

    @property
    def confirms_on_rival_branch(self) -> bool:
        """Whether the shares served in time include transactions, in a run with a rival branch."""
        return "transactions" in in_time_shares(self.result.metrics) and self.has_rival_branch

    @property
    def _service_line(self) -> Line:
        """The labelled line on how many requests were served within the deadline."""
        text = in_time_text(self.result.metrics, self.scenario.deadline_ns)
        if self.confirms_on_rival_branch:
            text += f", {ON_ANY_BRANCH}"
        return "service", text

    @property
    def _blocks(self) -> Line:
        text = _blocks(self.result.metrics, self.rate("blocks_committed"))
        return "blocks", f"on the main branch: {text}" if self.has_rival_branch else text

    @property
    def _busiest_resource_text(self) -> str:
        """A description of the bottleneck, or else of the most utilised resource."""
        limits = self.diagnosis.limits
        if limits.limit is not None:
            return limits.described(limits.limit)
        return UNRECORDED if limits.busiest is None else limits.busiest.description

    @property
    def _attackers_line(self) -> Line:
        """The labelled line on the attackers' requests, or a note that they were not told apart."""
        metrics = self.result.metrics
        is_mixed = "served_in_time_ppm" not in metrics and honest_outcomes(self.run, self.result)[1]
        return "attackers", _NOT_APART if is_mixed else attackers_text(metrics)


def headlines(run: Run, scenario: Scenario, result: ReplicateResult) -> list[Line]:
    """Return all lines of a replicate, given the scenario of its point."""
    return Headlines(run, scenario, result).in_full()


def _blocks(metrics: Metrics, pace: str) -> str:
    """Describe the block rate, the block latency and the longest gap between commits."""
    text = f"{pace} committed, latency {latency_text(metrics, 'block_latency')}"
    gap_ns = metrics.get("longest_commit_gap_ns")
    return text if gap_ns is None else f"{text}\nlongest gap between commits: {time_text(gap_ns)}"


def _rejoins(metrics: Metrics) -> str:
    """Return how many validators had to catch up, and how long the slowest took to rejoin."""
    rejoined = metrics["validators_rejoined"]
    behind = metrics["validators_not_rejoined"]
    parts = [f"{plural(rejoined or 0, 'validator')} rejoined"]
    if rejoined and metrics["snapshots_bytes"]:
        parts[0] += (
            f" with {SIZE.approximate(metrics['snapshots_bytes'] or 0, DIGITS)} of snapshots"
        )
    if behind:
        parts.append(f"{behind:,} still behind at the end")
    return f"{', '.join(parts)}\nlongest time to rejoin: {time_text(metrics['rejoin_time_ns'])}"


def _alerts(run: Run, result: ReplicateResult) -> str:
    """Return how many alert rules fired, naming the critical ones; empty if none fired."""
    rows = run.table("alerts", point=result.point, replicate=result.replicate)
    fired = sorted(rows.select("rule", "severity").unique().collect().iter_rows())
    if not fired:
        return ""
    critical = [rule for rule, severity in fired if severity == "critical"]
    rest = len(critical) - _NAMED_ALERTS
    named = ", ".join(critical[:_NAMED_ALERTS]) + (f" and {rest} more" if rest > 0 else "")
    return f"{len(fired)} rule{'s' if len(fired) > 1 else ''} fired; critical: {named or 'none'}"


def _network(metrics: Metrics, duration_ns: int) -> str:
    """Return the mean rate of all bytes between validators, and of those between regions."""
    sent = metrics.get("network_bytes")
    across = metrics.get("cross_region_bytes")
    if sent is None or across is None or not duration_ns:
        return UNRECORDED
    whole, part = (
        BANDWIDTH.approximate(size * 8 * SECOND_NS // duration_ns, DIGITS)
        for size in (sent, across)
    )
    return f"{whole} between validators" + (f", {part} of it between regions" if across else "")
