"""Resolve a scenario's regions, stakes and selections of validators, before the first event."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from numpy.random import Generator

from sim.engine.protocol_parameters import ledger_parameters
from sim.faults.places import in_place
from sim.protocol.ledger import GenesisAccount, Ledger
from sim.protocol.units import PPM
from sim.scenario.hardware import hardware_of
from sim.scenario.model import Scenario
from sim.scenario.sections.validators import DEALT_STAKES, Validators
from sim.scenario.stakes import genesis_stakes, voting_weights
from sim.scenario.sybils import with_newcomers
from sim.settings.labels import LabelColumns, ids_with_labels
from sim.settings.selection import (
    ByCount,
    ByStake,
    ByWeight,
    DrawnShare,
    Heaviest,
    Ids,
    InRegion,
    InZone,
    Lightest,
    OfProvider,
    Random,
    Selection,
    WithLabel,
    fill_share,
    measured_by,
    up_to_share,
)
from sim.world.chance import Chance

if TYPE_CHECKING:
    from sim.engine.persistence import EarlierRun
    from sim.record.tables.recorder import Sink


def validator_regions(scenario: Scenario) -> list[str]:
    """Return the region of every identity: genesis validators, candidates, then newcomers."""
    return with_newcomers(scenario.validators, scenario.adversaries).regions()


def stakes(validators: Validators, streams: Chance) -> list[int]:
    """Return the genesis stake of each validator, in stake units."""
    amounts = genesis_stakes(validators)
    if not isinstance(validators.stake, DEALT_STAKES):
        return amounts
    order = streams.stream("validators/stake").permutation(validators.count)
    return [amounts[int(i)] for i in order]


class Census:
    """The validators from which selections choose. Random draws are keyed by their purpose.

    `regions` covers all validators, and `stakes`, `weights` and `labels` the genesis validators.
    """

    def __init__(
        self,
        regions: Sequence[str],
        stakes: Sequence[int],
        weights: Sequence[int],
        streams: Chance,
        labels: LabelColumns | None = None,
    ) -> None:
        self.regions = regions
        self.stakes = stakes
        self.weights = weights
        self.labels = labels or {}
        self._streams = streams

    def key(self, purpose: str) -> int:
        """Return the key that seeds the random draw named by `purpose`."""
        return self._streams.key(purpose)

    def select(self, selection: Selection, purpose: str) -> tuple[int, ...]:
        """Return the identities that `selection` names, ascending.

        `purpose` names the draw of a random selection, so that two of them are independent.
        """
        count = len(self.stakes)
        if isinstance(selection, Ids):
            return tuple(sorted(selection.ids))
        if isinstance(selection, Random | ByCount | DrawnShare):
            order = self._streams.stream(f"select/{purpose}").permutation(count).tolist()
            if isinstance(selection, DrawnShare):
                return fill_share(*measured_by(selection, self.stakes, self.weights[:count]), order)
            number = selection.random if isinstance(selection, Random) else selection.count
            return tuple(sorted(order[:number]))
        if isinstance(selection, ByStake):
            return _top_indices(self.stakes, selection.by_stake)
        if isinstance(selection, ByWeight):
            return _top_indices(self.weights[:count], selection.by_weight)
        if isinstance(selection, Heaviest):
            return up_to_share(self.weights[:count], selection.heaviest_ppm, heaviest=True)
        if isinstance(selection, Lightest):
            return up_to_share(self.weights[:count], selection.lightest_ppm, heaviest=False)
        if isinstance(selection, WithLabel):
            return tuple(ids_with_labels(selection.label, self.labels))
        assert isinstance(selection, InRegion | InZone | OfProvider)
        return tuple(in_place(selection, self.regions[:count]))

    def stream(self, purpose: str) -> Generator:
        """Return the random number generator for the purpose that `purpose` names."""
        return self._streams.stream(purpose)


def census_of(scenario: Scenario, streams: Chance) -> Census:
    """Return a replicate's validators with the weights that its protocol gives them at genesis."""
    validators = scenario.validators
    dealt = stakes(validators, streams)
    weights = voting_weights(scenario, dealt)
    return Census(validators.regions(), dealt, weights, streams, validators.labels)


def held_by_cap(scenario: Scenario, stakes: Sequence[int]) -> dict[int, int]:
    """Return the genesis validators that lose weight to the cap, each with its share in ppm."""
    uncapped = replace(scenario, weights=replace(scenario.weights, cap_ppm=PPM))
    weights = voting_weights(scenario, stakes)
    free = voting_weights(uncapped, stakes)
    return {who: each * PPM // sum(weights) for who, each in enumerate(weights) if each < free[who]}


def record_roster(scenario: Scenario, recorder: Sink) -> None:
    """Write the `roster` table, which maps each validator to its row in the roster file."""
    validators = scenario.validators
    if validators.roster is None:
        return
    from sim.record.tables.definitions import table_of  # `check` needs no Polars.

    entries = validators.roster.entries
    machines = hardware_of(scenario.network, validators)
    rows: list[tuple[object, ...]] = []
    for index, (entry, region) in enumerate(zip(entries, validators.regions(), strict=False)):
        labels = {label: values[index] for label, values in validators.labels.items()}
        name = labels.pop("name", "")
        own = machines[index]
        workers = own.consensus_workers + own.agent_workers
        text = json.dumps(labels, ensure_ascii=False)
        rows.append((index, entry.row, name, region, own.bandwidth_bits_per_s, workers, text))
    recorder.append_rows("roster", table_of("roster").names, rows)


def _top_indices(values: Sequence[int], how_many: int) -> tuple[int, ...]:
    order = sorted(range(len(values)), key=lambda i: (-values[i], i))
    return tuple(sorted(order[:how_many]))


def leader_seed(streams: Chance) -> int:
    """Return the seed of a replicate's first leader schedule, in any protocol."""
    return streams.key("validators/leaders")


def ledger_of(
    scenario: Scenario,
    genesis: list[int],
    identities: int,
    past: EarlierRun | None,
    streams: Chance,
) -> Ledger:
    """Return the genesis ledger, with the drawn stakes and enough free funds for all operations.

    With `past`, the stakes and reputations come from an earlier run instead of the scenario.
    """
    validators = scenario.validators
    wallets = [0] * identities
    for operation in scenario.operations:
        if operation.kind in ("register", "top_up"):
            wallets[operation.validator] += operation.amount
    founder = GenesisAccount(
        stake=0, reputation=validators.initial_reputation_ppm, uptime=validators.initial_uptime_ppm
    )
    accounts = [founder._replace(stake=stake) for stake in genesis]
    accounts += [GenesisAccount(stake=0)] * (identities - len(genesis))
    accounts = [
        account._replace(free=free) for account, free in zip(accounts, wallets, strict=True)
    ]
    if past is not None:
        # Unbonding stake is now free, since the runs are further apart than any unbonding period.
        accounts = [
            account._replace(
                stake=kept.stake, reputation=kept.reputation, free=account.free + kept.unbonding
            )
            for account, kept in zip(accounts, past.accounts, strict=True)
        ]
    return Ledger(ledger_parameters(scenario), accounts, leader_seed(streams))
