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
    """The leader sends each message directly to all validators."""

    kind: Literal["star"] = "star"


@settings
class Tree:
    """Messages travel along a random tree, resampled for each message."""

    kind: Literal["tree"]
    fanout: Annotated[int, Count(2, 1_000)]
    """Number of children of each validator."""


@settings
class Gossip:
    """Each validator forwards a message once, to random peers resampled for each message."""

    kind: Literal["gossip"]
    fanout: Annotated[int, Count(2, 1_000)]
    """Number of peers to which each validator forwards."""


@settings
class Mesh:
    """All broadcasts, including votes, are flooded over a fixed peer graph given by `fanout` or
    `graph`. Link rules act on each hop."""

    kind: Literal["mesh"]
    fanout: Annotated[int, Count(2, 1_000)] | None = None
    """Number of random peers to which each validator connects. About as many others connect to it.
    Only a validator's first copy of a short message is simulated. Default: `graph`."""
    graph: PeerSource | None = None
    """A peer graph with one node for each validator, from a file or a generator. Every hop is
    simulated, even for unicast messages. Default: `fanout`."""
    poll_ns: Annotated[int, duration("0 s", "1 min")] = 0
    """How often a validator checks which messages a peer lacks (CometBFT's
    `peer_gossip_sleep_duration`). Each hop delays a message by a random fraction of this."""
    flush_ns: Annotated[int, duration("0 s", "1 min")] = 0
    """How often a busy connection is flushed (CometBFT's `flush_throttle_timeout`). Each hop delays
    a message by a random fraction of this."""


@settings
class Coded:
    """A block is cut into slices, and each slice into erasure-coded chunks. Each chunk reaches all
    validators through one relay. Votes and transaction batches go directly."""

    kind: Literal["coded"]
    chunks: Annotated[int, Count(2, 4_096)] = 64
    """Number of chunks of a slice, including the redundant ones."""
    redundancy_ppm: Annotated[int, decimal("1", "10")] = 2_000_000
    """Total size of the chunks as a multiple of the slice size (a bare number). Any `chunks` /
    `redundancy` chunks, rounded up, are enough to rebuild the slice."""
    slice_bytes: Annotated[int, size("1 KiB", "100 GB")] | None = None
    """Maximum slice size. A block needs all its slices, and a smaller block is encoded as a single
    slice. Default: 32 KiB as in Rotor, or 1 KiB for each needed chunk if that is more."""
    signed: Literal["block", "slice"] | None = None
    """What the leader signs. With `slice`, every chunk carries a signature, as in Rotor. With
    `block`, all chunks of one relay share one. Default: `slice` for Alpenglow, else `block`."""
    relays: Literal["by_stake", "evenly"] = "by_stake"
    """How each slice's relays are sampled: by genesis stake, or uniformly."""
    repair_after_ns: Annotated[int, duration("1 ms", "1 h")] = 200_000_000
    """How long a validator that has too few chunks waits for another before it requests a repair.
    The default is an assumption."""
    repairs: Annotated[int, Count(0, 100)] = 3
    """Number of times a validator requests missing chunks, from the leader first and then peers."""
    graph: PeerSource | None = None
    """A peer graph, as for a `mesh`. Each copy of a chunk takes the fastest path through it, and
    votes and client batches are flooded over it. Default: all validators are peers."""
    encode_ns: Annotated[int, duration("0 s", "10 s")] = 200_000
    """CPU time to encode, per MiB of chunks. The default corresponds to reed-solomon-simd 3.1."""
    decode_ns: Annotated[int, duration("0 s", "10 s")] = 650_000
    """CPU time to decode, per MiB of chunks, plus 200 us per slice. The default corresponds to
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
