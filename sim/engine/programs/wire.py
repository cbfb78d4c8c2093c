"""The wire protocol: write events, check the replies, and compare those of two processes."""

from __future__ import annotations

import codecs
import hashlib
import json
import logging
import os
import re
import shlex
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from typing import Any, TypeAlias

from sim.engine.programs.process import ProgramFault, ProgramProcess
from sim.escapes import printable
from sim.protocol.packets import MOST_CONNECTIONS
from sim.protocol.rules import AuthorError
from sim.protocol.words import FARTHEST
from sim.scenario.sections.protocols import ProgramSettings
from sim.settings.input_files import as_input
from sim.settings.quantities import DURATION
from sim.settings.spellings import hint

log = logging.getLogger("creto-sim")

Json: TypeAlias = dict[str, Any]

VERSION = 1
_RESET = b'{"event":"reset","step":0}\n'
_NUMBERS = ("view", "height", "size", "signatures", "connection")
_LABELS: dict[str, type] = {"kind": str, **dict.fromkeys(_NUMBERS, int)}
_EFFECTS: Mapping[str, tuple[dict[str, type], dict[str, type]]] = {
    "send": ({"to": int, "data": str}, _LABELS),
    "broadcast": ({"data": str}, _LABELS),
    "timer": ({"name": str, "after": int}, {}),
    "persist": ({"name": str, "data": str}, {}),
    "commit": ({"height": int, "data": str}, {"transactions": list}),
}
"""The required and the optional fields of each effect."""
_FIELDS = {does: {"do": str, **needed, **more} for does, (needed, more) in _EFFECTS.items()}
_LIMITS = {"size": 1 << 32, "signatures": 1 << 20, "connection": MOST_CONNECTIONS}
_TYPES = {int: "an integer", str: "a string", list: "a list of strings"}
_KIND = re.compile(r"[A-Za-z]\w{0,39}", re.ASCII)
_SHOWN_COLUMNS = 400
_BATCH_BYTES = 1 << 20
_encode = json.JSONEncoder(separators=(",", ":"), default=float, check_circular=False).encode
_decode = json.JSONDecoder().decode

_warned: set[bytes] = set()
"""The programs that have ended badly. A search starts each hundreds of times, but warns once."""
_staying: set[bytes] = set()
"""Those of them that ignore the end of their input. Nobody waits for them again."""


class NotRepeatable(AuthorError):
    """Two processes of a program have answered the same events differently."""


class KeptProcesses(ExitStack):
    """The processes that a series of runs of one program share, until this context ends.

    Only a process that has declared that it can be reset is kept.
    """

    def __init__(self) -> None:
        super().__init__()
        self.by_channel: dict[int, ProgramProcess] = {}
        self.resets = 0
        """How often a process has been taken for a further run."""


class Channel:
    """The process of one command and, with `run_twice`, a second that gets the same events.

    The second gets many events at once, which saves most switches between processes.
    """

    def __init__(self, command: Sequence[str], program: ProgramSettings, number: int = 0) -> None:
        self.kept: KeptProcesses | None = None
        """Where the first process comes from and goes to, if several runs share it."""
        self._number = number
        """0 for the channel of the validators, and 1 for that of the twins' own command."""
        self._command = command
        self._program = program
        self._processes: list[ProgramProcess] = []
        self._latest: ProgramProcess | None = None
        self._step = self._unchecked_bytes = 0
        self._unchecked: list[tuple[bytes, bytes, str]] = []
        """Each event that the second process has not answered, with the reply and the validator."""

    def ask(self, event: Json, who: str) -> tuple[bytes, list[Json]]:
        """Return the reply to an event as text and as valid effects. Raises AuthorError."""
        self._step = event["step"] = self._step + 1
        line = _encode(event).encode() + b"\n"
        try:
            process = self._ensure_process(0)
            process.write(line)
            reply = process.read()
            effects = _parse_effects(reply, self._step)
        except ProgramFault as fault:
            raise self.error(str(fault), event, who) from None
        if self._program.run_twice:
            self._unchecked.append((line, reply, who))
            self._unchecked_bytes += len(line) + len(reply)
            if self._unchecked_bytes > _BATCH_BYTES:
                self.compare()
        return reply, effects

    def compare(self) -> None:
        """Replay pending events to the second process. Raises NotRepeatable if a reply differs."""
        unchecked = self._unchecked
        self._unchecked = []
        self._unchecked_bytes = 0
        for place, (line, reply, who) in enumerate(unchecked):
            try:
                if not place:
                    self._ensure_process(1).write(b"".join(each[0] for each in unchecked))
                other = self._ensure_process(1).read()
            except ProgramFault as fault:
                what = f"is not deterministic: only the second of two processes {fault}"
                raise NotRepeatable(self.error(what, json.loads(line), who)) from None
            if other != reply:
                what = "is not deterministic: two processes replied differently to the same events"
                error = self.error(what, json.loads(line), who, _diff_lines(reply, other))
                raise NotRepeatable(error)

    def _ensure_process(self, number: int) -> ProgramProcess:
        if number == len(self._processes):
            self._add_process(None if number else self.kept)
        self._latest = self._processes[number]
        return self._latest

    def _add_process(self, kept: KeptProcesses | None) -> None:
        """Reset the process that is kept for this channel, or else start one."""
        if kept is not None and self._number in kept.by_channel:
            self._latest = process = kept.by_channel[self._number]
            self._processes.append(process)
            kept.resets += 1
            _reset(process)
            return
        self._latest = None  # If it cannot be started, it has no last lines.
        files = self._program.files or ()
        self._latest = process = ProgramProcess(self._command, files, self._program.reply_within_ns)
        self._processes.append(process)
        if _can_be_reset(process.read()) and kept is not None:
            kept.by_channel[self._number] = process
            kept.callback(self._stop_processes, [process])

    def error(self, what: str, event: Json, who: str, more: Sequence[str] = ()) -> AuthorError:
        """End the processes, and return the error for what the program did upon an event."""
        last = self._latest.last_lines() if self._latest is not None and not more else []
        if last:
            more = ["its last lines on standard error:", *(f"  {line}" for line in last)]
        if self.kept is not None:
            self.kept.by_channel.pop(self._number, None)
        self.close()
        when = DURATION.approximate(event["now"])
        asked = _excerpt(_encode(event).encode())
        lines = [f"`{shlex.join(self._command)}` {what}", f"{who} at {when}, given {asked}", *more]
        return AuthorError(printable("\n  ".join(lines)))

    def close(self) -> None:
        """End the processes, except one that is kept for the next run."""
        kept = self.kept.by_channel.values() if self.kept is not None else ()
        self._stop_processes([process for process in self._processes if process not in kept])

    def _stop_processes(self, processes: list[ProgramProcess]) -> None:
        """End some processes. An idle one may first exit by itself, and so write its logs."""
        try:
            # They take turns, the first one last, because both may write to the same file.
            for process in reversed(processes):
                if process.is_idle and process.close.alive:
                    self._close_input_and_wait(process)
        finally:
            for process in processes:
                process.close()

    def _close_input_and_wait(self, process: ProgramProcess) -> None:
        """Ask a process to end by closing its input, and warn once if it does not do so cleanly."""
        command = shlex.join(self._command)
        contents = [as_input(file).content or b"" for file in self._program.files or ()]
        identity = hashlib.sha256(b"\0".join([os.fsencode(command), *contents])).digest()
        if identity in _staying or not (trouble := process.end_input()):
            return
        if process.is_running:
            _staying.add(identity)
        if identity not in _warned:
            _warned.add(identity)
            lines = [f"at the end of its input, `{command}` {trouble}", *process.last_lines()]
            log.warning("%s", printable("\n  ".join(lines)))


def _can_be_reset(greeting: bytes) -> bool:
    """Return whether a program's greeting line declares `reset`. Raises ProgramFault."""
    fields = _parse_json(greeting)
    declared = fields.pop("reset", False) if type(fields) is dict else None
    if fields != {"version": VERSION} or type(declared) is not bool:
        expected = f'{{"version": {VERSION}}} or {{"version": {VERSION}, "reset": true}}'
        raise ProgramFault(f"must first print {expected}, not {_excerpt(greeting)}")
    return declared


def _reset(process: ProgramProcess) -> None:
    """Have a process forget its last run. Raises ProgramFault."""
    try:
        process.write(_RESET)
        if _parse_effects(process.read(), 0):
            raise ProgramFault("returned effects")
    except ProgramFault as fault:
        raise ProgramFault(f"received a `reset` event before this one, and then {fault}") from None


def _diff_lines(one: bytes, other: bytes) -> list[str]:
    """Return lines that show two replies around their first difference."""
    unequal = (at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b)
    skipped = max(0, next(unequal, 0) - _SHOWN_COLUMNS // 2)
    ellipsis = "..." if skipped else ""
    return [
        f"one reply: {ellipsis}{_excerpt(one[skipped:])}",
        f"the other: {ellipsis}{_excerpt(other[skipped:])}",
        "The usual causes are clocks, randomness, map iteration order and uninitialised memory.",
    ]


def _excerpt(line: bytes) -> str:
    text = line[:_SHOWN_COLUMNS].decode(errors="replace") or "an empty line"
    return text + "..." * (len(line) > _SHOWN_COLUMNS)


def _parse_json(line: bytes) -> Any:
    try:
        return _decode(line.removeprefix(codecs.BOM_UTF8).decode())
    except (ValueError, RecursionError):
        raise ProgramFault(_why_unreadable(line)) from None


def _why_unreadable(line: bytes) -> str:
    """Say why a line is not JSON in UTF-8."""
    encoding = json.detect_encoding(line)
    if not encoding.startswith("utf-8"):
        return f"writes {encoding.upper()}; set the encoding of its standard output to UTF-8"
    try:
        line.decode()
    except UnicodeDecodeError as error:
        return (
            f"printed a line that is not UTF-8 (byte {error.start + 1} is 0x{line[error.start]:02X}"
            "); set the encoding of its standard output to UTF-8, and send binary data as base64 "
            f"or hex: {_excerpt(line)}"
        )
    shown = _excerpt(line).replace("\ufeff", "<byte-order mark>")
    return f"printed a line that is not JSON (logs belong on standard error): {shown}"


def _parse_effects(line: bytes, step: int) -> list[Json]:
    """Return the effects in the reply to an event. Raises ProgramFault."""
    reply = _parse_json(line)
    effects = reply.get("effects") if type(reply) is dict and reply.get("step") == step else None
    if type(effects) is not list:
        expected = f'one line {{"step": {step}, "effects": [...]}}'
        raise ProgramFault(f"must reply to this event with {expected}, not {_excerpt(line)}")
    for effect in effects:
        if flaw := _effect_error(effect):
            raise ProgramFault(f"sent a bad effect, {_excerpt(_encode(effect).encode())}: {flaw}")
    return effects


def _effect_error(effect: Any) -> str:
    """Return what is wrong with the form of an effect, or an empty string."""
    does = effect.get("do") if type(effect) is dict else None
    if type(does) is not str or does not in _EFFECTS:
        return f"`do` must be one of {', '.join(_EFFECTS)}"
    known = _FIELDS[does]
    for name, value in effect.items():
        kind: Any = known.get(name)
        if kind is None:
            return f"unknown field `{name}`; {hint(name, list(known))}"
        if type(value) is not kind or (kind is list and any(type(v) is not str for v in value)):
            return f"`{name}` must be {_TYPES[kind]}"
        if kind is int and not 0 <= value < _LIMITS.get(name, FARTHEST):
            return f"`{name}` must be from 0 to {_LIMITS.get(name, FARTHEST) - 1}"
    if "kind" in effect and not _KIND.fullmatch(effect["kind"]):
        return "`kind` must be a letter followed by up to 39 letters, digits or underscores"
    for name in _EFFECTS[does][0]:
        if name not in effect:
            return f"`{name}` is missing"
    return ""
