"""Answer a demand that no deployment meets with the nearest one, and with what is in the way."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from sim.analysis.cost.bill import price_usage
from sim.scenario.loading.load import from_values
from sim.scenario.model import Scenario
from sim.search.plan import costs, obstacles, tolerance
from sim.search.plan.candidates import Catalogue, Shape
from sim.search.plan.records import FULL, Option, Rejection, TestedLoad
from sim.search.plan.sizing import Candidate, offers
from sim.search.plan.variants import deployed, with_shape
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION


def deciding(own: int, failed: Sequence[Option], rejected: Sequence[Rejection]) -> int | None:
    """Return the number of validators that an answer is about: the scenario's, or the most."""
    counts = {each.validators for each in rejected} | {e.deployment.validators for e in failed}
    return own if own in counts else max(counts, default=None)


def nearest_of(catalogue: Catalogue, failed: Sequence[Option]) -> tuple[Option | None, str]:
    """Return the nearest deployment, and the key of the scenario that stands in its way.

    That is the best of the candidates that have run, or else one that arithmetic proposes.
    """
    count = deciding(catalogue.design.validators.count, failed, catalogue.rejected)
    tried = [each for each in failed if each.deployment.validators == count]
    rejection = next((each for each in catalogue.rejected if each.validators == count), None)
    # Without any candidate, only the scenario's own machines have run, however oversized they are.
    has_candidates = any(each.deployment.validators == count for each in catalogue.candidates)
    if rejection is not None and not (tried and has_candidates and not _all_too_small(catalogue)):
        proposed = _propose_option(catalogue, rejection)
        if proposed is not None or not tried:
            return proposed, rejection.setting
    nearest = min(tried, key=_distance, default=None)
    return nearest, nearest.failure.setting if nearest and nearest.failure else ""


def remedy_of(catalogue: Catalogue, nearest: Option | None, obstacle: str) -> str:
    """Say which other setting lets the pilots meet an expectation that no machine meets."""
    if nearest is None or not obstacle.startswith("expect."):
        return ""
    design = catalogue.design
    timer = DURATION.format(design.consensus.timer_base_ns // 2)
    remedies = {
        ("consensus.min_block_interval", "0 s"): "blocks wait for their minimum interval",
        ("signatures.kind", "bls"): "certificates take long to send and to verify",
        ("consensus.timer_base", timer): "failed leaders take long to time out",
    }
    tried = []
    for (key, value), cause in remedies.items():
        with suppress(ValueError):
            if (changed := from_values(to_plain(design), {key: value})).digest == design.digest:
                continue
            catalogue.bench.work.say(f"with `{key}: {value}`:")
            count = nearest.deployment.validators
            asked = changed, catalogue.usual, [count], (), catalogue.prices, catalogue.bench
            other = Catalogue(*asked, catalogue.skipping_from, catalogue.may_add_edges)
            tried.append(f"`{key}: {value}`")
            if other.cheapest(lambda each: not each.shortage):
                return f"The cause is that {cause}: pilots pass with {tried[-1]}."
    return f"Pilots also fail with {' or '.join(tried)}." if tried else ""


def _all_too_small(catalogue: Catalogue) -> bool:
    return all(candidate.shortage for candidate in catalogue.candidates)


def _distance(option: Option) -> tuple[float, float]:
    """Rank by how far the busiest resource is beyond its allowance, and then by the cost."""
    used = [limit.used for test in option.evidence for limit in test.limits]
    return round(max(FULL, *used, 0), 2), option.cost.usd


def _propose_option(catalogue: Catalogue, rejection: Rejection) -> Option | None:
    """Size machines by pilots that may fail. A chain that would halt is spared its cause."""
    design, usual = catalogue.design, catalogue.usual
    if rejection.setting == obstacles.ADAPTIVE_QUORUM:
        design, usual = _with_fixed_quorum(design), _with_fixed_quorum(usual)
    made = with_shape(design, rejection.validators, relays=False)
    if rejection.setting == "validators.count" or not all(offers(made, catalogue.prices).values()):
        return None
    bench = catalogue.bench
    if tolerance.worst_halt(made, bench.survive, only_if_expected=True):
        bench = replace(bench, survive="none")
    asked = design, usual, [rejection.validators], (), catalogue.prices, bench
    lenient = Catalogue(*asked, catalogue.skipping_from, catalogue.may_add_edges, is_lenient=True)
    pace_ns = design.consensus.min_block_interval_ns

    def fits(candidate: Candidate) -> bool:
        return not candidate.shortage and candidate.deployment.block_interval_ns == pace_ns

    found = lenient.cheapest(fits) or max(lenient.candidates, key=_size_rank, default=None)
    if found is None:
        return None
    deployment = found.deployment
    usage = lenient.usages[Shape.of(deployment), deployment.block_interval_ns]
    bill = price_usage(deployed(usual, deployment), usage, catalogue.prices)
    return costs.option_of(deployment, bill, (TestedLoad(stage="arithmetic"),))


def _size_rank(candidate: Candidate) -> tuple[int, int, float]:
    return candidate.cores, candidate.bits_per_s, -candidate.usd


def _with_fixed_quorum(scenario: Scenario) -> Scenario:
    return replace(scenario, quorum=replace(scenario.quorum, adaptive=False))
