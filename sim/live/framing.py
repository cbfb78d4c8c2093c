"""The frames that validator processes exchange, for the main protocol and for `Rules` protocols.

A frame has a time stamp, the length of its message, the message, and zeros in place of the
transactions that the message carries.
"""

from __future__ import annotations

import struct
from typing import Any

from sim.live.codec import MESSAGE, Malformed, encode, kind_in
from sim.live.wire import frame
from sim.live.word_codec import codec_of, word_kind_in
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import Message, Sizes, wire_size_bytes
from sim.protocol.words import phases_of

_HEAD = struct.Struct(">qI")
HEAD_BYTES = _HEAD.size


class Framing:
    """Writes and reads the frames of the protocol that `validator` runs."""

    def __init__(self, validator: Any, *, has_clients: bool) -> None:
        self._phases = phases_of(type(validator.rules)) if isinstance(validator, Replica) else None
        self.codec = MESSAGE if self._phases is None else codec_of(self._phases)
        self._has_clients = has_clients
        self._last: tuple[Message | None, int, bytes] = (None, 0, b"")

    def body(self, message: Message) -> tuple[int, bytes]:
        """Return the length of a message's encoding, and the encoding with its transactions."""
        if self._last[0] is not message:
            encoded = encode(message, self.codec)
            more = 0
            if self._has_clients:
                more = wire_size_bytes(message, Sizes(0, inline=True))
                more -= wire_size_bytes(message, Sizes(0))
            self._last = (message, len(encoded), encoded + bytes(more))
        return self._last[1:]

    def kind_in(self, start: bytes) -> type:
        """Return the type of the message in a frame that begins with `start`. Raises Malformed."""
        start = start[_HEAD.size :]
        return kind_in(start) if self._phases is None else word_kind_in(start, self._phases)


def add_stamp(stamp_ns: int, length: int, body: bytes) -> bytes:
    """Return a frame whose message is the first `length` bytes of `body`."""
    return frame(_HEAD.pack(stamp_ns, length) + body)


def split_stamp(content: bytes) -> tuple[int, bytes]:
    """Return a frame's time stamp and its encoded message. Raises Malformed."""
    if len(content) < _HEAD.size:
        raise Malformed("truncated")
    stamp_ns, length = _HEAD.unpack_from(content)
    return stamp_ns, content[_HEAD.size : _HEAD.size + length]
