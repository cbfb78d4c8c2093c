"""The answer of a capacity search for people: sentences, frames and a figure.

A trial runs the scenario with one amount of the varied resource, such as the load. It holds if the
scenario's expectations are met and no backlog grows. The capacity is the most demanding
amount that held.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable, title_of
from sim.analysis.diagnosis.limits import (
    NOTABLE_LINK_BITS_PER_S,
    OF_EDGES,
    lane_remark,
    unlimited_link,
)
from sim.analysis.formatting import (
    amount,
    as_printed,
    in_words,
    number_text,
    plural,
    printed_reach,
    time_text,
)
from sim.analysis.story.terms import concession_text
from sim.answers.answer import FAILED, INCONCLUSIVE, MET, Answer
from sim.engine.judging.utilisation import ClassLoad, limited_graph
from sim.scenario import demand, sizing, spikes
from sim.search.capacity.edge import Bracket
from sim.search.capacity.plot import draw, draw_recovery
from sim.search.capacity.recovery import Disturbance
from sim.search.capacity.resources import (
    WHOLE,
    amount_text,
    grows,
    peaks_text,
    with_amount,
    without_late_events,
)
from sim.search.capacity.result import Relieved, SearchResult
from sim.search.capacity.tables import SIMULATOR, forecast_table, trial_table, utilisation_table
from sim.search.capacity.trials import MOST_MISSED, predicted_limit

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_SOUGHT = {
    "load": "maximum sustainable load",
    "agents": "maximum number of agents",
    "validators": "minimum number of validators",
    "bandwidth": "minimum bandwidth",
}
_LABELS = {
    "knee": "capacity",
    "fails by": "why it fails",
    "odd": "unexpected",
    "cannot be bought": "provider limit",
    "busiest time": "peak load",
    "set aside": "skipped",
    "undecided": "inconclusive",
    "unlimited": "uncapped link",
}
"""The labels of `facts`, which programs read, that a card shows in plainer words."""
_AMPLE_HEADROOM = 10
"""From 1,000 % on, headroom reads better as a factor."""


class Capacity(SearchResult, Answer):
    """A finished capacity search. Prints as a summary, and displays as a card in a notebook."""

    __slots__ = ()
    kind = "capacity"

    @property
    def exit_code(self) -> int:
        """0 if the unchanged scenario passes, 1 if it fails, and 3 if that is inconclusive.

        With `recover_from`, the scenario must also be within the limit at which it recovers.
        """
        own = self.trial(self.own)
        if own is None or own.is_undecided:
            return INCONCLUSIVE
        recovers = self.recovery is None or (self.recovery.bracket.held or 0) >= self.own
        return MET if own.held and recovers else FAILED

    def values(self) -> dict[str, Any]:
        """Return the amounts that passed and failed, the headroom and the confirmed bottleneck."""
        ends = {"held": self.bracket.held, "failed": self.bracket.failed}
        if self.recovery is not None:
            ends["recovers"] = self.recovery.bracket.held
        resources = " and ".join(load.resource for load in self.bottlenecks)
        return {
            "of": self.plan.of,
            **{k: e / WHOLE if e and self.plan.of == "load" else e for k, e in ends.items()},
            "headroom": self.headroom,
            "bottleneck": self.provider_limit or resources or None,
        }

    @property
    def title(self) -> str:
        """The scenario's title, the varied resource and the trial size."""
        plan = self.plan
        runs = f"{plural(plan.replicates, 'run')} of {time_text(plan.duration_ns)} per trial"
        return f"{title_of(self.scenario)}: {_SOUGHT[plan.of]}, {runs}"

    def answer(self) -> list[str]:
        """Return sentences on the limit, whether it can be provisioned, and the failure mode."""
        of = self.plan.of
        edge = self.bracket
        if edge.held is None:
            limit = f"No trial met the scenario's expectations: {edge.why}"
            if self.exit_code == INCONCLUSIVE:
                limit = "The capacity is unknown, because no trial passed conclusively"
        else:
            limit = self._capacity_text(edge.held) + self._in_requests(edge.held)
        failure = cause = ""
        if (failed := self.trial(edge.failed)) is not None and failed.missed:
            why = f": {in_words(failed.missed[0])}"
            outcome = "the network fails" if self.has_failed else "the result is inconclusive"
            failure = f"At {amount_text(of, failed.amount)}, {outcome}{why}"
        if self.provider_limit:
            cause = f"The capacity is bounded by a provider or disk limit: {self.provider_limit}"
        elif self.bottleneck is not None and self.confirmed:
            effect = self._describe_upgrade(self.reliefs[-1])
            cause = f"The bottleneck is the {self.bottleneck.located}. "
            if self.bottlenecks[1:]:
                names = " and the ".join(load.located for load in self.bottlenecks)
                cause = f"The {names} saturate together and form the bottleneck. "
            cause += effect[0].upper() + effect[1:] + self._lane_remark()
        elif self.bottleneck is not None:
            busiest = self._describe_load(self.bottleneck)
            cause = f"No bottleneck was confirmed. The busiest resource is the {busiest}"
            if limited_graph(self.scenario) is not None:
                cause += f"; {OF_EDGES} and are never doubled"
        beyond = self._beyond_limits()
        beyond = beyond and f"This capacity exceeds a provider or disk limit: {beyond}"
        return [f"{text}." for text in (limit, beyond, self._recovers(), failure, cause) if text]

    def _capacity_text(self, held: int) -> str:
        """Return a sentence on the capacity, compared with the scenario's own setting."""
        of = self.plan.of
        bound = "up to" if self.has_failed else "at least"
        if not grows(of):
            bound = f"its load with as {'few' if of == 'validators' else 'little'} as"
        text = f"The network sustains {bound} {amount_text(of, held)}"
        text += {"load": " the scenario's load", "bandwidth": " of bandwidth"}.get(of, "")
        if (headroom := self.headroom or 0) < 0:
            if self.exit_code == INCONCLUSIVE:
                return f"{text}; the result at {self._own_text} is inconclusive"
            return f"{text}, {'so' if self.has_failed else 'and'} it fails at {self._own_text}"
        over = "" if of == "load" else f" relative to {self._own_text}"
        if headroom >= _AMPLE_HEADROOM:
            return f"{text} ({_factor_text(headroom)}{over})" if over else text
        return f"{text} ({headroom * 100:.0f} % headroom{over})"

    @property
    def _own_text(self) -> str:
        of = self.plan.of
        return "the scenario's " + ("own load" if of == "load" else amount_text(of, self.own))

    def _recovers(self) -> str:
        """Return the words on the highest load that recovers, and on what fails above it."""
        if self.recovery is None:
            return ""
        of = self.plan.of
        edge = self.recovery.bracket
        promise = Disturbance.parse(self.plan.recover_from).promise
        if edge.held is None:
            return f"No trial recovered {promise}: {edge.why}"
        if edge.failed is None:
            return f"Even at capacity, the network recovers {promise}"
        missed = next(each.missed for each in self.recovery.trials if each.amount == edge.failed)
        return (
            f"At loads up to {amount_text(of, edge.held)}, the network recovers {promise}. "
            f"At {amount_text(of, edge.failed)}, {missed}"
        )

    def _describe_load(self, load: ClassLoad) -> str:
        """Describe a resource. With a spike, its mean alone would make it look idle."""
        if not spikes.spikes_of(self.scenario):
            return load.description
        return f"{load.description} on average, and {load.peak_ppm / 1e4:.1f} % at its peak"

    def _beyond_limits(self) -> str:
        """Return the provider limits that the trial at the capacity exceeds, if any."""
        trial = self.trial(self.bracket.held)
        return trial.beyond_limits if trial else ""

    def _in_requests(self, held: int) -> str:
        """Return a sentence that states the capacity in mean requests per second."""
        of = self.plan.of
        agents = self.scenario.agents
        rate = sum(demand.rates(demand.at_mean(with_amount(self.scenario, of, held))).values())
        if of not in ("load", "agents") or not rate:
            return ""
        if demand.closed_loop_kinds(self.scenario):
            # The think times give only an upper bound on what a closed loop sends.
            trial = self.trial(held)
            served = trial.runs[0].closed_loop_per_s if trial and trial.runs else None
            if served is None:
                return ""
            return f". The closed loop then commits {number_text(served, 3)} transactions/s"
        least = "" if self.has_failed else "at least "
        text = f". That is a mean of {least}{number_text(rate, 3)} requests per second"
        if of == "load" and agents is not None:
            # More agents would also need more connections and memory, which more load does not.
            text += f" from the same {agents.count:,} agents"
            text += " (use `--of agents` to vary their number)"
        return text

    def _lane_remark(self) -> str:
        assert self.bottleneck is not None
        assert self.at_limit is not None
        tried = with_amount(self.scenario, self.plan.of, self.at_limit.amount)
        return lane_remark(self.bottleneck, self.at_limit.loads, tried)

    def _uncapped_link_lines(self) -> Iterator[tuple[str, str]]:
        """Yield what the link between the clouds must carry at the limit, if it is unlimited."""
        if (trial := self.at_limit) is not None:
            rate = max((run.between_clouds_bits_per_s or 0 for run in trial.runs), default=0)
            where = amount_text(self.plan.of, trial.amount)
            if rate >= NOTABLE_LINK_BITS_PER_S:
                yield "unlimited", unlimited_link(self.scenario, rate, f" at {where}")

    def facts(self) -> list[tuple[str, str]]:
        """Return the findings as (label, text), starting with the capacity, labelled "knee"."""
        of = self.plan.of
        edge = self.bracket
        facts = [("knee", self._limit_text())]
        if self.recovery is not None:
            facts.append(("recovery", self._recovery_limit_text(self.recovery.bracket)))
        if beyond := self._beyond_limits():
            facts.append(("cannot be bought", beyond))
        if self.headroom is not None:
            more = "" if self.has_failed else "at least "
            share = f"{self.headroom * 100:+.0f} %"
            if self.headroom >= _AMPLE_HEADROOM:
                share = _factor_text(self.headroom)
            facts.append(("headroom", f"{more}{share} relative to {self._own_text}"))
        if demand.varying(self.scenario):
            facts.append(("busiest time", peaks_text(self.peaks)))
        if (failed := self.trial(edge.failed)) is not None:
            label = "fails by" if self.has_failed else "undecided"
            facts.append((label, in_words("; ".join(failed.missed[:MOST_MISSED]))))
        facts += [*self._bottleneck_facts(), *self._uncapped_link_lines()]
        if assumed := demand.execution_text(self.scenario):
            facts.append(("assumes", assumed))
        if conceded := concession_text(self.scenario.concessions):
            facts.append(("checks", conceded))
        if sizing.edge_fleet(self.scenario):
            facts.append(("note", sizing.EDGES_ASSUMED))
        if latencies := "; ".join(self._latencies()):
            facts.append(("block latency", latencies))
        if short := [t for t in self.trials if t.is_short(self.plan.duration_ns)]:
            amounts = ", ".join(amount_text(of, each) for each in sorted({t.amount for t in short}))
            length = time_text(short[0].runs[0].simulated_ns)
            facts.append(("short runs", f"the runs at {amounts} lasted only {length}"))
        if self.set_aside:
            # An event keeps the kind that the scenario gives it.
            _, events = without_late_events(self.scenario, self.plan.duration_ns)
            aside = "; ".join(e if e in events else in_words(e) for e in self.set_aside)
            facts.append(("set aside", f"{aside} (the trials are too short)"))
        odd = (amount_text(of, trial.amount) for trial in self.odd)
        return facts + [("odd", f"{each} failed although a harder trial passed") for each in odd]

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the frames `capacity` (one row per trial, in run order) and `extrapolated`.

        The first column is the amount, named after the resource: `load` (a multiple of the
        scenario's), `agents`, `validators` or `bandwidth` (bits per second). `doubled` names the
        setting doubled to confirm a bottleneck, and `missed` says why a trial failed. The last
        columns are latencies in seconds, which are lower bounds in an overloaded trial.

        With `recover_from`, a `recovery` frame has one row per recovery trial, with the request
        rates offered and served within the deadline, before and after the disturbance.
        """
        of = self.plan.of
        latencies = [f"{name}_p{rank}" for name in self.latencies for rank in (50, 99)]
        rows = [
            {
                of: trial.amount / WHOLE if of == "load" else trial.amount,
                "doubled": trial.setting or None,
                "verdict": trial.verdict,
                "busiest": trial.loads[0].resource if trial.loads else None,
                "busiest_percent": trial.loads[0].sustained_ppm / 1e4 if trial.loads else None,
                "missed": "; ".join(trial.missed) or None,
                **{f"{name}_s": trial.latency_s(name) for name in latencies},
            }
            for trial in self.trials
        ]
        trials = pl.DataFrame(rows, schema_overrides={"doubled": pl.String, "missed": pl.String})
        frames = {"capacity": trials, "extrapolated": self.forecast_frame()}
        if self.recovery is not None:
            frames["recovery"] = pl.DataFrame(
                {
                    of: trial.amount / WHOLE if of == "load" else trial.amount,
                    "recovers": not trial.missed,
                    "offered_per_s": trial.before.offered,
                    "served_before_per_s": trial.before.served,
                    "served_after_per_s": trial.end.served,
                    "retries_after_per_s": trial.end.retried,
                    "missed": trial.missed,
                }
                for trial in self.recovery.trials
            )
        return frames

    def forecast_frame(self) -> pl.DataFrame:
        """Return each resource's utilisation, extrapolated to 10 and 100 million agents.

        The columns are `resource`, `agents`, `utilisation_percent`, and the bounds of the 95 %
        prediction interval, `lower_percent` and `upper_percent`. Resources whose utilisation does
        not clearly grow with the population are omitted.
        """
        names = {load.name: load.resource for trial in self.trials for load in trial.loads}
        rows = [
            (names[each.figure], each.agents, *(100 * x for x in (at.estimate, at.lower, at.upper)))
            for each in self.forecasts
            if each.figure not in SIMULATOR and each.line.rises()
            for at in [each.value]
        ]
        percents = ("utilisation_percent", "lower_percent", "upper_percent")
        schema = {"resource": pl.String, "agents": pl.Int64, **dict.fromkeys(percents, pl.Float64)}
        return pl.DataFrame(rows, schema=schema, orient="row")

    def plot(self, ax: Axes | None = None) -> Figure:
        """Plot each trial's busiest resources and latency, or only the resources if given `ax`.

        With `recover_from`, this plots served against offered load instead.
        """
        return draw(self, ax=ax) if self.recovery is None else draw_recovery(self, ax=ax)

    def card(self) -> Card:
        """Return the summary card shown in the terminal and in notebooks."""
        return Card(
            title=self.title,
            answer=" ".join(self.answer()),
            lines=[(_LABELS.get(label, label), text) for label, text in self.facts()],
            table=utilisation_table(self),
        )

    def _page(self, more: Sequence[TextTable] = ()) -> str:
        return super()._page([*filter(None, [trial_table(self), forecast_table(self)])])

    def _limit_text(self) -> str:
        """State the limit as the amounts that passed and failed, or say why none was found."""
        of = self.plan.of
        edge = self.bracket
        if edge.held is None:
            is_unknown = self.exit_code == INCONCLUSIVE
            if is_unknown:
                return "unknown: no trial passed conclusively"
            return f"no trial passed: {edge.why}"
        held = amount_text(of, edge.held)
        if edge.failed is None:
            return f"{'at least' if grows(of) else 'at most'} {held} ({edge.why})"
        beyond = self.beyond_mark
        return f"{held} passes, {amount_text(of, edge.failed)} {beyond}"

    def _recovery_limit_text(self, edge: Bracket) -> str:
        """State which amount recovered from the disturbance and which did not."""
        if edge.held is None:
            return f"no trial recovered: {edge.why}"
        text = f"{amount_text(self.plan.of, edge.held)} recovers"
        if edge.failed is None:
            return text
        return f"{text}, {amount_text(self.plan.of, edge.failed)} does not"

    def _latencies(self) -> Iterator[str]:
        """Yield the first replicate's mean block latency, as stated and at the capacity limit."""
        for each in dict.fromkeys((self.own, self.bracket.held)):
            if (trial := self.trial(each)) is not None and trial.runs:
                mean = trial.runs[0].block_latency_ns
                doubt = trial.runs[0].block_latency_doubt_ns
                if mean is not None and doubt is not None:
                    where = amount_text(self.plan.of, trial.amount)
                    reach = printed_reach(doubt, mean, as_printed(mean, "ns", 3))
                    yield f"{amount(mean, 'ns', 3)} ± {amount(reach, 'ns', 2)} at {where}"

    def _bottleneck_facts(self) -> Iterator[tuple[str, str]]:
        """Yield the bottleneck, and each resource that was ruled out."""
        if self.provider_limit:
            yield "bottleneck", self.provider_limit
        if self.bottleneck is None:
            return
        if self.provider_limit:
            yield "busiest", self._describe_load(self.bottleneck)
        elif self.confirmed:
            yield "bottleneck", "; together with ".join(map(self._describe_load, self.bottlenecks))
            yield "confirmed", self._describe_upgrade(self.reliefs[-1])
        elif not self.has_failed:
            why = "no trial failed" if self.bracket.failed is None else "the limit is inconclusive"
            yield "bottleneck", f"unknown, because {why}"
            yield "busiest", self._describe_load(self.bottleneck)
        else:
            yield "bottleneck", "none confirmed: doubling a resource never improved the capacity"
        for each in self.reliefs:
            # One of several resources that bind together does not help alone, but is not ruled out.
            if not each.moved and not each.others and each.load not in self.bottlenecks:
                label = "not tried" if each.bracket.why else "ruled out"
                label = "undecided" if self._is_undecided(each) else label
                yield label, f"{self._describe_load(each.load)}; {self._describe_upgrade(each)}"

    def _is_undecided(self, relieved: Relieved) -> bool:
        """Return whether the trial with a doubled resource has neither held nor failed."""
        trial = self.trial(self.bracket.failed, relieved.relief.setting)
        return trial is not None and trial.is_undecided

    def _describe_upgrade(self, relieved: Relieved) -> str:
        """Describe how doubling one resource moved the capacity limit."""
        upgrade = relieved.relief
        old = self.bracket
        new = relieved.bracket
        of = self.plan.of
        if not relieved.moved and new.why:
            return new.why
        step = upgrade.step
        if self._is_undecided(relieved):
            return f"the effect of {step} is inconclusive"
        if not relieved.moved or new.held is None:
            return f"{step} does not improve the capacity"
        trial = self.trial(new.held, upgrade.setting)
        if new.failed is None and not new.why and trial is not None:
            limit = predicted_limit(trial, self.scenario) or 0
            ahead = f"; its utilisations predict {amount_text(of, int(limit))}" * (limit > new.held)
            return f"{step} improves the capacity beyond {amount_text(of, new.held)}{ahead}"
        bound = ""
        if new.failed is None:
            bound = "at least " if grows(of) else "at most "
        gain = "" if old.held is None else f" ({(new.held / old.held - 1) * 100:+.0f} %)"
        return f"{step} improves the capacity to {bound}{amount_text(of, new.held)}{gain}"


def _factor_text(headroom: float) -> str:
    return f"a factor of {number_text(headroom + 1, 3)}"
