"""The record that a deployed validator keeps of what it has proposed, signed and committed.

It is a file with one JSON object per line, which covers the scenario's `duration` from the start of
the network. `sim.live.collect` turns the records of all validators into a run.
"""

from __future__ import annotations

import hashlib
import json
from pathlib import Path
from typing import Any

from sim.protocol.messages import Message, Proposal, TimeoutMessage, VoteMessage, proposed_block
from sim.protocol.words import Word

FILE = "records.jsonl"
SCHEMA = "creto-sim-records/1"


class Records:
    """Appends to a validator's record. Times are in nanoseconds since the network started."""

    def __init__(self, folder: Path, until_ns: int) -> None:
        self._file = (folder / FILE).open("ab", buffering=0)
        self._until_ns = until_ns
        self._is_complete = False
        if self._file.tell():
            self._file.write(b"\n")  # A power failure may have torn the last line.

    def write(self, kind: str, time_ns: int, **values: Any) -> None:
        """Append one JSON line, unless `time_ns` is past the end of the recording."""
        if time_ns <= self._until_ns:
            line = json.dumps({"kind": kind, "time_ns": time_ns, **values}, separators=(",", ":"))
            self._file.write(f"{line}\n".encode())

    def second(self, time_ns: int, messages: int, sent_bytes: int) -> None:
        """Record that the validator is running, and what it has sent since the last such line."""
        if not self._is_complete:
            self.write("second", min(time_ns, self._until_ns), messages=messages, bytes=sent_bytes)
        self._is_complete = time_ns >= self._until_ns

    def signed(self, time_ns: int, message: Message, size_bytes: int) -> None:
        """Record a statement before it is sent. A validator may sign only one in each slot."""
        statement: Any
        if isinstance(message, Word):
            statement = message
            place = (message.height, message.view)
        elif isinstance(message, VoteMessage | TimeoutMessage | Proposal):
            statement = message[0]
            place = (statement.epoch, statement.view)
        else:
            return
        digest = hashlib.sha256(statement.signed_bytes()).hexdigest()[:32]
        self.write("signed", time_ns, slot=[type(statement).__name__, *place], digest=digest)
        if block := proposed_block(message):
            columns = {
                "block": block.id.hex(),
                "parent": block.parent.hex(),
                "justify_view": block.justify.view,
                "size_bytes": size_bytes,
                "operations": len(block.operations),
                "late_votes": len(block.attendance),
                "evidence": len(block.evidence),
            }
            same = {key: getattr(block, key) for key in ("epoch", "view", "height", "proposer")}
            self.write("proposed", time_ns, **columns, **same, payload=block.payload)

    def close(self) -> None:
        self._file.close()
