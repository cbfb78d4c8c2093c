"""Say what a search has tried and what it has left out, as labelled sentences for its card."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from sim.analysis.formatting import clock, plural, time_text
from sim.engine.genesis import held_by_cap
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.scenario.stakes import genesis_stakes
from sim.search.worst.dht import DHT_MOVES
from sim.search.worst.known import goals_of
from sim.search.worst.networks import IDENTITIES_PER_VALIDATOR, omitted_parts
from sim.search.worst.result import Attempt, share_text
from sim.search.worst.steps import SearchSteps
from sim.search.worst.strategy import Strategy, epochs_followed
from sim.search.worst.trial import FOUND_PPM
from sim.search.worst.words import identities_text

Lines = list[tuple[str, str]]
_SHORT_RUNS = (
    "A failed leader loses its next turns, so an attack that causes timeouts may slow the chain "
    "only at first. Rerun it with a longer `duration` to see the steady-state block rate."
)


def scope_of(steps: SearchSteps) -> tuple[tuple[str, str], ...]:
    """Return what a search tried and what it left out, in the order of its steps."""
    has_price = steps.scenario.protocol.has_registration and not steps.needs_no_stake
    cap = _cap_lines(steps.strategy.full.baseline) if has_price and steps.counts_halts else []
    return (*cap, *_step_lines(steps))


def _step_lines(steps: SearchSteps) -> tuple[tuple[str, str], ...]:
    request = steps.request
    if request.quick:
        return tuple(_replayed_lines(steps))
    lines = [*_known_attack_lines(steps), *_given_lines(steps), *_replayed_lines(steps)]
    lines += steps.rules.scope()
    if request.goal == "slow" and steps.scenario.uses_backup_leaders:
        lines.append(("short runs", _SHORT_RUNS))
    if steps.dht.tried:
        lines.append(("without stake", _dht_text(steps.dht.tried)))
    if not request.trials or steps.is_program:
        untried = "attacks that sign or forge messages, and new identities"
        return (*lines, *_trials_lines(steps), ("not tried", untried))
    if steps.needs_no_stake or not steps.counts_halts:
        return (*lines, *_trials_lines(steps))
    return (*lines, *_plan_lines(steps))


def _known_attack_lines(steps: SearchSteps) -> Lines:
    """Return the labelled line on how the known attacks fared, or [] if they do not apply."""
    strategy = steps.strategy
    known = steps.known
    if not steps.request.trials or not steps.counts_halts:
        return []
    if not goals_of(strategy):
        return [("known attacks", "Skipped, because they require `--grant partition`.")]
    lines = [f"Some were skipped: {each}." for each in known.obstacles]
    aim = "halted the chain" if steps.request.goal == "deny" else "reached the goal"
    cheapest = known.cheapest_on(strategy.full) or known.cheapest_on(strategy.small)
    if cheapest is not None:
        attempt = Attempt.of_known(cheapest)
        lines.insert(0, f"The best known attack {aim} with {attempt.means} on {attempt.network}.")
    elif known.trials:
        most = share_text(max(each.offer.stake for each in known.trials))
        lines.insert(0, f"No known attack {aim} with up to {most} of the stake.")
    return [("known attacks", " ".join(lines) or "None were run.")]


def _given_lines(steps: SearchSteps) -> Lines:
    """Return what became of the attacks that need no search."""
    lines = []
    for attempt in map(steps.attempt, steps.given.tried):
        result = "reached the goal" if attempt.reached else "did not reach the goal"
        if attempt.aims_at_halt:
            result = "halted the chain" if attempt.reached else "did not halt the chain"
        means = attempt.means + attempt.helped
        if not attempt.has_failed:
            lines.append(("tried first", f"{attempt.how} With {means}, it {result}."))
    if steps.given.lacks_own:
        lines.append(("own attack", "The scenario's own attacks were not run as written."))
    return lines


def _trials_lines(steps: SearchSteps) -> Lines:
    """Return why fewer attacks were tried than `trials` asks for, if that is so."""
    request = steps.request
    strategy = steps.strategy
    count = len(strategy.tried)
    if count >= request.trials:
        return []
    if steps.is_program:
        why = "an external program supports only silence and message-rule attacks"
    elif steps.needs_no_stake:
        why = "an attack without stake reached the goal"
    elif not steps.counts_halts:
        why = "they aim at a halt, and the load has no transactions"
    elif not steps.has_searched_plans:
        why = "the budget was exhausted"
    elif request.stake_ppm is None and strategy.target() is None:
        why = "a smaller stake cannot fund one identity in the scaled-down network"
    elif steps.has_done_all_damage or strategy.target() is None:
        why = "no attack can do more damage"
    else:
        why = "it found no others that the stake can fund"
    asked = plural(request.trials, "requested attack")
    return [("trials", f"The search tried {count:,} of the {asked}, because {why}.")]


def _replayed_lines(steps: SearchSteps) -> Lines:
    """Return what became of the attacks of the findings, and which were left out."""
    tried = [each.attempt for each in steps.replays.tried]
    lines = []
    names = {each.name for each in tried if each.adversaries}
    if tried:
        text = f"{plural(len(names), 'known attack')} on {tried[0].network}{tried[0].helped}"
        if steps.request.goal == "deny":
            text += f", for up to {time_text(max(a.outcomes[0].ended_ns for a in tried))} each"
        nearest = max(tried, key=lambda each: (not each.reached, each.mean("damage")))
        if not nearest.reached and not steps.request.quick:
            damage = share_text(nearest.mean("damage"))
            text += f". The nearest miss was `{nearest.name}` with {nearest.means}: {damage} damage"
        lines.append(("replayed", f"{text}."))
    failed = [each for each in steps.replays.failed if each not in names]
    unfit = [each for each in steps.replays.skipped if each not in (*names, *failed)]
    for label, left_out, why in (
        ("not replayed", unfit, "that the design, the stake or the capabilities rule out"),
        ("no result", failed, "whose run ended with an error"),
    ):
        if left_out:
            lines.append(
                (label, f"{plural(len(left_out), 'attack')} {why}: {'; '.join(left_out)}.")
            )
    return lines


def _dht_text(tried: Sequence[Attempt]) -> str:
    """Summarise the DHT attacks tried: their kinds, most identities and worst failure rate."""
    kinds = ", ".join(dict.fromkeys(each["kind"] for each in DHT_MOVES))
    most = identities_text(max(each.identities for each in tried), "DHT ")
    failed = share_text(max(each.mean("damage") for each in tried))
    return (
        f"The search tried {kinds} with up to {most}, and up to {failed} of the lookups for one "
        f"agent failed. It counts as hidden if {share_text(1 - FOUND_PPM / PPM)} of them fail."
    )


def _cap_lines(scenario: Scenario) -> Lines:
    """Return what the cap on weight does to the price, if it holds the largest validators down."""
    stakes = genesis_stakes(scenario.validators)
    capped = held_by_cap(scenario, stakes)
    when = ""
    if not capped:
        # A few equal validators lose nothing to the cap until a smaller one joins.
        stakes = [*stakes, scenario.ledger.min_stake]
        when = " once one identity has joined"
        joined = replace(scenario.validators, count=len(stakes))
        capped = held_by_cap(replace(scenario, validators=joined), stakes)
    if not capped:
        return []
    stake = share_text(sum(stakes[who] for who in capped) / sum(stakes))
    weight = share_text(sum(capped.values()) / PPM)
    text = (
        f"`weights.cap` limits {plural(len(capped), 'validator')} with {stake} of the stake to "
        f"{weight} of the weight{when}. The excess is redistributed, which inflates the voting "
        "weight of Sybil identities and makes attacks cheaper."
    )
    return [("weight cap", text)]


def _plans_text(strategy: Strategy) -> str:
    """Return which of the shipped attacks were tried, and what that took."""
    space = strategy.space
    small = strategy.small
    used = strategy.runs.used_outcomes
    moves = Counter(t.plan[role] for t in strategy.tried for role in {"main", "second"} & {*t.plan})
    kinds = ", ".join(f"{kind} ({moves[kind]})" for kind in space.moves if moves[kind])
    blocks = epochs_followed(small) * small.epoch_blocks
    tried = (
        f"{plural(len(strategy.tried), 'attack')} on {small.count} validators, each for up to "
        f"{blocks} blocks. That took {plural(len(used), 'run')} and "
        f"{clock(sum(o.cpu_s for o in used))} of CPU time."
    ) + (f" Attack types: {kinds}." if kinds else "")
    undrawn = [kind for kind in space.moves if not moves[kind]]
    if undrawn and strategy.target() is not None:
        tried += f" With more trials, the random search would also try {', '.join(undrawn)}."
    return tried


def _plan_lines(steps: SearchSteps) -> Lines:
    """Return what the search for plans assumes, has tried, and never tries."""
    strategy = steps.strategy
    tried = _plans_text(strategy)
    on_agents = "attacks on agents, gateways, relays, failover and the DHT (see `--goal deny`)"
    if "dht" in strategy.request.powers:
        on_agents = "table_poisoning and attacks on agents' traffic"
    if steps.request.goal == "deny":
        tried += " All of them tried to halt the chain."
        on_agents = "faster spam, or at chosen gateways; gateways that drop their agents' traffic"
    untried = (
        f"{', '.join(strategy.space.not_tried())}; {on_agents}; attacks on a validator that is "
        f"catching up by state sync; other floods against several validators; "
        f"combinations of more than two attack types; more than {IDENTITIES_PER_VALIDATOR} "
        "identities per validator, unless a known attack needs them."
    )
    lines = [("tried", tried), *_trials_lines(steps), ("not tried", untried)]
    if parts := ", ".join(omitted_parts(steps.scenario)):
        text = f"The attacks on the validators alone ran without the scenario's {parts}."
        lines.append(("omitted", text))
    if not steps.scenario.protocol.has_registration:
        return lines
    baseline = strategy.full.baseline
    rule = (
        f"Anyone can join the {baseline.validators.count} validators by staking "
        f"{baseline.ledger.min_stake:,} units per identity (`ledger.min_stake`)."
    )
    return [("assumes", rule), *lines]
