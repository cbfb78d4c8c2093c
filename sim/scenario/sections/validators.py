"""The section `validators` of a scenario: their number, places, stakes and CPUs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field
from typing import Annotated, Literal, TypeAlias

from sim.inputs.source import TableFile
from sim.scenario.files.roster import Roster, RosterPlacement
from sim.settings.fields import (
    ByKind,
    Count,
    Flag,
    Placed,
    Placement,
    Text,
    decimal,
    duration,
    settings,
    share,
)
from sim.settings.labels import LabelColumns
from sim.settings.selection import MAX_VALIDATORS, REGION_NAME
from sim.world.cloud.machines import ByPlace, Disk, MachineChoice, MachineTable

Stake: TypeAlias = Annotated[int, Count(0, 10**15)]

LEAST_VALIDATORS = 4
MAX_AGENT_REGIONS = 255
"""The agent model keeps the number of a region in one byte."""
GOVERNMENT_REGIONS = Placement(
    (
        *("aws:us-gov-west-1", "aws:us-gov-east-1"),
        *("az:usgovarizona", "az:usgovtexas", "az:usgovvirginia"),
    )
)


@settings
class EqualStake:
    """Every validator has the same stake."""

    kind: Literal["equal"] = "equal"
    amount: Annotated[int, Count(1, 10**15)] = 1_000_000
    """Stake of each validator, in stake units."""


@settings
class ZipfStake:
    """Zipf stakes, floor(largest / rank**exponent), assigned at random in each replicate."""

    kind: Literal["zipf"]
    largest: Annotated[int, Count(1, 10**15)]
    """Stake of rank 1, in stake units."""
    exponent_micro: Annotated[int, decimal("0", "4")] = 1_000_000
    """Exponent. With 0, all stakes are equal."""


@settings
class LognormalStake:
    """Lognormal stakes at evenly spaced quantiles, assigned at random in each replicate."""

    kind: Literal["lognormal"]
    median: Annotated[int, Count(1, 10**15)]
    """Median stake, in stake units."""
    sigma_micro: Annotated[int, decimal("0", "4")]
    """Standard deviation of the stake's logarithm."""
    maximum: Annotated[int, Count(1, 10**15)] | None = None
    """Larger stakes are capped at this amount. Default: no limit."""


@settings
class ListedStake:
    """One stake for each validator, in id order.

    Validators are numbered region by region, so the first region gets the first stakes. To give
    each validator its own stake and location, use `validators.file`.
    """

    kind: Literal["listed"]
    amounts: tuple[Stake, ...]
    """Stakes, in stake units."""


class GraphStake(ListedStake):
    """The stakes that the nodes of the graph of peers have."""

    __slots__ = ()


class GraphPlacement(Placement):
    """Validators that are spread evenly over the nodes of the underlying network."""

    __slots__ = ()


Stakes: TypeAlias = Annotated[EqualStake | ZipfStake | LognormalStake | ListedStake, ByKind()]
DEALT_STAKES = (ZipfStake, LognormalStake)
"""The distributions whose stakes are shuffled among the validators. Otherwise the first region
would get all the large stakes."""


@settings
class Workers:
    """Number of CPU workers per validator, by role."""

    consensus: Annotated[int, Count(1, 1_024)] = 4
    """Workers that verify, sign and hash for consensus."""
    agents: Annotated[int, Count(1, 1_024)] = 4
    """Workers that verify agent transactions, or client transactions with `clients.costs`."""


@settings
class HardwareFactors:
    """Multipliers for every validator's hardware, however that hardware is specified.

    `creto-sim capacity` uses them to confirm a bottleneck. Cost estimates and exported plans keep
    the original instance types, and warn if those are smaller than the scaled hardware.
    """

    bandwidth_micro: Annotated[int, decimal("1", "1000")] = 1_000_000
    """Multiplier for the link bandwidth."""
    cores: Annotated[int, Count(1, 100)] = 1
    """Multiplier for the number of cores. It does not change the number of workers."""
    consensus_workers: Annotated[int, Count(1, 100)] = 1
    """Multiplier for the number of consensus workers."""
    agent_workers: Annotated[int, Count(1, 100)] = 1
    """Multiplier for the number of transaction workers."""


CpuTime: TypeAlias = Annotated[int, duration("0 s", "10 s")]


@settings
class ProcessCosts:
    """Models each validator as a single thread that pays CPU time for every message and block.

    The defaults were measured by `creto-sim live`, with eight validators in Python on an AMD EPYC.
    """

    cores: Annotated[int, Count(1, MAX_VALIDATORS)] | None = None
    """Number of cores that all validators share: validator i runs on core i modulo this number.
    Default: each has its own."""
    receive_ns: CpuTime = 130_000
    """CPU time to read, decode and handle a message, without its signatures."""
    send_ns: CpuTime = 30_000
    """CPU time to write one copy of a message."""
    block_ns: CpuTime = 390_000
    """Additional CPU time to receive a message that proposes a block."""
    propose_ns: CpuTime = 450_000
    """CPU time to build and encode a block."""
    storage_ns: CpuTime = 450_000
    """Time that a validator waits for its own signed message to reach the disk before it sends it.
    With `0 s`, nothing is written."""
    sign_ns: CpuTime | None = None
    """Mean CPU time to sign. Default: taken from `signatures` or `crypto.costs`."""
    verify_ns: CpuTime | None = None
    """CPU time to verify a signature. Default: taken from `signatures` or `crypto.costs`."""


@settings
class Candidates:
    """Validators without stake at genesis that may register later."""

    placement: Annotated[Placement, Placed(Count(1, MAX_VALIDATORS), even=False)]
    """Number of candidates in each region. They are numbered after the genesis validators, in this
    order."""


@settings
class StakeChange:
    """A validator's new stake, effective from a given height."""

    height: Annotated[int, Count(2, 10**9)]
    """The first height whose block is decided with the new stake."""
    validator: Annotated[int, Count(0, MAX_VALIDATORS)]
    """Validator id."""
    stake: Stake
    """The new stake. With 0, the validator leaves the set and only follows the chain. A validator
    that joins later has a stake of 0 at genesis."""


@settings
class Validators(TableFile):
    """Validators at genesis, given by `count` or listed in a `file`.

    Identities are numbered from 0: in the order of the file's rows, or else region by region, in
    the order written.
    """

    file: Annotated[str, Text(300, what="the path of a table")] | None = None  # type: ignore[assignment]
    """Path of a table with one row for each validator, or of a chain's own export, in place of
    `count`, `placement` and `stake`. The column roles are `stake`, `name`, `region`, `city`,
    `latitude`, `longitude`, `coordinates`, `bandwidth`, `cores` and `machine`. Every other column
    is a label, which faults and attacks can use to select validators. Default: none."""
    unplaced: tuple[Annotated[str, REGION_NAME], ...] | None = None
    """Regions to which validators without a location in `file` are assigned round-robin. Default:
    the other validators' locations, or the default `placement` if the file has none."""
    keep_labels: tuple[Annotated[str, Text(200, what="a label")], ...] | None = None
    """Labels of `file` that a run keeps although the scenario does not use them, for your own
    analysis of the `roster` table. Default: none."""
    count: Annotated[int, Count(1, MAX_VALIDATORS)] = field(default_factory=int)
    """Number of validators. Required unless `file` is set. A scenario in which fewer than 4 hold
    the minimum stake is rejected."""
    placement: Annotated[Placement, Placed(Count(0, MAX_VALIDATORS))] = GOVERNMENT_REGIONS
    """Number of validators in each region, or a list of regions to spread them over evenly. The
    default is the five US government regions of AWS and Azure."""
    stake: Stakes = EqualStake()
    """Distribution of stake at genesis."""
    initial_reputation_ppm: Annotated[int, share()] = 500_000
    """Reputation of every validator at genesis."""
    initial_uptime_ppm: Annotated[int, share()] = 1_000_000
    """Uptime of every validator at genesis."""
    workers: Workers = Workers()
    """CPU workers of each validator."""
    fsync_ns: Annotated[int, duration("0 s", "10 s")] = 1_000_000
    """Time for a write to become durable. A validator logs each message that it signs, and sends
    it this much later, except in `lockstep`. An external program also waits after `persist`.
    `process.storage` replaces this time, and a `slow_disk` fault adds to it. The default lies
    between the means that a published `fio` test measured on AWS volumes: 0.7 ms on gp3 and 1.4 ms
    on gp2."""
    parallel_verification: Annotated[bool, Flag()] = False
    """Whether all consensus workers share the signatures of one certificate. By default, one worker
    verifies them in turn, as in CometBFT. The workers always share a message with a certificate for
    each of them, and long jobs under `consensus.fair_queueing`."""
    process: ProcessCosts | None = None
    """Fixed CPU costs of messages and storage, and cores that validators share. `{}` selects the
    measured defaults. It needs `workers: {consensus: 1}`. Default: only signatures, bytes and
    `fsync` cost time."""
    candidates: Candidates | None = None
    """Validators that may join later. Default: none."""
    changes: tuple[StakeChange, ...] | None = None
    """Changes to the validator set and stakes, for `tendermint` and for custom protocols that
    declare `reconfigurable`. The main protocol has `operations` instead. Default: none."""
    machine: Annotated[MachineChoice, ByPlace()] | None = None
    """Instance type of all validators, such as `aws:m6i.4xlarge`, or a type for each region or
    provider. Its sustained bandwidth replaces `network.bandwidth`, and its physical cores are
    divided in the ratio of `workers`. `creto-sim machines` lists the types. Default: none."""
    machine_types: MachineTable | None = None
    """A table of additional instance types. Default: only the built-in types."""
    disk: Disk | None = None
    """Size, retention and speed of each validator's disk. Default: a volume that holds two days of
    blocks, and that is fast enough."""
    max_connections: Annotated[int, Count(1, 10**9)] | None = None
    """Maximum number of connections that a validator's machine can hold before it is overloaded. It
    needs one per other validator and one per online agent that it serves. Default: no limit."""
    hardware_factors: HardwareFactors | None = None
    """Multipliers for the bandwidth, cores and workers of every validator. Default: none."""

    @property
    def roster(self) -> Roster | None:
        """The validators that `file` lists, or None if there is no file."""
        return self.placement.roster if isinstance(self.placement, RosterPlacement) else None

    @property
    def computed_keys(self) -> tuple[str, ...]:
        """The keys whose values come from a file, and so are not written with the scenario."""
        if self.roster is None:
            computed = (("placement", GraphPlacement), ("stake", GraphStake))
            return tuple(key for key, kind in computed if isinstance(getattr(self, key), kind))
        return (
            ("count", "placement", "stake") if self.roster.stake_column else ("count", "placement")
        )

    @property
    def labels(self) -> LabelColumns:
        """For each label of the file, the value of every genesis validator."""
        return {} if self.roster is None else self.roster.labels

    def later_sets(self, genesis: Sequence[int]) -> list[tuple[int, tuple[int, ...]]]:
        """Return each height at which the stakes change, with the stakes of all validators."""
        stakes = list(genesis)
        sets = {}
        for change in sorted(self.changes or (), key=lambda change: change.height):
            stakes[change.validator] = change.stake
            sets[change.height] = tuple(stakes)
        return list(sets.items())

    def regions(self) -> list[str]:
        """Return the region of every identity: genesis validators first, then candidates."""
        found = self.placement.each(self.count)
        if self.candidates is not None:
            placement = self.candidates.placement
            found += placement.each(sum(placement.amounts or ()) or len(placement.regions))
        return found
