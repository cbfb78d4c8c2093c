"""Mark the code in a scenario's tree that comes from somebody else's result."""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

from sim.scenario.loading.named_files import is_class, key_set_at, leaves
from sim.settings.document import YamlNode, read_document
from sim.settings.errors import Path as Place
from sim.settings.input_files import as_input, has_digest, rename_input
from sim.settings.user_code.origins import Origin, origins_of
from sim.settings.user_code.own import OwnKind
from sim.settings.user_code.trust import CodeName, received_from


def mark_received(root: YamlNode, read: list[tuple[Place, YamlNode]]) -> None:
    """Mark the code that a received scenario file names, and commands that get a received file."""
    around = cache(lambda file: list(origins_of(file)))
    for path, node in read:
        value: Any = node.content
        naming = (each for file in getattr(node.place.file, "family", ()) for each in around(file))
        if _names_code(path, value):
            unsigned = (each.folder for each in naming if not _is_signed_code(each, path, value))
            mark_node(node, received_from(value) or next(unsigned, None))
        if key_set_at(path) == ("protocol", "files"):
            file = as_input(value)
            origins = [*naming, *around(file.origin)]
        elif _is_word(path, value) and os.path.isabs(value) and (origins := around(value)):
            file = as_input(value)
        else:
            continue
        for origin in (each for each in origins if not each.covers([file.content or b""])):
            for word in (each for at, each in leaves(root) if _is_word(at, each.content)):
                mark_node(word, origin.folder)


def _is_signed_code(origin: Origin, path: Place, name: str) -> bool:
    """Return whether this user has signed a class's files, or a scenario with the same name."""
    if isinstance(name, OwnKind):
        return origin.covers(content for _, content in name.sources)
    for file, digest in origin.signed.items():
        if file.name == "scenario.yaml" and has_digest(file, digest):
            signed = read_document(file.read_text(encoding="utf-8"), str(file), [])
            for at, node in leaves(signed) if signed else ():
                # The meaning of a command's word depends on its position.
                if node.content == name and (at == path or not _is_word(path, name)):
                    return True
    return False


def mark_node(node: YamlNode, folder: Path | None) -> CodeName:
    """Give a node a copy of its name that is received from a folder, or with None, that may run."""
    text: Any = node.content
    node.content = name = rename_input(text, text) if isinstance(text, CodeName) else CodeName(text)
    name.received_from = folder
    return name


def code_nodes(root: YamlNode) -> Iterator[YamlNode]:
    """Yield the nodes of a tree that name a class, or are a word of a command."""
    return (node for path, node in leaves(root) if _names_code(path, node.content))


def _names_code(path: Place, value: object) -> bool:
    return isinstance(value, str) and (is_class(key_set_at(path), value) or _is_word(path, value))


def _is_word(path: Place, value: object) -> bool:
    """Return whether the value at `path` is a word of a program's command."""
    key = key_set_at(path)
    return isinstance(value, str) and (key[:1], key[-1:]) == (("protocol",), ("command",))
