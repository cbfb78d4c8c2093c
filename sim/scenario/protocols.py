"""Which protocol the validators run, its clients and monitors, and how long messages take.

Owns: the fields of each kind. Must not know: what a protocol does, which other sections it can do
without (`rules/protocol.py` does).
"""

from __future__ import annotations

from dataclasses import fields
from typing import Annotated, Any, Literal, TypeAlias

from sim.protocol.rules import Rules
from sim.settings.fields import ByKind, Count, Flag, duration, rate, settings, size
from sim.settings.own import ClassName, ClassSettings, load, settings_of


@settings
class Creto:
    """The main protocol: weighted two-phase BFT with an adaptive quorum, epochs and a ledger."""

    kind: Literal["creto"] = "creto"


CRETO = Creto()


@settings
class Pbft:
    """PBFT: each sends `prepare` and `commit` to all."""

    kind: Literal["pbft"]
    checkpoint_interval: Annotated[int, Count(1, 10_000)] = 16
    """Number of blocks between checkpoints. The primary stays within two such intervals of the last
    stable one (assumption: 16)."""


@settings
class HotStuff:
    """Chained HotStuff: one vote in each view, final after three certificates."""

    kind: Literal["hotstuff"]
    reign: Annotated[int, Count(1, 10**9)] = 1
    """Number of consecutive views with the same leader."""
    repeat_votes: Annotated[bool, Flag()] | None = None
    """Whether who gives a view up tells everybody the vote that its leader was to collect. Without
    that, as in the paper, a commit takes four leaders in a row who are up. Default: true."""
    leave_on_vote: Annotated[bool, Flag()] | None = None
    """Whether who has voted enters the next view at once. Otherwise it waits for a certificate, and
    a dead leader costs two timeouts. Default: true."""


@settings
class Tendermint:
    """Tendermint: each sends prevotes and precommits to all."""

    kind: Literal["tendermint"]
    commit_wait_ns: Annotated[int, duration("0 s", "1 h")] | None = None
    """Pause of every validator between a commit and the next height (CometBFT's `timeout_commit`).
    Default: none."""


@settings
class Streamlet:
    """Streamlet: epochs follow the clock and last `consensus.timer_base`."""

    kind: Literal["streamlet"]


@settings
class Simplex:
    """Simplex: each sends a vote and a finalize message to all."""

    kind: Literal["simplex"]


@settings
class OwnProtocol:
    """A protocol of your own: a subclass of `sim.protocol.rules.Rules`."""

    kind: ClassName
    """`file.py:Class`, counted from the scenario's folder, or `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class."""


Protocol: TypeAlias = Annotated[
    Creto | Pbft | HotStuff | Tendermint | Streamlet | Simplex | OwnProtocol, ByKind()
]


def rules_of(protocol: Protocol) -> tuple[type[Rules], dict[str, Any]]:
    """Return the class of any protocol but the main one, and its settings by attribute."""
    if isinstance(protocol, OwnProtocol):
        rules = load(protocol.kind)
        return rules, settings_of(rules, Rules, protocol.settings)[0]
    values = {item.name: getattr(protocol, item.name) for item in fields(protocol)[1:]}
    stated = {name: value for name, value in values.items() if value is not None}
    return load(f"sim.protocol.baselines.{protocol.kind}:{type(protocol).__name__}"), stated


@settings
class OwnMonitor:
    """An invariant of your own: a subclass of `sim.protocol.invariant.Invariant`."""

    kind: ClassName
    """`file.py:Class`, counted from the scenario's folder, or `package.module:Class`."""
    settings: ClassSettings | None = None
    """Values for the annotated attributes of the class."""


@settings
class Tcp:
    """A TCP connection from each validator to each other, with slow start, also after idleness."""

    initial_window: Annotated[int, Count(1, 10**6)] = 10
    """Segments of 1,460 bytes that a new or idle connection sends in its first round trip (Linux:
    10)."""
    nagle: Annotated[bool, Flag()] = True
    """Whether the end of a batch waits for the next batch or an acknowledgement, as it does without
    `TCP_NODELAY`."""


@settings
class ClientBatches:
    """Each validator sends its clients' transactions to all others in batches, on the agents' share
    of its uplink. Blocks name batches, and a validator votes once it has them."""

    size_bytes: Annotated[int, size("1 B", "1 GiB")]
    """Size at which a batch is closed."""
    age_ns: Annotated[int, duration("1 ms", "1 h")] | None = None
    """Time after which a batch is closed though it is not full. Default: only full ones are."""
    acknowledged: Annotated[bool, Flag()] = False
    """Whether a validator uses a batch of its own only once more than two thirds of the validators,
    or all that are up, have acknowledged it."""
    tcp: Tcp | None = None
    """What holds a batch back at its sender. Default: only the bandwidth."""


@settings
class Clients:
    """An even stream of transactions, without agents."""

    rate_nhz: Annotated[int, rate("0.001 /s", "10000000 /s")]
    """Transactions of all clients together."""
    size_bytes: Annotated[int, size("1 B", "1 MiB")] = 512
    """Size of one transaction."""
    batches: ClientBatches | None = None
    """How transactions travel ahead of the blocks. Default: every proposer knows them at once, and
    they travel inside the blocks."""


@settings
class Regional:
    """Delays that depend on the regions of both ends, with jitter."""

    kind: Literal["regional"] = "regional"


REGIONAL = Regional()


@settings
class Constant:
    """The same delay for every message, whatever the regions."""

    kind: Literal["constant"]
    delay_ns: Annotated[int, duration("1 us", "1 h")]
    """One-way delay."""


@settings
class Normal:
    """Independent, normally distributed delays, whatever the regions, as in models without
    geography."""

    kind: Literal["normal"]
    mean_ns: Annotated[int, duration("1 us", "1 h")]
    """Mean one-way delay."""
    deviation_ns: Annotated[int, duration("0 s", "1 h")]
    """Standard deviation. At most a fifth of the mean, so that no delay is negative."""


Delays: TypeAlias = Annotated[Regional | Constant | Normal, ByKind()]
