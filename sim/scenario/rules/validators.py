"""Checks of the validators and their settings: sums, regions, identities, times and limits."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any

from sim.faults.kinds import DelayRule
from sim.scenario.geography import region_named, region_names
from sim.scenario.rules.faults import empty_place, nobody_there, which_links
from sim.scenario.rules.rulebook import Finding, each, hint, needs
from sim.scenario.sections import chain as sections
from sim.scenario.sections.chain import Consensus, LedgerSettings, NetworkSettings
from sim.scenario.sections.protocols import overrides_of
from sim.scenario.sections.recording import Record
from sim.scenario.sections.validators import (
    LEAST_VALIDATORS,
    MAX_AGENT_REGIONS,
    ListedStake,
    Validators,
)
from sim.scenario.selections import SELECTED, named_regions, selecting_settings
from sim.scenario.stakes import genesis_stakes
from sim.settings import selection
from sim.settings.errors import Key, Path
from sim.settings.fields import to_plain
from sim.settings.labels import Wanted, fold_label, ids_with_labels, label_named
from sim.settings.quantities import DURATION, SHARE

_WHOLE = 1_000_000


def _fewest(protocol: Any) -> int:
    """Return the size of the smallest network. Three suffice if a program declares n > 2f."""
    return 3 if getattr(protocol, "resilience", 3) <= 2 else LEAST_VALIDATORS


@needs("validators", maybe=("protocol",))
def _enough_validators(validators: Validators, protocol: Any) -> Iterator[Finding]:
    """Refuse too few validators, a placement of another total, and a multi-worker `process`."""
    if validators.count < _fewest(protocol):
        yield (
            ("validators", "file" if validators.file else "count"),
            f"{validators.count} validators cannot tolerate a fault: Byzantine agreement needs n "
            f">= 3f + 1, so use at least {LEAST_VALIDATORS}",
        )
    amounts = validators.placement.amounts
    if amounts is not None and sum(amounts) != validators.count:
        message = f"places {sum(amounts)} validators, but `count` is {validators.count}"
        yield ("validators", "placement"), message
    factor = validators.hardware_factors.consensus_workers if validators.hardware_factors else 1
    if validators.process is not None and validators.workers.consensus * factor != 1:
        message = "models a single thread: also set `workers: {consensus: 1}`"
        yield ("validators", "process"), message


@needs("validators", "ledger", "protocol")
def _stakes(validators: Validators, ledger: LedgerSettings, protocol: Any) -> Iterator[Finding]:
    """Refuse a stake list of the wrong length, or too few validators with the minimum stake."""
    rule = validators.stake
    if isinstance(rule, ListedStake) and len(rule.amounts) != validators.count:
        message = f"lists {len(rule.amounts)} amounts for {validators.count} validators"
        yield ("validators", "stake", "amounts"), message
        return
    least = ledger.min_stake if protocol.has_ledger else 1
    able = sum(stake >= least for stake in genesis_stakes(validators))
    if able < _fewest(protocol) and able < validators.count:
        is_read = validators.file or "stake" in validators.computed_keys
        advice = "; add `ledger: {min_stake: 1}` to admit them all" if is_read else ""
        yield (
            ("validators", "file" if validators.file else "stake"),
            f"only {able} validators have the minimum stake of {least}; consensus needs at least "
            f"{LEAST_VALIDATORS} members{advice}",
        )


@needs("validators", "ledger")
def _genesis_reputation(validators: Validators, ledger: LedgerSettings) -> Iterator[Finding]:
    """Refuse a prior or initial reputation outside the ledger's floor and ceiling."""
    scores = ledger.reputation
    if not scores.floor_ppm <= scores.prior_ppm <= scores.ceiling_ppm:
        yield ("ledger", "reputation"), "must satisfy floor <= prior <= ceiling"
    elif not scores.floor_ppm <= validators.initial_reputation_ppm <= scores.ceiling_ppm:
        yield (
            ("validators", "initial_reputation"),
            f"{SHARE.format(validators.initial_reputation_ppm)} is outside the ledger's reputation "
            f"range, {SHARE.format(scores.floor_ppm)} to {SHARE.format(scores.ceiling_ppm)}",
        )


@needs("quorum", "ledger")
def _periods(quorum: sections.Quorum, ledger: LedgerSettings) -> Iterator[Finding]:
    """Refuse periods given as a time without `ledger.block_time`, or also given in epochs."""
    for path, section in (
        (("quorum", "window"), quorum),
        (("quorum", "cooldown"), quorum),
        (("ledger", "unbonding"), ledger),
        (("ledger", "reputation", "half_life"), ledger.reputation),
    ):
        if getattr(section, f"{path[-1]}_ns") is None:
            continue
        in_epochs = f"{path[-1]}_epochs"
        if ledger.block_time_ns is None:
            yield path, "requires `ledger.block_time`, because the chain measures time in blocks"
        if getattr(section, in_epochs) != getattr(type(section)(), in_epochs):
            yield path, f"`{in_epochs}` sets the same period: remove one of them"


@needs("validators", "ledger", "weights")
def _genesis_within_limits(
    validators: Validators, ledger: LedgerSettings, weights: sections.Weights
) -> Iterator[Finding]:
    """Refuse a genesis stake above `max_stake`, or an initial uptime below `min_uptime`."""
    if ledger.max_stake and (largest := max(genesis_stakes(validators))) > ledger.max_stake:
        yield ("ledger", "max_stake"), f"must be at least the largest genesis stake ({largest:,})"
    if validators.initial_uptime_ppm < (weights.min_uptime_ppm or 0):
        yield ("weights", "min_uptime"), "exceeds `validators.initial_uptime`, so none can vote"


@needs("consensus", "validators")
def _consensus_fits(consensus: Consensus, validators: Validators) -> Iterator[Finding]:
    """Refuse consensus settings that contradict each other or the `validators` section."""
    if validators.process is not None and consensus.dissemination.kind == "mesh":
        message = "cannot model the CPU cost of relaying in a `mesh`: use `gossip`"
        yield ("validators", "process"), message
    if validators.process is not None and consensus.dissemination.kind == "coded":
        yield ("validators", "process"), "is not supported with `coded` dissemination"
    if consensus.fair_queueing is not None and validators.process is not None:
        yield ("consensus", "fair_queueing"), "is not supported with `validators.process`"
    if consensus.shut_out_ns is not None and consensus.dissemination.kind == "mesh":
        yield ("consensus", "shut_out"), "is not supported with a `mesh`: use `gossip`"
    if consensus.longest_timer_ns < consensus.timer_base_ns:
        yield ("consensus", "timer_max"), "must be at least `timer_base`"
    if consensus.epoch_blocks < consensus.late_vote_leaders + 3:
        yield (
            ("consensus", "epoch_blocks"),
            f"must be at least {consensus.late_vote_leaders + 3} (`late_vote_leaders` + 3) for "
            "attendance to be counted",
        )
    fanout = getattr(consensus.dissemination, "fanout", None) or 0
    if fanout >= validators.count:
        yield (
            ("consensus", "dissemination", "fanout"),
            f"{fanout} must be less than the number of validators ({validators.count}); use "
            "`{kind: star}`",
        )


# -- who and where --------------------------------------------------------------------------------


@needs("network", "validators", maybe=("agents", "faults", "adversaries"))
def _regions_exist(
    network: NetworkSettings, validators: Validators, agents: Any, faults: Any, adversaries: Any
) -> Iterator[Finding]:
    """Refuse unknown regions, and custom regions with a built-in or invalid name."""
    from sim.world.network.regions import known_regions

    for name in network.regions:
        if name in known_regions() or "/" in name:
            message = "the name cannot be that of a built-in region or contain `/`"
            yield ("network", "regions", Key(name)), message
    for place, name in named_regions(network, validators, agents, faults, adversaries):
        if (spelled := region_named(network, name)) != name:
            meant = hint(spelled or name, region_names(network), "")
            yield place, f"unknown region `{name}`{meant and f'; {meant}'}"


@needs("agents!", "validators")
def _few_regions(agents: Any, validators: Validators) -> Iterator[Finding]:
    """Refuse more regions than the agent model supports."""
    count = len({*validators.regions(), *agents.placement.regions})
    if count > MAX_AGENT_REGIONS:
        yield (
            ("agents",),
            f"validators and agents are in {count:,} regions, but the agent model supports at most "
            f"{MAX_AGENT_REGIONS}; give nearby validators the same location, or use `clients`",
        )


@needs("network", "validators", maybe=("agents", "operations", "faults", "adversaries"))
def _identities_exist(
    network: NetworkSettings,
    validators: Validators,
    agents: Any,
    operations: Any,
    faults: Any,
    adversaries: Any,
) -> Iterator[Finding]:
    """Refuse operations and selections that name unknown validators, labels or empty places."""
    regions = validators.regions()
    genesis = validators.count
    for path, operation in each("operations", operations):
        if operation.validator >= len(regions):
            yield (*path, "validator"), _stranger(operation.validator, genesis, len(regions))
    for path, setting in selecting_settings(network, agents, faults, adversaries):
        if isinstance(setting, selection.WithLabel):
            yield from unknown_labels((*path, "label"), setting.label, validators)
        elif isinstance(setting, selection.Named) and path[-1] in SELECTED:
            yield from _selection(path, setting, genesis, regions)
        elif isinstance(setting, selection.AnyEnd):
            if isinstance(setting, selection.IdsEnd):
                yield from _check_ids((*path, "ids"), setting.ids, genesis, len(regions))
            yield from nobody_there(path, setting, regions)


@needs("validators", maybe=("consensus", "protocol"))
def _voters_exist(validators: Validators, consensus: Any, protocol: Any) -> Iterator[Finding]:
    """Refuse invalid selections of the first leader, suspended leaders or protocol overrides."""
    named: dict[Path, Any] = {("consensus", "first_leader"): consensus and consensus.first_leader}
    if consensus and consensus.leader_reputation:
        named["consensus", "leader_reputation", "suspended"] = consensus.leader_reputation.suspended
    for index, override in enumerate(overrides_of(protocol)):
        named["protocol", "overrides", index, "nodes"] = override.nodes
    for path, chosen in named.items():
        if isinstance(chosen, selection.WithLabel):
            yield from unknown_labels((*path, "label"), chosen.label, validators)
        elif chosen is not None:
            yield from _selection(path, chosen, validators.count, validators.regions())


def unknown_labels(path: Path, wanted: Wanted, validators: Validators) -> Iterator[Finding]:
    """Yield a finding for each label or value that no validator has, or if none has them all."""
    labels = validators.labels
    found = list[Finding]()
    if not labels:
        yield path, "the validators have no labels; add them as extra columns in `validators.file`"
        return
    for name, values in wanted:
        label = label_named(name, labels)
        if label is None:
            near = hint(name, list(labels), f"labels in the file: {', '.join(labels)}")
            found.append(((*path, Key(name)), f"unknown label `{name}`; {near}"))
            continue
        there = [value for value, _ in Counter(filter(None, labels[label])).most_common()]
        known = set(map(fold_label, there))
        for value in values:
            if fold_label(value) not in known:
                longer = [each for each in there if fold_label(value) in fold_label(each)]
                near = hint(value, there, f"most common values: {'; '.join(there[:5])}")
                near = f"did you mean `{longer[0]}`?" if longer else near
                found.append(((*path, name), f"no validator has the {label} `{value}`; {near}"))
    if not found and not ids_with_labels(wanted, labels):
        found.append((path, "no validator has all of these labels"))
    yield from found


def _selection(
    path: Path, chosen: selection.Named, genesis: int, regions: list[str]
) -> Iterator[Finding]:
    """Yield errors for a selection with bad ids, an empty place, or too many validators."""
    match chosen:
        case selection.Ids(ids=ids):
            yield from _check_ids((*path, "ids"), ids, genesis, len(regions))
        case selection.InRegion() | selection.InZone() | selection.OfProvider():
            (key,) = to_plain(chosen)
            yield from empty_place((*path, key), chosen, regions[:genesis])
        case selection.Random() | selection.ByCount() | selection.ByStake() | selection.ByWeight():
            ((key, number),) = to_plain(chosen).items()
            if number > genesis:
                yield (*path, key), f"cannot select {number} of {genesis} validators"


def _check_ids(path: Path, ids: tuple[int, ...], genesis: int, known: int) -> Iterator[Finding]:
    """Yield errors for a list of validator ids that is empty, or has unknown or repeated ids."""
    if not ids:
        yield path, "must list at least one validator"
    for index, identity in enumerate(ids):
        if identity >= known:
            yield (*path, index), _stranger(identity, genesis, known)
        elif identity in ids[:index]:
            yield (*path, index), f"validator {identity} is listed twice"


def _stranger(identity: int, genesis: int, known: int) -> str:
    """Return the error message for an unknown validator id; `known` includes candidates."""
    later = f" and {known - genesis} candidates" if known > genesis else ""
    return (
        f"there is no validator {identity}: expected 0 to {known - 1} ({genesis} at genesis{later})"
    )


# -- times ----------------------------------------------------------------------------------------


@needs("duration", "network", maybe=("operations", "faults", "adversaries"))
def _times(
    duration: int, network: NetworkSettings, operations: Any, faults: Any, adversaries: Any
) -> Iterator[Finding]:
    """Refuse items that start at or after the run's end, or do not end after their start."""
    for section, items, begin, end in (
        (("network", "rules"), network.rules, "start", "end"),
        (("faults",), faults, "at", "until"),
        (("adversaries",), adversaries, "start", "end"),
        (("operations",), operations, "at", "until"),
    ):
        for index, item in enumerate(items):
            first, last = getattr(item, f"{begin}_ns"), getattr(item, f"{end}_ns", None)
            if first >= duration:
                yield (
                    (*section, index, begin),
                    f"{DURATION.format(first)} is not before the end of the run "
                    f"({DURATION.format(duration)}), so it would never happen",
                )
            if last is not None and last <= first:
                message = f"`{end}` must be after `{begin}` ({DURATION.format(first)})"
                yield (*section, index, end), message


@needs("record")
def _step(record: Record) -> Iterator[Finding]:
    if (record.step_ns or 0) % 1_000_000_000:
        yield ("record", "step"), "must be a whole number of seconds"


@needs("duration", "record")
def _window(duration: int, record: Record) -> Iterator[Finding]:
    """Refuse a recording window that is empty or adds no detail."""
    window = record.window
    if window is None:
        return
    path = ("record", "window")
    if window.from_ns >= duration:
        message = (
            f"must be before the end of the run ({DURATION.format(duration)}), or the window would "
            "be empty"
        )
        yield (*path, "from"), message
    if window.to_ns < window.from_ns:
        yield (*path, "to"), f"cannot be before `from` ({DURATION.format(window.from_ns)})"
    if record.detail in ("messages", window.detail):
        yield (
            (*path, "detail"),
            f"the whole run is already recorded at `detail: {record.detail}`: lower that level, or "
            "remove the window",
        )


@needs("network")
def _links(network: NetworkSettings) -> Iterator[Finding]:
    """Refuse link rules with invalid ends, and `within_period` without `end`."""
    for index, rule in enumerate(network.rules):
        path = ("network", "rules", index)
        is_hold = isinstance(rule, DelayRule) and rule.within_period
        if is_hold and rule.end_ns is None:
            yield (*path, "within_period"), "requires `end`"
        # A hold may cover all links, as that of `partial_synchrony` does.
        if not is_hold or rule.between is not None:
            yield from which_links(path, rule)


@needs("operations", "validators")
def _operations(operations: Any, validators: Validators) -> Iterator[Finding]:
    """Refuse operations with a missing or needless `amount`, or that register a validator again."""
    for path, operation in each("operations", operations):
        if operation.kind == "unjail" and operation.amount:
            yield (*path, "amount"), "`unjail` does not accept an amount"
        if operation.kind != "unjail" and not operation.amount:
            yield path, f"`{operation.kind}` requires an `amount`"
        if operation.kind == "register" and operation.validator < validators.count:
            message = f"validator {operation.validator} is registered at genesis; use `top_up`"
            yield (*path, "validator"), message


@needs("crypto")
def _costs(crypto: Any) -> Iterator[Finding]:
    """Refuse a signature cost model that cannot be loaded."""
    from sim.world.crypto.costs import load_costs

    try:
        load_costs(crypto.costs, crypto.suite)
    except (ValueError, OSError) as error:
        yield from ((("crypto", "costs"), line) for line in str(error).splitlines())
