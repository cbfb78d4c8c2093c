"""Name the blocks of a counterexample, and draw those of a chain as a tree."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from sim.analysis.card import TextTable
from sim.protocol.types import Block
from sim.protocol.words import NIL, YES, Certificate, Word
from sim.search.explore.rounds.history import History
from sim.search.explore.rounds.script_rules import id_list
from sim.search.explore.rounds.watched import WatchedNode

_GAP = "\N{NO-BREAK SPACE}"
"""A space that HTML keeps."""
_SIBLINGS_SHOWN = 4
_LONGEST_VALUE = 60


class BlockNames:
    """Short names of blocks: B1, B2 and so on in a chain, and the view and proposer in a DAG."""

    def __init__(self, genesis: bytes, history: History, *, chained: bool) -> None:
        self.names = {genesis: "genesis"}
        self.blocks = dict[bytes, Block]()
        self.genesis = genesis
        self._history = history
        self.is_chain = chained

    def add(self, block: Block) -> bool:
        """Name a block, and return whether it had no name yet."""
        if block.id in self.names:
            return False
        name = f"B{len(self.names)}" if self.is_chain else f"B{block.view}.{block.proposer}"
        while not self.is_chain and name in self.names.values():
            name += "'"
        self.names[block.id] = name
        self.blocks[block.id] = block
        return True

    def __call__(self, block: bytes) -> str:
        if block in self._history.blocks:
            self.add(self._history.blocks[block])
        return self.names.get(block, "nil" if block == NIL else "a block that was never sent")

    def contents(self, value: Any) -> str:
        """Describe the value of a signed message in full, with the signers of what it quotes."""
        if isinstance(value, Word):
            return self._describe_messages([value])
        if type(value) is tuple and all(isinstance(each, Word) for each in value):
            return f"[{self._describe_messages(value)}]"
        if type(value) is tuple:
            return f"[{', '.join(map(self.contents, value))}]"
        return "none" if value is None else self.text(value)

    def _describe_messages(self, messages: Iterable[Word]) -> str:
        """Describe signed messages, and those that differ only in their signer together."""
        signers: dict[tuple[str, str], list[int]] = {}
        for message in sorted(messages, key=lambda each: each.by):
            height = f" of height {message.height}" if message.height else ""
            content = "" if message.value == YES else f": {self.contents(message.value)}"
            statement = type(message).__name__, f"in view {message.view}{height}{content}"
            signers.setdefault(statement, []).append(message.by)
        return "; ".join(
            f"{phase} by {id_list(by)} {rest}" for (phase, rest), by in signers.items()
        )

    def text(self, value: Any) -> str:
        """Describe a value that a protocol's rules keep or compute."""
        if isinstance(value, Block):
            return self(value.id)
        if isinstance(value, Certificate | Word):
            what = type(value).__name__
            if isinstance(value, Certificate):
                what = f"{value.phase.__name__} certificate"
            subject = f" for {self.text(value.value)}" if value.value != YES else ""
            height = f" of height {value.height}" if value.height else ""
            return f"{what}{subject} in view {value.view}{height}"
        if isinstance(value, bytes):
            return self(value)
        text = repr(value)
        if isinstance(value, dict):
            text = f"{{{', '.join(f'{self.text(k)}: {self.text(v)}' for k, v in value.items())}}}"
        elif isinstance(value, tuple | list | set | frozenset):
            text = f"[{', '.join(map(self.text, value))}]"
        return text if len(text) <= _LONGEST_VALUE else f"{text[:_LONGEST_VALUE]}..."


def block_tree(
    names: BlockNames, shown: list[bytes], history: History, nodes: Mapping[int, WatchedNode]
) -> TextTable | None:
    """Return the tree of some blocks with their commits, if it has branches."""
    voted = {each.block for each in history.support.values()}
    children: dict[bytes, list[Block]] = {}
    for block in (names.blocks[each] for each in shown):
        siblings = children.setdefault(block.parent, [])
        if len(siblings) < _SIBLINGS_SHOWN or block.id in voted:
            siblings.append(block)
    if all(len(each) == 1 for each in children.values()):
        return None
    rows = [["genesis", "", "", "", ""]]
    for indent, block in _branches(children, names.genesis, ""):
        final = [me for me, node in nodes.items() if block.id in (*node.chain, *node.rivals[:1])]
        asked = [me for me, node in nodes.items() if block.id in node.rivals[1:]]
        facts = str(block.view), str(block.proposer), id_list(final), id_list(asked)
        rows.append([indent + names(block.id), *facts])
    heads = ["block", "view", "proposer", "final at", "conflicting commit at"]
    if not any(row[-1] for row in rows):
        heads, rows = heads[:-1], [row[:-1] for row in rows]
    return TextTable(heads, rows, len(heads), title="Block tree (each block is below its parent):")


def _branches(
    children: Mapping[bytes, list[Block]], parent: bytes, indent: str
) -> Iterator[tuple[str, Block]]:
    """Yield the descendants of a block in the order of their rows, each with its indentation."""
    while len(below := children.get(parent, [])) == 1:
        yield indent, below[0]
        parent = below[0].id
    for block in below:
        is_last = block is below[-1]
        yield f"{indent}{'└' if is_last else '├'}─{_GAP}", block
        yield from _branches(children, block.id, f"{indent}{_GAP if is_last else '│'}{2 * _GAP}")
