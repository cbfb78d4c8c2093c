"""`recovery`, `resilience`, `plan` and a long run agree about the loss of a region."""

from __future__ import annotations

from typing import Any

import sim
from sim.engine.judging.halts import chain_state
from sim.engine.probe import Probe
from sim.experiments.fewest_losses import lose_groups
from sim.experiments.recovery import simulate_losses
from sim.experiments.resilience import Resilience
from sim.record.tables.recorder import NullRecorder
from sim.search.draws import Rng
from sim.search.plan.tolerance import worst_halt
from tests.laws.case import Case
from tests.laws.lawbook import Claims, law

_REGIONS = [f"aws:eu-{each}" for each in ("north-1", "south-1", "west-1", "west-2", "west-3")]
_KEPT = ("seed", "protocol", "consensus", "quorum", "weights", "ledger", "signatures")
_EPOCHS = 8
_LONGEST_EPOCH = 30
_BASELINE_BLOCKS = 30
_SECOND_NS = 10**9


@law(4)
def the_commands_agree_with_a_long_run_about_a_loss(case: Case, rng: Rng) -> Claims:
    scenario = _spread(case, rng)
    recovery = {place.name: each for place, each in simulate_losses(scenario, ["region"]).items()}
    shares = Resilience.of(scenario, ["region"], len(recovery))
    resilience = shares.with_survivals([lose_groups(*job) for job in shares.jobs()])
    table = dict(resilience.frame().filter(by="region").select("group", "chain").iter_rows())
    yield table == {name: each.chain for name, each in recovery.items()}, f"{table}, {recovery}"

    fewest = resilience.fewest("region")
    is_one_enough = any(each.stops for each in recovery.values())
    yield (len(fewest) == 1) == is_one_enough, f"the fewest are {fewest}, above {table}"

    refusal = worst_halt(scenario, "region")
    all_go_on = set(table.values()) == {"goes on"}
    yield bool(refusal) != all_go_on, f"plan says {refusal!r}, and the others {table}"

    region = rng.pick(list(recovery))
    said = recovery[region].chain
    case.counts[f"losses after which the chain {said}"] += 1
    if said != "may halt":
        # A halt is promised for a loss at the start, and a chain that goes on for any time.
        at_ms = rng.whole(0, 4_000) if said == "goes on" else 0
        is_cut_off = said == "goes on" and rng.flip(50)
        fault = {"regions": [region], "at": f"{at_ms} ms", "cut_off": is_cut_off}
        goes_on = _goes_on(scenario.with_fault("region_outage", **fault), at_ms * 10**6)
        yield goes_on == (said == "goes on"), f"the chain {said}, but not in a run with {fault}"


def _spread(case: Case, rng: Rng) -> sim.Scenario:
    """Return the case's chain in three to five regions, with stakes near the limits."""
    plain = case.draft.plain(case.folder)
    count = case.scenario.validators.count
    settings: dict[str, Any] = {key: plain[key] for key in _KEPT if key in plain}
    consensus = settings["consensus"] = dict(settings["consensus"])
    if "epoch_blocks" in consensus:
        consensus["epoch_blocks"] = min(consensus["epoch_blocks"], _LONGEST_EPOCH)
    if "ledger" in settings:  # Its limit on a stake was drawn for other stakes.
        settings["ledger"] = {k: v for k, v in settings["ledger"].items() if k != "max_stake"}
    least = 10**6
    amounts = [least + rng.pick((0, 0, 0, 1, 2)) * least // 4 for _ in range(count)]
    settings["validators"] = {
        "count": count,
        "placement": _REGIONS[: min(count, rng.pick((3, 4, 5, 5)))],
        "stake": {"kind": "listed", "amounts": amounts},
    }
    return sim.load_scenario(settings | {"duration": "1 h"})


def _goes_on(scenario: sim.Scenario, at_ns: int) -> bool:
    """Return whether the chain commits through several epochs after the loss."""
    probe = Probe(scenario, rows=NullRecorder()).run(to_ns=at_ns + _SECOND_NS)
    rows = probe.world.chain_rows
    is_main = scenario.protocol.kind == "creto"
    goal = rows.height + (
        _EPOCHS * scenario.consensus.epoch_blocks if is_main else _BASELINE_BLOCKS
    )

    def has_ended(world: Any) -> bool:
        return rows.height >= goal or chain_state(world).halted_since_ns is not None

    probe.run(has_ended, every_ns=_SECOND_NS)
    return rows.height >= goal
