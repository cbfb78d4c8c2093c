"""The designs that the notebook `12_findings` compares, and the runs that give its figures.

`sim.price_attacks` gives the prices. It bisects the stake in steps of 4 % of itself, starting from
the arithmetic of the weights. That assumes that more stake never hurts the attacker, which chance
can make untrue. Only the validators run, and an attack must succeed under every seed.

Most rows use a copy with 12 validators, which has the mean stake, the minimum stake and the larger
regions of the original. One identity costs at least 0.7 % of its stake, so low prices are coarse.
It also commits faster, so its prices for halving the block rate compare only with each other.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from itertools import product
from typing import Any, TypeAlias, cast

import polars as pl

from sim.api.scenarios import Scenario, load_scenario
from sim.docs.findings.origin import commit
from sim.engine.probe import Probe
from sim.engine.transport.node import Chained
from sim.protocol.units import PPM, SECOND_NS
from sim.search.worst.networks import full_network, small_network
from sim.search.worst.prices.arithmetic import Market
from sim.search.worst.prices.attacks import GOALS
from sim.search.worst.prices.table import price_attacks
from sim.search.worst.request import SMALL

READ = "As specified"
"""Released notebooks select the stored rows of the design as documented by this name."""
CODED = "As coded"
REPAIRED = "Repaired"
CLOSED = "Registration closed"
REMEDIES: Mapping[str, Mapping[str, Any]] = {
    "Weight by stake alone": {
        "weights.stake": "100 %",
        "weights.reputation": "0 %",
        "weights.uptime": "0 %",
    },
    "Stake times reputation": {"weights.combine": "stake_multiplied"},
    "Fixed quorum": {"quorum.adaptive": False},
    "Liveness guard": {"quorum.liveness_guard": True},
    "Leader reputation": {"consensus.leader_reputation": {}},
    "Limit on seats": {"ledger.max_seats": 150},
    "Limit on joining": {"ledger.max_join": "10 %"},
}
ASSUMPTIONS: Mapping[str, Mapping[str, Any]] = {
    "Minimum stake a quarter": {"ledger.min_stake": 25_000},
    "Minimum stake four times": {"ledger.min_stake": 400_000},
    "Thresholds halved": {
        "quorum.byzantine": ["0.5 %", "2.5 %"],
        "quorum.timeouts_per_block": [0.1, 0.25],
        "quorum.missed": ["5 %", "10 %"],
    },
    "Thresholds doubled": {
        "quorum.byzantine": ["2 %", "10 %"],
        "quorum.timeouts_per_block": [0.4, 1],
        "quorum.missed": ["20 %", "40 %"],
    },
    CLOSED: {},
}
READINGS: Mapping[str, Mapping[str, Any]] = {
    "Minimum stake of 1,000": {"ledger.min_stake": 1_000},
    "Votes counted by weight": {"weights.one_vote_each": False},
    "Latency below 100 ms": {"quorum.stability.latency": "50 ms"},
    "Quorum already at 75 %": {"quorum.initial_level": 1},
}
"""Other ways to settle what the published modules leave open, as changes to the coded design."""
MAIN_GOALS = ("halt", "halt unslashed", "fork")
FULL_SIZE_GOALS = ("halt unslashed", "fork", "slow")
SMALL_TABLES = ("remedies", "assumptions")
"""The tables of prices on the small network."""
CODED_SEEDS = 3
TWINS_WEIGHT = 0.45
_LONG_EPOCH = 1_000
GridCell: TypeAlias = tuple[str, str, Scenario, dict[str, Any]]


@dataclass(frozen=True, slots=True)
class FindingsGrid:
    """What is measured. `main`, `coded` and `repaired` are the contrasted designs."""

    main: Scenario
    coded: Scenario
    repaired: Scenario
    remedies: tuple[str, ...] = tuple(REMEDIES)
    assumptions: tuple[str, ...] = tuple(ASSUMPTIONS)
    readings: tuple[str, ...] = tuple(READINGS)
    small: int = SMALL
    seeds: int = 2
    load_s: int = 20
    """The simulated time for which each design carries the scenario's load."""
    partition_s: int = 120

    @classmethod
    def shipped(cls) -> FindingsGrid:
        coded = load_scenario("designs/as_coded")
        repaired = load_scenario("designs/repaired")
        return cls(load_scenario("million_agents"), coded, repaired)

    def designs(self) -> dict[str, Scenario]:
        remedied = {name: self.main.set(REMEDIES[name]) for name in self.remedies}
        return {READ: self.main, CODED: self.coded, **remedied, REPAIRED: self.repaired}

    def cells(self) -> Iterator[GridCell]:
        """Yield the table and the name of each row of prices, with the arguments that give it."""
        small = {"small": self.small, "seeds": self.seeds}
        for name, scenario in self.designs().items():
            yield "remedies", name, scenario, {"goals": tuple(GOALS), **small}
        for name in self.assumptions:
            more = {"goals": MAIN_GOALS, "open_registration": name != CLOSED}
            yield "assumptions", name, self.main.set(ASSUMPTIONS[name]), {**small, **more}
        full = {"small": self.coded.validators.count, "seeds": CODED_SEEDS}
        yield "full size", CODED, self.coded, {"goals": ("halt", *FULL_SIZE_GOALS), **full}
        for name in self.readings:
            more = {**full, "seeds": 1, "goals": MAIN_GOALS[1:]}
            yield "readings", name, self.coded.set(READINGS[name]), more
        for name, scenario in ((READ, self.main), (REPAIRED, self.repaired)):
            full = {"small": scenario.validators.count, "seeds": 1}
            yield "full size", name, scenario, {"goals": FULL_SIZE_GOALS, **full}


def prices(grid: FindingsGrid, say: Callable[[str], None]) -> pl.DataFrame:
    """Price every goal on every design. The runs are kept in `results/`, and are not repeated."""
    return pl.concat(_priced(cell, say) for cell in grid.cells())


def with_new_prices(
    stored: pl.DataFrame, grid: FindingsGrid, chosen: str, say: Callable[[str], None]
) -> pl.DataFrame:
    """Return stored prices with one design or one of `SMALL_TABLES` measured again."""
    frames = []
    for cell in grid.cells():
        table, name, *_ = cell
        is_chosen = table in SMALL_TABLES and chosen in (table, name)
        frames.append(_priced(cell, say) if is_chosen else stored.filter(table=table, design=name))
    return pl.concat(frames)


def _priced(cell: GridCell, say: Callable[[str], None]) -> pl.DataFrame:
    table, name, scenario, arguments = cell
    say(f"prices, {table}: {name}")
    frame = price_attacks(scenario, **arguments).drop("stake_text", "left_out")
    named = frame.select(pl.lit(table).alias("table"), pl.lit(name).alias("design"), "*")
    return named.with_columns(commit=pl.lit(commit()))


def costs(grid: FindingsGrid, say: Callable[[str], None]) -> pl.DataFrame:
    """Run the start of the scenario on each design, and return its speed and largest weight."""
    rows = []
    for name, scenario in grid.designs().items():
        say(f"costs: {name}")
        probe = Probe(scenario).run(to_ns=grid.load_s * SECOND_NS)
        epochs = probe.world.chain_rows.epochs()
        metrics = probe.metrics
        latencies = ("block_latency_p50_ns", "commit_latency_p50_ns", "commit_latency_p99_ns")
        rows.append(
            {
                "design": name,
                "seconds": grid.load_s,
                "blocks_per_s": (metrics["blocks_committed"] or 0) / grid.load_s,
                "transactions_per_s": (metrics.get("transactions_committed") or 0) / grid.load_s,
                **{latency: metrics.get(latency) for latency in latencies},
                "highest_level": metrics["level_max"],
                "largest_weight": max(max(e.weights.weights) / e.weights.total for e in epochs),
                "cap": scenario.weights.cap_ppm / PPM,
            }
        )
    return pl.DataFrame(rows).with_columns(commit=pl.lit(commit()))


def reverts(grid: FindingsGrid, say: Callable[[str], None]) -> pl.DataFrame:
    """Fork the small network and heal it, under each reaction to conflicting commits."""
    network = small_network(full_network(grid.main), grid.small)
    rows = []
    market = Market(network.calm, is_open=False)
    ids, _ = market.bought(market.price(TWINS_WEIGHT))
    for rule, blocks in product(("halt", "reconcile"), (network.epoch_blocks, _LONG_EPOCH)):
        say(f"reverts: {rule}, epochs of {blocks} blocks")
        twins = {"kind": "twins", "nodes": {"ids": ids}, "balanced": True}
        changes = {
            "seed": grid.main.seed,
            "duration": f"{grid.partition_s * 3 // 2} s",
            "adversaries": [{**twins, "end": f"{grid.partition_s} s"}],
            "consensus.on_safety_violation": rule,
            "consensus.epoch_blocks": blocks,
        }
        probe = Probe(load_scenario(network.plain).set(changes)).run()
        nodes = (node for who, node in enumerate(probe.world.resolved.nodes) if who not in ids)
        chains = [cast("Chained", node.validator).chain for node in nodes]
        undone = probe.tables("forks").filter(pl.col("depth") > 0, ~pl.col("node").is_in(ids))
        depths = undone.group_by("node").agg(pl.col("depth").sum()).collect()["depth"]
        rows.append(
            {
                "rule": rule,
                "epoch_blocks": blocks,
                "partition_s": grid.partition_s,
                "has_forked": any(each.monitor == "agreement" for each in probe.violations),
                "attackers": len(ids),
                "honest": len(chains),
                "stopped": sum(chain.halted for chain in chains),
                "reverted": len(depths),
                "blocks_undone": max(depths, default=0),
            }
        )
    return pl.DataFrame(rows).with_columns(commit=pl.lit(commit()))
