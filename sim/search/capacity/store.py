"""Write a capacity search to its folder, and read it back.

    <out>/<scenario>/capacity-<of>-<digest>/
        plan.json          what was asked
        scenario.yaml      the resolved scenario
        trials/<name>/...  one study for each trial
        trials.parquet, stations.parquet, forecasts.parquet, summary.json
        recovery.json      the search for the load that recovers, if it was asked for
        DONE               written after these

The digest covers the scenario, the request and the source code. The same search therefore finds the
same folder, and runs only the trials that are missing there.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import polars as pl

from sim.engine.judging.utilisation import ClassLoad
from sim.paths import user_path
from sim.record.folder.runs import RunError
from sim.record.folder.store import write_frame, write_json, write_text
from sim.record.migrations.searches import current_capacity, current_trials
from sim.scenario.loading.load import load_scenario
from sim.search.capacity import resources
from sim.search.capacity.answer import Capacity
from sim.search.capacity.bottleneck import joint_upgrade
from sim.search.capacity.edge import Bracket
from sim.search.capacity.recovery import RecoveryBracket, RecoveryTrial, ServiceRates
from sim.search.capacity.result import CapacityRequest, Forecast, Relieved
from sim.search.capacity.trials import LATENCIES, Trial, TrialRun

SCHEMA = "creto-sim-capacity/1"


def write_request(path: Path, plan: CapacityRequest) -> None:
    """Write what a search was asked into its folder."""
    write_json(path / "plan.json", {"schema": SCHEMA, **asdict(plan)})


def open_capacity(path: str | Path) -> Capacity:
    """Open a stored capacity search. Its trial folders are not required.

    Args:
        path: The folder printed by `creto-sim capacity`, or `Capacity.path`.

    Raises:
        RunError: The folder contains no finished search, or one of its files is unreadable.
    """
    where = user_path(path)
    if not is_capacity(where):
        raise RunError(f"{where}: not a capacity search directory")
    if not (where / "DONE").exists():
        raise RunError(f"{where}: this search has not finished; repeat its command to resume it")
    try:
        return _read_capacity(where)
    except (OSError, KeyError, json.JSONDecodeError, pl.exceptions.PolarsError) as error:
        raise RunError(f"{where}: a search file is missing or corrupt: {error}") from error


def is_capacity(path: str | Path) -> bool:
    """Return True if a folder holds a capacity search, whether it has finished or not."""
    try:
        return bool(json.loads((Path(path) / "plan.json").read_bytes())["schema"] == SCHEMA)
    except (OSError, ValueError, KeyError, TypeError):
        return False


def _read_capacity(where: Path) -> Capacity:
    summary = json.loads((where / "summary.json").read_text(encoding="utf-8"))
    asked = json.loads((where / "plan.json").read_text(encoding="utf-8"))
    stored = current_capacity(asked, summary)
    plan = CapacityRequest(**{name: stored[name] for name in CapacityRequest.__dataclass_fields__})
    scenario = load_scenario(where / "scenario.yaml", run_code=False)
    edge = Bracket(summary["held"], summary["failed"], summary["why"])
    found = Capacity(where, scenario, plan, edge, tuple(_read_trials(where)))
    return replace(
        found,
        reliefs=tuple(_read_upgrade(row, found) for row in stored["reliefs"]),
        peaks=tuple(stored["peaks"]),
        recovery=_read_recovery(where) if plan.recover_from and edge.held else None,
    )


def _read_recovery(where: Path) -> RecoveryBracket:
    stored = json.loads((where / "recovery.json").read_text(encoding="utf-8"))
    trials = (
        RecoveryTrial(
            row["amount"], ServiceRates(*row["before"]), ServiceRates(*row["end"]), row["missed"]
        )
        for row in stored["trials"]
    )
    overload = stored["overload"] and ServiceRates(*stored["overload"])
    return RecoveryBracket(Bracket(**stored["bracket"]), tuple(trials), overload)


def _read_upgrade(row: dict[str, Any], found: Capacity) -> Relieved:
    """Rebuild the result of doubling a bottleneck resource from its stored row."""
    assert found.bracket.failed is not None
    suspects = {(load.station, load.lane): load for load in reversed(found.suspects)}
    places = [(row["station"], row["lane"]), *map(tuple, row["others"])]
    load, *others = (suspects[place] for place in places)
    failing = resources.with_amount(found.scenario, found.plan.of, found.bracket.failed)
    doubled = joint_upgrade(failing, [load, *others])
    upgrade = replace(doubled, setting=row["setting"], before=row["from"], after=row["to"])
    bracket = Bracket(row["held"], row["failed"], row["why"])
    return Relieved(upgrade, bracket, load, bracket.held != found.bracket.held, tuple(others))


def _read_trials(path: Path) -> Iterator[Trial]:
    runs = current_trials(pl.read_parquet(path / "trials.parquet", glob=False))
    stations = pl.read_parquet(path / "stations.parquet", glob=False)
    for (setting, amount), rows in runs.group_by(["setting", "amount"], maintain_order=True):
        here = stations.filter(setting=setting, amount=amount).drop("setting", "amount")
        loads = []
        for row in here.iter_rows(named=True):
            regions = tuple((each["region"], each["sustained_ppm"]) for each in row["by_region"])
            fields: dict[str, Any] = row | {"by_region": regions}
            loads.append(ClassLoad(**fields))
        own = rows.select(name for name in TrialRun.__dataclass_fields__ if name in rows.columns)
        replicates = tuple(TrialRun(**row) for row in own.to_dicts())
        first = rows.row(0, named=True)
        verdicts = [each.verdict for each in replicates if each.verdict != "met"]
        missed = tuple(part for part in first["missed"].split("\n") if part)
        yield Trial(
            str(setting),
            int(str(amount)),
            verdicts[0] if verdicts else "met",
            missed,
            replicates,
            tuple(loads),
            first["folder"],
            first["reason"] or None,
        )


def write_capacity(capacity: Capacity) -> None:
    """Write the tables and the summary of a finished search."""
    path = capacity.path
    plan = capacity.plan
    optional = dict.fromkeys(("block_latency_ns", "block_latency_doubt_ns", *LATENCIES), pl.Int64)
    others: dict[str, Any] = {"beyond_limits": pl.List(pl.String), "provider_factor": pl.Float64}
    write_frame(
        path / "trials.parquet",
        pl.DataFrame(list(_trial_rows(capacity)), schema_overrides=optional | others),
    )
    write_frame(path / "stations.parquet", pl.DataFrame(list(_station_rows(capacity))))
    rows = [_forecast_row(each) for each in capacity.forecasts]
    if rows:
        write_frame(path / "forecasts.parquet", pl.DataFrame(rows))
    if capacity.recovery is not None:
        write_json(path / "recovery.json", asdict(capacity.recovery))
    write_json(
        path / "summary.json",
        {
            "of": plan.of,
            "own": capacity.own,
            "held": capacity.bracket.held,
            "failed": capacity.bracket.failed,
            "why": capacity.bracket.why,
            "headroom": capacity.headroom,
            "bottleneck": None if capacity.bottleneck is None else asdict(capacity.bottleneck),
            "confirmed": capacity.confirmed,
            "relief": capacity.relieved and _upgrade_row(capacity.relieved),
            "reliefs": [_upgrade_row(each) for each in capacity.reliefs],
            "peaks": list(capacity.peaks),
            "set_aside": list(capacity.set_aside),
            "odd": [trial.folder for trial in capacity.odd],
        },
    )
    write_text(path / "DONE", f"{len(capacity.trials)} trials\n")


def _upgrade_row(relieved: Relieved) -> dict[str, Any]:
    """Return the result of doubling a bottleneck resource as a row to store."""
    upgrade = relieved.relief
    load = relieved.load
    doubled = {"setting": upgrade.setting, "from": upgrade.before, "to": upgrade.after}
    others = [(each.station, each.lane) for each in relieved.others]
    places = {"station": load.station, "lane": load.lane, "others": others}
    return places | doubled | asdict(relieved.bracket)


def _trial_rows(capacity: Capacity) -> Iterator[dict[str, Any]]:
    """Yield a row for each replicate of each trial."""
    for trial in capacity.trials:
        place = {"setting": trial.setting, "amount": trial.amount}
        for each in trial.runs:
            more = {"missed": "\n".join(trial.missed), "folder": trial.folder}
            yield place | asdict(each) | more | {"reason": trial.reason or ""}


def _station_rows(capacity: Capacity) -> Iterator[dict[str, Any]]:
    """Yield a row for each trial and resource class, with its utilisation."""
    for trial in capacity.trials:
        place = {"setting": trial.setting, "amount": trial.amount}
        for load in trial.loads:
            regions = [{"region": r, "sustained_ppm": ppm} for r, ppm in load.by_region]
            yield place | asdict(load) | {"by_region": regions}


def _forecast_row(each: Forecast) -> dict[str, Any]:
    return {
        "figure": each.figure,
        "agents": each.agents,
        "estimate": each.value.estimate,
        "lower": each.value.lower,
        "upper": each.value.upper,
        "confidence": each.value.confidence,
        "points": each.line.n,
        "run_up_to_agents": each.run_up_to,
    }
