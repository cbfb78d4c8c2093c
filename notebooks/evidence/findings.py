"""The table of goals by designs: the shipped scenario behind each cell, and what its run shows.

Each scenario in `scenarios/findings/` extends an unmodified design, and expects that its goal is
reached, or that its attack fails. A cell holds the attack with the least stake among those that we
know, and among equals the one with the fewest identities. One run confirms each. The stake is
therefore an upper bound, and one that depends on the draw of leaders is rough.

All three designs use the network of `phase7`. The recommended one changes more often than the other
two, so its runs are measured apart. The attacks on the global layout are not measured.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal, TypeAlias

import polars as pl

from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from sim.api.scenarios import load_scenario
from sim.engine.genesis import stakes
from sim.engine.probe import Probe
from sim.protocol.units import SECOND_NS
from sim.scenario.loading.library import files_of, shipped
from sim.search.worst.halting import counts_as_halt
from sim.search.worst.trial import sent_bits_per_s
from sim.world.chance import Chance

DESIGNS = {
    "As documented": "phase7",
    "As coded": "designs/phase7_as_coded",
    "Recommended": "designs/recommended",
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
    """A scenario of `scenarios/findings/`, and what its run says about a goal."""

    scenario: str
    claims: Literal["success", "halt", "failure"] = "success"
    """With `halt`, the cell says if the run is too short to count as one. With `failure`, the
    scenario has an attack that fails, and we know none that succeeds with less stake."""


Row: TypeAlias = tuple[FindingsCell, ...]
"""One cell for each design."""


def _cells(*names: str) -> Row:
    return tuple(FindingsCell(name) for name in names)


def _halts(*names: str) -> Row:
    return tuple(FindingsCell(name, "halt") for name in names)


THEIR_FLAWS: dict[str, Row] = {
    "Halt the chain by not voting": _halts(
        "mute_then_silent_phase7", "silence_phase7_coded", "silence_recommended"
    ),
    "Fork it during a partition": _cells("twins_phase7", "twins_phase7_coded", "twins_recommended"),
}
"""The goals that are reached through CretoAI's rules."""
_FLOODS = _cells("flood_phase7", "flood_phase7_coded")
OUR_FLAWS: dict[str, Row] = {
    "Halt it by other means": (
        *_halts("long_flood_phase7", "long_flood_phase7_coded"),
        FindingsCell("pauses_recommended", "failure"),
    ),
    "Halve the block rate": (*_FLOODS, FindingsCell("spoiled_turns_recommended", "failure")),
    "Make half of the transactions late": (*_FLOODS, FindingsCell("squeeze_recommended")),
    "Get an honest validator slashed": (
        *_cells("framing_phase7", "framing_phase7_coded"),
        FindingsCell("framing_recommended", "failure"),
    ),
}
"""The goals that are reached through the protocol that we assumed."""
_GROUPS = {
    "Through CretoAI's rules": THEIR_FLAWS,
    "Through the protocol that we assumed": OUR_FLAWS,
}
_LEAST_SHOWN_GBITS = 0.1
_SUFFIXES = {False: ("_phase7", "_phase7_coded"), True: ("_recommended",)}


def scenario_names(*, is_recommended: bool) -> list[str]:
    """Return the measured scenarios of the recommended design, or those of the other two.

    They are those of the cells, their controls, and the other attacks that we ran.
    """
    names = (file.stem for file in files_of(shipped() / "findings"))
    return [name for name in names if name.endswith(_SUFFIXES[is_recommended])]


def _rows(*, is_recommended: bool) -> pl.DataFrame:
    """Run the scenarios, and return one row for each."""
    rows = []
    for name in scenario_names(is_recommended=is_recommended):
        rows.append(measure_finding(name))
        print(f"findings/{name}: {rows[-1]['verdict']}", flush=True)
    return pl.DataFrame(rows, infer_schema_length=None)


def measure_finding(name: str) -> dict[str, Any]:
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
    replicate = probe.world
    sent = sent_bits_per_s(replicate, replicate.resolved.validator_attacks)
    if not replicate.resolved.agent_attacks:
        return sent
    offered = probe.tables("attack_traffic").filter(pl.col("outcome") == "offered")
    spam_bytes: int = offered.select(pl.col("bytes").sum()).collect().item()
    return sent + 8 * spam_bytes * SECOND_NS // replicate.now_ns


def _fingerprint(*, is_recommended: bool) -> Fingerprint:
    names = scenario_names(is_recommended=is_recommended)
    settings = [fingerprints.of_settings(load_scenario(f"findings/{name}")) for name in names]
    *others, recommended = DESIGNS.values()
    designs = [recommended] if is_recommended else others
    return fingerprints.of(settings, runs=fingerprints.of_designs(*designs))


def _measurement(name: str, cost: str, *, is_recommended: bool) -> Measurement:
    rows = partial(_rows, is_recommended=is_recommended)
    return Measurement(name, rows, partial(_fingerprint, is_recommended=is_recommended), cost)


MEASUREMENTS = (
    _measurement("findings", "about 15 CPU-minutes", is_recommended=False),
    _measurement("findings_recommended", "about 10 CPU-minutes", is_recommended=True),
)


def stake_text(share: float) -> str:
    return f"{100 * round(share, 4):.{1 if share >= 0.1 else 2}f} %"


def has_halted(run: Mapping[str, Any]) -> bool:
    """Return whether a stored run shows what `sim.worst` calls a halt."""
    scenario = load_scenario(f"findings/{run['scenario']}")
    expects_halt = any(getattr(each, "metric", None) == "halted_since" for each in scenario.expect)
    is_final = expects_halt and run["verdict"] == "met"
    return counts_as_halt(scenario, is_final=is_final, gap_ns=run["longest_commit_gap_ns"])


def _cell_text(cell: FindingsCell, run: Mapping[str, Any]) -> str:
    stake = stake_text(run["stake"]) if run["stake"] else "No stake"
    if cell.claims == "failure":
        return f"We know no attack below **{stake}**"
    gbits = run["bits_per_s"] / 1e9
    traffic = f"{gbits:.1f}" if gbits >= _LEAST_SHOWN_GBITS else f"under {_LEAST_SHOWN_GBITS}"
    identities = "1 identity" if run["identities"] == 1 else f"{run['identities']} identities"
    needed = f"**{stake}**, {identities}, {traffic} Gbit/s"
    if cell.claims == "halt" and not has_halted(run):
        gap_s = run["longest_commit_gap_ns"] / SECOND_NS
        return f"{needed}; watched for {gap_s:.0f} s, too short to count as a halt"
    return needed


def goals_table(runs: pl.DataFrame, *, names_scenarios: bool) -> str:
    """Return the table of goals by designs in Markdown."""
    by_scenario = {row["scenario"]: row for row in runs.to_dicts()}

    def text(cell: FindingsCell) -> str:
        needed = _cell_text(cell, by_scenario[cell.scenario])
        return f"{needed} (`{cell.scenario}`)" if names_scenarios else needed

    rows = [["Goal", *DESIGNS], ["---"] * (1 + len(DESIGNS))]
    for heading, goals in _GROUPS.items():
        rows.append([f"**{heading}**", *[""] * len(DESIGNS)])
        rows += [[goal, *map(text, cells)] for goal, cells in goals.items()]
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)
