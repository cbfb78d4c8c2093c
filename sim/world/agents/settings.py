"""The `agents` section of a scenario: the population, its workload and the gateways' stages."""

from __future__ import annotations

from dataclasses import field
from typing import Annotated, Literal, TypeAlias

from sim.inputs.load import LoadTable
from sim.settings.fields import (
    ByKind,
    Count,
    Flag,
    Placed,
    Placement,
    decimal,
    duration,
    probability,
    rate,
    settings,
    share,
    size,
)
from sim.settings.selection import REGION_NAME, Selection
from sim.world.agents.directory_settings import DEFAULT_DIRECTORY, Directory
from sim.world.crypto.batch_certificates import BatchCertificates

AgentRate: TypeAlias = Annotated[int, rate("0 /s", "1000 /s")]
PayloadSize: TypeAlias = Annotated[int, size("1 B", "1 MiB")]
PayloadSpread: TypeAlias = Annotated[int, size("0 B", "1 MiB")]


@settings
class AlwaysOn:
    """All agents are online for the whole run."""

    kind: Literal["always_on"] = "always_on"


@settings
class WeibullSessions:
    """Agents alternate between online and offline periods whose lengths are Weibull-distributed.

    The run starts in steady state, with each agent partway through a period. The defaults are from
    the later crawls of the Kad network in Steiner et al. 2007 (Eurecom RR-07-205).
    """

    kind: Literal["weibull"]
    on_shape_micro: Annotated[int, decimal("0.2", "10")] = 615_110
    """Weibull shape parameter of the length of an online session."""
    on_scale_ns: Annotated[int, duration("1 s", "365 d")] = 10_172_310_000_000
    """Weibull scale parameter of the length of an online session."""
    off_shape_micro: Annotated[int, decimal("0.2", "10")] = 476_480
    """Weibull shape parameter of the offline time between two sessions."""
    off_scale_ns: Annotated[int, duration("1 s", "365 d")] = 24_820_590_000_000
    """Weibull scale parameter of the offline time between two sessions."""
    renew_within_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """An agent that comes back online renews its lease at a random time within this period. With `0
    s` it does not renew on return."""
    renew_size_bytes: PayloadSize = 4_691
    """Size of the renewal that a returning agent sends. The default is an ML-DSA-87 signature
    (4,627 B) plus a 64 B entry."""


Sessions: TypeAlias = Annotated[AlwaysOn | WeibullSessions, ByKind()]


@settings
class Uniform:
    """All agents are equally likely destinations, except for the share of messages that `locality`
    keeps local."""

    kind: Literal["uniform"] = "uniform"
    locality_ppm: Annotated[int, share()] = 0
    """Share of the messages whose destination is sampled from the sender's own region."""


@settings
class Zipf:
    """The agent of popularity rank r is chosen with a probability proportional to 1/r**exponent."""

    kind: Literal["zipf"]
    exponent_micro: Annotated[int, decimal("0", "4")] = 1_000_000
    """Exponent of the Zipf distribution. 0 is uniform; the popularity of words and web pages is
    near 1."""
    locality_ppm: Annotated[int, share()] = 0
    """Share of the messages whose destination is sampled uniformly from the sender's own region."""


@settings
class Community:
    """Agents form communities of equal size across regions."""

    kind: Literal["community"]
    members: Annotated[int, Count(2, 1_000_000)] = 100
    """Number of agents per community."""
    locality_ppm: Annotated[int, share()] = 0
    """Share of the messages whose destination is sampled uniformly from the sender's own region."""
    inside_ppm: Annotated[int, share()] = 800_000
    """Share of the remaining messages whose destination is sampled from the sender's community."""
    exponent_micro: Annotated[int, decimal("0", "4")] = 0
    """Zipf exponent for the destinations of all other messages. 0 is uniform."""


Destinations: TypeAlias = Annotated[Uniform | Zipf | Community, ByKind()]


@settings
class Poisson:
    """Poisson arrivals at a constant rate."""

    kind: Literal["poisson"]
    rate_nhz: AgentRate
    """Mean arrival rate per online agent."""


@settings
class Bursts:
    """All agents switch in unison between a baseline rate and a burst rate.

    This is a Markov-modulated Poisson process with two states.
    """

    kind: Literal["bursts"]
    rate_nhz: AgentRate
    """Mean arrival rate per online agent between bursts."""
    burst_rate_nhz: AgentRate
    """Mean arrival rate per online agent during a burst."""
    calm_ns: Annotated[int, duration("100 ms", "1 d")]
    """Mean length of the period between bursts. Lengths are exponentially distributed."""
    burst_ns: Annotated[int, duration("100 ms", "1 d")]
    """Mean length of a burst. Lengths are exponentially distributed."""


@settings
class Diurnal:
    """Poisson arrivals at the rate: rate x (1 + amplitude x cos(2 pi (t - peak) / period))."""

    kind: Literal["diurnal"]
    rate_nhz: AgentRate
    """Arrival rate per online agent, averaged over one period."""
    amplitude_ppm: Annotated[int, share()] = 500_000
    """Largest deviation of the rate from its mean, as a share of the mean."""
    period_ns: Annotated[int, duration("1 s", "7 d")] = 86_400_000_000_000
    """Length of one cycle."""
    peak_ns: Annotated[int, duration("0 s", "7 d")] = 0
    """Time of the highest rate, counted from the start of the run."""
    clock: Literal["local"] | None = None
    """With `local`, `peak` is the solar time in the sender's region and the run starts at midnight
    UTC, so the peak comes 1/24 of the period later for every 15 degrees west. If omitted, all
    regions peak at the same time."""


@settings
class ClosedLoop:
    """Each agent waits until its transaction is committed or dropped, thinks, and sends the
    next."""

    kind: Literal["closed_loop"]
    think_ns: Annotated[int, duration("100 ms", "1 d")]
    """Mean think time between two transactions. Think times are exponentially distributed."""
    share_ppm: Annotated[int, share("0.0001 %", "100 %")] = 1_000_000
    """Share of the agents that submit transactions. The others submit none."""


Arrivals: TypeAlias = Annotated[Poisson | Bursts | Diurnal | LoadTable, ByKind()]


@settings
class Messages:
    """Direct messages from agent to agent."""

    arrivals: Arrivals
    """The arrival process of messages."""
    size_bytes: PayloadSize = 512
    """Minimum size of a message before compression."""
    size_spread_bytes: PayloadSpread = 0
    """Message sizes are uniform between `size` and `size` plus this value."""
    signature_bytes: PayloadSpread = 0
    """The part of a message's size that is a signature and cannot be compressed. An ML-DSA-87
    signature has 4,627 B. The sender's gateway verifies it; see `ingress.service`."""
    destinations: Destinations = Uniform()
    """How the receiver of each message is chosen."""


@settings
class Transactions:
    """Signed transactions, batched by gateways and committed by consensus."""

    arrivals: Annotated[Poisson | Bursts | Diurnal | LoadTable | ClosedLoop, ByKind()]
    """The arrival process of transactions."""
    size_bytes: Annotated[int, size("4627 B", "1 MiB")] = 5_120
    """Minimum size of a transaction, including its 4,627-byte ML-DSA-87 signature."""
    size_spread_bytes: PayloadSpread = 0
    """Transaction sizes are uniform between `size` and `size` plus this value."""


@settings
class IdLookups:
    """Lookups of an agent's location by its id, in addition to the lookups that messages cause."""

    arrivals: Arrivals
    """The arrival process of lookups by id."""
    size_bytes: PayloadSize = 64
    """Size of a lookup request."""
    destinations: Destinations = Uniform()
    """How the agent that is looked up is chosen."""


@settings
class CapabilityLookups:
    """Lookups of an agent that has a given capability."""

    arrivals: Arrivals
    """The arrival process of lookups by capability."""
    size_bytes: PayloadSize = 64
    """Size of a lookup request."""


@settings
class Lookups:
    """Lookups that agents send to the directory."""

    by_id: IdLookups | None = None
    """Lookups of an agent's location by its id; none if omitted."""
    by_capability: CapabilityLookups | None = None
    """Lookups of an agent that has a given capability; none if omitted."""


@settings
class Registrations:
    """Agents register with the directory.

    If `directory.registered` is below 100 %, only agents that start unregistered send
    registrations. At 100 %, any agent may register again. Arrivals do not depend on the state of
    the directory, so an agent that starts registered and lets its lease expire can return only at
    100 %, when an arrival happens to select it. Below 100 % it stays unregistered, because its
    renewals are refused as `not_registered`.
    """

    arrivals: Arrivals
    """The arrival process of registrations."""
    size_bytes: PayloadSize = 7_552
    """Size of a registration. The default is an ML-DSA-87 public key (2,592 B), a signature (4,627
    B) and a 333 B entry."""


@settings
class Renewals:
    """Agents renew their lease in the directory."""

    arrivals: Arrivals
    """The arrival process of lease renewals."""
    size_bytes: PayloadSize = 4_691
    """Size of a renewal. The default is an ML-DSA-87 signature (4,627 B) plus a 64 B entry."""


@settings
class Workload:
    """The traffic that agents generate. A kind of traffic that is omitted does not occur."""

    messages: Messages | None = None
    """Direct messages from agent to agent; none if omitted."""
    transactions: Transactions | None = None
    """Signed transactions that the validators commit; none if omitted."""
    lookups: Lookups = Lookups()
    """Directory lookups that agents make, by id or by capability."""
    registrations: Registrations | None = None
    """Registrations of agents with the directory; none if omitted."""
    renewals: Renewals | None = None
    """Renewals of agents' leases in the directory; none if omitted."""


@settings
class AccessClass:
    """One class of access link (last mile) between agents and their gateways."""

    share_ppm: Annotated[int, share("0.0001 %", "100 %")] = 1_000_000
    """Share of the agents that have this class of access link."""
    delay_ns: Annotated[int, duration("0 s", "10 s")] = 10_000_000
    """Median one-way delay of the access link."""
    spread_ns: Annotated[int, duration("0 s", "10 s")] = 20_000_000
    """Difference between the 99th percentile and the median of the delay."""
    loss_ppb: Annotated[int, probability("0 %", "50 %")] = 0
    """Probability that a message is lost on the access link, in each direction."""


@settings
class AgentQuota:
    """Each agent's token bucket at a gateway. A request's cost depends on its size and kind."""

    rate_nhz: Annotated[int, rate("0.1 /s", "1000000 /s")] = 5_000_000_000
    """Refill rate of each agent's bucket at each gateway."""
    burst: Annotated[int, Count(1, 1_000_000)] = 30
    """Bucket capacity, in tokens."""
    token_size_bytes: Annotated[int, size("256 B", "1 MiB")] = 8_192
    """Bytes per token. A request's cost is rounded up to whole tokens."""
    transaction_factor: Annotated[int, Count(1, 1_000)] = 10
    """Cost multiplier for transactions, which every validator must receive and verify."""
    spare: Annotated[int, Count(1, 1_000_000)] = 20
    """Size of the gateway's spare bucket, as a multiple of an agent's `rate` and `burst`. It covers
    requests whose senders lack tokens. A request that costs more than it holds is rejected."""

    @property
    def step_ns(self) -> int:
        """The time in which an agent gets one token."""
        return 10**18 // self.rate_nhz


@settings
class TransactionBudget:
    """A gateway admits only as many transactions as its link can forward to all validators. Each
    agent has an equal share of that budget. A busy gateway first rejects the agents that have used
    the most of their share."""

    link_share_ppm: Annotated[int, share("1 %", "100 %")] = 600_000
    """Share of the gateway's batch bandwidth that its transactions may use, assuming that it sends
    a copy directly to every validator."""
    burst_ns: Annotated[int, duration("10 ms", "1 min")] = 4_000_000_000
    """How much unused budget a gateway can accumulate, expressed as a duration."""
    spare_ppm: Annotated[int, share()] = 125_000
    """Fraction of the gateway's accumulated budget that agents may use beyond their own shares. It
    rises towards the whole budget in proportion to how much of an agent's share is unused."""
    saved_bytes: Annotated[int, size("1 B", "1 MiB")] = 16_384
    """How much unused budget an agent can accumulate at one gateway."""
    least_size_bytes: Annotated[int, size("1 B", "1 MiB")] = 4_096
    """Minimum size charged per transaction, since every validator must verify its signature."""


QUOTA_BUCKETS = 65_521
"""The most buckets of a gateway. Agents whose numbers are equal modulo this prime share one."""


@settings
class Admission:
    """The token bucket with which each gateway limits incoming requests."""

    rate_nhz: Annotated[int, rate("1 /s", "1000000 /s")] = 20_000_000_000_000
    """Sustained rate of requests that one gateway admits. The excess is refused as
    `rate_limited`."""
    burst: Annotated[int, Count(1, 10_000_000)] = 20_000
    """Number of requests that one gateway admits at once after an idle period."""
    per_agent: AgentQuota | None = None
    """A per-agent quota on bytes and work, applied first. Default: none, so a few agents can
    monopolise a gateway."""
    transactions: TransactionBudget | None = None
    """A transaction budget shared by all of a gateway's agents, applied second. Default: none, so
    enough agents can saturate the batch bandwidth."""

    @property
    def limits_agents(self) -> bool:
        """Whether a gateway keeps accounts of single agents."""
        return self.per_agent is not None or self.transactions is not None


@settings
class Station:
    """A first-come, first-served queue with several servers, at each gateway."""

    servers: Annotated[int, Count(1, 1_024)]
    """Number of requests that one gateway serves in parallel at this stage. Concurrency is also
    capped by the machine's core count."""
    service_ns: Annotated[int, duration("1 ns", "10 s")]
    """Fixed service time of one request."""
    service_per_kib_ns: Annotated[int, duration("0 s", "1 s")] = 0
    """Additional service time per KiB of a message or response."""
    queue: Annotated[int, Count(1, 10_000_000)] = 50_000
    """Number of requests that may wait. Any more are refused as `egress_full`."""


EXECUTE_NS = 100_000
"""The time to execute a simple transfer on one core, with the state in memory.

Gelashvili et al., "Block-STM" (PPoPP 2023), report 170,000 Aptos transfers per second as 17 times
the sequential rate. Their figures for Diem give 180 us.
"""
INGRESS_NS = 20_000
"""The time for a gateway to process a request, apart from its signature. It is an assumption."""


@settings
class Ingress:
    """The first-come, first-served queue in which each gateway processes its agents' requests."""

    servers: Annotated[int, Count(1, 1_024)] = 4
    """Number of requests that one gateway processes in parallel. Concurrency is also capped by the
    machine's core count."""
    service_ns: Annotated[int, duration("1 ns", "10 s")] | None = None
    """Fixed service time of one request, including any signature check. Default: 20 us, plus one
    verification from `crypto.costs` for a registration, a renewal or a message with a `signature`.
    A transaction is verified with its batch instead."""
    service_per_kib_ns: Annotated[int, duration("0 s", "1 s")] = 0
    """Additional service time per KiB of a request."""
    queue: Annotated[int, Count(1, 10_000_000)] = 50_000
    """Number of requests that may wait. Any more are refused as `ingress_full`."""

    def station(self) -> Station:
        """Return the station as it serves unsigned requests."""
        return Station(
            servers=self.servers,
            service_ns=self.service_ns or INGRESS_NS,
            service_per_kib_ns=self.service_per_kib_ns,
            queue=self.queue,
        )


@settings
class ExecutionSettings:
    """How each validator executes the agents' committed transactions."""

    servers: Annotated[int, Count(1, 1_024)] = 1
    """Number of workers that execute a block's transactions in parallel, without conflicts.
    Concurrency is also capped by the machine's core count."""
    service_ns: Annotated[int, duration("0 s", "10 s")] = EXECUTE_NS
    """Time to execute one transaction on one core. Its latency ends when more than two thirds of
    the validators have executed it. The default is for a simple Aptos transfer, from the sequential
    baseline of Block-STM (Gelashvili et al., 2023)."""


@settings
class Batch:
    """The limits of a batch. A gateway closes and sends the batch when it reaches any of them."""

    count: Annotated[int, Count(1, 1_000_000)] = 1_000
    """Number of messages or transactions at which a batch closes."""
    size_bytes: Annotated[int, size("1 KiB", "64 MiB")] = 65_536
    """Size on the wire, after compression, at which a batch closes."""
    age_ns: Annotated[int, duration("1 ms", "10 s")] = 20_000_000
    """Time after its first message or transaction at which a batch closes."""


@settings
class TransactionRelays:
    """A gateway sends each transaction batch to one relay per other region, which forwards it.

    The relay is chosen at random for each batch. The gateway sends directly within its own region.
    """

    per: Literal["region", "zone"] | None = None
    """With `zone`, the gateway and each region's relay send only one copy to each other zone of
    their region, where another relay forwards it. This reduces cross-zone traffic. If omitted, only
    regions have relays."""
    timeout_ns: Annotated[int, duration("1 ms", "1 min")] = 200_000_000
    """How long a gateway waits for a validator to acknowledge a relayed batch, beyond the round
    trip and the relay's time to send it. At the next time step, it tries another relay for those
    that have not. The default is an assumption."""
    attempts: Annotated[int, Count(1, 100)] = 3
    """Number of relays that a gateway tries per batch and region. If all of them fail, it
    sends the batch directly to each validator that still lacks it."""
    avoid_for_ns: Annotated[int, duration("0 s", "1 d")] = 600_000_000_000
    """How long a gateway avoids a relay that has failed most of its receivers, if it has
    alternatives. The default is an assumption."""


@settings
class Direct:
    """Batches go directly to the receiver's gateway."""

    kind: Literal["direct"] = "direct"


@settings
class EntryGateway:
    """Messages for another region go to one entry gateway there, which forwards them in new
    batches.

    Each sending gateway has its own randomly chosen entry gateway in each other region.
    """

    kind: Literal["entry_gateway"]
    servers: Annotated[int, Count(1, 1_024)] = 4
    """Number of workers per gateway that are dedicated to unpacking and forwarding."""
    service_ns: Annotated[int, duration("1 ns", "10 s")] = 5_000
    """Fixed service time of one forwarded message. The default is an assumption: a quarter of the
    ingress time, because the sender and the rate limit are not checked again."""
    service_per_kib_ns: Annotated[int, duration("0 s", "1 s")] = 0
    """Additional service time per KiB of a forwarded message."""
    queue: Annotated[int, Count(1, 10_000_000)] = 50_000
    """Number of messages that may wait for a worker. Any more are refused as `relay_full`."""
    link_share_ppm: Annotated[int, share("1 %", "90 %")] = 250_000
    """Share of each link's message bandwidth that is reserved for forwarded messages."""


NextHop: TypeAlias = Annotated[Direct | EntryGateway, ByKind()]


@settings
class Compression:
    """Size after compression as a share of the original size. Signatures are not compressed."""

    messages_ppm: Annotated[int, share("1 %", "100 %")] = 1_000_000
    """Compressed size of a direct message as a share of its original size, excluding signatures."""
    transactions_ppm: Annotated[int, share("1 %", "100 %")] = 1_000_000
    """Compressed size of a transaction as a share of its original size, excluding signatures."""


@settings
class RetryBudget:
    """Each agent's token bucket for retries, similar to Tower's retry budget.

    Each retry costs one token, and an agent with less than one cannot retry. Unlike in Tower,
    tokens neither expire nor accrue over time. The defaults are assumptions.
    """

    ratio_ppm: Annotated[int, share()] = 200_000
    """Fraction of a token earned by each new request, and thus the long-run limit on retries per
    request."""
    burst: Annotated[int, Count(1, 1_000)] = 3
    """Bucket capacity in tokens. The bucket starts full."""


@settings
class Retries:
    """How an agent retries a request that gets no response, whether it was lost or is just slow."""

    timeout_ns: Annotated[int, duration("100 ms", "10 min")] = 2_000_000_000
    """Time from sending to the first retry. Retries alternate between the agent's secondary gateway
    and its home gateway. Earlier attempts that are still in flight are not cancelled."""
    backoff_micro: Annotated[int, decimal("1", "10")] = 2_000_000
    """Factor by which the wait grows with each further retry."""
    max_ns: Annotated[int, duration("100 ms", "1 h")] = 60_000_000_000
    """Maximum wait before a retry, not counting jitter."""
    jitter_ns: Annotated[int, duration("0 s", "10 min")] = 800_000_000
    """Maximum uniform random jitter added to each wait, which prevents synchronised retries after a
    shared failure. gRPC varies each wait by 20 % in either direction."""
    limit: Annotated[int, Count(0, 16)] = 3
    """Number of retries. When all attempts have failed, the request is dropped with the reason of
    the last failure."""
    budget: RetryBudget | None = RetryBudget()
    """A limit on each agent's retries as a share of its requests. With `null`, only `limit`
    applies, and retries can sustain an overload after its cause has ended."""
    deadline_propagation: Annotated[bool, Flag()] | None = None
    """Whether each attempt carries its own deadline, whereas in gRPC one deadline spans all
    attempts. Gateways then drop timed-out attempts from the `ingress` and `egress` queues instead
    of serving them. Default: false."""
    commit_timeout_ns: Annotated[int, duration("100 ms", "1 h")] | None = None
    """How long an agent waits for the commit of a transaction that its gateway has acknowledged,
    before it resubmits the transaction. If omitted, it waits indefinitely."""


@settings
class Failover:
    """Failover from a home gateway that is down, partitioned or lying, or from two slow gateways.

    The agent registers at a healthy gateway, retrying with exponential backoff until a registration
    succeeds or its own gateways serve it again. All defaults are assumptions.
    """

    detection_ns: Annotated[int, duration("100 ms", "1 h")] = 3_000_000_000
    """Time for an agent to detect that its gateways are not serving it, such as three missed
    heartbeats."""
    jitter_ns: Annotated[int, duration("0 s", "1 h")] = 2_000_000_000
    """Maximum uniform random jitter added to the detection time and to each wait, to spread out the
    registration storm."""
    timeout_ns: Annotated[int, duration("100 ms", "10 min")] = 1_000_000_000
    """Time from the first registration to the second, if the agent still has no gateway."""
    backoff_micro: Annotated[int, decimal("1", "10")] = 2_000_000
    """Factor by which the wait grows with each further registration."""
    max_ns: Annotated[int, duration("100 ms", "1 h")] = 30_000_000_000
    """Maximum wait between two registrations, not counting jitter."""
    order: Literal["nearest", "random"] = "nearest"
    """Where an agent registers. `nearest`: at a random gateway of its own region, then of each
    other region by distance, and then from the start again. `random`: at any gateway, which spreads
    the load over all regions but lengthens the access links."""
    regions: tuple[Annotated[str, REGION_NAME], ...] | None = None
    """The regions to which agents may move, besides the one that serves them at the start. If
    omitted, they may move to every region that has a gateway."""
    failback_ns: Annotated[int, duration("100 ms", "1 d")] | None = None
    """How long an agent's original home gateway must be healthy again before the agent fails back
    after a failover or `directory.re_home`. `detection` and `jitter` are added. If omitted, agents
    stay where they are."""


@settings
class Store:
    """The offline store, in which gateways keep messages for agents that are offline."""

    messages_per_agent: Annotated[int, Count(0, 1_000_000)] = 100
    """Number of messages stored per agent. Any more are dropped as `store_full`."""
    ttl_ns: Annotated[int, duration("0 s", "365 d")] = 300_000_000_000
    """How long a message is stored before it is dropped as `expired`. With `0 s` messages never
    expire, and memory grows until all stores are full. The default is an assumption."""
    release_delay_ns: Annotated[int, duration("100 ms", "10 min")] = 100_000_000
    """Time between an agent's return and the release of its stored messages. If their gateway is
    down, the delay starts when it restarts."""


def _light_workload() -> Workload:
    return Workload(
        messages=Messages(arrivals=Poisson(kind="poisson", rate_nhz=10**9 // 10)),
        transactions=Transactions(arrivals=Poisson(kind="poisson", rate_nhz=10**9 // 100)),
    )


@settings
class Agents:
    """The population, its workload and the stages between sender and receiver."""

    count: Annotated[int, Count(2, 100_000_000)]
    """Number of agents."""
    placement: Annotated[Placement, Placed(share("0 %", "100 %"))]
    """Where the agents are: a share for each region, or a list of regions to spread them evenly
    over. Default: evenly over the validators' regions."""
    gateways: Selection | None = None
    """The validators that serve agents; all genesis validators if omitted. A region without a
    gateway is served by the nearest region that has one, and the delay between the two regions is
    added to its access links."""
    edge_gateways: Annotated[Placement, Placed(Count(1, 1_000), even=False)] | None = None
    """Number of non-validator edge machines in front of each validator, by region. They hold its
    agents' connections and run its `ingress` and `egress` servers. If omitted, each validator does
    that itself."""
    capabilities: Annotated[int, Count(1, 65_536)] = 64
    """Number of distinct capabilities. Each agent has one of them."""
    sessions: Sessions = AlwaysOn()
    """When agents are online: always, or in sessions of random length."""
    workload: Workload = field(default_factory=_light_workload)
    """The traffic that agents generate. A stated workload replaces the whole default, which is an
    assumption: 0.1 messages and 0.01 transactions per agent per second, as Poisson arrivals."""
    access: tuple[AccessClass, ...] = (AccessClass(),)
    """The classes of access link between agents and gateways. Their shares must add up to 100 %."""
    admission: Admission = Admission()
    """The rate limit that each gateway applies to incoming requests."""
    ingress: Ingress = Ingress()
    """The queue and servers with which each gateway processes requests from agents."""
    egress: Station = Station(servers=4, service_ns=10_000)
    """The queue and servers with which each gateway processes messages to its agents."""
    directory: Directory = DEFAULT_DIRECTORY
    """The directory that maps agents to gateways: routing, replication, caching and leases."""
    batch: Batch = Batch()
    """When a gateway closes a batch of messages for another gateway."""
    next_hop: NextHop = Direct()
    """Whether message batches go directly to the receiver's gateway or through an entry gateway of
    its region."""
    transaction_batch: Batch = Batch(count=2_000, size_bytes=1_048_576, age_ns=250_000_000)
    """When a gateway closes a batch of transactions and sends it to all validators."""
    transaction_fanout: Annotated[int, Count(2, 1_000)] | None = None
    """Number of children per validator in the relay tree for transaction batches. If omitted, the
    gateway sends each batch to every validator itself."""
    transaction_relays: TransactionRelays | None = None
    """Sends each transaction batch only once to each other region, where a relay forwards it. `{}`
    selects the defaults. If omitted, dissemination ignores regions."""
    batch_certificates: BatchCertificates | None = None
    """Leaders propose only batches that are certified as available, and voters never wait for a
    batch. `{}` selects the defaults. If omitted, a leader proposes every batch that it holds."""
    pull_after_ns: Annotated[int, duration("1 ms", "1 h")] | None = None
    """How long a voter waits for batches of a proposal that are still in transit, before it pulls
    them from other validators. If omitted, it pulls only batches whose copies were lost. With
    `batch_certificates` only committed batches are pulled, after this time if set, or else at
    once."""
    execution: ExecutionSettings = ExecutionSettings()
    """The time that validators take to execute committed transactions."""
    compression: Compression = Compression()
    """Compression of the batches that gateways send to each other."""
    retries: Retries = Retries()
    """How agents retry requests that get no response."""
    failover: Failover | None = Failover()
    """How agents fail over when their own gateways stop serving them. With `null`, such agents wait
    for their own gateways."""
    store: Store = Store()
    """How gateways store messages for agents that are offline."""

    @property
    def has_zone_relays(self) -> bool:
        """Whether transaction batches enter each zone only once."""
        return self.transaction_relays is not None and self.transaction_relays.per == "zone"

    def edges_in(self, region: str) -> int:
        """Return the number of edge gateways in front of each validator of a region."""
        edges = self.edge_gateways or Placement(())
        return dict(zip(edges.regions, edges.amounts or (), strict=True)).get(region, 0)
