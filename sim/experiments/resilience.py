"""Which hosters, clients, regions or providers a chain depends on, and what their loss does.

Shares of weight are exact, and `splitting_groups` searches a graph of peers. Whether the chain
survives a loss comes from `Trials`. Latency and throughput come from a study with one point for
each loss, which lasts for the whole run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import accumulate
from pathlib import Path
from statistics import fmean
from typing import TYPE_CHECKING, Any, NamedTuple

import polars as pl

from sim.analysis import bookkeeping
from sim.analysis.card import Card, TextTable, title_of
from sim.analysis.concentration import AREA, PROVIDER, REGION, VALIDATOR, Group, Grouping, groupings
from sim.analysis.formatting import number_text, time_text
from sim.analysis.splitting_groups import MOST_GROUPS, SplittingSearch
from sim.answers.answer import Answer
from sim.answers.errors import Unworkable
from sim.engine.protocol_parameters import level_by_stability
from sim.engine.resolved import resolve
from sim.experiments.fewest_losses import loss_of
from sim.experiments.graph_losses import CutOff, cut_groupings
from sim.protocol.adaptive_quorum import quorum_weight
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import ReplicateResult
from sim.scenario.files.roster import RosterPlacement
from sim.scenario.model import Scenario
from sim.scenario.names import place_texts
from sim.scenario.notes.data_notes import latency_warnings
from sim.scenario.notes.stake_notes import stake_warnings
from sim.scenario.sections.validators import DEALT_STAKES
from sim.settings.quantities import DURATION, AtLeast, plural
from sim.study.survival.chain import highest_level
from sim.study.survival.losses import Loss
from sim.study.survival.outcomes import (
    BY_RUN,
    FALLS_BEHIND,
    GOES_ON,
    HALTS,
    MAY_HALT,
    RECOVERS,
    STALLS,
    UNCONFIRMED,
    UNSETTLED,
    LossSurvival,
)
from sim.study.survival.trials import Trials
from sim.world.chance import Chance
from sim.world.network.paths import NEARBY_KM

if TYPE_CHECKING:
    from matplotlib.figure import Figure

_NAMED = 6
"""The most groups that a line of the answer names."""
_NAME_WIDTH = 22
"""The longest name in a table with the columns of simulated values."""
_WIDE_NAME = 48
"""The longest name in a table without them."""
_FEW_BLOCKS = 100
"""With fewer blocks than this, the draw of leaders changes a run's results noticeably."""
_NOBODY = Group("nothing", (), 0)


class LossMeasurement(NamedTuple):
    """The means over the replicates of one loss. A latency is None if nothing was committed."""

    blocks: float
    """The blocks of a whole run at the measured rate, which leaves out the first commit's wait."""
    transactions: float | None
    """None if the scenario has no load."""
    latency_p50_ns: int | None
    latency_p99_ns: int | None
    has_halted: bool


@dataclass(frozen=True, repr=False)
class Resilience(Answer):
    """The outages that a chain can survive. Displays as a table; see also `frame` and `plot`."""

    scenario: Scenario
    groupings: tuple[Grouping, ...]
    total_weight: int
    quorum_weight: int
    largest: int
    """The number of groups of each grouping whose loss is simulated."""
    measured: Mapping[object, LossMeasurement]
    """The results of each simulated loss, by the `key` of the group that was lost."""
    path: Path | None = None
    """The folder of the answer, which is also that of the study if losses were simulated."""
    followed: Mapping[object, LossSurvival] = field(default_factory=dict)
    """What each loss does in the long run, by the `key` of a group, or by the name of a grouping
    and the number of its groups that were lost together."""
    left_out: Mapping[str, str] = field(default_factory=dict)
    """The labels by which the validators were not grouped by default, each with the reason."""

    kind = "resilience"

    @classmethod
    def of(cls, scenario: Scenario, by: Sequence[str], largest: int) -> Resilience:
        """Compute each group's share of weight for a scenario with no sweep, without simulating."""
        resolved = resolve(scenario, Chance(scenario.seed, 0))
        census = resolved.census
        quorum = resolved.first.quorum
        placement = scenario.validators.placement
        unplaced = placement.unplaced if isinstance(placement, RosterPlacement) else ()
        unplaced = () if scenario.validators.unplaced else unplaced
        try:
            found, left_out = groupings(census, quorum, by, unplaced)
        except ValueError as error:
            raise Unworkable(str(error)) from None
        if empty := [each.by for each in found if not each.groups]:
            raise Unworkable(f"cannot group by {empty[0]}: the validator file specifies none")
        if (graph := Trials(scenario).graph) is not None:
            found = list(map(SplittingSearch(graph, quorum).examined, found))
        found += () if by else cut_groupings(scenario, census, quorum)
        total = sum(census.weights)
        return cls(scenario, tuple(found), total, quorum, largest, {}, left_out=left_out)

    def losses(self) -> dict[object, list[dict[str, Any]]]:
        """Return the `faults` of each outage to simulate, by `key`. The first is fault-free."""
        faults: dict[object, list[dict[str, Any]]] = {(): []}
        for grouping in self.groupings:
            for group in self._largest(grouping):
                faults.setdefault(group.key, loss_of(grouping, [group]).as_written())
        return faults

    def with_results(self, results: Sequence[ReplicateResult], path: Path) -> Resilience:
        """Return a copy with the results of a study whose points are the `losses`."""
        measured = {
            lost: _mean_of_runs([each for each in results if each.point == point], self._has_load)
            for point, lost in enumerate(self.losses())
        }
        return replace(self, measured=measured, path=path)._revise_fewest()

    def jobs(self) -> list[tuple[Scenario, Grouping, tuple[Group, ...]]]:
        """Return the arguments of `lose_groups` for each grouping."""
        return [(self.scenario, each, self._largest(each)) for each in self.groupings]

    def with_survivals(self, results: Sequence[Mapping[str, Any]]) -> Resilience:
        """Return a copy with the results of the `jobs`."""
        followed: dict[object, LossSurvival] = {}
        for grouping, result in zip(self.groupings, results, strict=True):
            for group, fields in zip(self._largest(grouping), result["alone"], strict=True):
                known = followed.get(group.key)
                if known is None or known.basis != BY_RUN:
                    followed[group.key] = LossSurvival(**fields)
            for count, fields in result["together"]:
                followed[grouping.by, count] = LossSurvival(**fields)
        return replace(self, followed=followed)._revise_fewest()

    def _revise_fewest(self) -> Resilience:
        """Return a copy in which the fewest groups are no more than any run has shown to need."""
        if self._is_split:
            return self
        revised = []
        for grouping in self.groupings:
            alone = [(g,) for g in self._largest(grouping) if self._survival(grouping, [g]).stops]
            counts = range(2, len(grouping.halting) or len(grouping.groups) + 1)
            runs = ((count, self.followed.get((grouping.by, count))) for count in counts)
            together = [grouping.worst(count) for count, run in runs if run and run.stops]
            halting = [*alone, *together, grouping.halting][0]
            is_bound = grouping.at_least is not None and grouping.at_least < len(halting)
            at_least = grouping.at_least if is_bound else None
            revised.append(replace(grouping, halting=halting, at_least=at_least))
        return replace(self, groupings=tuple(revised))

    @cached_property
    def _trials(self) -> Trials:
        return Trials(self.scenario)

    def _survival(self, grouping: Grouping, groups: Sequence[Group]) -> LossSurvival:
        """Return the outcome of losing one group, or the worst groups together."""
        key = groups[0].key if len(groups) == 1 else (grouping.by, len(groups))
        found = self.followed.get(key) or self._trials.prediction(loss_of(grouping, groups))
        run = self.measured.get(key)
        if run is None or not run.has_halted or found.chain == RECOVERS:
            return found
        # A run of the study has the load, and other replicates have other leaders and stakes.
        chain = MAY_HALT if found.chain == GOES_ON else found.chain
        return replace(found, down=chain, basis=BY_RUN)

    def fewest(self, by: str) -> list[str]:
        """Return the fewest groups whose outage halts the chain, as in `fewest("hoster")`."""
        for grouping in self.groupings:
            if grouping.by == by:
                cut = grouping.groups[0]
                return (
                    [*cut.members]
                    if isinstance(cut, CutOff)
                    else [g.name for g in grouping.halting]
                )
        known = ", ".join(grouping.by for grouping in self.groupings)
        raise ValueError(f"no grouping by `{by}`; available: {known}")

    def values(self) -> dict[str, Any]:
        """Return the fewest groups whose outage halts the chain, for each grouping.

        For graph cuts and results that are only upper bounds, `at_least` is a proven lower bound:
        with fewer failures, the graph keeps a quorum. `left_out` lists the labels not used for
        grouping, each with the reason.
        """
        values: dict[str, Any] = {"fewest": {g.by: self.fewest(g.by) for g in self.groupings}}
        cuts = {g.by: c.at_least for g in self.groupings if isinstance(c := g.groups[0], CutOff)}
        bounds = {g.by: g.at_least for g in self.groupings if g.at_least is not None}
        further = {"at_least": bounds | cuts, "left_out": dict(self.left_out)}
        return values | {name: value for name, value in further.items() if value}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return a fault-free baseline row, followed by one row per group.

        `among_fewest` marks the fewest groups whose joint outage halts the chain, and `chain` gives
        the effect of losing that group alone. `basis` says whether this was simulated, and `load`
        whether the load is still sustained. Simulated values are null for the smaller groups.
        `is_bound` marks a latency that is only a lower bound because the run ended too soon.
        """
        duration_s = self.scenario.duration_ns / SECOND_NS
        rows = []
        for grouping, group in self._all_losses():
            is_shown = grouping is None or group in self._largest(grouping)
            found = self.measured.get(group.key) if is_shown else None
            values = (None,) * 4 if found is None else found[:4]
            survival = None if grouping is None else self._survival(grouping, [group])
            scales = (duration_s, duration_s, SECOND_NS, SECOND_NS)
            rows.append(
                (
                    *(grouping and grouping.by, group.name, len(group.validators)),
                    100 * group.weight / self.total_weight,
                    grouping is not None and group in grouping.halting,
                    self._idle_outcome if survival is None else survival.chain,
                    *(None if v is None else v / s for v, s in zip(values, scales, strict=True)),
                    *(None if v is None else isinstance(v, AtLeast) for v in values[2:]),
                    *(
                        (None, None)
                        if survival is None
                        else (survival.basis, survival.load or None)
                    ),
                )
            )
        simulated = ("blocks_per_s", "transactions_per_s", "latency_p50_s", "latency_p99_s")
        schema = {"by": str, "group": str, "validators": int, "weight_percent": float}
        schema |= {"among_fewest": bool, "chain": str, **dict.fromkeys(simulated, float)}
        schema |= {"p50_is_bound": bool, "p99_is_bound": bool, "basis": str, "load": str}
        return {"resilience": pl.DataFrame(rows, schema=schema, orient="row")}

    def plot(self) -> Figure:
        """Plot the weight shares, and the throughput and latency after each simulated outage."""
        from sim.plots.resilience import plot_resilience

        share = self._trials.stated_quorum.share or self.quorum_weight / self.total_weight
        frame = self.frame()
        places = place_texts(frame.filter(by=REGION)["group"])
        named = frame.with_columns(pl.col("group").replace(places))
        return plot_resilience(named, 100 * (1 - share), self._caption())

    def card(self) -> Card:
        """Return a card with the result, the table of outages and the caveats."""
        loss = self._trials.stated_quorum.halting_loss or f"more than {self._share(self._spare)}"
        limit = f"when {loss} of the voting weight is lost"
        if self._safe < self._spare:
            limit += (
                f"; if the adaptive quorum rises, more than {self._share(self._safe)} is enough"
            )
        if self._trials.graph or any(isinstance(g.groups[0], CutOff) for g in self.groupings):
            limit += "; less is enough if the outage partitions the graph"
        warnings = [*stake_warnings(self.scenario), *self._raised_by_stability()]
        warnings += latency_warnings(self.scenario) if self.measured else []
        return Card(
            title=f"{title_of(self.scenario)}: the fewest failures that halt the chain",
            answer="" if self.measured else "Computed from voting weights, without simulation.",
            warnings=[("warning", text) for text in warnings],
            lines=[("halts", limit), *((each.by, self._answer(each)) for each in self.groupings)],
            table=self._loss_table(),
        )

    @property
    def _spare(self) -> int:
        """The most weight that may be lost while a quorum is left."""
        return self.total_weight - self.quorum_weight

    @property
    def _has_load(self) -> bool:
        """Whether agents or clients submit transactions."""
        agents = self.scenario.agents
        transactions = agents is not None and agents.workload.transactions is not None
        return transactions or self.scenario.clients is not None

    def _largest(self, grouping: Grouping) -> tuple[Group, ...]:
        """Return the groups that the table shows: the heaviest, and the worst ones in a graph.

        Of single validators, one of the heaviest is enough.
        """
        alone = grouping.by == VALIDATOR and len(self.groupings) > 1
        heaviest = grouping.groups[: 1 if alone else self.largest]
        shown = list(heaviest)
        for group in (*grouping.worst(1), *grouping.bridges[: len(heaviest)]):
            if group not in shown:
                shown.append(group)
        return tuple(shown)

    def _all_losses(self) -> Iterator[tuple[Grouping | None, Group]]:
        """Yield the fault-free baseline (no grouping), then each group with its grouping."""
        yield None, _NOBODY
        for grouping in self.groupings:
            yield from ((grouping, group) for group in grouping.groups)

    @property
    def _is_split(self) -> bool:
        """Whether no part of the graph of peers holds a quorum, even without any loss."""
        return self._trials.prediction(Loss(_NOBODY.name, frozenset())).chain == HALTS

    @property
    def _idle_outcome(self) -> str:
        """What the chain does without any loss."""
        run = self.measured.get(())
        return HALTS if self._is_split or (run is not None and run.has_halted) else GOES_ON

    @property
    def _safe(self) -> int:
        """The weight that the chain can lose at its highest quorum level."""
        level = highest_level(self.scenario, self.scenario.validators.count)
        if level == self.scenario.quorum.initial_level:
            return self._spare
        return self._spare_weight_at(level)

    def _spare_weight_at(self, level: int) -> int:
        total = self.total_weight
        return total - quorum_weight(total, level, self.scenario.quorum.levels_ppm)

    def _share(self, weight: int) -> str:
        """Format a weight as a percentage of the total, never rounding to 0 % or 100 %."""
        percent = 100 * weight / self.total_weight
        if 0 < percent < 0.05 or 99.95 <= percent < 100:
            return "< 0.1 %" if percent < 1 else "> 99.9 %"
        return f"{percent:.1f} %"

    def _name(self, grouping: Grouping, group: Group) -> str:
        """Return the name of a group. A validator that has only a number gets its file's line."""
        roster = self.scenario.validators.roster
        first = group.validators[0]
        if grouping.by == VALIDATOR and roster is not None and group.name == str(first):
            return f"{first} ({roster.entries[first].line})"
        if grouping.by == REGION:
            return place_texts(each.name for each in grouping.groups).get(group.name, group.name)
        return group.name

    def _answer(self, grouping: Grouping) -> str:
        """Describe the fewest groups whose outage halts the chain."""
        halting = grouping.halting
        count = len(grouping.groups)
        if isinstance(cut := grouping.groups[0], CutOff):
            size = len(cut.members)
            more = len(cut.members) - _NAMED
            text = f"a cut of {size:,}"
            text += f" (lower bound: {cut.at_least:,})" if cut.at_least < size else ""
            run = self._survival(grouping, [cut])
            text += ", confirmed by a run" if run.stops and run.is_confirmed else f", {UNCONFIRMED}"
            text += f": {'; '.join(cut.members[:_NAMED])}" if size else ": already partitioned"
            return text + (f"; and {more:,} more" if more > 0 else "")
        if self._is_split:
            return f"0 of {count:,}: the graph is already partitioned"
        if halting:
            share = self._share(sum(group.weight for group in halting))
            text = "" if grouping.at_least is None else "at most "
            text += f"{len(halting):,} of {count:,}, with {share} of the weight"
            if len(halting) <= _NAMED or grouping.by != VALIDATOR:
                text += f": {'; '.join(self._name(grouping, g) for g in halting[:_NAMED])}"
                text += f"; and {len(halting) - _NAMED:,} more" if len(halting) > _NAMED else ""
        else:
            text = f"the chain survives losing all {count:,}"
        if grouping.unknown_weight:
            text += f" (unknown for {self._share(grouping.unknown_weight)} of the weight)"
        return "; ".join([text, *self._doubts(grouping)])

    def _doubts(self, grouping: Grouping) -> Iterator[str]:
        """Yield how the fewest groups halt the chain, and what no run has shown."""
        halting = grouping.halting
        if halting:
            found = self._survival(grouping, halting)
            if self._splits(grouping, halting):
                yield "their failure partitions the graph"
            if found.chain in (MAY_HALT, STALLS, RECOVERS):
                yield f"the chain {found.verb}"
            elif found.has_risen:
                yield "the chain halts once the quorum has risen"
            if found.chain == GOES_ON:
                yield "but the chain survived their failure in simulation"
            elif not found.is_confirmed and self.measured:
                yield UNCONFIRMED
        if grouping.at_least is not None:
            yield f"the true minimum is at least {grouping.at_least:,}"
        enough = 0
        for count in reversed(range(1, len(halting) or len(grouping.groups) + 1)):
            if self._survival(grouping, grouping.worst(count)).chain != MAY_HALT:
                break
            enough = count
        if enough:
            yield f"{enough:,} may be enough" + (f" ({UNCONFIRMED})" if self.measured else "")

    def _splits(self, grouping: Grouping, groups: Sequence[Group]) -> bool:
        """Return whether a loss leaves the weight of a quorum, but in no one part of the graph."""
        lost = loss_of(grouping, groups)
        is_light = self._trials.weight(lost) <= self._spare
        return is_light and self._trials.prediction(lost).chain == HALTS

    def _loss_table(self) -> TextTable:
        """Tabulate the outcome of losing each of the largest groups of every grouping."""
        heads = ["lost", "chain", "nodes", "weight"]
        heads += ["blocks/s", *["tx/s"] * self._has_load, "p50", "p99"] if self.measured else []
        rows = [["nothing", self._idle_outcome, *self._cells(_NOBODY)]] if self.measured else []
        shown: dict[str, LossSurvival] = {}
        width = _NAME_WIDTH if self.measured else _WIDE_NAME
        for grouping in self.groupings:
            rows.append([_shorten(grouping.by, width), *[""] * (len(heads) - 1)])
            for group in self._largest(grouping):
                name = self._name(grouping, group)
                found = shown[f"{grouping.by} {name}"] = self._survival(grouping, [group])
                mark = "*" if self.measured and not found.is_confirmed else ""
                rows.append([f"  {_shorten(name, width)}", found.chain + mark, *self._cells(group)])
        return TextTable(heads, rows, labels=2, notes=[*self._notes(), *self._of_outcomes(shown)])

    def _cells(self, group: Group) -> list[str]:
        """Format a group's size and weight, plus its rates and latencies if it was simulated."""
        cells = [f"{len(group.validators):,}", self._share(group.weight)]
        found = self.measured.get(group.key)
        if found is None:
            return cells
        counts = (count for count in (found.blocks, found.transactions) if count is not None)
        cells += [number_text(count * SECOND_NS / self.scenario.duration_ns, 3) for count in counts]
        times = (found.latency_p50_ns, found.latency_p99_ns)
        return cells + ["-" if time is None else time_text(time) for time in times]

    def _caption(self) -> str:
        if not self.measured:
            return f"{self.scenario.name}: voting weight at genesis"
        runs = plural(self.scenario.replicates, "run")
        duration = DURATION.format(self.scenario.duration_ns)
        return f"{self.scenario.name}: {runs} of {duration} per outage"

    def _notes(self) -> Iterator[str]:
        """Yield the footnotes of the outage table: its method and caveats."""
        if self.measured:
            what = "transaction submission" if self._has_load else "block proposal"
            yield (
                f"{self._caption()}, without the scenario's own faults and attacks. p50 and p99 "
                f"are latencies from {what} to commit."
            )
            fewest = min((each.blocks for each in self.measured.values() if each.blocks), default=0)
            if 0 < fewest * self.scenario.replicates < _FEW_BLOCKS:
                yield (
                    f"With as few as {plural(round(fewest), 'block')} per run, the results depend "
                    "on how often a failed validator was chosen as leader. Increase `duration` or "
                    "`replicates` before quoting them."
                )
        yield from self._at_two_thirds()
        yield from self._coverage_notes()
        if any(each.by == AREA and each.label is None for each in self.groupings):
            yield f"area: the validators within {NEARBY_KM} km of one location."
        placement = self.scenario.validators.placement
        shown = {g.by for g in self.groupings}
        dealt = placement.unplaced if isinstance(placement, RosterPlacement) else ()
        if dealt and self.scenario.validators.unplaced and shown & {AREA, REGION, PROVIDER}:
            yield (
                f"The file has no location for {plural(len(dealt), 'validator')}, so the location "
                "groups depend on the round-robin assignment in `validators.unplaced`."
            )
        if any(isinstance(each.groups[0], CutOff) for each in self.groupings):
            yield (
                "Each cut is a minimum cut for the genesis quorum, unless a lower bound is shown. "
                "Its row counts the nodes and weight outside the heaviest remaining component."
            )
        if isinstance(self.scenario.validators.stake, DEALT_STAKES):
            yield "Stakes are assigned randomly; the shares shown are from the first replicate."

    def _coverage_notes(self) -> Iterator[str]:
        """Note the combinations of groups and the columns that were not examined."""
        if any(each.at_least is not None for each in self.groupings):
            yield (
                "at most: an upper bound, because the graph search is not exhaustive for more than "
                f"{MOST_GROUPS} groups."
            )
        reasons = [each for each in self.left_out.values() if each in bookkeeping.KINDS]
        if reasons:
            yield (
                f"Not used for grouping: {plural(len(reasons), 'column')} containing "
                f"{', '.join(dict.fromkeys(reasons))}. Use `--json` to list all skipped columns, "
                "and `--by` to group by one."
            )

    def _of_outcomes(self, shown: Mapping[str, LossSurvival]) -> Iterator[str]:
        """Explain the column `chain`, and name the losses after which the service suffers."""
        outcomes = {each.chain for each in shown.values()}
        if self.followed:
            yield "The `chain` column comes from separate runs that last until the quorum settles."
        if self.measured and not all(each.is_confirmed for each in shown.values()):
            yield f"*: computed from voting weights, {UNCONFIRMED}."
        if any(each.has_risen and each.chain == HALTS for each in shown.values()):
            yield "halts: the chain may keep committing until the adaptive quorum rises."
        if MAY_HALT in outcomes and self.scenario.quorum.rule is not None:
            yield "may halt: `quorum.rule` might choose a level that the survivors cannot reach."
        elif MAY_HALT in outcomes:
            yield (
                "may halt: the adaptive quorum can rise above the remaining weight, depending on "
                "the outage's timing and the leader schedule; see `quorum.adaptive`."
            )
        if STALLS in outcomes:
            yield "stalls: a quorum remains, but no block is committed."
        if RECOVERS in outcomes:
            yield (
                "recovers: the chain stalls until a standby site takes over. There is no failover "
                "if the location is partitioned rather than down."
            )
        troubles: dict[str, Callable[[LossSurvival], bool]] = {
            "The load is not sustained": lambda e: e.load == FALLS_BEHIND,
            "It is unclear whether the load is sustained": lambda e: e.load == UNSETTLED,
            "The load is sustained, but requests miss deadlines": lambda e: e.is_served_late,
            "Requests intermittently fail or miss their deadline": lambda e: e.is_intermittent,
            "Agents still had no gateway at the end of the run": lambda e: e.are_agents_waiting,
        }
        for text, applies in troubles.items():
            if names := [name for name, each in shown.items() if applies(each)]:
                yield f"{text} after an outage of any of these: {'; '.join(names)}."

    def _raised_by_stability(self) -> Iterator[str]:
        """Warn that the score of stability leaves the first quorum without any real loss."""
        baseline, level = (level_by_stability(self.scenario, absent_ppm) for absent_ppm in (0, 1))
        if level > self.scenario.quorum.initial_level:
            spare = self._spare_weight_at(level)
            when = "the first epoch" if baseline == level else "a single missed vote"
            yield (
                f"quorum.stability: these results use the genesis quorum. It rises after {when}, "
                f"and losing more than {self._share(spare)} of the weight then halts the chain"
            )

    def _at_two_thirds(self) -> Iterator[str]:
        """Note the answers that would differ with a quorum of two thirds instead of 67 %."""
        if self._trials.graph or self.quorum_weight != quorum_weight(self.total_weight, 0):
            return
        for each in self.groupings:
            lost = accumulate(group.weight for group in each.groups)
            fewest = 1 + sum(3 * weight < self.total_weight for weight in lost)
            leaves_no_quorum = sum(group.weight for group in each.halting) > self._spare
            if leaves_no_quorum and len(each.halting) < fewest <= len(each.groups):
                yield (
                    f"{each.by}: the quorum is 67 %. With a quorum of just over two thirds, it "
                    f"would take {fewest:,} failures to halt the chain."
                )


def _mean_of_runs(results: Sequence[ReplicateResult], is_loaded: bool) -> LossMeasurement:
    """Average the block and transaction counts and the latencies of an outage's replicates."""
    runs = [each.metrics for each in results]

    def mean(name: str) -> float:
        return fmean(run.get(name) or 0 for run in runs)

    def at_rate(rate: str, counted: str) -> float:
        return mean(rate) * results[0].simulated_ns / SECOND_NS or mean(counted)

    def latency_ns(quantile: str) -> int | None:
        name = f"{'honest_commit' if is_loaded else 'block'}_latency_{quantile}_ns"
        times = [time for run in runs if (time := run.get(name)) is not None]
        if not times or not mean("blocks_committed"):
            return None
        is_bound = len(times) < len(runs) or any(isinstance(time, AtLeast) for time in times)
        return (AtLeast if is_bound else int)(round(fmean(times)))

    return LossMeasurement(
        blocks=at_rate("block_rate_per_s", "blocks_committed"),
        transactions=at_rate("throughput_per_s", "transactions_served") if is_loaded else None,
        latency_p50_ns=latency_ns("p50"),
        latency_p99_ns=latency_ns("p99"),
        has_halted=any(run.get("halted_since_ns") is not None for run in runs),
    )


def _shorten(name: str, width: int) -> str:
    return name if len(name) <= width else f"{name[: width - 3].rstrip()}..."
