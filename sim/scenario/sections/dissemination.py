"""The ways in which a broadcast can reach all validators: the key `consensus.dissemination`."""

from __future__ import annotations

from typing import Annotated, Literal, TypeAlias

from sim.protocol.units import PPM
from sim.settings.fields import ByKind, Count, decimal, duration, settings, size
from sim.world.network.graphs import PeerSource

_SLICE_BYTES = 32 * 1024
_CHUNK_BYTES = 1024
"""The sizes of a slice and of a shred in Rotor (section 2.2 of Alpenglow's white paper)."""


@settings
class Star:
    """The leader sends each message to all validators itself."""

    kind: Literal["star"] = "star"


@settings
class Tree:
    """Messages travel along a tree, drawn anew for each message."""

    kind: Literal["tree"]
    fanout: Annotated[int, Count(2, 1_000)]
    """Number of children of each validator."""


@settings
class Gossip:
    """Each validator forwards a message once, to peers drawn anew for each message."""

    kind: Literal["gossip"]
    fanout: Annotated[int, Count(2, 1_000)]
    """Number of peers to which each validator forwards."""


@settings
class Mesh:
    """Every broadcast, votes too, floods a fixed graph of peers, which `fanout` or `graph` gives.
    Link rules act on each hop."""

    kind: Literal["mesh"]
    fanout: Annotated[int, Count(2, 1_000)] | None = None
    """Number of random peers to which each validator connects. About as many others connect to it.
    Of a short message, only each validator's first copy is simulated. Default: `graph`."""
    graph: PeerSource | None = None
    """A graph of peers with one node for each validator, from a file or a generator. Every hop is
    simulated, also those of messages to one validator. Default: `fanout`."""
    poll_ns: Annotated[int, duration("0 s", "1 min")] = 0
    """How often a validator checks which messages a peer lacks (CometBFT's
    `peer_gossip_sleep_duration`). At each hop a message waits for a random part of it."""
    flush_ns: Annotated[int, duration("0 s", "1 min")] = 0
    """How often a busy connection is flushed (CometBFT's `flush_throttle_timeout`). At each hop a
    message waits for a random part of it."""


@settings
class Coded:
    """A block is cut into slices, and each slice into erasure-coded chunks. Each chunk reaches all
    validators through one relay. Votes and transaction batches go directly."""

    kind: Literal["coded"]
    chunks: Annotated[int, Count(2, 4_096)] = 64
    """Number of chunks of a slice, including the redundant ones."""
    redundancy_ppm: Annotated[int, decimal("1", "10")] = 2_000_000
    """Size of all chunks as a multiple of the slice's size (a bare number). Any `chunks` divided by
    `redundancy` of them, rounded up, rebuild the slice."""
    slice_bytes: Annotated[int, size("1 KiB", "100 GB")] | None = None
    """The largest size of a slice. A block needs all its slices, and a smaller block is coded as a
    whole. Default: 32 KiB as in Rotor, or 1 KiB for each needed chunk if that is more."""
    signed: Literal["block", "slice"] | None = None
    """What the leader signs. With `slice`, every chunk carries a signature, as in Rotor. With
    `block`, all chunks of one relay share one. Default: `slice` for Alpenglow, else `block`."""
    relays: Literal["by_stake", "evenly"] = "by_stake"
    """How the relays of each slice are drawn: by their stake at genesis, or with equal chances."""
    repair_after_ns: Annotated[int, duration("1 ms", "1 h")] = 200_000_000
    """How long a validator that has too few chunks waits for another before it asks for a repair.
    The default is an assumption."""
    repairs: Annotated[int, Count(0, 100)] = 3
    """Number of times that a validator asks for missing chunks: first the leader, then peers."""
    graph: PeerSource | None = None
    """A graph of peers, as for a `mesh`. Each copy of a chunk takes the fastest path through it,
    and votes and clients' batches flood it. Default: all validators are peers."""
    encode_ns: Annotated[int, duration("0 s", "10 s")] = 200_000
    """CPU time to encode, per MiB of chunks. The default is that of reed-solomon-simd 3.1."""
    decode_ns: Annotated[int, duration("0 s", "10 s")] = 650_000
    """CPU time to decode, per MiB of chunks, beside 200 us for each slice. The default is that of
    reed-solomon-simd 3.1."""

    @property
    def needed(self) -> int:
        """The number of distinct chunks that rebuild a slice."""
        return -(-self.chunks * PPM // self.redundancy_ppm)

    def slices_of(self, block_bytes: int) -> int:
        """Return the number of slices of a block."""
        slice_bytes = self.slice_bytes or max(_SLICE_BYTES, self.needed * _CHUNK_BYTES)
        return -(-block_bytes // slice_bytes)

    def signs_slices(self, protocol_kind: str) -> bool:
        """Return whether the leaders of a protocol sign each slice."""
        return self.signed == "slice" if self.signed else protocol_kind == "alpenglow"


Dissemination: TypeAlias = Annotated[Star | Tree | Gossip | Mesh | Coded, ByKind()]
