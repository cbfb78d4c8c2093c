"""One scenario under examination: its run in memory, its run folder, and edited copies of it."""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

import polars as pl

import sim
from sim.engine.probe import Probe
from sim.scenario.loading.load import Scenario, ScenarioErrors, from_values
from sim.scenario.sybils import with_newcomers
from tests.laws.draft import Draft
from tests.laws.generate import drafts

_ATTEMPTS = 50


class Stay(NamedTuple):
    """A validator runs at a standby site from one time until another, which may be infinite."""

    node: int
    site: str
    from_ns: int
    until_ns: float


class Case:
    """A valid draft, written into `folder`. Each kind of run is made when a law first needs it."""

    def __init__(self, draft: Draft, folder: Path) -> None:
        self.draft, self.folder = draft, folder
        self.file = draft.write(folder)
        # Parsing the file would take a third as long as the run.
        self.scenario: Scenario = from_values(draft.plain(folder))
        self.counts = Counter[str]()
        """What laws want a campaign to count."""
        self._tables: dict[str, pl.DataFrame] = {}

    def edited(self, name: str, draft: Draft) -> Case:
        """Return the case of another draft, which is kept in the subfolder `name`."""
        return Case(draft, self.folder / name)

    @cached_property
    def probe(self) -> Probe:
        """The run in memory."""
        return Probe(self.scenario).run()

    @cached_property
    def stored(self) -> sim.Result:
        """The run in a folder."""
        return sim.run(self.scenario, out=self.folder / "results", progress=False)

    @property
    def metrics(self) -> Mapping[str, int | None]:
        return self.probe.metrics

    @property
    def records_whole_paths(self) -> bool:
        """Whether a row of `messages` is a path through a mesh, and not one of its hops."""
        how = self.draft.get("consensus.dissemination", {})
        return how.get("kind") == "mesh" and "graph" not in how

    @cached_property
    def regions(self) -> list[str]:
        """The region of each validator, newcomers included."""
        return list(with_newcomers(self.scenario.validators, self.scenario.adversaries).regions())

    @cached_property
    def weights(self) -> list[dict[int, int]]:
        """The voting weight of each validator in each epoch. Only the main protocol has epochs."""
        if epochs := self.table("validators").partition_by("epoch"):
            return [dict(rows.select("validator", "weight").iter_rows()) for rows in epochs]
        return [dict(enumerate(self.draft.stakes))]

    @cached_property
    def stays(self) -> list[Stay]:
        """The times for which validators ran at a standby site."""
        if not (sites := self.draft.get("clouds.recovery.sites")):
            return []
        steps = self.table("recovery")
        stays = []
        promotions = steps.filter(step="promoted").select("node", "region", "time_ns")
        for node, region, from_ns in promotions.iter_rows():
            returns = steps.filter(pl.col("time_ns") > from_ns, step="moved_back", node=node)
            until_ns = min(returns["time_ns"], default=math.inf)
            stays.append(Stay(node, sites[region], from_ns, until_ns))
        return stays

    def places_of(self, node: int) -> list[str]:
        """Return the region of a validator, and the standby sites at which it ran."""
        return [self.regions[node], *(stay.site for stay in self.stays if stay.node == node)]

    def nodes_in(self, *regions: str) -> list[int]:
        """Return the validators whose home is in some regions."""
        return [node for node, region in enumerate(self.regions) if region in regions]

    def nodes_ever_in(self, region: str) -> list[int]:
        """Return the validators of a region, and those that used it as their standby site."""
        return [node for node in range(len(self.regions)) if region in self.places_of(node)]

    def table(self, name: str) -> pl.DataFrame:
        """Return a table of the run in memory, with its words as plain text."""
        if name not in self._tables:
            words = pl.col(pl.Enum, pl.Categorical).cast(pl.String)
            self._tables[name] = self.probe.tables(name).with_columns(words).collect()
        return self._tables[name]

    def total(self, name: str, column: str, *conditions: pl.Expr, **values: object) -> int:
        """Return the sum of a column over the rows of a table that meet the conditions."""
        return int(self.table(name).filter(True, *conditions, **values)[column].sum())


def drawn_case(seed: int, number: int, folder: Path) -> Case:
    """Return scenario `number` of a seed."""
    for draft in itertools.islice(drafts(seed, number), _ATTEMPTS):
        try:
            return Case(draft, folder)
        except ScenarioErrors as errors:
            refusal = errors
    raise refusal
