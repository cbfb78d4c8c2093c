"""The result of a run or a study as a Python value, and the functions that read stored results."""

from __future__ import annotations

import inspect
import os
import sys
import warnings
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property, wraps
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeAlias, TypeVar

import polars as pl

from sim.analysis import compare as comparisons
from sim.analysis import frames
from sim.analysis.card import Card
from sim.analysis.diagnosis import Diagnosis, diagnose
from sim.analysis.hunt.findings import DETECTORS, Detector, Hunt, hunt_in
from sim.analysis.markup.tables import latex_table, markdown_table
from sim.analysis.result_frame import ResultFrame
from sim.analysis.results import readable_scenario, results_of, stored_results, stored_scenario
from sim.analysis.story.drift import drift_warning
from sim.analysis.story.means_table import means_table
from sim.analysis.story.overview import default_metrics, result_card
from sim.analysis.sweep_axes import point_names
from sim.analysis.timeline import timeline_frame
from sim.answers.answer import Answer
from sim.api.comparison import ComparisonAnswer
from sim.api.scenarios import Scenario, load_scenario
from sim.engine.run import RunOutcome, verdict_of
from sim.monitor.verdict import Verdict, VerdictLine, by_point
from sim.paths import user_path
from sim.plots import catalogue
from sim.plots.simple import note
from sim.record.folder import runs
from sim.record.folder.runs import ReplicateResult, Run, RunError
from sim.scenario.names import Names
from sim.settings.quantities import DURATION
from sim.settings.user_code.trust import trusting
from sim.settings.values import plain_arguments

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

    from sim.api.cost import Bill, BillDifference
    from sim.export.viewer.page import Viewer

ResultLike: TypeAlias = Run | str | os.PathLike[str]
"""A result, or its folder."""
_Options = ParamSpec("_Options")
_Value = TypeVar("_Value")


class VerdictWord(str):
    """A verdict: `met`, `violated`, `missed`, `not tested` or `inconclusive`, with its evidence.

    It is a string, so `result.verdict == "met"` works.
    """

    _result: Result

    @property
    def outcome(self) -> str:
        """The verdict as a plain string."""
        return str(self)

    @property
    def lines(self) -> tuple[VerdictLine, ...]:
        """Each expectation, check and violated invariant, with its outcome and what was found."""
        return self._full.lines

    @property
    def evidence(self) -> tuple[str, ...]:
        """The lines as text, the worst first."""
        return self._full.evidence

    @property
    def points(self) -> tuple[Verdict, ...]:
        """The verdict of each point of a sweep. The worst one is the verdict of the study."""
        return self._full.points

    @property
    def exit_code(self) -> int:
        """0 for met, 1 for violated or missed, 3 for not tested or inconclusive."""
        return self._full.exit_code

    @property
    def summary(self) -> dict[str, list[str]]:
        """The evidence and the verdicts of the points, as `summary.json` stores them."""
        return self._full.summary

    @property
    def remarked(self) -> tuple[int, ...]:
        """The indices of the `lines` that flag an untested part of the scenario."""
        return self._full.remarked

    @property
    def _full(self) -> Verdict:
        return self._result._outcome.verdict

    def __eq__(self, other: object) -> bool:
        return self._full == other if isinstance(other, Verdict) else str.__eq__(self, other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = str.__hash__


def _method(name: str) -> Callable[..., Answer]:
    """Return the method that calls a function of `sim`, whose module imports this one."""

    def call(self: Result, *given: Any, **named: Any) -> Answer:
        found: Answer = getattr(sys.modules["sim"], name)(self, *given, **named)
        return found

    call.__name__ = name
    call.__doc__ = f"Call `sim.{name}` on this result."
    return call


@dataclass(frozen=True, repr=False)
class Result(Answer, Run):
    """A stored run or study. It displays as a summary card and provides data frames and plots.

    Returned by `sim.run`, `sim.sweep` and `sim.open_run`. All its data is in the folder `path`.
    """

    kind = "run"
    _fresh: RunOutcome | None = field(default=None, compare=False)
    """The outcome that the engine returned, if the run was made in this process."""

    @cached_property
    def scenario(self) -> Scenario:
        """The scenario that was run. Reading it does not execute any custom code.

        To run the code of somebody else's run, pass it to `load_scenario` with `trust=True`.
        """
        return load_scenario(stored_scenario(self))

    @property
    def verdict(self) -> VerdictWord:
        """The verdict: a string such as `"met"`, whose `lines` give the evidence."""
        verdict = VerdictWord(self._fresh.verdict.outcome if self._fresh else super().verdict)
        verdict._result = self
        return verdict

    @property
    def state(self) -> str:
        """`complete`, `interrupted`, `paused`, `failed`, `running` or `died`."""
        return self._fresh.state if self._fresh else super().state

    @property
    def results(self) -> Sequence[ReplicateResult]:
        """The result of each replicate, with its `metrics` as integers in stored units."""
        return self._outcome.results

    @property
    def exit_code(self) -> int:
        """The exit code of `creto-sim run`: 0 met, 1 violated or missed, 3 no clear verdict."""
        return self._outcome.exit_code

    @property
    def wall_ns(self) -> int:
        """The wall-clock time that the run took, in nanoseconds."""
        return self._outcome.wall_ns

    @property
    def cpu_ns(self) -> int:
        """The CPU time that the run took, in nanoseconds."""
        return self._outcome.cpu_ns

    @property
    def _outcome(self) -> RunOutcome:
        """The outcome of the run just executed, or else one rebuilt from the stored results."""
        if self._fresh is not None:
            return self._fresh
        stored = stored_results(self)
        verdicts = [(s.result.point, verdict_of(s)) for s in stored]
        points = len(self.settings)
        found = by_point(verdicts, points, [self.manifest["replicates"]] * points)
        verdict = Verdict(super().verdict, found.lines, found.points)
        times = (int(self.manifest.get(key, 0)) for key in ("wall_ns", "cpu_ns"))
        results = tuple(each.result for each in stored)
        return RunOutcome(self.path, self.state, verdict, self.digest or "", results, *times)

    def card(self) -> Card:
        """Return the summary that a notebook displays and that `print` shows."""
        return result_card(self, self.verdict.outcome)

    def values(self) -> dict[str, Any]:
        """Return the verdict, its evidence, the state and the digest."""
        found = {"verdict": self.verdict.outcome, "evidence": self.verdict.evidence}
        return found | {"state": self.state, "digest": self.digest}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `runs` and `means` frames, as from `frame()` and `means()`."""
        return {"runs": self.frame(empty=True), "means": self.means()}

    def frame(
        self,
        table: str | None = None,
        *,
        metrics: Sequence[str] = (),
        point: int | None = None,
        replicate: int | None = None,
        empty: bool = False,
    ) -> pl.DataFrame:
        """Return one row per run with its settings and metrics, or a recorded table.

        Missing values are null. Times are in seconds (`_s`) and shares in per cent (`_percent`). A
        swept quantity has two columns: a string named after the setting's path, and a number with a
        unit suffix. Incomplete runs have no verdict or metrics here. Recorded tables with a latency
        `bucket` also get `latency_from_s` and `latency_to_s`.

        Args:
            table: One of `tables()`, such as `"blocks"`. By default the frame lists the runs.
            metrics: The metrics to include for each run. The default is every metric with a value,
                except the means of latencies other than `commit_latency`, and percentiles that
                are not in the scenario's expectations.
            point: Keep only this point of a sweep.
            replicate: Keep only the replicates with this number.
            empty: Whether to also list metrics that are null in every row. Even if they are not
                listed, you can still refer to these columns by name.

        Raises:
            RunError: If there is no such table, metric, point or replicate.
        """
        if table == "means":
            return self.means(metrics)
        found = frames.frame_of(self, table, _metric_names(metrics), point, replicate)
        return found if empty or table or metrics else ResultFrame.without_empty(found)

    def point_names(self) -> list[str]:
        """Return a name for each point, for labelling your own figures.

        These are the sweep's `names`, or else the settings in words. If a zip's points each change
        only some settings of the first, they are named after the changes, and the first `baseline`.
        """
        return point_names(self)

    def validator_names(self) -> dict[int, str]:
        """Return each validator's name from your input files, by its number in the tables.

        An unnamed validator gets its number as a string.
        """
        names = Names(self.scenario)
        recorded = self.table("validators").select(pl.col("validator").max() + 1).collect().item()
        count = max(recorded or 0, self.scenario.validators.count)
        return {node: names.short(node) for node in range(count)}

    def means(self, metrics: Sequence[str] = (), confidence: float = 0.95) -> pl.DataFrame:
        """Return one row for each point and metric, with the mean over the replicates.

        Warns if latencies still drift within the runs of a study.

        Args:
            metrics: Metric names. The default is the metrics in the scenario's expectations. A
                name such as `commit_latency_p50_after_20s` leaves out a warm-up, and one such as
                `pooled_commit_latency_p99` gives a percentile of all replicates together.
            confidence: The confidence level of the interval from `lower` to `upper` (Student's t).
                It includes histogram bucket error, which is all it reflects for one replicate. For
                a lower bound, `upper` is infinite.
        """
        names = _metric_names(metrics) or default_metrics(self)
        found = frames.means_frame(self, names, confidence)
        if drift := drift_warning(self, results_of(self), names):
            warnings.warn(drift, stacklevel=2)
        return found

    def to_latex(self, metrics: Sequence[str] = (), confidence: float = 0.95) -> str:
        """Return the `means` as a LaTeX table with units and intervals. It needs no packages."""
        return latex_table(means_table(self, _metric_names(metrics), confidence))

    def to_markdown(self, metrics: Sequence[str] = (), confidence: float = 0.95) -> str:
        """Return the `means` as a Markdown table with units and intervals."""
        return markdown_table(means_table(self, _metric_names(metrics), confidence))

    def plots(self) -> list[str]:
        """Return the names of the standard plots for which this result has data."""
        return [plot.name for plot, _ in catalogue.drawn_plots(self)]

    def plot(
        self,
        name: str | None = None,
        ax: Axes | None = None,
        *,
        kind: str | None = None,
        point: int = 0,
        replicate: int = 0,
        confidence: float = 0.95,
        x: str | None = None,
        series: str | None = None,
    ) -> Figure:
        """Plot one replicate, or a metric across the whole study, and return the figure.

        Args:
            name: One of `plots()`, such as `"latency"`, or any metric: `"block_latency_p50"`. The
                default is the first of `plots()`.
            ax: Matplotlib axes to draw into. By default the plot gets a figure of its own.
            kind: How to plot a metric: `curves` of means against a setting, a `heat_map` over two
                settings, paired `differences` from the first point, Sobol `sensitivity` indices, or
                individual `replicates`. The default depends on the sweep.
            point: The sweep point, when plotting one replicate. In curves and heat maps, it fixes
                the settings other than `x` and `series`.
            replicate: The replicate of that point.
            confidence: The confidence level of the intervals around a metric's means.
            x: The swept setting on the x axis, such as `"validators.count"`. The default is a
                numeric setting.
            series: The swept setting that gets one curve per value. The default is a categorical
                setting, such as `"protocol.kind"`.

        Raises:
            RunError: If there is no such plot, or the run has nothing to draw.
        """
        if not (name := name or next(iter(self.plots()), "")):
            return note("This run has recorded nothing to draw.", ax)
        found = catalogue.plot_of(self, name, point, replicate, confidence, kind, x, series)
        return found.figure(ax)

    def plot_data(
        self,
        name: str,
        *,
        kind: str | None = None,
        point: int = 0,
        replicate: int = 0,
        confidence: float = 0.95,
        x: str | None = None,
        series: str | None = None,
    ) -> pl.DataFrame:
        """Return the data that `plot` draws for the same arguments."""
        return catalogue.plot_of(self, name, point, replicate, confidence, kind, x, series).frame()

    def save_plots(self, folder: str | os.PathLike[str]) -> list[Path]:
        """Write each of `plots()` to a folder as SVG, PNG, PDF and CSV; return the files."""
        return catalogue.save_plots(self, user_path(folder))

    def report(self, file: str | os.PathLike[str] | None = None) -> Path:
        """Write the HTML report to `file`, by default into the run's folder; return its path."""
        from sim.export.report.page import write_report

        if readable_scenario(self) is None:
            return Answer.report(self, file)
        return write_report(self, None if file is None else user_path(file))

    def _figure_html(self) -> str:
        """Return no figure for the short report of a run whose scenario cannot be read."""
        return ""

    def view(
        self,
        file: str | os.PathLike[str] | None = None,
        *,
        point: int | None = None,
        replicate: int | None = None,
        start: str | None = None,
        end: str | None = None,
    ) -> Viewer:
        """Write the interactive viewer for one replicate. Notebooks display the returned value.

        Its `path` attribute is the file that was written.

        Args:
            file: The file to write. By default it is in the run's folder.
            point: The point of a sweep. By default the page shows the run with the worst verdict.
            replicate: The replicate of that point.
            start: The start of the time window to show, such as `"12 s"`.
            end: The end of the time window to show.

        Raises:
            RunError: If there is no such point, replicate or time window.
        """
        from sim.export.viewer.page import write_viewer

        out = None if file is None else user_path(file)
        from_ns, to_ns = (None if time is None else DURATION.parse(time) for time in (start, end))
        return write_viewer(
            self, out, point=point, replicate=replicate, from_ns=from_ns, to_ns=to_ns
        )

    def diagnosis(
        self,
        point: int = 0,
        replicate: int = 0,
        *,
        test: bool | None = None,
        progress: Callable[[str], object] | None = None,
        trust: bool = False,
    ) -> Diagnosis:
        """Return why a replicate stalled, halted or forked (`incidents`), and its `limits`.

        The `shortfalls` explain unserved users and failed expectations. Causes are found by
        repeating the run without some faults and attacks, and are stored with the run.

        Args:
            point: The point of a sweep.
            replicate: The replicate of that point.
            test: By default, suspected causes are tested only if that takes a few seconds and
                executes no third-party code. True always tests them and executes the run's code,
                like `creto-sim show RUN --causes`. False only reads stored findings.
            progress: Called with a line of text after each repetition.
            trust: Whether `test=True` may execute the code in a run that somebody else made.
        """
        with trusting(trust):
            return diagnose(self, point, replicate, test=test, progress=progress)

    def compare(
        self, *others: ResultLike, metrics: Sequence[str] = (), confidence: float = 0.95
    ) -> ComparisonAnswer:
        """Return the paired differences of other results from this one, as `sim.compare` does."""
        return compare(self, *others, metrics=metrics, confidence=confidence)

    def cost(self, other: ResultLike | None = None, **options: Any) -> Bill | BillDifference:
        """Return the monthly cost, or the difference from another run, as `sim.cost` does."""
        from sim.api.cost import cost

        return cost(self, **options) if other is None else cost(self, other, **options)

    def timeline(self, *others: ResultLike) -> pl.DataFrame:
        """Return when each attack or fault was detected and penalised, as `sim.timeline` does."""
        return timeline(self, *others)

    def hunt(
        self, detectors: Sequence[Detector] | None = None, *, point: int = 0, replicate: int = 0
    ) -> Hunt:
        """Look for attackers among the validators, using only what operators could log.

        The built-in detectors cover attacks on consensus, as well as slow or withholding relays and
        gateways, censors and lying registry hosts. Most need the main protocol and the default
        `record.detail: blocks`.

        Args:
            detectors: Your own detectors, in place of the built-in ones. Each is a function that
                takes `Hunt.logs` and returns a frame with the suspects in its column `validator`.
            point: The point of a sweep.
            replicate: The number of the replicate.

        Raises:
            RunError: If there is no such point or replicate.
        """
        chosen = DETECTORS if detectors is None else detectors
        return hunt_in(self, self.validator_names(), chosen, point, replicate)

    verify = _method("verify")
    replay = _method("replay")
    evidence = _method("evidence")
    export_metrics = _method("export_metrics")

    def __reduce__(self) -> tuple[type[Result], tuple[object, ...]]:
        return Result, (self.path, self.manifest, self._fresh)


def _metric_names(metrics: Sequence[str]) -> Sequence[str]:
    return [metrics] if isinstance(metrics, str) else metrics


def result_of(outcome: RunOutcome) -> Result:
    """Return the result of a run that the engine has just made."""
    return Result(outcome.path, runs.open_run(outcome.path).manifest, outcome)


def open_run(path: str | os.PathLike[str] | Run) -> Result:
    """Open a stored run or study.

    Args:
        path: Its folder, or a link to it such as `results/smoke/latest`.

    Raises:
        RunError: If the folder holds no run.
    """
    if isinstance(path, Scenario):
        raise TypeError("expected a result, not a scenario: `sim.run(scenario)` returns its result")
    stored = path if isinstance(path, Run) else runs.open_run(Path(path))
    return stored if isinstance(stored, Result) else Result(stored.path, stored.manifest)


def _function(
    method: Callable[Concatenate[Result, _Options], _Value],
) -> Callable[Concatenate[ResultLike, _Options], _Value]:
    """Return the function that calls a method of a result, which it takes as its first argument."""
    name = method.__name__
    signature = inspect.signature(method)

    def call(result: ResultLike, /, *given: _Options.args, **named: _Options.kwargs) -> _Value:
        # Any answer has frames and a plot, so any folder will do for these.
        opener = sys.modules["sim"].open if hasattr(Answer, name) else open_run
        opened = result if hasattr(result, name) else opener(result)
        found: _Value = getattr(opened, name)(*given, **named)
        return found

    _, *rest = signature.parameters.values()
    first = inspect.Parameter("result", inspect.Parameter.POSITIONAL_ONLY)
    vars(call)["__signature__"] = signature.replace(parameters=[first, *rest])
    call.__name__ = call.__qualname__ = name
    call.__doc__ = f"Call `sim.Result.{name}` on a result or its folder."
    return call


diagnosis = _function(Result.diagnosis)
frame = _function(Result.frame)
hunt = _function(Result.hunt)
means = _function(Result.means)
plot = _function(Result.plot)
plot_data = _function(Result.plot_data)
save_plots = _function(Result.save_plots)
to_latex = _function(Result.to_latex)
to_markdown = _function(Result.to_markdown)
view = _function(Result.view)


def _with_further_results(
    function: Callable[..., ComparisonAnswer],
) -> Callable[..., ComparisonAnswer]:
    """Read `compare(a, b, c)` as `compare(a, [b, c])`, although metrics may stand third."""

    def is_result(value: object) -> bool:
        if isinstance(value, str):
            return len(Path(value).parts) > 1 or user_path(value, "manifest.json").exists()
        return isinstance(value, Run | Scenario | os.PathLike)

    @wraps(function)
    def call(*given: Any, **named: Any) -> ComparisonAnswer:
        if further := list(takewhile(is_result, given[2:])):
            given = (given[0], [given[1], *further], *given[2 + len(further) :])
        return function(*given, **named)

    return call


@_with_further_results
@plain_arguments
def compare(
    a: ResultLike,
    b: ResultLike | Sequence[ResultLike],
    metrics: Sequence[str] = (),
    confidence: float = 0.95,
) -> ComparisonAnswer:
    """Compare runs or studies that share a seed, using the paired differences B - A.

    Points are paired by value, so `20 ms` matches `0.02 s`, and replicates by number. The
    comparison displays as a card, and warns if the results come from different creto-sim versions.

    Args:
        a: A result, or its folder.
        b: One or more other results: `compare(a, b, c)` or `compare(a, [b, c])`. Each is compared
            with A, and with several, the frame has a `result` column with "B", "C" and so on.
        metrics: The metrics to compare. By default all are compared.
        confidence: The confidence level of the intervals, which need at least two replicates.

    Raises:
        RunError: If the seeds differ, or a result shares no point or completed replicate with A.
    """
    others = [b] if isinstance(b, str) or not isinstance(b, Sequence) else b
    if not others:
        raise RunError("there is no result to compare with the first one")
    first, second, *more = map(open_run, (a, *others))
    found = comparisons.compare(first, second, _metric_names(metrics), confidence, more)
    return ComparisonAnswer.of(found)


def timeline(*results: ResultLike) -> pl.DataFrame:
    """Return when each attack or fault was detected and penalised, and when service recovered.

    The frame has one row per attack or fault that began in a replicate, earliest first, identified
    by `source`, `index`, `kind` and `validators`. `attack_s` is measured from the start of the run.
    The other times are measured from the attack, and are null if the event never happened.

    `detected_s` (first accusation with proof), `punished_s` and `excluded_s` (offenders lost their
    voting weight) refer to the row's own validators. `level_s` (quorum level rose) and
    `recovered_s` (commits and service resumed) refer to the whole network, so after `shared_s` they
    may be due to another attack or fault. `usual_gap_s` is the longest gap between commits before
    any attack, and `longest_gap_s` the longest after this one. `recovered_s` is null, with the
    reason in `recovery_unknown`, if the attack's victims went unserved, pending requests may be
    late, or agents went offline during an outage.

    `alerted_s` is the time of the first alert that does not fire in a control run without this
    attack or fault, and `other_alerts` lists earlier alerts that fire in both runs. Alerts that
    need the simulator's global view, such as `invariant_broken`, are ignored. A non-empty
    `no_control` means that there was no control run, so the first alert may have another cause:
    either the control would have taken too long (`cost`) or the run cannot be repeated here.

    Args:
        results: Results of runs or studies, or their folders.
    """
    return frames.in_real_units(timeline_frame([open_run(each) for each in results]))
