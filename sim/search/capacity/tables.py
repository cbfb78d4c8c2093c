"""The tables of a capacity search: utilisations, extrapolations and trials."""

from __future__ import annotations

from sim.analysis.card import TextTable
from sim.analysis.formatting import amount, as_printed, in_words, percent, printed_reach
from sim.engine.judging.utilisation import ClassLoad
from sim.scenario.names import place_text
from sim.search.capacity.resources import amount_text
from sim.search.capacity.result import Forecast, SearchResult

SIMULATOR = {
    "memory_bytes": "simulator memory",
    "cpu_s_per_simulated_s": "simulator CPU seconds per simulated second",
}
"""The forecasts that are about the simulator's own cost, and not about the network."""
_RESOURCES = 9
"""The table shows this many resources, the busiest first."""
_TIMES = 10
"""From this multiple of the capacity on, a utilisation is printed as a factor."""
_FURTHEST = 1_000
"""No forecast is printed for a population of more than this many times the largest trial."""


def utilisation_table(found: SearchResult) -> TextTable:
    """Return the sustained utilisation of each resource at a few amounts around the capacity."""
    of = found.plan.of
    edge = found.bracket
    plain = sorted((t for t in found.trials if not t.setting), key=lambda t: t.amount)
    shown = [t for t in plain if t.amount in (found.own, edge.held, edge.failed)]
    below = [t for t in plain if t not in shown and t.held]
    shown = sorted([*below[:1], *shown], key=lambda t: t.amount)
    marks = {edge.held: " pass", edge.failed: " fail" if found.has_failed else " is inconclusive"}
    heads = [
        amount_text(of, t.amount).removesuffix(f" {of}") + marks.get(t.amount, "") for t in shown
    ]
    used = [{e.name: f"{e.sustained_ppm / 1e4:.1f} %" for e in trial.loads} for trial in shown]
    rows = [
        (load.resource, _busiest_validator(load), *(each.get(load.name, "-") for each in used))
        for load in (found.at_limit.loads[:_RESOURCES] if found.at_limit else ())
    ]
    return TextTable(("utilisation", "busiest validator", *heads), rows, 2)


def _busiest_validator(load: ClassLoad) -> str:
    """Return the name and region of a resource's busiest validator, or "-" if it has none."""
    if load.node < 0:
        return "-"
    place = place_text(load.region)
    return f"{load.node_name} ({place})" if load.node_name else f"{load.node} {place}"


def forecast_table(found: SearchResult) -> TextTable | None:
    """Return figures for larger populations, extrapolated from the trials below the capacity."""
    forecasts = found.forecasts
    if not forecasts or (first := forecasts[0]).agents > _FURTHEST * first.run_up_to:
        return None
    names = SIMULATOR | {load.name: load.resource for trial in found.trials for load in trial.loads}
    rising = [each for each in forecasts if each.line.rises()]
    rows = [
        (names[name], *(_forecast_cell(each) for each in rising if each.figure == name))
        for name in dict.fromkeys(each.figure for each in rising)
    ]
    largest = amount_text(found.plan.of, max(trial.amount for trial in found.unsaturated))
    largest += " the load" if found.plan.of == "load" else ""
    note = (
        f"Linear extrapolation from {first.line.n} runs of up to {largest}, with "
        f"{percent(first.value.confidence)} prediction intervals; it ignores nonlinear effects. "
        "A resource above 100 % must be scaled up by that factor."
    )
    if found.plan.of == "load":
        note += " Load is converted to agents at the scenario's per-agent rates."
    flat = [each.figure for each in forecasts if not each.line.rises()]
    if left_out := dict.fromkeys(names[name] for name in flat if name not in SIMULATOR):
        note += f" Omitted because utilisation did not clearly rise: {'; '.join(left_out)}."
    heads = dict.fromkeys(f"{each.agents // 10**6} M agents" for each in forecasts)
    return TextTable(("extrapolated", *heads), rows, 1, [note])


def _forecast_cell(each: Forecast) -> str:
    """Format an extrapolated value with its confidence half-width, in the unit that suits it."""
    value = each.value.estimate
    half = round(each.value.half_width, 9)  # An exact line leaves only rounding errors.
    if each.figure == "memory_bytes":
        reach = printed_reach(half, value, as_printed(value, "bytes", 3))
        return f"{amount(value, 'bytes', 3)} ± {amount(reach, 'bytes', 2)}"
    if each.figure in SIMULATOR:
        return _plus_minus(value, half, "")
    if value >= _TIMES:
        return _plus_minus(value, half, " times")
    return _plus_minus(value * 100, half * 100, " %")


def _plus_minus(value: float, half: float, unit: str) -> str:
    """Format `value ± half` to two significant digits."""
    shown = as_printed(value, "", 2)
    reach = printed_reach(half, round(value, 9), shown)
    return f"{amount(shown, '', 2)}{unit} ± {amount(reach, '', 2)}"


def trial_table(found: SearchResult) -> TextTable:
    """Return the verdict of each trial, in order of the amount."""
    rows = [
        (
            amount_text(found.plan.of, trial.amount),
            trial.setting,
            trial.verdict,
            trial.loads[0].description if trial.loads else "",
            in_words("; ".join(trial.missed)),
        )
        for trial in sorted(found.trials, key=lambda trial: (trial.setting, trial.amount))
    ]
    heads = (found.plan.of, "doubled setting", "verdict", "busiest resource", "why it failed")
    note = (
        "A trial passes if all its runs meet the scenario's expectations and sustain the load. The "
        "capacity lies between the hardest trial that passed and the easiest that failed."
    )
    return TextTable(heads, rows, len(heads), [note], "trials")
