"""Fill the page of a plan, which opens with the answer and is written for management."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sim.analysis.card import TextTable
from sim.analysis.cost.bill import dollars
from sim.analysis.cost.disk import retention_span
from sim.analysis.formatting import join, time_text
from sim.export.report.page import render_template
from sim.search.plan import tolerance
from sim.search.plan.binding import binding, confirmed_upgrade, limits_of
from sim.search.plan.outlook import budget_table, budget_text
from sim.search.plan.ranges import range_label
from sim.search.plan.records import Month, Option, money, rough, rough_ends, scenario_name
from sim.search.plan.writeup.wording import Wording, fleet_text

_LIMITS = 6
"""The page shows this many resources, the busiest first."""


def plan_page(
    title: str, demands: Mapping[str, Wording], by_demand: TextTable, months: list[Month]
) -> str:
    """Return the page of a plan as HTML."""
    wording = demands["expected"]
    best = demands["expected"].plan.best
    values: dict[str, Any] = {
        "heading": title,
        "answer": wording.answer(),
        "tiles": _summary_tiles(wording, best) if best else [],
        "options": wording.options(),
        "by_demand": by_demand,
        "budget": months and budget_table(months),
        "budget_text": months and budget_text(months, wording.request.months),
        "design_agents": wording.design_agents,
        "duration": time_text(wording.scenario.duration_ns),
        "cautions": wording.cautions(),
        "demands": [_template_values(each) for each in demands.values()],
    }
    if best is not None:
        items = sorted(best.cost.items.items(), key=lambda item: -item[1])
        values["costs"] = [(name, usd / best.cost.usd, rough(usd)) for name, usd in items if usd]
        limits = [limit for limit, _ in limits_of(best) if limit.is_bought][:_LIMITS]
        values["limits"] = [
            (each.resource, each.used, f"{each.used * 100:.0f} %") for each in limits
        ]
        rows = best.cost.ranges[1:] + best.cost.ranges[:1] * (len(best.cost.ranges) > 2)
        top = max([best.cost.usd, *(high for _, _, high in rows)])
        values["expected"] = best.cost.usd / top, rough(best.cost.usd)
        values["ranges"] = [
            (range_label(k), a / top, b / top, " to ".join(rough_ends(a, b))) for k, a, b in rows
        ]
    return render_template("plan.html.j2", values)


def _summary_tiles(wording: Wording, best: Option) -> list[tuple[str, str, str]]:
    """Return (label, value, detail) for each headline tile of the plan's page."""
    request = wording.request
    each = best.cost.per_million_transactions_usd
    down, _ = tolerance.fault_tolerance(wording.scenario, best.deployment.validators)
    survives = "no outage" if request.survive == "none" else f"a {request.survive} outage"
    live = f"stays live with {down} of {best.deployment.validators} validators down"
    carried = f"tested with {wording.design_agents:,} agents"
    per_million = f"{dollars(each)} per million transactions" if each else ""
    spread = wording.price_range()
    (limit, _) = binding(best)
    is_confirmed = confirmed_upgrade(best) is not None
    first = f"{limit.resource}, at demand plus headroom; {'' if is_confirmed else 'not '}confirmed"
    usd = best.cost.usd_per_further_day
    further = f"each extra day on the validators adds {rough(usd)} per month" if usd else ""
    further = join(best.cost.storage, further, by="; ")
    kept = retention_span(best.cost.history)
    return [
        ("per month", money(best.cost), join(spread and f"range {spread}", per_million, by="; ")),
        ("retention", kept or "not specified", further),
        ("bottleneck", f"{limit.used * 100:.0f} % utilisation", first),
        ("machines", f"{sum(best.fleet.values()):,}", fleet_text(best)),
        ("headroom", f"≥ {request.headroom_ppm / 1e4:g} %", carried),
        ("planned for", survives, live if down else "may halt if any validator is down"),
    ]


def _template_values(wording: Wording) -> dict[str, Any]:
    return {
        "name": wording.plan.name,
        "agents": wording.plan.agents,
        "answer": wording.answer(),
        "facts": wording.lines(),
        "options": wording.options(),
        "by_region": wording.by_region(),
        "file": scenario_name(wording.plan.name),
        "changes": TextTable(("setting", "scenario", "plan"), wording.plan.changes, 3),
        "turned_down": wording.turned_down(),
    }
