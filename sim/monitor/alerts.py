"""Evaluation of alert rules during a run, and their translation into PromQL.

Once per simulated second, the evaluator receives the metric values that a Prometheus scrape would
see. It applies each rule's window, condition and waiting time, and writes the table `alerts`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, TypeAlias

from sim.escapes import prometheus_template, promql_any_of
from sim.settings.alerting import METRIC, AlertRule, dimension_of, threshold_of

GRID_NS = 1_000_000_000
"""Simulated time between two evaluations."""
OPEN = -1
"""Marks a time that has not come, such as the end of an alert that fires until the run ends."""
_WHOLE_PPM = 1_000_000

Sample: TypeAlias = Mapping[str, Mapping[str, int]]
"""Values by metric and then by label value ("" for a metric without a label). Counters are totals
since the start. A gauge that is absent has no value."""
_ABSENT: Mapping[str, int] = {}


@dataclass(slots=True)
class _State:
    """The state of one rule on one time series."""

    history: deque[tuple[int, int]] = field(default_factory=deque)
    """The (time, value) pairs inside the window, and the last one before it."""
    since_ns: int = OPEN
    fired_ns: int = OPEN
    value: int = 0
    worst: int = 0


@dataclass(slots=True)
class _Watch:
    """The state of one rule on all of its time series."""

    rule: AlertRule
    states: dict[str, _State] = field(default_factory=dict)
    settled: Mapping[str, int] | None = None
    """The values of the metric for which another evaluation would change nothing, if any."""


class AlertEvaluator:
    """Evaluates the alert rules of a run, and calls `write(**row)` for each alert that fired.

    Most metrics stay the same for many seconds, and their rules are skipped until they change.
    """

    def __init__(self, rules: Iterable[AlertRule], write: Callable[..., None]) -> None:
        self._watches = [_Watch(rule) for rule in rules]
        self._write = write
        self._divisors = {
            (rule.per, rule.window_ns): deque([(0, 0)])
            for rule in (watch.rule for watch in self._watches)
            if rule.per is not None
        }
        """The history of each total that rules divide by, for each length of window."""
        self._seen_ns = 0

    def observe(self, now_ns: int, sample: Sample) -> None:
        """Evaluate every rule on a sample. `now_ns` must be later than in the previous call."""
        if now_ns <= self._seen_ns:
            raise ValueError(f"{now_ns} ns was observed already")
        for (metric, window_ns), history in self._divisors.items():
            if metric in sample or history[-1][1]:
                _push(history, now_ns, sum(sample.get(metric, {}).values()), window_ns)
        for watch in self._watches:
            if (seen := sample.get(watch.rule.metric, _ABSENT)) != watch.settled:
                self._evaluate(watch, now_ns, seen)
        self._seen_ns = now_ns

    def firing(self, severity: str | None = None) -> list[tuple[str, str]]:
        """Return (rule, series) of the firing alerts in rule order, optionally of one severity."""
        return [
            (rule.name, series)
            for rule, series, _ in self._active_alerts()
            if severity in (None, rule.severity)
        ]

    def finish(self) -> None:
        """Write the alerts that are still firing at the end of the run."""
        for rule, series, state in self._active_alerts():
            self._write_row(rule, series, state, OPEN)

    def _active_alerts(self) -> Iterator[tuple[AlertRule, str, _State]]:
        """Yield the alerts that are firing now, in rule order."""
        for watch in self._watches:
            for series, state in watch.states.items():
                if state.fired_ns != OPEN:
                    yield watch.rule, series, state

    def _evaluate(self, watch: _Watch, now_ns: int, seen: Mapping[str, int]) -> None:
        """Evaluate one rule on each of its series, and note whether it has settled."""
        rule = watch.rule
        states = watch.states
        for series in seen:
            if series not in states and (not rule.series or series in rule.series):
                states[series] = _State()
                if METRIC[rule.metric].counter and rule.over != "last":
                    # A counter that appears for the first time was 0 at the previous evaluation.
                    states[series].history.append((self._seen_ns, 0))
        divisor = None
        if rule.per is not None:
            totals = self._divisors[rule.per, rule.window_ns]
            divisor = max(1, totals[-1][1] - totals[0][1])
        is_settled = rule.when == "above" or now_ns >= rule.window_ns
        for series, state in states.items():
            history = state.history
            if history and history[-1][0] < self._seen_ns:
                # The last value has held through the evaluations that were skipped.
                history.append((self._seen_ns, history[-1][1]))
            current = seen.get(series)
            self._judge(rule, series, state, now_ns, _value(rule, state, now_ns, current, divisor))
            is_pending = state.since_ns != OPEN and state.fired_ns == OPEN
            is_settled = is_settled and not is_pending and _is_constant(history)
        watch.settled = dict(seen) if is_settled else None

    def _judge(
        self, rule: AlertRule, series: str, state: _State, now_ns: int, value: int | None
    ) -> None:
        """Advance one series of a rule by its `value`: pending, firing or resolved."""
        holds = value is not None and _is_breached(rule, value)
        if rule.when == "below" and now_ns < rule.window_ns:
            holds = False
        if not holds:
            if state.fired_ns != OPEN:
                self._write_row(rule, series, state, now_ns)
            state.since_ns = state.fired_ns = OPEN
            return
        assert value is not None
        if state.since_ns == OPEN:
            state.since_ns = now_ns
        if state.fired_ns == OPEN and now_ns - state.since_ns >= rule.for_ns:
            state.fired_ns = now_ns
            state.value = value
            state.worst = value
        worse = max if rule.when == "above" else min
        state.worst = worse(state.worst, value)

    def _write_row(self, rule: AlertRule, series: str, state: _State, resolved_ns: int) -> None:
        """Write an alert that has fired to the table `alerts`."""
        self._write(
            rule=rule.name,
            severity=rule.severity,
            metric=rule.metric,
            series=series,
            dimension=dimension_of(rule.metric, rule.per),
            since_ns=state.since_ns,
            fired_ns=state.fired_ns,
            resolved_ns=resolved_ns,
            value=state.value,
            worst=state.worst,
            threshold=threshold_of(rule),
        )


def _is_breached(rule: AlertRule, value: int) -> bool:
    limit = threshold_of(rule)
    return value > limit if rule.when == "above" else value < limit


def _push(history: deque[tuple[int, int]], now_ns: int, value: int, window_ns: int) -> None:
    """Append a value, and drop those before the window except the last at or before its start."""
    history.append((now_ns, value))
    while len(history) > 1 and history[1][0] <= now_ns - window_ns:
        history.popleft()


def _is_constant(history: deque[tuple[int, int]]) -> bool:
    return not history or (history[0][1] == history[-1][1] and len({v for _, v in history}) == 1)


def _value(
    rule: AlertRule, state: _State, now_ns: int, current: int | None, divisor: int | None
) -> int | None:
    """Return the value that the rule compares with its threshold, or None if there is none."""
    if current is None:
        state.history.clear()
        return None
    if rule.over == "last":
        return current
    history = state.history
    _push(history, now_ns, current, rule.window_ns)
    if rule.over == "increase":
        grown = current - history[0][1]
        return grown if divisor is None else grown * _WHOLE_PPM // divisor
    inside = [value for time_ns, value in history if time_ns > now_ns - rule.window_ns]
    return max(inside) if rule.over == "max" else min(inside)


# Translation into PromQL

PREFIX = "creto_"
_SUFFIX = {"count": "", "duration": "_seconds", "share": "_ratio"}


def exported_name(metric: str) -> str:
    """Return a metric's name in OpenMetrics: base units, counters end in `_total`."""
    known = METRIC[metric]
    if known.counter:
        return f"{PREFIX}{metric}_total"
    return f"{PREFIX}{metric}{_SUFFIX[known.dimension]}"


def exported_value(dimension: str, value: int) -> str:
    """Format a value as an exact decimal in OpenMetrics' base units: counts, seconds or ratios."""
    if dimension == "count":
        return str(value)
    places = 9 if dimension == "duration" else 6
    whole, rest = divmod(value, 10**places)
    fraction = f"{rest:0{places}d}".rstrip("0")
    return f"{whole}.{fraction}" if fraction else str(whole)


def promql(rule: AlertRule) -> str:
    """Return the condition of a rule as PromQL.

    Metrics have the names of the OpenMetrics export (`exported_name`). The growth of a counter is
    the sum of its steps from second to second, and a counter that has fallen was reset to 0 by a
    restart. PromQL's `increase` would extrapolate to the ends of the window, by a quarter if 5 s
    hold five scrapes, and so fire at other times than in a run.

    A counter that is younger than the window is taken to have been 0 before. A `below` condition
    holds only for a counter that was scraped at both ends of the window.
    """
    metric = METRIC[rule.metric]
    chosen = ""
    if rule.series:
        chosen = f"{{{metric.label}=~{promql_any_of(rule.series)}}}"
    selected = f"{exported_name(rule.metric)}{chosen}"
    window = f"{rule.window_ns // GRID_NS}s"
    if rule.over == "increase":
        text = _increase(selected, rule.window_ns, whole=rule.when == "below")
    elif rule.over == "last":
        text = selected
    else:
        text = f"{rule.over}_over_time({selected}[{window}])"
    if rule.per is not None:
        below = f"clamp_min(sum({_increase(exported_name(rule.per), rule.window_ns)}), 1)"
        # Both sides are summed over all validators that are scraped.
        by = f" by ({metric.label})" if metric.label else ""
        text = f"sum({text}){by} /{' on() group_left()' if by else ''} {below}"
    sign = ">" if rule.when == "above" else "<"
    dimension = dimension_of(rule.metric, rule.per)
    return f"{text} {sign} {exported_value(dimension, threshold_of(rule))}"


def _increase(counter: str, window_ns: int, *, whole: bool = False) -> str:
    """Return PromQL for a counter's growth. With `whole`, the counter must span the window."""
    # `last_over_time` bridges failed scrapes, after which the whole value would count as growth.
    # Adding 0 drops the metric's name, as subtracting does.
    step = f"({counter} - last_over_time({counter}[5m] offset 1s) >= 0 or {counter} + 0)"
    # Prometheus 2 includes the start of a range and Prometheus 3 does not, so it is left out.
    grown = f"sum_over_time({step}[{window_ns // 1_000_000 - 1}ms:1s])"
    if whole:
        return f"({grown} and {counter} and {counter} offset {window_ns // GRID_NS}s)"
    return grown


def exported(rule: AlertRule) -> dict[str, Any]:
    """Return a rule as an entry of a Prometheus rule file."""
    return {
        "alert": "".join(word.capitalize() for word in rule.name.split("_")),
        "expr": promql(rule),
        "for": f"{rule.for_ns // GRID_NS}s",
        "labels": {"severity": rule.severity},
        "annotations": {
            "summary": prometheus_template(rule.reason),
            "runbook": prometheus_template(rule.runbook),
        },
    }
