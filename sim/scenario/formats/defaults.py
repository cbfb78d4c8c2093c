"""The defaults that depend on other settings. Constant defaults are in the classes of settings.

A default is what an unconfigured real deployment gets. Loading, `explain` and the manual all read
the table `DEFAULTS`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, TypeAlias

from sim.attacks.on_agents import RegistrationFlood
from sim.faults.kinds import ShardLoss
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.gateways import gateways_and_regions
from sim.scenario.sections.chain import Consensus, Crypto, LedgerSettings, NetworkSettings, Weights
from sim.scenario.sections.connections import ConnectionSettings, Reconnect
from sim.scenario.sections.partial_synchrony import PartialSynchrony
from sim.scenario.sections.protocols import (
    AutobahnSettings,
    BullsharkSettings,
    ClientBatches,
    Clients,
    MysticetiSettings,
    TendermintSettings,
    TuskSettings,
)
from sim.scenario.sections.validators import GraphStake, Validators, Workers
from sim.world.agents.directory_settings import DEFAULT_DIRECTORY, OneHop, Routing

Sections: TypeAlias = Mapping[str, Any]
"""The settings of a scenario by their top-level keys."""

_NETWORK = NetworkSettings()
_BY_STAKE = Weights(stake_ppm=PPM, reputation_ppm=0, uptime_ppm=0, cap_ppm=PPM)
_BATCHES = ClientBatches(size_bytes=500_000, age_ns=100_000_000)
_JITTER_PERCENT = 40
_UNBONDING_EPOCHS = 100_000
"""Almost twelve days with epochs of 100 blocks of 100 ms. CretoAI's code waits for seven."""


@dataclass(frozen=True, slots=True)
class DependentDefault:
    """A key whose default differs from that of its class in some scenarios."""

    key: str
    choose: Callable[[Sections], Any]
    """Return the default for a scenario. It may depend on the keys of earlier rows."""
    exception: str
    """For the manual: where the default differs, what it is there, and why."""

    @property
    def steps(self) -> tuple[str, ...]:
        return tuple(self.key.split("."))

    def value(self, sections: Sections) -> Any:
        """Return the default for a scenario, which its `partial_synchrony` may fix."""
        model: PartialSynchrony | None = sections.get("partial_synchrony")
        fixed = model.fixed_settings() if model else {}
        return fixed[self.key] if self.key in fixed else self.choose(sections)


def _unless_partially_synchronous(key: str, default: Any) -> DependentDefault:
    """Return the row of a key whose default is constant, unless `partial_synchrony` fixes it."""
    return DependentDefault(key, lambda _: default, "`partial_synchrony` sets this key.")


def _connections(sections: Sections) -> ConnectionSettings | None:
    return ConnectionSettings() if sections["lockstep"] is None else None


def _reconnect(sections: Sections) -> Reconnect | None:
    return sections["network"].connections.retransmission and Reconnect()


def _store_blocks(sections: Sections) -> int:
    """Return the default of `consensus.store_blocks`, which differs for DAG protocols."""
    exempt = MysticetiSettings | BullsharkSettings | TuskSettings
    if isinstance(sections["protocol"], exempt):
        return ConsensusParameters().store_blocks
    return Consensus().store_blocks


def _leader(sections: Sections) -> str:
    is_tendermint = isinstance(sections["protocol"], TendermintSettings)
    return "by_stake" if is_tendermint else Consensus().leader


def _execution_lag(sections: Sections) -> int | None:
    # A program executes its own blocks. Aptos calls its bound `vote_back_pressure_limit`.
    return {"tendermint": 0, "program": None}.get(sections["protocol"].kind, 12)


def _runs_own_stakes(sections: Sections) -> bool:
    """Return whether the weight formula applies to validators that a file describes."""
    validators = sections["validators"]
    is_read = validators.file is not None or isinstance(validators.stake, GraphStake)
    return is_read and sections["protocol"].has_weight_formula


def _unbonding_epochs(sections: Sections) -> int:
    is_used = sections["protocol"].has_ledger and sections["ledger"].unbonding_ns is None
    return _UNBONDING_EPOCHS if is_used else LedgerSettings().unbonding_epochs


def _batches(sections: Sections) -> ClientBatches | None:
    batching = AutobahnSettings | BullsharkSettings | TuskSettings
    return _BATCHES if isinstance(sections["protocol"], batching) else None


def _writes(sections: Sections) -> str:
    """Return the directory's default write mode: `quorum` with enough replicas and no lag."""
    directory = sections["agents"].directory
    outlives_a_loss = directory.replicas >= DEFAULT_DIRECTORY.replicas
    return "quorum" if outlives_a_loss and not directory.replication_lag_ns else "one"


def _routing(sections: Sections) -> Routing:
    """Return the directory's default routing; `one_hop` with shards or a single gateway."""
    names_shards = (
        sections["agents"].directory.shards is not None
        or any(isinstance(fault, ShardLoss) for fault in sections["faults"])
        or any(
            isinstance(attack, RegistrationFlood) and attack.shard is not None
            for attack in sections["adversaries"]
        )
    )
    gateways, _ = gateways_and_regions(sections["agents"], sections["validators"])
    return OneHop() if names_shards or gateways == 1 else DEFAULT_DIRECTORY.routing


def _lookup_timeout_ns(sections: Sections) -> int:
    is_direct = isinstance(sections["agents"].directory.routing, OneHop)
    return SECOND_NS if is_direct else DEFAULT_DIRECTORY.timeout_ns


DEFAULTS = (
    # These two are constant. They are listed so that a bill knows whether they were stated.
    DependentDefault(
        "network.bandwidth",
        lambda _: _NETWORK.bandwidth_bits_per_s,
        "If it is omitted, a bill pays only for the bandwidth that the run needed.",
    ),
    DependentDefault(
        "validators.workers",
        lambda _: Workers(),
        "If they are omitted, a bill pays only for the cores that the run needed.",
    ),
    _unless_partially_synchronous("network.flow_limit", _NETWORK.flow_limit_bits_per_s),
    _unless_partially_synchronous("network.between_clouds", _NETWORK.between_clouds),
    _unless_partially_synchronous("network.loss", _NETWORK.loss_ppb),
    _unless_partially_synchronous("network.rules", _NETWORK.rules),
    _unless_partially_synchronous("network.delays", _NETWORK.delays),
    _unless_partially_synchronous("validators.fsync", Validators().fsync_ns),
    _unless_partially_synchronous("crypto.costs", Crypto().costs),
    _unless_partially_synchronous("signatures", None),
    _unless_partially_synchronous("clients.costs", Clients().costs),
    DependentDefault(
        "network.connections", _connections, "In `lockstep`, which sets all delays, it is off."
    ),
    DependentDefault(
        "network.connections.reconnect", _reconnect, "Without `retransmission`, it is off."
    ),
    DependentDefault(
        "consensus.store_blocks",
        _store_blocks,
        "For the built-in DAG protocols, which would need too much memory, the default is 1,024.",
    ),
    DependentDefault(
        "consensus.leader", _leader, "For `tendermint`, the default is `by_stake`, as in CometBFT."
    ),
    DependentDefault(
        "consensus.execution_lag",
        _execution_lag,
        "The default is 0 for Tendermint, as in CometBFT, and otherwise 12, as in Aptos.",
    ),
    DependentDefault(
        "weights",
        lambda sections: _BY_STAKE if _runs_own_stakes(sections) else Weights(),
        "If a file gives the validators and this section is omitted, they vote by stake alone and "
        "without a cap. `{}` selects Phase 7's weights.",
    ),
    DependentDefault(
        "ledger.min_stake",
        lambda sections: 1 if _runs_own_stakes(sections) else LedgerSettings().min_stake,
        "If a file gives the validators, the default is 1, so that all of them vote.",
    ),
    DependentDefault(
        "ledger.unbonding_epochs",
        _unbonding_epochs,
        f"In the main protocol without `unbonding`, the default is {_UNBONDING_EPOCHS:,}, because "
        "real chains hold stake for days or weeks. State a few epochs to see stake released.",
    ),
    DependentDefault(
        "clients.batches",
        _batches,
        "For Autobahn, Bullshark and Tusk, the default is `{size: 500 kB, age: 100 ms}`, as in "
        "their authors' code.",
    ),
    DependentDefault(
        "agents.retries.jitter",
        lambda sections: sections["agents"].retries.timeout_ns * _JITTER_PERCENT // 100,
        f"The default is {_JITTER_PERCENT} % of `timeout`.",
    ),
    DependentDefault(
        "agents.directory.writes",
        _writes,
        "With `replication_lag`, or with fewer than three replicas, of which a quorum would need "
        "all, the default is `one`.",
    ),
    DependentDefault(
        "agents.directory.routing",
        _routing,
        "With a single gateway, or if a setting names shards, the default is `one_hop`.",
    ),
    DependentDefault(
        "agents.directory.timeout", _lookup_timeout_ns, "With `one_hop`, the default is 1 s."
    ),
)

SWITCHES = (
    "network.connections",
    "network.connections.retransmission",
    "network.connections.reconnect",
    "network.connections.slow_start",
    "network.connections.congestion_control",
    "consensus.execution_lag",
    "clients.batches",
    "clients.costs",
    "agents.retries.budget",
    "agents.failover",
)
"""The optional keys that may be on by default. `null` switches them off; elsewhere, it stands for
the default."""
