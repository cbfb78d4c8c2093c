"""One validator's side of state sync: it answers peers, and runs at most one download."""

from __future__ import annotations

from sim.protocol.effects import Effect, Rejected, Send
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.state_sync.download import Download, FetchedSnapshot
from sim.protocol.state_sync.messages import (
    ChunkRequest,
    SnapshotOffer,
    SnapshotRequest,
    StateSyncMessage,
)
from sim.protocol.state_sync.server import Source, offer, serve
from sim.protocol.types import ValidatorId


class StateSync:
    """Handles the messages and the timer of state sync. Its state does not survive a crash."""

    def __init__(self, me: ValidatorId, parameters: ConsensusParameters) -> None:
        self._me = me
        self._parameters = parameters
        self.download: Download | None = None

    @property
    def is_busy(self) -> bool:
        """Whether chunks are on their way. Only an offer by enough weight can bring that about."""
        return self.download is not None and bool(self.download.asked)

    def offer_if_pruned(
        self, source: Source, peer: ValidatorId, epoch: int, height: int, out: list[Effect]
    ) -> bool:
        """Offer a snapshot if the block after a peer's `height` is pruned; return whether so."""
        pruned = self._parameters.state_sync.enabled and height + 1 < source.lowest_height
        if pruned:
            out.append(Send(peer, offer(source, epoch, self._parameters)))
        return pruned

    def receive(
        self,
        source: Source,
        sender: ValidatorId,
        message: StateSyncMessage,
        now_ns: int,
        out: list[Effect],
    ) -> FetchedSnapshot | None:
        """Process a message. Return a snapshot that is ready to be installed, if there is one."""
        if not self._parameters.state_sync.enabled or sender == self._me:
            return None
        if isinstance(message, SnapshotRequest):
            self.offer_if_pruned(source, sender, message.epoch, message.height, out)
        elif isinstance(message, ChunkRequest):
            out.append(Send(sender, serve(source, message, self._parameters)))
        elif isinstance(message, SnapshotOffer):
            self._on_offer(source, sender, message, now_ns, out)
        elif self.download is None:
            out.append(Rejected(sender, "chunk", "not_asked_for"))
        elif (fetched := self.download.on_chunk(sender, message, now_ns, out)) is not None:
            self.download = None
            return fetched
        return None

    def _on_offer(
        self,
        source: Source,
        sender: ValidatorId,
        message: SnapshotOffer,
        now_ns: int,
        out: list[Effect],
    ) -> None:
        """Pass an offer to the download, or start one if the peer has pruned a needed block."""
        if not 0 <= sender < len(source.epoch.weights.weights):
            return
        if self.download is None:
            if message.lowest_height <= source.height + 1:
                return
            # One offer proves nothing, so the validator carries on while it asks the others.
            self.download = Download(self._me, self._parameters, source.epoch, source.height)
            self.download.start(now_ns, out)
        self.download.height = source.height
        self.download.on_offer(sender, message, now_ns, out)

    def on_timer(self, source: Source, now_ns: int, out: list[Effect]) -> None:
        """Pass the timer to the download, and discard the download if it has ended."""
        if self.download is not None:
            self.download.height = source.height
            if not self.download.on_timer(now_ns, out):
                self.download = None
