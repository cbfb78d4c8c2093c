"""A finished plan: its answer, its table of deployments, and the files that store it.

    <out>/<scenario>/plan-<digest>/
        request.json       what was asked
        scenario.yaml      the scenario that was planned for
        runs/<name>/...    one study for each test
        best.yaml          the best deployment at the expected demand; also best-low, best-high
        plan.csv           one row for each deployment that was tested or ruled out
        budget.csv         one row for each month, if a horizon was given
        answer.json        everything that the plan found, written last

The digest covers the scenario, the request, the prices and the source code. The same question
therefore finds the same folder, and runs only the tests that are missing there.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable, title_of
from sim.analysis.cost.lines import ITEMS
from sim.analysis.frames import csv_text
from sim.answers.answer import FAILED, INCONCLUSIVE, MET, Answer
from sim.answers.edits import write_editable
from sim.paths import user_path
from sim.plots.simple import bars
from sim.record.folder.runs import RunError
from sim.record.folder.store import write_json
from sim.record.folder.stored_scenario import open_scenario
from sim.record.migrations.searches import current_demand
from sim.scenario.model import Scenario
from sim.scenario.spikes import spiked_kinds
from sim.search.plan import tolerance
from sim.search.plan.binding import binding, confirmed_upgrade
from sim.search.plan.outlook import budget_of, budget_table, budget_text
from sim.search.plan.records import (
    DemandPlan,
    Option,
    PlanRequest,
    money,
    provisional_name,
    scenario_name,
)
from sim.search.plan.search import scenarios_for
from sim.search.plan.variants import deployed
from sim.search.plan.writeup.page import plan_page
from sim.search.plan.writeup.wording import RANKS, Wording, fleet_text

if TYPE_CHECKING:
    from matplotlib.figure import Figure

SCHEMA = "creto-sim-plan/1"
REQUEST = "request.json"
ANSWER = "answer.json"
_TEXTS = ("demand", "rank", "machines", "test", "fails_because", "binds_first")


@dataclass(frozen=True, slots=True, repr=False)
class Plan(Answer):
    """The cheapest deployment for each demand level. Prints as a summary.

    `demands` has the results by name: `expected`, plus `low` and `high` if requested.
    """

    kind = "plan"
    path: Path
    scenario: Scenario
    request: PlanRequest
    demands: dict[str, DemandPlan]

    @property
    def title(self) -> str:
        """The plan's title, which includes the scenario's."""
        return f"Deployment plan: {title_of(self.scenario)}"

    @property
    def best(self) -> Option | None:
        """The best deployment for the expected demand, or None if there is none."""
        return self.demands["expected"].best

    @property
    def exit_code(self) -> int:
        """1 if no deployment meets some demand, 3 if the runs are inconclusive, otherwise 0."""
        unmet = [each for each in self.demands.values() if each.best is None]
        if not unmet:
            return MET
        return INCONCLUSIVE if all(each.undecided for each in unmet) else FAILED

    def values(self) -> dict[str, Any]:
        """Return the monthly cost of the best deployment for each demand, in US dollars."""
        return {"usd_per_month": {k: e.best and e.best.cost.usd for k, e in self.demands.items()}}

    def plot(self) -> Figure:
        """Plot the monthly cost of the best deployment for the expected demand, by item."""
        items = sorted(self.best.cost.items.items() if self.best else (), key=lambda e: -e[1])
        return bars(self.title, "US dollars per month", {name: usd for name, usd in items if usd})

    def _page(self, more: Sequence[TextTable] = ()) -> str:
        wordings = {each: self.wording(each) for each in self.demands}
        return plan_page(self.title, wordings, self.by_demand(), budget_of(self.demands))

    def wording(self, demand: str = "expected") -> Wording:
        """Return the sentences and tables for one demand."""
        if demand not in self.demands:
            raise ValueError(f"demand={demand!r}: this plan has {', '.join(self.demands)}")
        plan = self.demands[demand]
        return Wording(self.scenario, plan.sized_for(self.request), plan, self.request.headroom_ppm)

    def answer(self, demand: str = "expected") -> list[str]:
        """Summarise the result for one demand in a few sentences."""
        return self.wording(demand).answer()

    def best_scenario(self, demand: str = "expected") -> Scenario:
        """Return the best deployment for a demand as a scenario, without the headroom.

        Raises ValueError if no deployment was found.
        """
        if (best := self.wording(demand).plan.best) is None:
            raise ValueError(" ".join(self.answer(demand)))
        request = self.demands[demand].sized_for(self.request)
        return deployed(scenarios_for(self.scenario, request, demand)[0], best.deployment)

    def by_demand(self) -> TextTable:
        """Return the best deployment for each demand, one per row."""
        rows = []
        for name, plan in self.demands.items():
            cells = ("none found", "-", f"{plan.agents:,}", "-", "-")
            if (best := plan.best) is not None:
                first = binding(best)[0].resource
                count = str(best.deployment.validators)
                cells = (fleet_text(best), first, f"{plan.agents:,}", count, money(best.cost))
            rows.append((name, *cells))
        heads = ("demand", "machines", "bottleneck", "agents", "validators", "per month")
        return TextTable(heads, rows, 3)

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `plan` frame: the best deployments, the runners-up and the failed ones.

        `rank` is `best`, `second`, `third` or `failed`, and `test` is the last test applied. A
        runner-up whose `test` is `arithmetic` was not simulated and has no `binds_first`. The `usd`
        columns are monthly costs at the demand, without the headroom. A plan with `months` also has
        the frame `budget`.
        """
        rows = [row for plan in self.demands.values() for row in self._plan_rows(plan)]
        texts = {name: pl.String for name in _TEXTS if any(name in row for row in rows)}
        found = {"plan": pl.DataFrame(rows, schema_overrides=texts, infer_schema_length=None)}
        if months := budget_of(self.demands):
            found["budget"] = pl.DataFrame(months).with_columns(pl.col(pl.Float64).round(2))
        return found

    def _plan_rows(self, plan: DemandPlan) -> Iterator[dict[str, Any]]:
        """Yield a row for each ranked, failed or rejected deployment for one demand."""
        ranked = zip(RANKS, (plan.best, *plan.others), strict=False)
        demand = {"demand": plan.name, "agents": plan.agents}
        for rank, option in (*ranked, *(("failed", each) for each in plan.failed)):
            if option is not None:
                yield demand | {"rank": rank} | self._option_row(option)
        for each in plan.rejected:
            shape = {"validators": each.validators, "relays": each.relays}
            yield demand | {
                "rank": "failed",
                **shape,
                "test": each.stage,
                "fails_because": each.reason,
            }

    def _option_row(self, option: Option) -> dict[str, Any]:
        """Return a deployment's settings, monthly cost, bottleneck and fault tolerance as a row."""
        deployment = option.deployment
        cost = option.cost
        limit = None if option.is_untested else binding(option)[0]
        down, dishonest = tolerance.fault_tolerance(self.scenario, deployment.validators)
        items = {name: cost.items.get(name) for name in ITEMS}
        has_reputation = self.scenario.consensus.leader_reputation is not None
        return {
            "validators": deployment.validators,
            "relays": deployment.relays,
            "zone_relays": deployment.zone_relays,
            "coded_blocks": deployment.coded,
            "machines": fleet_text(option),
            "usd_per_month": round(cost.usd, 2),
            "has_all_prices": cost.is_complete,
            "test": option.evidence[-1].stage,
            "fails_because": option.reason or None,
            "binds_first": limit and limit.resource,
            "busiest_percent": limit and round(limit.used * 100, 1),
            "may_be_down": down,
            "may_be_dishonest": dishonest,
            "min_block_interval_s": deployment.block_interval_ns / 1e9,
            "leader_reputation": deployment.leader_reputation or has_reputation,
            "timer_base_s": deployment.timer_ns / 1e9,
            "consensus_share_percent": deployment.consensus_share_ppm / 1e4,
            "dissemination_share_percent": deployment.dissemination_share_ppm / 1e4,
            **{
                f"usd_{name.replace(' ', '_')}": usd and round(usd, 2)
                for name, usd in items.items()
            },
            "binds_first_confirmed": confirmed_upgrade(option) is not None,
        }

    def card(self, demand: str = "expected") -> Card:
        """Return the summary card shown in the terminal and in notebooks."""
        wording = self.wording(demand)
        options = wording.options() if wording.plan.best else wording.turned_down()
        lines = wording.lines()
        tables = [self.by_demand()] if len(self.demands) > 1 else []
        if months := budget_of(self.demands):
            lines.append(("budget", budget_text(months, self.request.months)))
            tables.append(budget_table(months))
        return Card(
            title=self.title,
            answer=" ".join(wording.answer()),
            lines=[*lines, *(("note", each) for each in wording.cautions())],
            table=options,
            more_tables=tables,
        )


def write_plan(plan: Plan) -> list[Path]:
    """Write the files of a finished plan, and return those that are meant for people."""
    texts = {
        scenario_name(name): plan.best_scenario(name).to_yaml()
        for name, found in plan.demands.items()
        if found.best is not None
    }
    texts |= {f"{name}.csv": csv_text(frame) for name, frame in plan.frames().items()}
    for name, text in texts.items():
        write_editable(plan.path / name, text)
    for name in plan.demands:
        write_editable(plan.path / provisional_name(name), None)
    demands = [asdict(each) for each in plan.demands.values()]
    write_json(plan.path / ANSWER, {"schema": SCHEMA, "demands": demands})
    return [plan.path / name for name in texts]


def is_plan(path: str | Path) -> bool:
    """Return True if a folder holds a plan, whether it has finished or not."""
    return (Path(path) / REQUEST).exists()


def open_plan(path: str | Path) -> Plan:
    """Open a stored plan. Its run folders are not required.

    Args:
        path: The folder printed by `creto-sim plan`, or `Plan.path`.

    Raises:
        RunError: The folder contains no finished plan, or one of its files is unreadable.
    """
    from pydantic import TypeAdapter

    where = user_path(path)
    if not is_plan(where):
        raise RunError(f"{where}: not a plan directory")
    if not (where / ANSWER).exists():
        raise RunError(f"{where}: this plan has not finished; repeat its command to resume it")
    try:
        stored = json.loads((where / ANSWER).read_bytes())
        request = TypeAdapter(PlanRequest).validate_json((where / REQUEST).read_bytes())
        scenario = open_scenario(where / "scenario.yaml")
        has_spikes = bool(spiked_kinds(scenario))
        current = [current_demand(each, has_spikes=has_spikes) for each in stored["demands"]]
        demands = TypeAdapter(list[DemandPlan]).validate_python(current)
    except (OSError, KeyError, TypeError, ValueError) as error:
        why = str(error).partition("\n")[0]
        raise RunError(f"{where}: a plan file is missing or corrupt: {why}") from error
    return Plan(where, scenario, request, {each.name: each for each in demands})
