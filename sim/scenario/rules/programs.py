"""Refuses what cannot work with an external program, whose messages and state are opaque."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import fields
from pathlib import PurePath
from typing import Any

from sim.attacks.base import OwnAttack, ValidatorAttack
from sim.scenario.rules.rulebook import Finding, each, needs
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.checks import traits_of
from sim.scenario.sections.protocols import UNMEASURED, ClientCosts, ProgramSettings, Protocol
from sim.settings.fields import yaml_key
from sim.settings.input_files import as_input

ON_PACKETS = ("message_rules", "selective_send", "silent", "twins")
"""The attacks by validators that need not understand a message."""


@needs("protocol")
def _files(protocol: Protocol) -> Iterator[Finding]:
    """Refuse missing or same-named program files, and empty commands or unlisted files in one."""
    if not isinstance(protocol, ProgramSettings):
        return
    names: list[str] = []
    for index, file in enumerate(map(as_input, protocol.files or ())):
        path = ("protocol", "files", index)
        name = PurePath(file).name
        if file.content is None:
            yield path, f"`{file}`: {file.problem or 'a folder, not a file'}; has it been built?"
        elif name in names:
            yield path, f"two files are named `{name}`, but all files are copied into one folder"
        names.append(name)
    twin = protocol.twin and protocol.twin.command
    for place, command in ((("command",), protocol.command), (("twin", "command"), twin)):
        if command == ():
            yield ("protocol", *place), "must list the program and its arguments"
        for index, word in enumerate(command or ()):
            named = PurePath(word)
            is_file = word.startswith(("./", "../")) or (named.suffix == ".py" and not named.anchor)
            if is_file and named.as_posix() not in names:
                message = (
                    "the program runs in a folder that contains only copies of `files`: add this "
                    f"file to `files`, and refer to it as `./{named.name}`"
                )
                yield ("protocol", *place, index), message


@needs("protocol", "consensus", "validators")
def _its_own(protocol: Protocol, consensus: Consensus, validators: Any) -> Iterator[Finding]:
    """Refuse consensus settings and process costs, which an external program controls itself."""
    if not isinstance(protocol, ProgramSettings):
        return
    usual = Consensus(timer_base_ns=consensus.timer_base_ns, store_blocks=consensus.store_blocks)
    for name in [item.name for item in fields(Consensus)]:
        if getattr(consensus, name) != getattr(usual, name):
            message = "the program controls this itself: pass the value in `protocol.settings`"
            yield ("consensus", yaml_key(name)), message
    if validators.process is not None:
        yield ("validators", "process"), "process costs do not apply to an external program"


@needs("protocol", "clients", "lockstep", maybe=("agents",))
def _loads(protocol: Protocol, clients: Any, lockstep: Any, agents: Any) -> Iterator[Finding]:
    """Refuse agents, `lockstep`, and client batches, costs or mempools with a program."""
    if not isinstance(protocol, ProgramSettings):
        return
    if agents is not None:
        yield ("agents",), "an external program cannot fetch agent batches: use `clients`"
    if lockstep is not None:
        yield ("lockstep",), "a script must read and copy messages, but a program's are opaque"
    for key in ("batches", "costs", "mempool"):
        if getattr(clients, key, None) not in (None, ClientCosts()):
            yield ("clients", key), "a program manages transactions itself: remove this key"


@needs("protocol", "expect", maybe=("adversaries",))
def _opaque(protocol: Protocol, expect: Any, adversaries: Any) -> Iterator[Finding]:
    """Refuse attacks and metrics that need to read an external program's messages or state."""
    if not isinstance(protocol, ProgramSettings):
        return
    for path, attack in each("adversaries", adversaries, ValidatorAttack):
        if attack.kind not in ON_PACKETS and not isinstance(attack, OwnAttack):
            message = (
                "this attack must read or forge messages, but a program's messages are opaque: use "
                f"{', '.join(ON_PACKETS)}, or give a twin different settings in `protocol.twin`"
            )
            yield (*path, "kind"), message
    for path, check in each("expect", expect):
        metric = getattr(check, "metric", "")
        traits = traits_of(metric)
        if metric in map(yaml_key, UNMEASURED) or (traits.subject == "blocks" and traits.is_timed):
            message = f"`{metric}` cannot be measured, because a program reports only its commits"
            yield (*path, "metric"), message
