"""Read and check what a planner asks for: demand, headroom, outage and number of validators."""

from __future__ import annotations

import re
from collections.abc import Mapping
from decimal import Decimal
from typing import get_args

from sim.answers.errors import Unworkable
from sim.protocol.units import PPM
from sim.scenario.geography import placed_regions
from sim.scenario.model import Scenario
from sim.scenario.sections.validators import LEAST_VALIDATORS
from sim.search.capacity.recovery import Disturbance
from sim.search.capacity.resize import why_fixed, with_validator_count
from sim.search.capacity.resources import has_own_hardware
from sim.search.plan.ranges import USUAL_RANGES, range_errors
from sim.search.plan.records import PlanRequest, Survive
from sim.search.plan.variants import government_regions
from sim.settings import spellings
from sim.settings.quantities import QuantityError
from sim.settings.selection import MAX_VALIDATORS

MOST_AGENTS = 100_000_000
_MOST_MONTHS = 120
_SIZES = (1 / 8, 1 / 5, 1 / 3, 1 / 2, 2 / 3, 1, 3 / 2, 2, 3)
"""The numbers of validators that a plan considers, as multiples of the scenario's."""


def request_of(
    scenario: Scenario,
    demands: dict[str, int | str | None],
    *,
    headroom: str | float,
    survive: str,
    keep_validators: bool,
    min_validators: int | None,
    replicates: int,
    min_per_region: int = 1,
    keep_government: bool = False,
    edge_gateways: bool = False,
    ranges: Mapping[str, str] | None = None,
    recover_from: str | None = None,
    runners_up: bool = False,
    months: int = 0,
) -> PlanRequest:
    """Return the request for a scenario. Raises Unworkable with everything that is wrong."""
    errors = _scenario_problems(scenario)
    counts = {}
    for name, value in demands.items():
        if value is None and name == "expected" and scenario.agents is not None:
            counts[name] = scenario.agents.count
        elif value is not None and (count := _agents(value)) is not None:
            counts[name] = count
        elif value is not None:
            errors.append(
                f"{name} demand {value}: expected 2 to 100M agents, such as 3000000 or 3M"
            )
    if list(counts.values()) != sorted(set(counts.values())):
        errors.append("low, expected and high demand must be strictly increasing")
    headroom_ppm = _headroom_ppm(headroom)
    if headroom_ppm is None:
        errors.append(f"headroom {headroom}: expected a percentage from 0% to 1000%, such as 50%")
    outage = next((name for name in get_args(Survive) if name == survive.lower()), None)
    if outage is None:
        errors.append(f"unknown outage {survive!r}: choose one of {', '.join(get_args(Survive))}")
    if not 1 <= replicates <= 100:
        errors.append("replicates must be between 1 and 100")
    if not 0 <= months <= _MOST_MONTHS:
        errors.append(f"months must be between 0 and {_MOST_MONTHS}")
    if keep_validators and min_validators is not None:
        errors.append("either keep the validator count or set a minimum, not both")
    sizes = _sizes(scenario, keep_validators, min_validators or 0)
    if not sizes:
        limit = why_fixed(scenario) or f"the limit is {MAX_VALIDATORS:,}"
        errors.append(f"cannot plan for {min_validators} validators: {limit}")
    if sizes and (min_per_region > 1 or keep_government):
        sizes = _fit_sizes(scenario, sizes, min_per_region, errors, keep_government=keep_government)
    ranges = USUAL_RANGES | dict(ranges or {})
    errors += range_errors(scenario, ranges)
    errors += _recovery_errors(scenario, recover_from)
    if runners_up and recover_from:
        errors.append("runners-up cannot be combined with a recovery test: choose one")
    if errors or headroom_ppm is None or outage is None:
        raise Unworkable("; ".join(errors))
    return PlanRequest(
        demands=counts,
        headroom_ppm=headroom_ppm,
        survive=outage,
        validators=sizes,
        replicates=replicates,
        keep_government=keep_government,
        edge_gateways=edge_gateways,
        recover_from=recover_from or "",
        runners_up=runners_up,
        months=months,
        ranges=tuple((key, *map(str.strip, text.split(".."))) for key, text in ranges.items()),
    )


def with_headroom(request: PlanRequest, agents: int) -> int:
    """Return the number of agents that a deployment must carry for a demand."""
    return agents * (PPM + request.headroom_ppm) // PPM


def _recovery_errors(scenario: Scenario, recover_from: str | None) -> list[str]:
    """Return why the disturbance `recover_from` cannot be applied to the scenario, or []."""
    try:
        if recover_from and scenario.agents is not None:
            Disturbance.parse(recover_from).apply_to(scenario)
    except Unworkable as error:
        return [str(error)]
    return []


def _scenario_problems(scenario: Scenario) -> list[str]:
    """Return an error message for each feature of the scenario that prevents planning."""
    found = {
        "a plan requires `agents` in the scenario": scenario.agents is None,
        "a plan chooses the runs itself: remove `sweep` and `until`": bool(
            scenario.sweep or scenario.until
        ),
        "a plan chooses the machines: remove the hardware from `validators.file`": has_own_hardware(
            scenario
        ),
        "a plan gives each validator a machine: remove `validators.process`": bool(
            scenario.validators.process
        ),
    }
    return [text for text, is_so in found.items() if is_so]


def _agents(value: int | str) -> int | None:
    """Return a number of agents that may be written as 3000000, 3,000,000, 3e6 or 3M."""
    text = re.sub(r"(?<=\d)[,_ ](?=\d{3}(?!\d))", "", str(value).strip().lower())
    try:
        # A demand is never a few thousandths of an agent, so `m` has only one meaning here.
        count = spellings.count(re.sub("m$", "M", text))
    except QuantityError:
        return None
    return count if 2 <= count <= MOST_AGENTS else None


def _headroom_ppm(value: str | float) -> int | None:
    """Return a headroom in ppm. A bare number could be a share or per cent, so only 0 is taken."""
    found = re.fullmatch(r"(\d{1,4}(?:\.\d{1,4})?) ?%|0(?:\.0)?", str(value).strip())
    ppm = None if found is None else int(Decimal(found[1] or 0) * 10_000)
    return ppm if ppm is not None and ppm <= 10 * PPM else None


def _fit_sizes(
    scenario: Scenario,
    sizes: tuple[int, ...],
    least: int,
    errors: list[str],
    *,
    keep_government: bool,
) -> tuple[int, ...]:
    """Return the numbers of validators that keep the rules of placement, or add an error.

    The agents of a government region need two gateways there, or their second one is elsewhere.
    """
    wanted = dict.fromkeys(placed_regions(scenario.validators), least)
    if keep_government and scenario.agents is not None:
        homes = sorted(government_regions() & set(scenario.agents.placement.regions))
        wanted |= dict.fromkeys(homes, max(2, least))
        if len(homes) < 2:
            errors.append("keeping agents in government regions requires agents in at least two")

    def lacking(count: int) -> list[str]:
        placed = placed_regions(with_validator_count(scenario, count).validators)
        return [f"{n} in {region}" for region, n in wanted.items() if placed.get(region, 0) < n]

    fewest = next((n for n in range(sizes[0], sizes[-1] + 1) if not lacking(n)), None)
    if fewest is None:
        errors.append(f"{sizes[-1]} validators are too few for {' and '.join(lacking(sizes[-1]))}")
        return ()
    return fewest, *(size for size in sizes if size > fewest and not lacking(size))


def _sizes(scenario: Scenario, keep: bool, least: int) -> tuple[int, ...]:
    """Return the numbers of validators to consider. Every region keeps at least one."""
    validators = scenario.validators
    if keep or why_fixed(scenario):
        return (validators.count,) if validators.count >= least else ()
    least = max(least, LEAST_VALIDATORS, len(set(validators.placement.each(validators.count))))
    sizes = {least, *(round(validators.count * factor) for factor in _SIZES)}
    return tuple(sorted(size for size in sizes if least <= size <= MAX_VALIDATORS))
