"""The sections of a scenario that describe the validators' network, consensus and ledger.

A field's YAML key is its name without the unit: `timer_base_ns` is written `timer_base: 500 ms`.
The suffix `_ns` means nanoseconds, `_ppm` and `_ppb` parts per million and per billion, `_nhz`
events per 10**9 seconds, and `_micro` millionths of a bare number.

The section `validators` is in the module of that name.
"""

from __future__ import annotations

from dataclasses import field
from typing import Annotated, Literal, TypeAlias

from sim.faults.kinds import Rule
from sim.protocol.adaptive_quorum import LEVELS_PPM, MOST_LEVELS
from sim.protocol.pacemaker import LONGEST_TIMER, ConsensusParameters
from sim.protocol.rules import FaultModel
from sim.scenario.sections.connections import ConnectionSettings
from sim.scenario.sections.dissemination import Dissemination, Star
from sim.scenario.sections.protocols import REGIONAL, Delays
from sim.scenario.sections.state_sync import StateSyncSettings
from sim.settings.distributions import Instant
from sim.settings.fields import (
    ByKey,
    Count,
    Flag,
    Text,
    bandwidth,
    decimal,
    duration,
    probability,
    settings,
    share,
    size,
)
from sim.settings.selection import MAX_VALIDATORS, Located, Selection, ValidatorIndex
from sim.settings.user_code.own import ClassName, ClassSettings

Epochs: TypeAlias = Annotated[int, Count(1, 100_000)]

Period: TypeAlias = Annotated[int, duration("1 ms", "365 d")]

Offence: TypeAlias = Literal[
    "double_vote", "double_proposal", "stale_timeout", "tc_rule", "downtime"
]


@settings
class Coordinates:
    """Location of a custom region. Its latencies are estimated from distance."""

    latitude_microdegrees: Annotated[int, decimal("-90", "90")]
    """Latitude in degrees north."""
    longitude_microdegrees: Annotated[int, decimal("-180", "180")]
    """Longitude in degrees east."""


@settings
class NetworkSettings:
    """Links between validators."""

    bandwidth_bits_per_s: Annotated[int, bandwidth("1 Mbit/s", "1 Tbit/s")] = 10 * 10**9
    """Bandwidth of each validator's uplink, and of its downlink."""
    flow_limit_bits_per_s: Annotated[int, bandwidth("1 Mbit/s", "1 Tbit/s")] = 5 * 10**9
    """Maximum bandwidth of a single flow between two validators. The default is EC2's limit between
    placement groups."""
    consensus_share_ppm: Annotated[int, share("1 %", "99 %")] = 500_000
    """Share of each uplink and downlink that is reserved for consensus. Agent traffic gets the
    rest."""
    dissemination_share_ppm: Annotated[int, share("1 %", "99 %")] = 500_000
    """Share of the agents' bandwidth that is reserved for transaction batches. Agent messages get
    the rest."""
    lanes: Literal["isolated", "shared"] = "shared"
    """How the lanes (traffic classes) divide a link. With `isolated`, each has only its reserved
    share. With `shared`, each may also use bandwidth that the others left unused in the previous
    100 ms."""
    sending: Literal["at_once", "in_turn", "by_stake"] | None = None
    """How a validator sends to several peers. With `at_once`, its connections share the uplink
    fairly, as with TCP, so the copies of a broadcast finish together. With `in_turn`, it sends one
    message at a time, to the peers in a random order. `by_stake` is like `in_turn`, but consensus
    broadcasts go to the validators with the most stake first. Default: `at_once`."""
    between_clouds: Literal["limited", "unlimited"] = "limited"
    """The capacity between providers, and between the government and commercial regions of one.
    With `limited`, traffic passes the largest VPN that they sell: 10 Gbit/s per Azure region, and
    50 tunnels of 1.25 Gbit/s per AWS region. `clouds.tunnels` replaces either value."""
    loss_ppb: Annotated[int, probability("0 %", "50 %")] = 10_000
    """Probability that a 1,460-byte packet is lost (assumption: 1e-5 on cloud backbones). A
    consensus message that loses a packet arrives at least one round trip later. An agent's message
    between gateways counts as a single packet, so it is lost if that packet is."""
    connections: ConnectionSettings | None = ConnectionSettings()
    """TCP or QUIC behaviour: retransmission, reconnection, slow start and congestion control.
    With `null`, there is none of these."""
    rules: tuple[Rule, ...] = ()
    """Rules that delay, drop or change messages on some links. The first matching rule applies, and
    faults act on top of it."""
    regions: dict[str, Coordinates] = field(default_factory=dict)
    """Custom regions by name, in addition to the built-in cloud regions."""
    delays: Delays = REGIONAL
    """How the delay of a message between two nodes is modelled. The last mile between an agent and
    its gateway is `agents.access`."""


@settings
class LeaderReputation:
    """A leader whose turn has failed loses its next turns, as in Aptos and HammerHead. DAG
    protocols skip leaders without recent blocks."""

    blocks: Annotated[int, Count(1, 1_000)] = 5
    """How long a failure is remembered. In the main protocol, the leader loses about 20 times this
    many of its own turns. In a DAG protocol, a leader needs a final block within this many rounds.
    The other baselines ignore this key."""
    suspended: Annotated[Located, ByKey("a region, zone or provider")] | None = None
    """A location whose validators start the run suspended, as if each had just failed a turn. With
    an outage of that location, the run shows the service once all its leaders have been noticed,
    which takes minutes in a large network. Only the main protocol supports it."""


@settings
class FairQueueing:
    """A busy validator gives each member a share of its CPU time and links. Half of the capacity is
    divided by stake, and the other half equally."""

    stakeless_ppm: Annotated[int, share("0.01 %", "50 %")] = 10_000
    """Combined share of all peers that are not members in the current epoch."""
    members_first: Annotated[bool, Flag()] | None = None
    """Whether a validator sends a broadcast to the members first, and then to the other peers that
    hold at least `ledger.min_stake`. Peers with less must request blocks. Default: `false`, so all
    peers get it at once."""


@settings
class OwnRule:
    """A custom rule."""

    kind: ClassName
    """The class, as `file.py:Class` with a path relative to the scenario file, or as
    `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class, by name. Default: the values in the
    class."""


_DEFAULTS = ConsensusParameters()
"""The protocol's own defaults, which the section `consensus` takes over."""


@settings
class Consensus:
    """View timers, block sizes and dissemination."""

    timer_base_ns: Annotated[int, duration("1 ms", "1 h")] = _DEFAULTS.timer_base_ns
    """View timeout after a view that made progress."""
    timer_backoff_ppm: Annotated[int, decimal("1", "10")] = _DEFAULTS.timer_backoff_ppm
    """Factor by which the view timer grows with each view without progress (a bare number:
    `1.5`)."""
    timer_max_ns: Annotated[int, duration("1 ms", "1 d")] | None = None
    """Upper bound on the view timer. It must exceed the time that a view takes on the slowest links
    in use. Default: 4 times `timer_base`."""
    min_block_interval_ns: Annotated[int, duration("0 s", "1 h")] = _DEFAULTS.min_block_interval_ns
    """Minimum time from when a leader receives a block until it proposes the next one. Blocks are
    therefore this time apart, plus one message delay if the leader changes. In the main protocol
    with `leader_reputation`, a leader that has fetched the parent does not wait."""
    epoch_blocks: Annotated[int, Count(3, 1_000_000)] = 100
    """Number of blocks in an epoch. Weights, membership and the quorum level change only between
    epochs."""
    leader: Literal["weighted", "round_robin", "reshuffled", "shuffled", "by_stake"] = "weighted"
    """How the leader of a view is chosen. `weighted` samples it by voting weight. `round_robin`
    rotates through the validators by id, and thus region by region, in every protocol. If a third
    of them are down, a fixed order might never have the three working leaders in a row that the
    main protocol needs. With `reshuffled`, that protocol therefore draws a new order after every
    second rotation, while the others keep that of `round_robin`. `shuffled` rotates in a random
    order that is fixed for an epoch, as sorted public keys would be. `by_stake` rotates by
    CometBFT's proposer priorities, which give each validator its share of the turns by voting
    weight. Each epoch or validator set enters a rotation at a random turn."""
    first_leader: Selection | None = None
    """Restricts the leader schedule to start with one of these validators. This matters where a
    leader stays until it fails, as in PBFT. The main protocol does not support it. Default: any
    validator may lead first."""
    leader_reputation: LeaderReputation | None = None
    """Replaces a leader whose turn has failed with substitutes. In the main protocol, a vote then
    also goes to its block's proposer, so that a failed turn costs one view. `{}` selects the
    defaults. Default: every member leads, following our reading of the status document."""
    leader_seed: Literal["block", "vrf", "hash_chain"] | None = None
    """Source of the randomness that elects leaders. `block` seeds an epoch's schedule with the id
    of the previous epoch's last block, which its proposer can grind. `vrf` seeds it with the
    members' threshold verifiable random function, which nobody can bias. `hash_chain` needs only
    hashes and has no schedule: each leader is secret until the view before its own. It requires
    `leader: weighted`. The last two sample by the previous epoch's weights, which predate the
    randomness. Default: `block`."""
    stable_from_ns: Annotated[int, duration("0 s", "365 d")] | None = None
    """Global stabilisation time (GST), after which all faults have ended, honest validators have
    caught up, and a message takes at most a sixteenth of `timer_base`. Attacks may continue. The
    `bounded_waits` invariant then checks the bounds of the liveness argument. Under
    `leader_reputation`, `chain_quality` checks the honest leaders' share of the blocks. Default:
    not checked."""
    ask_to_return: bool | None = None
    """Whether a jailed validator submits `unjail` automatically once it has served its term.
    Default: it stays jailed until an entry in `operations` unjails it."""
    late_vote_leaders: Annotated[int, Count(0, 100)] = _DEFAULTS.late_vote_leaders
    """Number of upcoming leaders to which a late vote is sent, so that it still counts as
    attendance."""
    max_block_transactions: Annotated[int, Count(1, 10**9)] = _DEFAULTS.max_block_transactions
    """Maximum number of agent transactions in a block."""
    max_block_size_bytes: Annotated[int, size("1 B", "1000 GB")] | None = None
    """Maximum size of the transactions in a block, whether it contains them or refers to their
    batches. The block's header, votes and certificates do not count. A scenario is rejected if a
    single transaction or agent batch could exceed this size. Default: no limit."""
    max_block_refs: Annotated[int, Count(1, 10**6)] = _DEFAULTS.max_block_refs
    """Maximum number of payload references in a block."""
    max_block_operations: Annotated[int, Count(1, 10_000)] = _DEFAULTS.max_block_operations
    """Maximum number of validator operations in a block."""
    max_block_evidence: Annotated[int, Count(1, 10_000)] = _DEFAULTS.max_block_evidence
    """Maximum number of pieces of evidence in a block."""
    max_block_attendance: Annotated[int, Count(0, 10_000)] = _DEFAULTS.max_block_attendance
    """Maximum number of late votes in a block."""
    mempool_refs: Annotated[int, Count(1, 10**7)] = _DEFAULTS.mempool_refs
    """Maximum number of payload references in a validator's mempool. Additional references are
    rejected, and the reason is recorded."""
    mempool_operations: Annotated[int, Count(1, 10**6)] = _DEFAULTS.mempool_operations
    """Maximum number of validator operations in a validator's mempool."""
    execution_lag: Annotated[int, Count(0, 10**6)] | None = None
    """Number of committed blocks, or rounds of a DAG, that a validator may have left to execute
    while it votes and proposes. Beyond that, it signs nothing and its timers stop. It has no effect
    in `lockstep`, or if execution takes no time. With `null`, execution never delays consensus."""
    sync_blocks: Annotated[int, Count(1, 10_000)] = _DEFAULTS.sync_blocks
    """Maximum number of blocks in one sync response to a lagging validator."""
    store_blocks: Annotated[int, Count(16, 10**6)] = 100_000
    """Number of final blocks that a validator keeps for lagging peers. A validator that needs older
    blocks fetches a snapshot instead. The same number of epoch proofs is kept for snapshot sync.
    The default is an assumption; CometBFT keeps evidence for as many blocks. A shorter
    `validators.disk.retention` lowers it."""
    state_sync: StateSyncSettings | None = None
    """How a validator rejoins if it is more than `store_blocks` behind. Default: it fetches a
    snapshot of the ledger and the agent registry."""
    peer_share_ppm: Annotated[int, share("1 %", "100 %")] | None = None
    """Share of a validator's consensus CPU time and uplink that one peer may use beyond a burst.
    Excess messages wait or are dropped. Default: 50 %."""
    fair_queueing: FairQueueing | None = None
    """Shares a validator's CPU time and links among its peers by stake. Default: first come, first
    served."""
    shut_out_ns: Annotated[int, duration("1 ms", "1 d")] | None = None
    """How long a validator bans a peer that has sent it a forged or malformed message. Each further
    offence doubles this, up to a day. Default: no peer is banned."""
    dissemination: Dissemination = Star()
    """How broadcasts reach all validators."""
    on_safety_violation: Literal["halt", "reconcile"] = "halt"
    """What an honest validator does when it sees two conflicting commits: `halt` stops it, and
    `reconcile` makes it settle on one of the branches."""
    fork_margin_ppm: Annotated[int, share()] | None = None
    """With `reconcile`, the share of the total weight by which the certificates of the better
    branch must outweigh those of the other. Until they do, each validator keeps its own branch.
    Default: the better branch always wins."""
    fork_choice: OwnRule | None = None
    """With `reconcile`, a subclass of `sim.ForkRule` that decides which branch is better. Default:
    the longest branch, with ties going to the heaviest."""

    @property
    def longest_timer_ns(self) -> int:
        """Return the upper limit of the view timer, stated or not."""
        if self.timer_max_ns is None:
            return LONGEST_TIMER * self.timer_base_ns
        return self.timer_max_ns

    def transactions_per_block(self, size_bytes: int) -> int:
        """Return how many transactions of one size a block may hold."""
        if self.max_block_size_bytes is None:
            return self.max_block_transactions
        return min(self.max_block_transactions, self.max_block_size_bytes // size_bytes)


@settings
class Weights:
    """Voting weight. The three shares add up to 100 %."""

    stake_ppm: Annotated[int, share()] = 400_000
    """Share of the weight that depends on stake."""
    reputation_ppm: Annotated[int, share()] = 400_000
    """Share of the weight that depends on reputation."""
    uptime_ppm: Annotated[int, share()] = 200_000
    """Share of the weight that depends on uptime."""
    cap_ppm: Annotated[int, share("0.01 %", "100 %")] = 150_000
    """Maximum weight of one validator. The effective cap is at least 1 / n."""
    combine: Literal["additive", "stake_multiplied", "raw_scores"] = "additive"
    """`additive` adds the three shares. `stake_multiplied` multiplies stake by reputation and
    uptime. `raw_scores` adds the stake share to reputation and uptime as scores from 0 to 1, so
    stake matters less as the membership grows."""
    min_uptime_ppm: Annotated[int, share()] | None = None
    """Uptime below which a validator has no weight and no vote. It then counts as present until its
    uptime recovers. If fewer than four could vote, weights are left unchanged. Default: no
    limit."""
    one_vote_each: Annotated[bool, Flag()] | None = None
    """Count quorums by node: all validators whose weight is above 0 get the same weight, in
    certificates and in leader selection. Under `ledger.max_join`, a newcomer reaches that weight in
    steps. Default: `false`."""
    rule: OwnRule | None = None
    """A subclass of `sim.WeightRule` that replaces the three shares, `combine` and `one_vote_each`.
    `cap` and `min_uptime` still apply. Default: the built-in formula."""


Thresholds: TypeAlias = tuple[Annotated[int, share()], ...]


@settings
class Stability:
    """A stability score, which averages the members' uptime and a latency score."""

    latency_ns: Annotated[int, duration("0 s", "1 h")] = 100_000_000
    """The mean latency that validators assume, since the chain records none. It scores 100 % below
    100 ms, 80 % below 500 ms, and otherwise 50 %."""
    below_ppm: Thresholds = (900_000, 700_000)
    """Score thresholds below which the quorum rises to level 1, level 2 and so on."""


@settings
class Quorum:
    """The adaptive quorum, which moves between `levels`. Each threshold is a list with one value
    for each level above 0: the first raises the quorum to level 1, and the second to level 2."""

    levels: tuple[Annotated[int, share("1 %", "100 %")], ...] | None = None
    """Share of the weight that a certificate needs at each level, ascending from level 0. Default:
    `[67 %, 75 %, 82 %]`."""
    rule: OwnRule | None = None
    """A subclass of `sim.QuorumRule` that chooses the level, in place of the thresholds, the
    cooldown and the liveness guard. Default: the built-in policy."""
    adaptive: Annotated[bool, Flag()] | None = None
    """With `false`, the quorum stays at `initial_level`, and the thresholds or the `rule` have no
    effect. Default: `true`, as the design specifies."""
    initial_level: Annotated[int, Count(0, MOST_LEVELS - 1)] = 0
    """Quorum level in the first epoch, as an index into `levels`."""
    window_epochs: Annotated[int, Count(1, 1_000)] = 2
    """Number of past epochs over which the thresholds are evaluated."""
    cooldown_epochs: Annotated[int, Count(1, 1_000)] = 2
    """Minimum number of epochs between a level change and a step down."""
    byzantine_ppm: Thresholds = (10_000, 50_000)
    """Thresholds for levels 1 and 2 on the share of weight proven Byzantine, summed over the
    window."""
    timeouts_per_block_ppm: tuple[Annotated[int, decimal("0", "1000")], ...] = (200_000, 500_000)
    """Thresholds for levels 1 and 2 on the number of timeouts per committed block in the window."""
    missed_ppm: Thresholds = (100_000, 200_000)
    """Thresholds for levels 1 and 2 on the share of weight that did not vote, averaged over the
    window."""
    liveness_guard: Annotated[bool, Flag()] = False
    """Raise the level only if the weight that is neither proven Byzantine nor missing can still
    reach the higher quorum."""
    guard_margin_ppm: Annotated[int, share()] = 20_000
    """Share of the weight that the liveness guard requires as headroom above the higher quorum."""
    window_ns: Period | None = None
    """The window as a time, converted by `ledger.block_time`. Default: `window_epochs`."""
    cooldown_ns: Period | None = None
    """The cooldown as a time, converted by `ledger.block_time`. Default: `cooldown_epochs`."""
    distinct_offenders: Annotated[bool, Flag()] | None = None
    """Apply the `byzantine` thresholds to a head count instead of weight: the validators convicted
    of an offence within the window, each counted once, as a share of all members and such
    offenders. Default: `false`."""
    stability: Stability | None = None
    """Use a stability score instead of `timeouts_per_block` and `missed`. `{}` selects the
    defaults. Default: no score."""
    direct_fall: Annotated[bool, Flag()] | None = None
    """After the cooldown, drop straight to the target level instead of one level at a time.
    Default: `false`."""

    @property
    def levels_ppm(self) -> tuple[int, ...]:
        """Return the quorum share of each level, stated or not."""
        return self.levels or LEVELS_PPM

    @property
    def top_level(self) -> int:
        """Return the number of the highest level."""
        return len(self.levels_ppm) - 1

    @property
    def may_change(self) -> bool:
        """Return whether the level can differ from `initial_level`."""
        return self.adaptive is not False and self.top_level > 0

    def fault_model(self, level: int | None = None) -> FaultModel:
        """Return the main protocol's fault model at one level, or over all that it may adopt."""
        lowest = highest = self.initial_level if level is None else level
        if level is None and self.may_change:
            # The guard raises the quorum only as far as the validators that are up can reach it.
            lowest, highest = 0, highest if self.liveness_guard else self.top_level
        return FaultModel(levels_ppm=(self.levels_ppm[lowest], self.levels_ppm[highest]))


@settings
class Slash:
    """Share of an offender's stake that is slashed for each offence."""

    double_vote_ppm: Annotated[int, share()] = 50_000
    """Share slashed for two votes in one view. The default is the Cosmos SDK's
    `slash_fraction_double_sign`."""
    double_proposal_ppm: Annotated[int, share()] = 50_000
    """Share slashed for proposing two blocks in one view."""
    stale_timeout_ppm: Annotated[int, share()] = 50_000
    """Share slashed for a timeout that hides a certificate on which its signer had voted."""
    tc_rule_ppm: Annotated[int, share()] = 50_000
    """Share slashed for a vote that breaks the timeout certificate rule."""
    downtime_ppm: Annotated[int, share()] = 10_000
    """Share slashed for signing less than `min_signed` of an epoch's blocks. The default is the
    Cosmos SDK's `slash_fraction_downtime`."""


@settings
class Penalties:
    """Reputation penalty for each offence."""

    double_vote_ppm: Annotated[int, share()] = 0
    """Penalty for two votes in one view."""
    double_proposal_ppm: Annotated[int, share()] = 0
    """Penalty for proposing two blocks in one view."""
    stale_timeout_ppm: Annotated[int, share()] = 0
    """Penalty for a timeout that hides a certificate on which its signer had voted."""
    tc_rule_ppm: Annotated[int, share()] = 0
    """Penalty for a vote that breaks the timeout certificate rule."""
    downtime_ppm: Annotated[int, share()] = 0
    """Penalty for signing less than `ledger.min_signed` of an epoch's blocks."""


@settings
class Reputation:
    """How reputation changes at the end of each epoch."""

    prior_ppm: Annotated[int, share()] = 500_000
    """Score toward which an inactive validator's reputation decays."""
    half_life_epochs: Annotated[int, Count(1, 100_000)] = 8
    """Half-life of the decay towards `prior`, in epochs."""
    floor_ppm: Annotated[int, share()] = 10_000
    """Lowest reputation that a validator can have."""
    ceiling_ppm: Annotated[int, share()] = 1_000_000
    """Highest reputation that a validator can have."""
    attendance_gain_ppm: Annotated[int, share()] = 20_000
    """Reputation gained for voting on every block of an epoch, prorated for partial attendance. The
    default is an assumption."""
    absence_loss_ppm: Annotated[int, share()] = 40_000
    """Reputation lost for missing every vote of an epoch, prorated for partial absence. The default
    is an assumption."""
    proposal_gain_ppm: Annotated[int, share()] = 1_000
    """Reputation gained for each committed proposal. The default is an assumption."""
    offence_loss_ppm: Annotated[int, share()] = 500_000
    """Fraction of its reputation that a validator loses for each proven offence. The default is an
    assumption."""
    vote_gain_ppm: Annotated[int, share()] | None = None
    """Reputation gained for each vote that counts as attendance. Default: none."""
    penalties: Penalties | None = None
    """Fixed reputation penalties for offences, applied after `offence_loss`. Default: none."""
    half_life_ns: Period | None = None
    """The half-life as a time, converted by `ledger.block_time`. Default: `half_life_epochs`."""


@settings
class LedgerSettings:
    """Staking and reputation rules."""

    min_stake: Annotated[int, Count(1, 10**15)] = 100_000
    """Minimum stake of a member, in stake units."""
    max_stake: Annotated[int, Count(1, 10**15)] | None = None
    """Maximum stake of a validator. An operation that would exceed it has no effect. Default: no
    limit."""
    block_time_ns: Annotated[int, duration("1 ms", "1 h")] | None = None
    """Nominal block time, used to convert `unbonding`, `reputation.half_life`, `quorum.window` and
    `quorum.cooldown`. The chain has no clock, so these periods are rounded up to whole epochs, and
    last longer if blocks are slower. Default: none, in which case these keys cannot be set."""
    max_seats: Annotated[int, Count(4, MAX_VALIDATORS)] | None = None
    """Maximum number of members. In each epoch the largest stakes get the seats, and incumbents win
    ties. Default: no limit, following our reading of the status document."""
    max_join_ppm: Annotated[int, share("0.01 %", "100 %")] | None = None
    """Maximum total share of voting weight that new and existing validators may gain in one epoch.
    A larger change is spread over several epochs. Default: no limit, following our reading of the
    status document."""
    unbonding_epochs: Epochs = 4
    """Number of epochs until unbonded stake is released. Until then it can be slashed."""
    unbonding_ns: Period | None = None
    """The unbonding period as a time, converted by `block_time` and counted from the start of the
    epoch in which unbonding was requested. Default: `unbonding_epochs`."""
    jail_epochs: Annotated[int, Count(0, 100_000)] = 2
    """Number of epochs before a jailed validator may return. With 0, only `tombstone` jails."""
    slash: Slash = Slash()
    """Share of the stake that is slashed for each offence."""
    correlation_multiplier: Annotated[int, Count(0, 100)] = 3
    """Makes correlated offences cost more. Each offender is also slashed by this factor times the
    share of all stake convicted within `correlation_epochs`. The default is Ethereum's."""
    correlation_epochs: Epochs = 4
    """Number of epochs within which offences count as simultaneous."""
    min_signed_ppm: Annotated[int, share()] = 0
    """Share of an epoch's blocks that a validator must sign to avoid a downtime offence (Cosmos
    SDK: 50 %). `0 %` turns the rule off."""
    downtime_epochs: Annotated[int, Count(1, 10_000)] | None = None
    """Number of consecutive epochs below `min_signed` after which a validator is penalised. In a
    single short epoch, faulty leaders can deny an honest validator most of its attendance credit.
    Default: 1."""
    max_downtime_loss_ppm: Annotated[int, share()] | None = None
    """Maximum share of stake that downtime may remove from voting, through jailing and cumulative
    slashing. Beyond it, absent members are not penalised. Otherwise, faulty leaders can gain weight
    by making honest members look absent. Default: no limit."""
    tombstone: tuple[Offence, ...] = ("double_vote", "double_proposal")
    """Offences after which a validator is jailed permanently (Cosmos SDK v0.53: double signing)."""
    uptime_gain_ppm: Annotated[int, share("0.01 %", "100 %")] = 250_000
    """Weight of the latest epoch in the moving average of uptime (assumption)."""
    reputation: Reputation = Reputation()
    """How reputation changes."""


@settings
class OperationSettings:
    """Operation on a validator's stake or membership, submitted by its operator."""

    kind: Literal["register", "top_up", "unbond", "unjail"]
    """`register` makes a candidate a member, `top_up` adds stake, `unbond` withdraws stake, and
    `unjail` asks to return from jail. An operation waits in the mempool while it is invalid, such
    as an `unbond` that would leave some stake, but less than `ledger.min_stake`."""
    validator: ValidatorIndex
    """Validator id. The `validators.candidates`, which may join later, are numbered after the
    genesis validators."""
    amount: Annotated[int, Count(0, 10**15)] = 0
    """Amount of stake, in stake units. It is required for every operation except `unjail`."""
    at_ns: Instant
    """Time at which the operation is submitted."""


@settings
class Crypto:
    """How ML-DSA-87 signatures are simulated, and what they cost."""

    signatures: Literal["modelled", "real"] = "modelled"
    """`modelled` simulates sizes and costs only. `real` signs and verifies every message."""
    suite: Literal["pqcrypto", "pycryptodome"] = "pycryptodome"
    """Signing library for real signatures. It also selects the suite in a cost file that covers
    several."""
    costs: Annotated[str, Text(200, what="a cost table or a path to one")] = "pycryptodome"
    """The simulated CPU time of signing, verifying and hashing: the name of a built-in cost table,
    or the path of a file written by `creto-sim calibrate`, relative to the scenario file. The
    default is the faster of the two suites checked against test vectors, which signs in 0.48 ms and
    verifies in 0.16 ms on one Zen 5 core. `pqcrypto`, an unoptimised reference, takes 13.3 ms and
    0.26 ms."""
