"""A validator's outgoing connection to one peer, with a bounded queue and reconnection.

It carries frames and does not interpret them. Frames that were written to a connection that then
broke are lost, as on any network, and the protocol's timers recover from that.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable

from sim.live.codec import Malformed

QUEUED_FRAMES = 4_096
QUEUED_BYTES = 64 << 20
"""Beyond either limit the oldest frame is dropped, because the newest has the highest view."""
RETRY_FIRST_S = 0.005
RETRY_LAST_S = 0.25
CONNECT_S = 2.0
"""A connection whose handshake takes longer than this is tried again."""

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def hang_up(writer: asyncio.StreamWriter) -> None:
    """Close a connection at once, discarding unsent data, and wait until the socket is gone."""
    writer.transport.abort()
    try:
        await writer.wait_closed()
    except OSError:
        return


class PeerQueue:
    """Sends frames to one peer in order. `connect` opens a connection and does the handshake."""

    def __init__(self, connect: Callable[[], Awaitable[Connection]]) -> None:
        self._connect = connect
        self._queue: deque[bytes] = deque()
        self._queued_bytes = 0
        self._wake = asyncio.Event()
        self._open: asyncio.WriteTransport | None = None
        self.worth_trying = asyncio.Event()
        """Cleared while the peer is known to be down, which suspends attempts to connect."""
        self.worth_trying.set()
        self.dropped = 0
        self.connections = 0
        self.failures = 0
        self.sent = 0

    @property
    def is_open(self) -> bool:
        return self._open is not None

    def send(self, content: bytes) -> None:
        """Write a frame at once if no other is waiting, and otherwise queue it. Never blocks."""
        line = self._open
        if line and not (self._queue or line.is_closing() or line.get_write_buffer_size()):
            line.write(content)
            self.sent += 1
            return
        self._queue.append(content)
        self._queued_bytes += len(content)
        while len(self._queue) > QUEUED_FRAMES or self._queued_bytes > QUEUED_BYTES:
            self._queued_bytes -= len(self._queue.popleft())
            self.dropped += 1
        self._wake.set()

    async def run(self) -> None:
        """Connect, send, and connect again whenever the connection is lost."""
        pause_s = RETRY_FIRST_S
        while True:
            await self.worth_trying.wait()
            before = self.sent
            try:
                async with asyncio.timeout(CONNECT_S):
                    reader, writer = await self._connect()
            except (OSError, TimeoutError, Malformed):
                self.failures += 1
            else:
                await self._serve(reader, writer)
            pause_s = RETRY_FIRST_S if self.sent > before else min(2 * pause_s, RETRY_LAST_S)
            await asyncio.sleep(pause_s)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Send the queued frames over one connection until it fails, and then close it."""
        self.connections += 1
        self._open = writer.transport
        try:
            await self._pump(reader, writer)
        except OSError:
            self.failures += 1
        finally:
            self._open = None
            await hang_up(writer)

    async def _pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Send the queued frames until the peer closes the connection."""
        ended = asyncio.create_task(self._watch(reader))
        try:
            while not ended.done():
                while self._queue and not ended.done():
                    content = self._queue.popleft()
                    self._queued_bytes -= len(content)
                    writer.write(content)
                    await writer.drain()
                    self.sent += 1
                self._wake.clear()
                if not self._queue and not ended.done():
                    await self._wake.wait()
        finally:
            ended.cancel()
            await asyncio.wait((ended,))

    async def _watch(self, reader: asyncio.StreamReader) -> None:
        """Return when the peer closes the connection. It sends nothing after its challenge."""
        try:
            await reader.read(1)
        except OSError:
            return
        finally:
            self._wake.set()
