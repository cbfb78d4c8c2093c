"""How a `Rules` validator obtains what it has missed, and helps its peers to do the same.

It fetches a block when the rules need it, asks for lost messages when nothing is committed, and
downloads a snapshot when its peers have pruned the blocks that it lacks.
"""

from __future__ import annotations

from copy import deepcopy

from sim.protocol.effects import RequestBlocks, Send, SnapshotInstalled
from sim.protocol.hosting.blocks import BlockStore, StoreState
from sim.protocol.hosting.gate import is_sound
from sim.protocol.hosting.own_words import OwnWords
from sim.protocol.hosting.snapshots import StoreSource
from sim.protocol.hosting.step import HandlerStep
from sim.protocol.hosting.tallies import Tallies
from sim.protocol.hosting.timers import REPAIR, RuleTimers
from sim.protocol.messages import BlocksRequest, BlocksResponse
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.state_sync.messages import StateSyncMessage
from sim.protocol.state_sync.service import StateSync
from sim.protocol.types import Block, BlockId, ValidatorId
from sim.protocol.unchecked import Unchecked
from sim.protocol.words import Again, Missing


class CatchUp:
    """Sends and answers the requests for blocks, lost messages and snapshots."""

    def __init__(
        self,
        me: ValidatorId,
        step: HandlerStep,
        parameters: ConsensusParameters,
        heard: Tallies,
        blocks: BlockStore,
        timers: RuleTimers,
        own: OwnWords,
    ) -> None:
        self._me = me
        self._step = step
        self._parameters = parameters
        self._heard = heard
        self._blocks = blocks
        self._timers = timers
        self._own = own
        self.state_sync = StateSync(me, parameters)
        self._asked: dict[BlockId, None] = {}
        """The blocks that have been requested since the last repair timer."""
        self.stalls = 0
        """Number of repair timers that have expired since the last commit."""

    def become(self, other: CatchUp) -> None:
        """Copy the state of `other`."""
        self._asked = other._asked.copy()
        self.stalls = other.stalls
        if other.state_sync.download is not None:
            self.state_sync = deepcopy(other.state_sync)

    # Blocks

    def block(self, block_id: Unchecked[BlockId | None]) -> Block | None:
        """Return a block if it and its ancestors are present. If not, fetch and return None."""
        if not block_id:
            return None
        if not isinstance(block_id, bytes):
            raise TypeError(f"expected the id of a block, not a {type(block_id).__name__}")
        held = self._blocks.held.get(block_id)
        if held is not None:
            return held.block
        if self.state_sync.is_busy:
            return None
        for gap in self._blocks.gaps(block_id):
            if gap not in self._asked:
                self._asked[gap] = None
                sender = self._step.sender
                for peer in self._relays() if sender == self._me else [sender]:
                    self._step.out.append(RequestBlocks(peer, gap, self._heard.final.height, 0))
        return None

    def fetch(self, block_id: BlockId, peer: ValidatorId, above: int) -> None:
        """Ask a peer for a block and its ancestors above a height, unless a snapshot is coming."""
        if not self.state_sync.is_busy:
            self._step.out.append(RequestBlocks(peer, block_id, above, 0))

    def on_blocks(self, response: BlocksResponse) -> bool:
        """Store a requested block and its ancestors, which its hash links authenticate."""
        named = dict(self._asked)
        for block in reversed(response.blocks):
            is_wanted = block.id in named or block.id in self._blocks.held
            if not is_wanted or not is_sound(block, self._heard):
                return self._step.reject(response, "not_asked_for")
            named.update(dict.fromkeys(block.parents))
        self._blocks.add(response.blocks, self._step.now_ns)
        return True

    # Lost messages

    def start(self) -> None:
        """Start the first repair timer."""
        self._timers.start(REPAIR, None, 2 * self._timers.patience())

    def request_lost_messages(self) -> None:
        """If stalled, ask each peer for its own messages, and two peers for all that they hold."""
        self._timers.start(REPAIR, None, self._timers.patience(self.stalls - 1))
        self._asked.clear()
        self.stalls += 1
        if self.stalls == 1:
            # There was a commit since the previous repair timer, so nothing is missing.
            return
        if self.state_sync.is_busy:
            # The answers would be of no use yet, and would take the link from the snapshot.
            return
        self._own.resend_uncounted()
        request = self._heard.missing()
        relays = self._relays()
        for peer in range(self._heard.electorate.size):
            if peer != self._me:
                asked = request._replace(of_others=True) if peer in relays else request
                self._step.out.append(Send(peer, asked))

    def _relays(self) -> list[ValidatorId]:
        """Choose the two peers that a stalled validator asks for all messages that they hold.

        Their ids lie far apart, and they change with each request.
        """
        size = self._heard.electorate.size
        turn = self.stalls + self._blocks.commits
        return [(self._me + 1 + (turn + step) % (size - 1)) % size for step in (0, size // 2)]

    # Requests of peers

    def on_missing(self, request: Missing) -> None:
        """Send a stalled peer the messages that it lacks."""
        self._offer_snapshot(request.height)
        lacking = self._heard.missing_at_peer(request, self._me)
        if lacking:
            self._step.out.append(Send(self._step.sender, Again(tuple(lacking))))

    def on_blocks_request(self, request: BlocksRequest) -> None:
        """Send a peer the blocks that it wants, or offer a snapshot if they are pruned."""
        if not self._offer_snapshot(request.above_height):
            most = self._parameters.sync_blocks
            reply = self._blocks.reply(request.wanted, request.above_height, most)
            if reply is not None:
                self._step.out.append(Send(self._step.sender, reply))

    # Snapshots

    def _sync_source(self) -> StoreSource:
        return StoreSource(self._blocks, self._heard.current.pinned, self._blocks.commits)

    def _offer_snapshot(self, height: int) -> bool:
        """Offer the sender a snapshot if the block after `height` is pruned; return if it was."""
        source = self._sync_source()
        return self.state_sync.offer_if_pruned(source, self._step.sender, 0, height, self._step.out)

    def on_download_timer(self) -> None:
        """Let the snapshot download repeat its overdue requests."""
        self.state_sync.on_timer(self._sync_source(), self._step.now_ns, self._step.out)

    def on_state_sync(self, message: StateSyncMessage) -> bool:
        """Handle a state sync message, and return whether it installed a snapshot."""
        step = self._step
        source = self._sync_source()
        fetched = self.state_sync.receive(source, step.sender, message, step.now_ns, step.out)
        if fetched is None or fetched.state.commits <= self._blocks.commits:
            return False
        state: StoreState = fetched.state
        self._blocks.skip_to(state, step.now_ns)
        self._asked.clear()
        tip = self._blocks.tip.block.id
        step.out.append(SnapshotInstalled(tip, 0, state.commits, tip, 0, fetched.size_bytes))
        return True
