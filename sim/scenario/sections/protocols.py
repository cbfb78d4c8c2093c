"""Settings that choose the protocol, its clients and monitors, and the model of message delays.

`rules/protocol.py` checks that the rest of a scenario fits the chosen protocol.
"""

from __future__ import annotations

from dataclasses import fields
from typing import Annotated, Any, ClassVar, Literal, TypeAlias

from sim.inputs.load import LoadProfile, LoadTable
from sim.protocol.rules import FaultModel, Rules
from sim.settings.fields import ByKind, Count, Flag, Text, duration, rate, settings, size
from sim.settings.selection import Selection
from sim.settings.user_code.own import ClassName, ClassSettings, load, settings_of
from sim.world.agents.settings import EXECUTE_NS
from sim.world.crypto.batch_certificates import BatchCertificates
from sim.world.load_tables import read_load
from sim.world.network.graphs import Underlay
from sim.world.network.latencies import LatencyTable
from sim.world.network.paths import FIRST_EDITION, LATEST_EDITION, MIXED_EDITION

UNMEASURED = (
    *("block_latency_p50_ns", "block_latency_p99_ns", "blocks_discarded", "certificates_bytes"),
    *("timeouts", "forks", "offenders_accused", "offenders_punished"),
)
"""The metrics of proposals, views and evidence, of which a program tells nothing."""


class ProtocolFeatures:
    """What a protocol has besides consensus on blocks. Ask for these instead of its `kind`."""

    __slots__ = ()

    has_ledger: ClassVar[bool] = False
    """Whether its blocks carry a state of stakes, with a minimum stake, evidence and jailing."""
    has_registration: ClassVar[bool] = False
    """Whether anyone who stakes may join the validators, through `operations`."""
    has_epochs: ClassVar[bool] = False
    """Whether it renews its weights and leaders every `consensus.epoch_blocks` blocks."""
    has_weight_formula: ClassVar[bool] = False
    """Whether `weights` turns stake into voting weight. Otherwise they are the same."""
    has_quorum_levels: ClassVar[bool] = False
    """Whether `quorum` sets its quorum. Otherwise its rules fix it."""
    has_backup_leaders: ClassVar[bool] = False
    """Whether `consensus.leader_reputation` gives each view a backup, which is sent the votes too,
    and suspends a failed leader for a number of blocks."""
    has_batch_certificates: ClassVar[bool] = False
    """Whether its blocks can name batches by their availability certificates."""
    has_rules: ClassVar[bool] = True
    """Whether it is written as a subclass of `Rules`, which `rules_of` returns."""
    has_settable_leaders: ClassVar[bool] = True
    """Whether a scenario may name leaders, with `consensus.first_leader` or `lockstep.leaders`."""
    has_paced_views: ClassVar[bool] = False
    """Whether every view is known to last for the block interval, or else until its timeout."""
    next_leader_collects: ClassVar[bool] = False
    """Whether votes are known to go to the next leader, so that `mute_leader` has a meaning."""


@settings
class Creto(ProtocolFeatures):
    """The main protocol: weighted two-phase BFT with an adaptive quorum, epochs and a ledger."""

    has_ledger = has_registration = has_epochs = True
    has_weight_formula = has_quorum_levels = has_backup_leaders = True
    has_batch_certificates = has_paced_views = next_leader_collects = True
    has_rules = has_settable_leaders = False

    kind: Literal["creto"] = "creto"


CRETO = Creto()


@settings
class PbftSettings(ProtocolFeatures):
    """PBFT, in which every validator sends `prepare` and `commit` to all others."""

    kind: Literal["pbft"]
    checkpoint_interval: Annotated[int, Count(1, 10_000)] = 16
    """Number of blocks between checkpoints. The primary stays within two such intervals of the last
    stable checkpoint. The default is an assumption."""
    empty_blocks: Annotated[bool, Flag()] | None = None
    """Whether the primary proposes blocks with no transactions pending. With `false`, the chain
    idles: no view timer runs, and idle time is not a commit gap. Default: true."""
    one_at_a_time: Annotated[bool, Flag()] | None = None
    """Whether the primary proposes a block only after it has committed the previous one, as in
    BFT-SMaRt. Default: false, so it proposes once the previous block is prepared."""
    request_timers: Annotated[bool, Flag()] | None = None
    """Whether every pending transaction has a timer, as in BFT-SMaRt. It is forwarded to the
    primary after half a view timer, and causes a view change after a whole one, so overload can
    stall the chain. Default: false, so only the head of the queue is timed."""


@settings
class HotStuffSettings(ProtocolFeatures):
    """Chained HotStuff, with one vote per view. A block is final after three certificates."""

    next_leader_collects = True

    kind: Literal["hotstuff"]
    reign: Annotated[int, Count(1, 10**9)] = 1
    """Number of consecutive views with the same leader."""
    repeat_votes: Annotated[bool, Flag()] | None = None
    """Whether a validator that times out broadcasts the vote that the failed leader should have
    collected. Without this, as in the paper, a commit needs four working leaders in a row. Default:
    true."""
    leave_on_vote: Annotated[bool, Flag()] | None = None
    """Whether a validator enters the next view as soon as it has voted. Otherwise it waits for a
    certificate, and a crashed leader costs two timeouts. Default: true."""


StepTimeout: TypeAlias = Annotated[int, duration("1 ms", "1 h")]
StepIncrement: TypeAlias = Annotated[int, duration("0 s", "1 h")]


@settings
class TendermintTimers:
    """The timers that an operator of CometBFT sets."""

    commit_wait_ns: Annotated[int, duration("0 s", "1 h")] | None = None
    """How long each validator pauses between a commit and the next height (CometBFT's
    `timeout_commit`). Default: none."""
    timeout_propose_ns: StepTimeout | None = None
    """How long a validator waits for the first round's proposal, on top of
    `consensus.min_block_interval`. CometBFT ships with 3 s. Default: `consensus.timer_base`."""
    timeout_propose_delta_ns: StepIncrement | None = None
    """Increase of `timeout_propose` per round, without limit. CometBFT ships with 500 ms for every
    step. Default: the timeout grows in proportion to the view timer of `consensus`."""
    timeout_prevote_ns: StepTimeout | None = None
    """How long a validator waits for more prevotes after a quorum that disagrees. CometBFT ships
    with 1 s. Default: `consensus.timer_base`."""
    timeout_prevote_delta_ns: StepIncrement | None = None
    """Increase of `timeout_prevote` per round. Default: as for `timeout_propose_delta`."""
    timeout_precommit_ns: StepTimeout | None = None
    """How long a validator stays in a round after a quorum of precommits that decides nothing, even
    if all are nil. CometBFT ships with 1 s. Default: `consensus.timer_base`."""
    timeout_precommit_delta_ns: StepIncrement | None = None
    """Increase of `timeout_precommit` per round. Default: as for `timeout_propose_delta`."""

    def timeouts(self) -> dict[str, int]:
        """Return the stated timeouts and increments of the steps, by attribute."""
        return {name: ns for name, ns in stated_settings(self).items() if "timeout" in name}


@settings
class TendermintOverride(TendermintTimers):
    """Timers of some validators. For those that it omits, the values in `protocol` apply."""

    nodes: Selection
    """The validators that use these timers."""


@settings
class TendermintSettings(TendermintTimers, ProtocolFeatures):
    """Tendermint, in which every validator sends prevotes and precommits to all others."""

    kind: Literal["tendermint"]
    overrides: tuple[TendermintOverride, ...] | None = None
    """Timers of individual validators. A later entry takes precedence. Searches that build their
    own networks, such as `explore`, leave these out. Default: none."""


@settings
class StreamletSettings(ProtocolFeatures):
    """Streamlet, whose epochs follow the clock and last `consensus.timer_base` each."""

    kind: Literal["streamlet"]


@settings
class SimplexSettings(ProtocolFeatures):
    """Simplex, in which every validator sends a vote and a finalize message to all others."""

    kind: Literal["simplex"]


@settings
class AlpenglowSettings(ProtocolFeatures):
    """Alpenglow's Votor. A block is final after one round of votes of 80 % of the stake, or two
    rounds of 60 %. Its block time is `consensus.min_block_interval`."""

    kind: Literal["alpenglow"]
    window: Annotated[int, Count(1, 4)] | None = None
    """Number of consecutive slots with the same leader. Default: 4, as in the authors' code."""


@settings
class AutobahnSettings(ProtocolFeatures):
    """Autobahn, in which each validator has a lane of batches and a block is a cut across lanes."""

    kind: Literal["autobahn"]
    parallel_slots: Annotated[int, Count(1, 16)] | None = None
    """Number of slots that may be undecided at once. Default: 4, as in the authors' runs."""
    optimistic_tips: Annotated[bool, Flag()] | None = None
    """Whether a cut includes cars that have no proof of availability yet. That saves two message
    delays, but voters must wait for those batches. Default: false."""
    fast_path_wait_ns: Annotated[int, duration("0 s", "1 h")] | None = None
    """How long a leader that has a quorum waits for the remaining votes. Keep it well below
    `consensus.timer_base`. Default: 200 ms, as in the authors' run with a partition."""
    car_size_bytes: Annotated[int, size("1 B", "1 GB")] | None = None
    """A car references pending batches until they reach this size. A lane carries one car per round
    trip. Default: 500 kB, the size of a batch in the paper."""


GcDepth: TypeAlias = Annotated[int, Count(8, 64)]


@settings
class MysticetiSettings(ProtocolFeatures):
    """Mysticeti-C, whose uncertified DAG commits a leader's block after three message delays."""

    kind: Literal["mysticeti"]
    leaders: Annotated[int, Count(1, 10_000)] | None = None
    """Number of leaders in each round. Default: 2."""
    wait_for_votes: Annotated[bool, Flag()] | None = None
    """Whether a validator waits for the votes on the previous round's leaders before it leaves a
    round. The authors' code does not, and Byzantine validators can then delay commits. Default:
    true."""
    suspect_after: Annotated[int, Count(1, 16)] | None = None
    """Number of rounds without a block after which validators stop waiting for a leader. This
    models how the authors' code detects a crash from a broken connection. Default: they always wait
    for `consensus.timer_base`."""
    gc_depth: GcDepth | None = None
    """A commit skips blocks that are this many rounds below the previous commit, or half of
    `consensus.store_blocks` if that is less. Default: 50."""


@settings
class BullsharkSettings(ProtocolFeatures):
    """The partially synchronous Bullshark, which orders Narwhal's certified DAG."""

    kind: Literal["bullshark"]
    gc_depth: GcDepth | None = None
    """A commit skips blocks that are this many rounds below the previous commit, or half of
    `consensus.store_blocks` if that is less. Default: 50."""


@settings
class TuskSettings(ProtocolFeatures):
    """Tusk, which orders Narwhal's certified DAG without waiting for leaders."""

    kind: Literal["tusk"]
    gc_depth: GcDepth | None = None
    """A commit skips blocks that are this many rounds below the previous commit, or half of
    `consensus.store_blocks` if that is less. Default: 50."""


@settings
class OwnProtocol(ProtocolFeatures):
    """A custom protocol: a subclass of `sim.protocol.rules.Rules`."""

    kind: ClassName
    """The class, as `file.py:Class` with a path relative to the scenario file, or as
    `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class, by name. Default: the values in the
    class."""


Command: TypeAlias = tuple[Annotated[str, Text(1_000, what="a word or a path")], ...]


@settings
class ProgramTwin:
    """What the second copy of a validator runs in the `twins` attack, so that it can lie."""

    command: Command | None = None
    """Another program, such as a patched build. Default: the validators' command."""
    settings: ClassSettings | None = None
    """Settings that override the validators' settings. Default: none."""


@settings
class ProgramSettings(ProtocolFeatures):
    """An external program in any language that responds to each event with its effects in JSON."""

    has_rules = False

    kind: Literal["program"]
    command: Command
    """The program and its arguments, without a shell. It runs in a temporary directory with copies
    of `files`. The program `python` is the Python that runs creto-sim."""
    files: tuple[Annotated[str, Text(1_000, what="the path of a file")], ...] | None = None
    """The files that the command needs, such as its script or binary. A run keeps a copy of each.
    Default: none."""
    settings: ClassSettings | None = None
    """Values passed to the program whenever a validator starts. Default: none."""
    resilience: Annotated[int, Count(1, 12)] = 3
    """The total weight exceeds this multiple of f: 3 for n >= 3f + 1, and 2 for Raft. A
    transaction is confirmed once all but f have committed it."""
    byzantine: Annotated[bool, Flag()] | None = None
    """Whether the f faulty validators may do more than crash. Default: they may, unless
    `resilience` is 2 or less without `synchrony`."""
    synchrony_ns: Annotated[int, duration("1 ms", "1 h")] | None = None
    """The time within which every message between honest validators must arrive for safety to
    hold. Default: no bound."""
    restarts: Annotated[bool, Flag()] = True
    """Whether the program claims to keep its guarantees when a validator restarts."""
    ordered: Annotated[bool, Flag()] = False
    """Whether messages between two validators arrive in FIFO order, as over TCP. Faults can still
    lose some, or repeat them later."""
    twin: ProgramTwin | None = None
    """What the second copies in the `twins` attack run. Default: the same as the validators."""
    run_twice: Annotated[bool, Flag()] = True
    """Whether a second process receives the same events, so that the run fails at the first
    nondeterministic reply."""
    reply_within_ns: Annotated[int, duration("100 ms", "1 d")] = 30_000_000_000
    """Wall-clock time limit for the program to start, and to respond to each event."""

    def fault_model(self) -> FaultModel:
        """Return the faults that the program claims to tolerate."""
        may_lie = self.resilience > 2 or self.synchrony_ns is not None
        byzantine = may_lie if self.byzantine is None else self.byzantine
        return FaultModel(self.resilience, byzantine, self.synchrony_ns)


Protocol: TypeAlias = Annotated[
    Creto
    | PbftSettings
    | HotStuffSettings
    | TendermintSettings
    | StreamletSettings
    | SimplexSettings
    | AlpenglowSettings
    | AutobahnSettings
    | MysticetiSettings
    | BullsharkSettings
    | TuskSettings
    | ProgramSettings
    | OwnProtocol,
    ByKind(),
]


def rules_of(protocol: Protocol) -> tuple[type[Rules], dict[str, Any]]:
    """Return the class of a protocol that is written as rules, and its settings by attribute."""
    if isinstance(protocol, OwnProtocol):
        rules = load(protocol.kind)
        return rules, settings_of(rules, Rules, protocol.settings)[0]
    stated = stated_settings(protocol)
    if stated.pop("request_timers", False):
        return load("sim.protocol.baselines.request_timers:TimedPbft"), stated
    name = type(protocol).__name__.removesuffix("Settings")
    return load(f"sim.protocol.baselines.{protocol.kind}:{name}"), stated


def stated_settings(part: Any) -> dict[str, Any]:
    """Return the attributes that a built-in protocol's settings, or an override, give its rules."""
    names = (item.name for item in fields(part) if item.name not in ("kind", "overrides", "nodes"))
    return {name: value for name in names if (value := getattr(part, name)) is not None}


def overrides_of(protocol: Protocol) -> tuple[TendermintOverride, ...]:
    """Return the settings of individual validators."""
    return (protocol.overrides or ()) if isinstance(protocol, TendermintSettings) else ()


def is_chained(protocol: Protocol) -> bool:
    """Return whether a protocol's blocks form a chain, and not a DAG."""
    return not protocol.has_rules or rules_of(protocol)[0].chained


def may_idle(protocol: Protocol) -> bool:
    """Return whether a protocol commits nothing while no transaction waits."""
    if not protocol.has_rules:
        return False
    rules, stated = rules_of(protocol)
    return stated.get("empty_blocks", rules.empty_blocks) is False


def is_foreign(protocol: Protocol) -> bool:
    """Return whether a protocol is the user's, so that only its declarations are known."""
    return isinstance(protocol, OwnProtocol | ProgramSettings)


@settings
class OwnMonitor:
    """A custom invariant: a subclass of `sim.protocol.invariant.Invariant`."""

    kind: ClassName
    """The class, as `file.py:Class` with a path relative to the scenario file, or as
    `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class, by name. Default: the values in the
    class."""


@settings
class Tcp:
    """A TCP connection between each pair of validators, with slow start on new and idle
    connections."""

    initial_window: Annotated[int, Count(1, 10**6)] = 10
    """Number of 1,460-byte segments that a new or idle connection sends in its first round trip.
    The default matches Linux."""
    nagle: Annotated[bool, Flag()] = True
    """Whether the end of a batch waits for the next batch or an acknowledgement, as it does without
    `TCP_NODELAY`."""
    max_window_bytes: Annotated[int, size("1460 B", "1 GiB")] | None = None
    """Maximum unacknowledged data on one connection, which therefore carries at most this much per
    round trip. Default: no limit."""


@settings
class ClientBatches:
    """Each validator sends its clients' transactions to all others in batches, using the agents'
    share of the links. Blocks refer to batches, and a validator votes for a block once it has
    them."""

    size_bytes: Annotated[int, size("1 B", "1 GiB")]
    """Size at which a batch is closed. It holds at least one transaction."""
    age_ns: Annotated[int, duration("1 ms", "1 h")] | None = None
    """Time after which a batch is closed even if it is not full. Default: only full batches are
    closed."""
    acknowledged: Annotated[bool, Flag()] = False
    """Whether a validator proposes one of its own batches only after validators with more than two
    thirds of the weight, or all that are up, have acknowledged it."""
    certificates: BatchCertificates | None = None
    """Leaders of the main protocol propose only the batches that a quorum has acknowledged, and
    voters never wait for a batch. `{}` selects the defaults."""
    tcp: Tcp | None = None
    """A model of TCP that delays batches at their sender. Default: only the bandwidth delays
    them."""


CpuTime: TypeAlias = Annotated[int, duration("0 s", "10 s")]


@settings
class ClientCosts:
    """The CPU time that a transaction takes on one core. The `validators.workers.agents` workers
    receive, verify, hash and store it."""

    receive_ns: CpuTime = 1_400
    """Time to receive a transaction from a client, spent only by that client's validator. The
    default is one read of 512 B from a TCP socket, measured on an AMD EPYC."""
    verify_ns: CpuTime | None = None
    """Time for each validator to verify a transaction. Default: the cost of one signature under the
    scheme in `signatures`."""
    hash_per_kib_ns: CpuTime | None = None
    """Time for each validator to hash 1 KiB of transactions. Default: the cost of SHA-256 in
    `crypto.costs`."""
    store_per_kib_ns: CpuTime = 6_200
    """Time for each validator to store 1 KiB of transactions. The default is for RocksDB with 500
    kB values, measured on an AMD EPYC."""
    execute_ns: CpuTime = EXECUTE_NS
    """Time for each validator to execute a committed transaction. A transaction's latency ends when
    more than two thirds of the validators have executed it. The default is for a simple Aptos
    transfer, from the sequential baseline of Block-STM (Gelashvili et al., 2023)."""
    execution_workers: Annotated[int, Count(1, 1_024)] = 1
    """Number of additional workers that execute a block's transactions in parallel."""
    delay_ns: Annotated[int, duration("0 s", "1 h")] = 0
    """Extra latency per transaction that occupies no worker, such as the round trip between a
    client and its validator."""


@settings
class Clients:
    """A stream of transactions without agents, at a constant rate or at rates read from a table."""

    rate_nhz: Annotated[int, rate("0.001 /s", "10000000 /s")] | None = None
    """Total transaction rate of all clients. Required unless `arrivals` is set."""
    arrivals: LoadTable | None = None
    """A table of rates over time, in place of `rate`. Default: none."""
    spacing: Literal["poisson", "even"] = "poisson"
    """How transactions are spread over time. `poisson`: at random, as from many independent
    clients. `even`: at equal intervals, as from a load generator, and the same in every
    replicate."""
    size_bytes: Annotated[int, size("1 B", "1 MiB")] = 512
    """Size of one transaction."""
    batches: ClientBatches | None = None
    """How transactions are disseminated ahead of the blocks. With `null`, they are known
    immediately to every leader that their validator can reach, and they travel inside the blocks.
    Default: none."""
    costs: ClientCosts | None = ClientCosts()
    """The CPU time of a transaction. With `null`, a transaction costs only the time to send it,
    as it always does for an external program."""
    mempool: Annotated[int, Count(1, 10**12)] | None = None
    """Number of its own clients' transactions that a validator holds until they are committed and
    executed. Any more are rejected. Default: no limit."""

    def profile(self) -> LoadProfile:
        """Return the rate over time."""
        if self.arrivals is not None:
            return read_load(self.arrivals)
        assert self.rate_nhz is not None
        return LoadProfile.constant(self.rate_nhz)


LIGHT_CLIENTS = Clients(rate_nhz=100 * 10**9, spacing="even", size_bytes=1, costs=None)
"""A load that costs next to nothing, for commands that need blocks of a protocol that may idle."""


class _Edition(Count):
    """Marks the year of an edition, or the word for the mixed one."""

    def parse(self, value: object) -> Any:
        return value if value == MIXED_EDITION else super().parse(value)

    def json_schema(self) -> dict[str, Any]:
        return {"enum": [self.minimum, self.maximum, MIXED_EDITION]}


@settings
class Regional:
    """Delays that depend on the regions of both ends, with jitter."""

    kind: Literal["regional"] = "regional"
    edition: Annotated[int | str, _Edition(FIRST_EDITION, LATEST_EDITION)] = LATEST_EDITION
    """Edition of the built-in latency data. 2025 has measurements for all commercial AWS and Azure
    regions, and 2024 for only a few. `mixed` is 2024, except for validators that a file places by
    coordinates, and for custom regions within about 500 km of another."""


REGIONAL = Regional()


@settings
class Constant:
    """Every message has the same delay, regardless of region."""

    kind: Literal["constant"]
    delay_ns: Annotated[int, duration("1 us", "1 h")]
    """One-way delay of every message."""


@settings
class Normal:
    """Independent, normally distributed delays, regardless of region, as in models without
    geography."""

    kind: Literal["normal"]
    mean_ns: Annotated[int, duration("1 us", "1 h")]
    """Mean one-way delay."""
    deviation_ns: Annotated[int, duration("0 s", "1 h")]
    """Standard deviation of the delay. It may be at most a fifth of the mean, so that no delay is
    negative."""


Delays: TypeAlias = Annotated[Regional | LatencyTable | Underlay | Constant | Normal, ByKind()]
