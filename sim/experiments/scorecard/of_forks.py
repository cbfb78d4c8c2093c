"""How long honest validators take to detect a real fork in the simulated network.

The heaviest validators run as twins on both sides of a partition, so that honest validators commit
conflicting blocks. The clock starts when the partition ends, because no honest validator can see
both branches before. The attackers keep serving both sides, and the run has no load.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from sim.analysis.formatting import plural, time_text
from sim.attacks.twins import Twins
from sim.engine.attacks.twins_sides import split_by_weight
from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.engine.transport.node import state_machine_of
from sim.experiments.scorecard.verdicts import Figure
from sim.protocol.units import PPM, SECOND_NS
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.scenario.sections.protocols import ProgramSettings
from sim.settings.quantities import AtLeast
from sim.settings.selection import Ids, IdsEnd
from sim.study.survival.budget import Budget
from sim.study.survival.losses import without_events, without_load
from sim.study.survival.trials import Trials
from sim.world.network.links import FOREVER_NS

KEY = "fork_detection"
PARTITIONS_NS = (15_100_000_000, 20_400_000_000, 24_700_000_000)
"""The slowest detection after these partitions counts. It depends on when TCP retransmits next. By
default, a connection backs off for 30 s before it is replaced, so longer ones heal sooner. No round
interval divides these lengths, or a timer would fire just as the partition ends."""
_LONG_PARTITION_NS = 80 * SECOND_NS
"""For a chain that does not fork sooner."""
_SPARE_WEIGHT_PPM = 50_000
"""Each side exceeds the quorum by this much, so that a shift of the weights does not stop it."""
_WAIT_NS = 30 * SECOND_NS
"""How long validators get to detect the fork."""
_AFTERMATH_TIMERS = 5
"""The run then continues for so many view timers, to show what the other validators do."""
_STEP_NS = 100_000_000
_TOO_LARGE = "the network is too large or too fast to simulate a fork"


@dataclass(frozen=True, slots=True)
class ForkAttack:
    """The attackers, and the honest validators on each side of the partition."""

    attackers: tuple[int, ...]
    sides: tuple[tuple[int, ...], tuple[int, ...]]

    def probe(self, scenario: Scenario, healed_ns: int) -> Probe:
        """Return a run of this attack, whose partition lasts from the start until `healed_ns`."""
        sides = IdsEnd(ids=self.sides[0]), IdsEnd(ids=self.sides[1])
        split = Twins(kind="twins", nodes=Ids(ids=self.attackers), sides=sides, end_ns=healed_ns)
        later = replace(split, start_ns=healed_ns, end_ns=None, cut=False)
        end_ns = healed_ns + _WAIT_NS + _AFTERMATH_TIMERS * scenario.consensus.timer_base_ns
        attacked = replace(scenario, adversaries=(split, later), duration_ns=end_ns)
        return Probe(attacked, rows=NullRecorder())


def fork_attack(weights: Sequence[int], quorum: int) -> ForkAttack | None:
    """Return the fewest heavy attackers that give both sides a quorum, or None if none do."""
    # Among equals, the first leaders stay honest. Twins propose the same block to both sides.
    members = (each for each, weight in enumerate(weights) if weight)
    ranked = sorted(members, key=lambda each: (weights[each], each), reverse=True)
    total = sum(weights)
    for needed in (quorum + total * _SPARE_WEIGHT_PPM // PPM, quorum):
        for count in range(1, len(ranked) - 1):
            attackers = tuple(sorted(ranked[:count]))
            own = sum(weights[each] for each in attackers)
            if total + own < 2 * needed:
                continue
            sides = split_by_weight(ranked[count:], weights)
            if all(own + sum(weights[each] for each in side) >= needed for side in sides):
                return ForkAttack(attackers, sides)
    return None


def detect_fork(scenario: Scenario) -> dict[str, Any]:
    """Fork a scenario's chain, and return plain values for `fork_figures`, or only a `doubt`."""
    if scenario.sweep is not None:
        return {"doubt": "forks are not simulated for a sweep; check one point at a time"}
    if isinstance(scenario.protocol, ProgramSettings):
        return {"doubt": "an external program does not report the forks that it detects"}
    trials = Trials(scenario)
    attack = fork_attack(trials.weights, trials.quorum)
    if attack is None:
        return {"doubt": "the quorum is too high for a fork between two honest validators"}
    quiet = without_load(without_events(scenario))
    runs: list[dict[str, Any]] = []
    for healed_ns in (*PARTITIONS_NS, _LONG_PARTITION_NS):
        if runs and healed_ns == _LONG_PARTITION_NS:
            break
        budget = Budget()
        budget.add_reserve()
        if not budget.affords(quiet, _AFTERMATH_TIMERS):
            return {"doubt": _TOO_LARGE}
        probe = attack.probe(quiet, healed_ns)
        probe.run(budget.is_spent_by, to_ns=healed_ns, every_ns=_STEP_NS)
        if budget.is_spent_by(probe.world):
            return {"doubt": _TOO_LARGE}
        if probe.world.monitors.context.conflict_ns is not None:
            runs.append(_follow(probe, attack))
    no_fork = {
        "doubt": f"the simulated attack caused no fork within {time_text(_LONG_PARTITION_NS)}"
    }
    return max(runs, key=lambda run: _most_of_a_side_ns(run["seen_ns"]), default=no_fork)


def _follow(probe: Probe, attack: ForkAttack) -> dict[str, Any]:
    """Continue a run whose partition has just ended, and return who detects the fork when."""
    world = probe.world
    healed_ns = world.now_ns
    timer_ns = world.scenario.consensus.timer_base_ns
    seen_ns: dict[int, int] = {}

    def note(row: Mapping[str, Any]) -> None:
        seen_ns.setdefault(row["node"], row["time_ns"] - healed_ns)

    def times_ns() -> list[list[int]]:
        return [[seen_ns.get(each, FOREVER_NS) for each in side] for side in attack.sides]

    def is_detected(_: Replicate) -> bool:
        return _most_of_a_side_ns(times_ns()) < FOREVER_NS

    world.rows.on_row["conflicts"].append(note)
    probe.run(is_detected, to_ns=healed_ns + _WAIT_NS, every_ns=_STEP_NS)
    # Blocks that were already certified may still commit in the first timer.
    probe.run(to_ns=world.now_ns + timer_ns)
    heights = list(world.chain_rows.heights)
    probe.run(to_ns=world.now_ns + (_AFTERMATH_TIMERS - 1) * timer_ns)
    honest = [each for side in attack.sides for each in side]
    machines = (state_machine_of(world.nodes[each]) for each in honest)
    unaware = [each for each in honest if each not in seen_ns]
    return {
        "attackers": len(attack.attackers),
        "partition_ns": healed_ns,
        "watched_ns": world.now_ns - healed_ns,
        "seen_ns": times_ns(),
        "halted": sum(getattr(each, "halted", False) for each in machines),
        "others_commit": any(world.chain_rows.heights[each] > heights[each] for each in unaware),
    }


def _most_of_a_side_ns(sides: Sequence[Sequence[int]]) -> int:
    """Return when more than half of the validators on either side have detected the fork.

    The side that is ahead has no reason to fetch the other branch, and a straggler may find that
    all its peers have halted. So waiting for every validator could take forever.
    """
    return min(sorted(side)[len(side) // 2] for side in sides)


def fork_figures(scenario: Scenario, run: Mapping[str, Any]) -> Iterator[Figure]:
    """Yield the time until most of one side have detected a fork, and until one and all have.

    `run` comes from `detect_fork`.
    """
    blank = Figure(key=KEY, part="most of one side", value=None, note=scenario.name)
    if "doubt" in run:
        yield replace(blank, doubt=run["doubt"])
        return
    times_ns = [each for side in run["seen_ns"] for each in side]
    aware = sum(each < FOREVER_NS for each in times_ns)
    partition = f"a partition of {time_text(run['partition_ns'])}"
    blank = replace(
        blank, note=f"{plural(run['attackers'], 'attacker')}, {partition}, {blank.note}"
    )
    aftermath = f"after {partition}, {_aftermath(run, aware, len(times_ns))}"
    tcp = scenario.network.connections
    backoff = ". The time includes the backoff of `network.connections`"
    cause = aftermath + (backoff if aware and tcp and tcp.retransmission else "")
    main = replace(
        blank, share_ppm=PPM * aware // len(times_ns), reservation=aftermath, cause=cause
    )
    for figure, time_ns in (
        (main, _most_of_a_side_ns(run["seen_ns"])),
        (replace(blank, part="first validator", is_main=False), min(times_ns)),
        (replace(blank, part="all validators", is_main=False), max(times_ns)),
    ):
        if time_ns < FOREVER_NS:
            yield replace(figure, value=time_ns)
        else:
            least_ns = run["watched_ns"]
            yield replace(figure, value=AtLeast(least_ns), bounds=(least_ns, FOREVER_NS))


def _aftermath(run: Mapping[str, Any], aware: int, honest: int) -> str:
    """Say how many honest validators detect the fork, and what they and the others do next."""
    within = f"within {time_text(run['watched_ns'])}"
    if not aware:
        return f"no honest validator detects the fork {within}"
    halted = {0: "none halts", aware: "halt permanently"}.get(run["halted"], "some halt")
    text = f"{aware} of {honest} honest validators detect the fork {within} and {halted}"
    others = "keep committing" if run["others_commit"] else "are stalled"
    return f"{text}; the others {others} on their own branch" if aware < honest else text
