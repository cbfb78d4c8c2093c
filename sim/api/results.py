"""The result of a run or a study as a Python value, and the functions that read stored results."""

from __future__ import annotations

import inspect
import os
import sys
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
from sim.analysis.markup.tables import latex_table, markdown_table
from sim.analysis.result_frame import ResultFrame
from sim.analysis.results import stored_results, stored_scenario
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
from sim.record.metrics.service_tables import stored_service_table
from sim.scenario.names import Names
from sim.settings.quantities import DURATION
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
        """Each expectation and broken invariant, with its outcome and what was found."""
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
        """The positions of the `lines` which remark that a part of the scenario went untested."""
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
    call.__doc__ = f"Do what `sim.{name}` does, for this result."
    return call


@dataclass(frozen=True, repr=False)
class Result(Answer, Run):
    """A stored run or study. It displays as a card, and gives frames and plots.

    `sim.run`, `sim.sweep` and `sim.open_run` return it. All its data are in the folder `path`.
    """

    kind = "run"
    _fresh: RunOutcome | None = field(default=None, compare=False)
    """The outcome that the engine returned, if the run was made in this process."""

    @cached_property
    def scenario(self) -> Scenario:
        """The scenario that was run. Reading it executes none of the code that it names."""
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

    def _derive(self, name: str, point: int, replicate: int) -> pl.DataFrame:
        return stored_service_table(self, name, point, replicate)

    @property
    def results(self) -> Sequence[ReplicateResult]:
        """The result of each replicate, with its `metrics` as integers in stored units."""
        return self._outcome.results

    @property
    def exit_code(self) -> int:
        """The exit code of `creto-sim run`: 0 met, 1 violated or missed, 3 undecided."""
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
        """Return the frames `runs` and `means`, as `frame()` and `means()` give them."""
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
        """Return one row for each run, with its settings and metrics, or a recorded table.

        Absent values are null. Times are in seconds (`_s`) and shares in per cent (`_percent`).
        A swept quantity has two columns: its text under the setting's path, and its number under
        that path with a unit. A run that is not complete has no verdict and no metrics here. In a
        recorded table, a `bucket` of latency also gets `latency_from_s` and `latency_to_s`.

        Args:
            table: One of `tables()`, such as `"blocks"`. By default the frame has the runs.
            metrics: The metrics in the frame of runs. By default it has all that have a value,
                except mean latencies and percentiles that the scenario does not expect.
            point: Keep only this point of a sweep.
            replicate: Keep only the replicates with this number.
            empty: Whether the frame of runs also lists the metrics that are null in every row.
                Without it, such a column is still found by an operation that names it.

        Raises:
            RunError: If there is no such table, metric, point or replicate.
        """
        if table == "means":
            return self.means(metrics)
        found = frames.frame_of(self, table, _names(metrics), point, replicate)
        return found if empty or table or metrics else ResultFrame.without_empty(found)

    def point_names(self) -> list[str]:
        """Return a name for each point, for the labels of your own figures.

        These are the sweep's `names`, or else the settings in words. If each point of a zip changes
        only some settings of the first, that is called `baseline`, and the others by their changes.
        """
        return point_names(self)

    def validator_names(self) -> dict[int, str]:
        """Return the name that your files give each validator, by its number in the tables.

        A validator without a name has its number as text.
        """
        names = Names(self.scenario)
        recorded = self.table("validators").select(pl.col("validator").max() + 1).collect().item()
        count = max(recorded or 0, self.scenario.validators.count)
        return {node: names.short(node) for node in range(count)}

    def means(self, metrics: Sequence[str] = (), confidence: float = 0.95) -> pl.DataFrame:
        """Return one row for each point and metric, with the mean over the replicates.

        Args:
            metrics: The names of metrics. By default they are those that the scenario expects.
            confidence: The confidence of the interval from `lower` to `upper` (Student's t). It
                covers the error of a figure from a histogram, and for one replicate it is only that
                error. A lower bound leaves `upper` infinite.
        """
        return frames.means_frame(self, _names(metrics) or default_metrics(self), confidence)

    def to_latex(self, metrics: Sequence[str] = (), confidence: float = 0.95) -> str:
        """Return the `means` as a LaTeX table with units and intervals. It needs no package."""
        return latex_table(means_table(self, _names(metrics), confidence))

    def to_markdown(self, metrics: Sequence[str] = (), confidence: float = 0.95) -> str:
        """Return the `means` as a Markdown table with units and intervals."""
        return markdown_table(means_table(self, _names(metrics), confidence))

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
        """Draw a plot of one replicate, or a metric over the whole study; return the figure.

        Args:
            name: One of `plots()`, such as `"latency"`, or any metric: `"block_latency_p50"`. The
                default is the first of `plots()`.
            ax: Matplotlib axes to draw into. By default the plot gets a figure of its own.
            kind: How to draw a metric: `curves` of means against a setting, a `heat_map` over two
                settings, paired `differences` from the first point, the Sobol indices of
                `sensitivity`, or the single `replicates`. The default suits the sweep.
            point: The point of a sweep, for a plot of one replicate. Curves and heat maps take from
                it the values of the settings that are neither `x` nor `series`.
            replicate: The replicate of that point.
            confidence: The confidence of the intervals around a metric's means.
            x: The swept setting on the x axis, such as `"validators.count"`. By default it is one
                whose values are numbers.
            series: The swept setting that has a curve for each value. By default it is one whose
                values are names, such as `"protocol.kind"`.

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

        return write_report(self, None if file is None else user_path(file))

    def view(
        self,
        file: str | os.PathLike[str] | None = None,
        *,
        point: int | None = None,
        replicate: int | None = None,
        start: str | None = None,
        end: str | None = None,
    ) -> Viewer:
        """Write the interactive page of one replicate. A notebook displays the returned value.

        The value has the file as its `path`.

        Args:
            file: The file to write. By default it is in the run's folder.
            point: The point of a sweep. By default the page shows the run with the worst verdict.
            replicate: The replicate of that point.
            start: Show only the time from then, such as `"12 s"`.
            end: Show only the time until then.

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
    ) -> Diagnosis:
        """Return why a replicate stalled, halted or forked (`incidents`), and its `limits`.

        Its `shortfalls` explain unserved users and failed expectations. Causes are found by
        repeating the run without some faults and attacks, and are stored with the run.

        Args:
            point: The point of a sweep.
            replicate: The replicate of that point.
            test: By default, suspects are tested if that takes a few seconds and executes nobody
                else's code. True tests them at any cost, and executes the run's code, as
                `creto-sim show RUN --causes` does. False only reads what is stored.
            progress: Called with a line of text after each repetition.
        """
        return diagnose(self, point, replicate, test=test, progress=progress)

    def compare(
        self, *others: ResultLike, metrics: Sequence[str] = (), confidence: float = 0.95
    ) -> ComparisonAnswer:
        """Return the paired differences of other results from this one, as `sim.compare` does."""
        return compare(self, *others, metrics=metrics, confidence=confidence)

    def cost(self, other: ResultLike | None = None, **options: Any) -> Bill | BillDifference:
        """Return the monthly bill, or its difference to another one, as `sim.cost` does."""
        from sim.api.cost import cost

        return cost(self, **options) if other is None else cost(self, other, **options)

    def timeline(self, *others: ResultLike) -> pl.DataFrame:
        """Return when each attack or fault was noticed and punished, as `sim.timeline` does."""
        return timeline(self, *others)

    verify = _method("verify")
    replay = _method("replay")
    evidence = _method("evidence")
    export_metrics = _method("export_metrics")

    def __reduce__(self) -> tuple[type[Result], tuple[object, ...]]:
        return Result, (self.path, self.manifest, self._fresh)


def _names(metrics: Sequence[str]) -> Sequence[str]:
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
    call.__doc__ = f"Do what `sim.Result.{name}` does, for a result or its folder."
    return call


diagnosis = _function(Result.diagnosis)
frame = _function(Result.frame)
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
    """Compare runs or studies that have the same seed, by the paired differences B - A.

    Points are paired by their values, so `20 ms` equals `0.02 s`, and replicates by their number.
    The comparison displays as a card, and warns if different versions of creto-sim made them.

    Args:
        a: A result, or the folder of one.
        b: Another one, or several: `compare(a, b, c)` or `compare(a, [b, c])`. Each is compared
            with A, and the frame then has a column `result` with "B", "C" and so on.
        metrics: The metrics to compare. By default all are compared.
        confidence: The confidence of the intervals, which need two replicates or more.

    Raises:
        RunError: If the seeds differ, or one has no point or no complete replicate in common with
            A.
    """
    others = [b] if isinstance(b, str) or not isinstance(b, Sequence) else b
    if not others:
        raise RunError("there is no result to compare with the first one")
    first, second, *more = map(open_run, (a, *others))
    found = comparisons.compare(first, second, _names(metrics), confidence, more)
    return ComparisonAnswer.of(found)


def timeline(*results: ResultLike) -> pl.DataFrame:
    """Return when each attack or fault was noticed and punished, and when service was back.

    The frame has one row for each attack and fault that began in a replicate, the earliest first.
    `source`, `index`, `kind` and `validators` say which it is. `attack_s` counts from the start of
    the run. The other times count from the attack, and are null if the event never happened.

    `detected_s` (the first accusation with proof), `punished_s` and `excluded_s` (the offenders
    lost their votes) are about the row's own validators. `level_s` (the quorum level rose) and
    `recovered_s` (the chain committed and the users were served again) are about the whole network,
    so from `shared_s` on another attack or fault may have caused them. `usual_gap_s` and
    `longest_gap_s` are the longest times between two commits before any attack, and after this one.
    If an attack's own victims went unserved, requests that still wait may be late, or the agents
    went offline during an outage, `recovered_s` is null and `recovery_unknown` says why.

    `alerted_s` is the first alert that a control run without the row's attack or fault does not
    fire, and `other_alerts` names the earlier ones that it fires too. Alerts that need the
    simulator's global view, such as `invariant_broken`, do not count. If `no_control` is not empty,
    the first alert may have another cause: the control run would have taken too long (`cost`), or
    the run cannot be repeated here.

    Args:
        results: Results of runs or studies, or their folders.
    """
    return frames.in_real_units(timeline_frame([open_run(each) for each in results]))
