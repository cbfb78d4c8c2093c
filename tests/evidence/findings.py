"""The table of goals by designs: the shipped scenario behind each cell, and what its run shows.

Each scenario in `scenarios/findings/` extends an unmodified design, and expects that its goal is
reached, or that its attack fails. A cell holds the attack with the least stake among those that we
know, and among equals the one with the fewest identities. The attacks come from `sim.worst`, from
the bisections of `sim.price_attacks`, and from the classes beside the scenarios. One run confirms
each. The stake is therefore an upper bound, and one that depends on the draw of leaders is rough.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, TypeAlias

import polars as pl

from sim.api.scenarios import load_scenario
from sim.engine.genesis import stakes
from sim.engine.probe import Probe
from sim.protocol.units import SECOND_NS
from sim.scenario.loading.library import files_of, shipped
from sim.search.worst.trial import sent_bits_per_s
from sim.world.chance import Chance
from tests.evidence import fingerprints
from tests.evidence.measurement import Measurement

DESIGNS = {
    "As documented": "million_agents",
    "As coded": "designs/as_coded",
    "Repaired": "designs/repaired",
}
_METRICS = (
    "blocks_committed",
    "longest_commit_gap_ns",
    "transactions_committed",
    "transactions_served_in_time_ppm",
    "commit_latency_p50_ns",
    "attacker_weight_ppm",
)


@dataclass(frozen=True, slots=True)
class FindingsCell:
    """A scenario of `scenarios/findings/` whose attack reaches a goal."""

    scenario: str
    has_chosen_seed: bool = False
    """Whether a seed other than the design's shortens the attackers' wait for an opportunity."""
    resumes: bool = False
    """Whether the chain resumes although the attack goes on. The cell then gives the pause."""


Row: TypeAlias = tuple[FindingsCell | None, ...]
"""One cell for each design, or None where no attack was tried."""


def _cells(*names: str) -> Row:
    return tuple(FindingsCell(name) for name in names)


THEIR_FLAWS: dict[str, Row] = {
    "Halt the chain by not voting": _cells(
        "mute_then_silent_documented", "silence_coded", "silence_repaired"
    ),
    "Fork it, given a partition": _cells("twins_documented", "twins_coded", "twins_repaired"),
}
"""The goals that are reached through CretoAI's rules."""
OUR_FLAWS: dict[str, Row] = {
    "Halt it by other means": (
        *_cells("halting_flood_documented", "halting_flood_coded"),
        FindingsCell("moved_weights_repaired", has_chosen_seed=True, resumes=True),
    ),
    "Halve the block rate": _cells("flood_documented", "flood_coded", "mute_leader_repaired"),
    "Deny half of the transactions": _cells(
        "flood_documented", "flood_coded", "mute_denial_repaired"
    ),
    "Get an honest validator slashed": (
        *_cells("framing_documented", "framing_coded"),
        FindingsCell("captured_framing_repaired", has_chosen_seed=True),
    ),
    "Fork it after getting others jailed, given a partition": (
        None,
        None,
        FindingsCell("captured_fork_repaired", has_chosen_seed=True),
    ),
}
"""The goals that are reached through the protocol that we assumed."""
_GROUPS = {
    "Through CretoAI's rules": THEIR_FLAWS,
    "Through the protocol that we assumed": OUR_FLAWS,
}
_LEAST_SHOWN_GBITS = 0.1


def scenario_names() -> list[str]:
    """Return the scenarios of the cells, their controls, and the other attacks that we ran."""
    return [file.stem for file in files_of(shipped() / "findings")]


def _rows() -> pl.DataFrame:
    """Run every scenario of the findings, and return one row for each."""
    rows = []
    for name in scenario_names():
        print(f"findings/{name}", flush=True)
        rows.append(measured(name))
    return pl.DataFrame(rows, infer_schema_length=None)


def measured(name: str) -> dict[str, Any]:
    """Run one scenario, and return what the attackers have and what they achieve."""
    scenario = load_scenario(f"findings/{name}")
    probe = Probe(scenario).run()
    metrics = {key: probe.metrics.get(key) for key in _METRICS}
    return {
        "scenario": name,
        "verdict": probe.verdict.outcome,
        "seconds": scenario.duration_ns / SECOND_NS,
        "stake": _attackers_stake(probe),
        "identities": len(probe.world.resolved.validator_attacks),
        "bits_per_s": _attackers_bits_per_s(probe),
        **{key: None if value is None else int(value) for key, value in metrics.items()},
    }


def _attackers_stake(probe: Probe) -> float:
    """Return the attackers' share of all stake that was held at genesis or registered later."""
    scenario = probe.world.scenario
    held = dict(enumerate(stakes(scenario.validators, Chance(scenario.seed, 0))))
    held |= {each.validator: each.amount for each in scenario.operations if each.kind == "register"}
    own = sum(held.get(who, 0) for who in probe.world.resolved.validator_attacks)
    return own / sum(held.values())


def _attackers_bits_per_s(probe: Probe) -> int:
    """Return the mean rate of the attackers' consensus messages, and of their agents' spam."""
    world = probe.world
    sent = sent_bits_per_s(world, world.resolved.validator_attacks)
    if not world.resolved.agent_attacks:
        return sent
    offered = probe.tables("attack_traffic").filter(pl.col("outcome") == "offered")
    spam_bytes: int = offered.select(pl.col("bytes").sum()).collect().item()
    return sent + 8 * spam_bytes * SECOND_NS // world.now_ns


def _fingerprint() -> str:
    scenarios = [load_scenario(f"findings/{name}") for name in scenario_names()]
    settings = [fingerprints.of_settings(scenario) for scenario in scenarios]
    return fingerprints.of_parts(settings, [*map(fingerprints.of_design, DESIGNS.values())])


MEASUREMENTS = (Measurement("findings", _rows, _fingerprint, "about 18 CPU-minutes"),)


def stake_text(share: float) -> str:
    return f"{100 * round(share, 4):.{1 if share >= 0.1 else 2}f} %"


def _cell_text(cell: FindingsCell, run: Mapping[str, Any]) -> str:
    stake = stake_text(run["stake"]) if run["stake"] else "No stake"
    gbits = run["bits_per_s"] / 1e9
    traffic = f"{gbits:.1f}" if gbits >= _LEAST_SHOWN_GBITS else f"under {_LEAST_SHOWN_GBITS}"
    identities = "1 identity" if run["identities"] == 1 else f"{run['identities']} identities"
    needed = f"**{stake}**, {identities}, {traffic} Gbit/s"
    if cell.resumes:
        return f"{needed}; resumes after {run['longest_commit_gap_ns'] / SECOND_NS:.0f} s"
    return needed


def goals_table(runs: pl.DataFrame, *, names_scenarios: bool) -> str:
    """Return the table of goals by designs in Markdown."""
    by_scenario = {row["scenario"]: row for row in runs.to_dicts()}

    def text(cell: FindingsCell | None) -> str:
        if cell is None:
            return "Not tried"
        needed = _cell_text(cell, by_scenario[cell.scenario])
        return f"{needed} (`{cell.scenario}`)" if names_scenarios else needed

    rows = [["Goal", *DESIGNS], ["---"] * (1 + len(DESIGNS))]
    for heading, goals in _GROUPS.items():
        rows.append([f"**{heading}**", *[""] * len(DESIGNS)])
        rows += [[goal, *map(text, cells)] for goal, cells in goals.items()]
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)
