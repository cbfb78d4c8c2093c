"""`sim.worst`: check the request, run the search within its time, and store the answer.

The answer is the cheapest success at full size in any of the `steps`, even if the time runs out.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from sim.analysis.card import title_of
from sim.analysis.formatting import plural
from sim.answers.edits import write_editable
from sim.answers.errors import Problem
from sim.answers.work import SearchProgress, Work, Workers, folder_for
from sim.scenario.geography import peer_source
from sim.scenario.loading.load import scenario_of
from sim.scenario.loading.own import seen_from
from sim.scenario.model import Scenario
from sim.scenario.sections.service import SAFETY_ALONE
from sim.search.text import scenario_text
from sim.search.worst.networks import BaselineNetwork, full_network, largest_region, small_network
from sim.search.worst.request import SEEDS, SMALL, TRIALS, WorstRequest
from sim.search.worst.result import Attempt, FoundAttack, Worst
from sim.search.worst.scope import scope_of
from sim.search.worst.steps import SearchSteps
from sim.search.worst.strategy import optimiser
from sim.settings.quantities import DURATION, SHARE, QuantityError, Share
from sim.settings.values import plain_arguments

__all__ = ["Worst", "worst"]

_MOST_ERRORS = 3
_DAY_NS = 86_400 * 10**9
_EXPECTED = {
    "corruption": "a time of at most a day, such as 'corruption=2s'",
    "dht": "between 1 and 1000000 identities, such as 'dht=20'",
    "outage": "the name of a region",
}


@plain_arguments
def worst(
    scenario: Scenario | str | os.PathLike[str] | Mapping[str, Any],
    goal: str = "halt",
    *,
    stake: str | Share | None = None,
    grant: str | Sequence[str] = (),
    budget: str = "15 min",
    trials: int = TRIALS,
    rules: int | None = None,
    seed: int = 1,
    seeds: int = SEEDS,
    small: int = SMALL,
    quick: bool = False,
    out: str | os.PathLike[str] = "results",
    workers: Workers = None,
    progress: SearchProgress = True,
    status: Callable[[str], None] | None = None,
) -> Worst:
    """Find the minimum stake with which an attacker achieves a goal.

    The textbook attacks and the published findings come first. Repeating the call resumes a search.

    Args:
        scenario: A scenario without a sweep. The search also tries its own `adversaries`.
        goal: "halt", "fork", "censor", "slow", "isolate" or "deny". A halt also slows and denies.
        stake: A share of total stake, such as "10 %". The search then maximises damage instead.
        grant: Extra capabilities: "partition" to partition the network, "seats" for seats at
            genesis, "corruption" to silence one honest leader at a time, "dht" for identities in
            the DHT, and "outage" to take down the region with the most stake. "corruption=2s" sets
            the takeover time, "dht=20" the most identities, and "outage=aws:us-east-1" the region.
        budget: The wall-clock limit for the search.
        trials: The minimum number of distinct attacks to try after the known ones, eight at a time.
            Further trials refine the best. With 0, only rule-based attacks are tried.
        rules: The maximum number of rule-based attacks (`message_rules`) to try for "halt", "slow"
            and "deny". The default is `trials`, or 200 if that is 0.
        seed: The seed for the search. Runs take their seeds from the scenario.
        seeds: The number of seeds under which an attack must succeed.
        small: The number of validators in the scaled-down network.
        quick: Whether to only replay the known attacks, with a row for each in `frame("tried")`.
        out: The parent folder for the results.
        workers: The number of worker processes, or a `WorkerPool`. The default is one per core, and
            0 runs everything in this process. It does not affect the result.
        progress: Whether to print a line for each finding, or a callback that receives each line.
        status: A callback that receives status updates, such as "tried 16 of 200 attacks".

    Raises:
        ValueError: An argument is invalid, or this search does not support the scenario.
        ModuleNotFoundError: Optuna is not installed.
    """
    loaded = scenario_of(scenario)
    problems = list[Problem]()
    stake_ppm = _parse_stake_ppm(stake, problems)
    grant = [grant] if isinstance(grant, str) else list(grant)
    granted = _parse_grants([*grant, *_inherent_powers(loaded, goal)], problems)
    rules = (trials or TRIALS) if rules is None else rules
    request = WorstRequest(
        goal=goal, stake_ppm=stake_ppm, seed=seed, trials=trials, seeds=seeds, small=small,
        rules=rules, quick=quick, **granted,
    )  # fmt: skip
    problems += _misfits(loaded, request)
    with Work(workers, progress, budget, problems) as work:
        work.callbacks = replace(work.callbacks, trying=status or work.callbacks.trying)
        optimiser(seed)  # Report a missing library before anything is written.
        networks = _networks(loaded, request)
        work.begin(
            "worst", folder_for(out, loaded, f"worst-{goal}", request), loaded, goal=goal,
            stake=stake, grant=grant, trials=trials, rules=rules, seed=seed, seeds=seeds,
            small=small, quick=quick,
        )  # fmt: skip
        return _run_search(SearchSteps(loaded, request, networks, work), work)


def _inherent_powers(loaded: Scenario, goal: str) -> list[str]:
    """Return `seats` where nobody can register, and for `deny`, since newcomers serve no agents."""
    return ["seats"] if not loaded.protocol.has_registration or goal == "deny" else []


def _networks(loaded: Scenario, request: WorstRequest) -> tuple[BaselineNetwork, BaselineNetwork]:
    """Return the small and the full network. A graph of peers may be the weakness, so it stays."""
    full = full_network(loaded, is_forked=request.goal == "fork")
    has_graph = peer_source(loaded.consensus.dissemination) is not None
    small = small_network(full, full.count if has_graph else request.small)
    if "outage" not in request.powers:
        return small, full
    region = request.region or largest_region(full.baseline)
    is_usable = small is not full and region in small.baseline.validators.regions()
    full = full.with_outage(region)
    return small.with_outage(region) if is_usable else full, full


def _misfits(loaded: Scenario, request: WorstRequest) -> list[Problem]:
    """Return why a request does not suit a scenario."""
    has_dht = loaded.agents is not None and loaded.agents.directory.routing.kind != "one_hop"
    problems = list[Problem](request.problems(loaded.protocol, has_dht=has_dht))
    has_users = loaded.agents is not None or loaded.clients is not None
    if request.goal == "deny" and not has_users:
        problems.append("the goal `deny` requires agents or clients")
    regions = dict.fromkeys(loaded.validators.regions()[: loaded.validators.count])
    if request.region and request.region not in regions:
        problems.append(("grant", f"outage={request.region}: choose one of {', '.join(regions)}"))
    if loaded.sweep is not None:
        problems.append("the search tests one design at a time: remove `sweep`")
    return problems


def _run_search(steps: SearchSteps, work: Work) -> Worst:
    """Run the search's steps, reusing stored runs, then store and return the answer."""
    if stored := len(steps.runs.results):
        work.say(f"reusing {plural(stored, 'run')} from earlier searches in {steps.runs.file}")
    return _store_answer(steps, work, is_complete=steps.run())


def _parse_grants(grants: Sequence[str], problems: list[Problem]) -> dict[str, Any]:
    """Return the fields of a request that hold the powers, from words such as `dht=20`."""
    names = set()
    amounts: dict[str, Any] = {}
    for text in grants:
        name, has_amount, amount = (part.strip() for part in text.partition("="))
        names.add(name)
        if not has_amount:
            continue
        if name == "outage" and amount:
            amounts["region"] = amount
            continue
        if name == "dht" and re.fullmatch("[1-9][0-9]{0,5}|1000000", amount):
            amounts["dht_identities"] = int(amount)
            continue
        with suppress(QuantityError):
            if name == "corruption" and 0 <= (time_ns := DURATION.parse(amount)) <= _DAY_NS:
                amounts["corruption_ns"] = time_ns
                continue
        problems.append(("grant", f"{text}: expected {_EXPECTED.get(name, 'no value')}"))
    return {"powers": tuple(sorted(names)), **amounts}


def _parse_stake_ppm(stake: str | Share | None, problems: list[Problem]) -> int | None:
    """Parse a stake share; return None if it is absent, or invalid and added to `problems`."""
    try:
        return None if stake is None else SHARE.parse(stake)
    except QuantityError:
        problems.append(("stake", f"{stake}: expected a percentage, such as '10 %'"))
        return None


def _store_answer(steps: SearchSteps, work: Work, *, is_complete: bool) -> Worst:
    """Return the answer of a search, and write its files."""
    answer = steps.answer()
    file = work.path / "attack.yaml"
    reached = answer if answer is not None and answer.attempt.reached else None
    write_editable(file, None if reached is None else _repeating(reached, steps, work.path))
    for old in work.path.glob("rules-*.yaml"):
        if (n := old.stem.removeprefix("rules-")).isdecimal() and int(n) > len(steps.rules.found):
            write_editable(old, None)
    curve, refuted = (answer.curve, answer.refuted) if answer else _unconfirmed_points(steps)
    numbered = enumerate(steps.rules.found, 1)
    saved = [e.save_scenario(work.path / f"rules-{n}.yaml", write_editable) for n, e in numbered]
    found = Worst(
        title=title_of(steps.scenario),
        request=steps.request,
        best=answer.attempt if answer else None,
        candidate=_candidate(steps),
        curve=curve,
        refuted=refuted,
        tried=_attempts(steps),
        history=tuple(steps.history),
        scope=scope_of(steps),
        errors=_failed_run_notes(steps),
        is_complete=is_complete,
        shortfall=work.shortfall(),
        path=work.path,
        scenario_file=file if file.exists() else None,
        slowdowns=tuple(saved),
        rules_tried=steps.rules.tried,
    )
    write_editable(work.path / "answer.txt", f"{found!r}\n")
    return work.finish(found, figure="damage", is_complete=is_complete)


def _attempts(steps: SearchSteps) -> tuple[Attempt, ...]:
    """Return the attacks of all steps. A run that failed is reported as an error only."""
    first = [*map(steps.attempt, steps.known.tried), *map(steps.attempt, steps.given.tried)]
    first += [*steps.dht.tried, *(each.attempt for each in steps.replays.tried)]
    judged = [each for each in first if not each.has_failed]
    return (*judged, *map(steps.attempt, steps.strategy.tried))


def _candidate(steps: SearchSteps) -> Attempt | None:
    """Return the best attack on the small network, on which no denial can be measured."""
    strategy = steps.strategy
    best = strategy.records[-1] if strategy.records else steps.known.cheapest_on(strategy.small)
    return None if best is None or steps.request.goal == "deny" else steps.attempt(best)


def _unconfirmed_points(steps: SearchSteps) -> tuple[tuple[Attempt, ...], tuple[Attempt, ...]]:
    """Return the curve and the failures at full size of a search that has confirmed no attack."""
    strategy = steps.strategy
    if steps.request.goal == "deny":
        return (), ()
    return tuple(map(steps.attempt, strategy.curve)), tuple(map(steps.attempt, strategy.refuted))


def _failed_run_notes(steps: SearchSteps) -> tuple[str, ...]:
    """Return a note for each of the first few distinct errors in the search's runs."""
    errors = [each.error for each in steps.runs.used_outcomes if each.error]
    errors += [f"{text}, under {rules}" for text, rules in steps.rules.runs.errors.items()]
    return tuple(f"some runs failed: {text}" for text in dict.fromkeys(errors))[:_MOST_ERRORS]


def _repeating(found: FoundAttack, steps: SearchSteps, folder: Path) -> str:
    """Return the text of a scenario that repeats the first run of an attack at full size."""
    goal = steps.request.goal
    best = found.attempt
    question = f"Can an attacker with {best.means} {best.aim(goal)}{best.helped}?"
    if best.agents:
        question += " The `agent_spam` entry is not an attack: it only looks up the victim."
    whole = {
        "title": f"An attack with {best.means}",
        "question": question,
        **found.plain,
        **(best.outcomes[0].proof or {}),
        "waive": list(SAFETY_ALONE),
        "name": f"{steps.scenario.name[:50]}-{goal}",
    }
    return scenario_text(seen_from(folder, whole))
