"""Score the queries of the notebook `find_the_attackers` on held-out generated scenarios."""

from __future__ import annotations

from itertools import takewhile
from tempfile import TemporaryDirectory
from typing import Any

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.hunt_scenarios import SCENARIOS, Settings, faulty_validator, scenarios
from notebooks.evidence.measurement import DATA, Measurement
from sim.record.folder.store import write_text
from sim.settings.document import yaml_text
from tests.notebooks.cells import cells, run_cells

HUNT = "find_the_attackers"
HELD_OUT = 11
"""The seed of the held-out set. The queries were developed on the sets 1 and 2."""
FOLDER = DATA / "hunt"
"""The held-out scenarios, on which the notebook scores a reader's own detector."""
_OF_AGENTS = ("messages_", "delivery_", "lookup_")
_STORED_SCORES = "stored"
"""The tag of the first cell that reads this measurement."""


def scenario_texts() -> dict[str, str]:
    """Return the held-out scenarios by file name."""
    return {f"held_out_{n:02}.yaml": yaml_text(each) for n, each in enumerate(scenarios(HELD_OUT))}


def _score(book: dict[str, Any], scenario: Settings) -> pl.DataFrame:
    with TemporaryDirectory() as out:
        scores: pl.DataFrame = book["score"](book["hunt"], sim.run(scenario, out))
    faults = {faulty_validator(fault): fault["kind"] for fault in scenario["faults"]}
    return scores.with_columns(fault=pl.col("validator").replace_strict(faults, default="none"))


def _scores() -> pl.DataFrame:
    FOLDER.mkdir(exist_ok=True)
    for name, text in scenario_texts().items():
        write_text(FOLDER / name, text)
    book = run_cells(HUNT, until_tag=_STORED_SCORES)
    observable = book["catalogue"].drop_nulls("query")["attack"].to_list()
    group = (
        pl.when(attack="none")
        .then(pl.lit("honest"))
        .when(pl.col("attack").is_in(observable))
        .then(pl.lit("observable attacker"))
        .otherwise(pl.lit("other attacker"))
    )
    scores = pl.concat(_score(book, each) for each in scenarios(HELD_OUT)).with_columns(group=group)
    outcome = ["group", "attack", "fault", "level", "queries"]
    return (
        scores.group_by(outcome).len("validators").sort(outcome).with_columns(scenarios=SCENARIOS)
    )


def _fingerprint() -> Fingerprint:
    code = cells(HUNT, "code")
    queries = takewhile(lambda cell: _STORED_SCORES not in cell["metadata"].get("tags", ()), code)
    sources = [cell["source"] for cell in queries]
    # The scenarios have no agents, so only the metrics of consensus matter.
    metrics = fingerprints.of_designs("phase7")["phase7"]
    of_consensus = {
        name: value for name, value in metrics.items() if not name.startswith(_OF_AGENTS)
    }
    return fingerprints.of(sources, scenario_texts(), runs={"phase7": of_consensus})


MEASUREMENTS = (Measurement("detections", _scores, _fingerprint, "about 3 CPU-minutes"),)
