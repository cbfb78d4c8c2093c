"""Sign the messages of a Byzantine validator that runs no code, as the rules of a script would.

Each message is first written in the language of scripts, and then made from that text by the code
that carries scripts out. A message that a script could not send is therefore never sent.
"""

from __future__ import annotations

from collections import ChainMap
from typing import Any, NamedTuple

from sim.engine.validators.lockstep import with_signature
from sim.engine.validators.script import ScriptRunner
from sim.protocol.types import BlockId
from sim.protocol.words import YES, BlockWord, Word
from sim.search.explore.near_misses.signed import SignedSoFar
from sim.search.explore.rounds.script_rules import NamelessError, exact_name


class Forged(NamedTuple):
    """A false message, with the `value` and the `proof` of the script rule that makes it."""

    message: Word
    value: Any
    proof: Any
    quoted: tuple[Forged, ...]
    """The liar's own messages inside this one, which it must sign first."""


class ScriptSigner:
    """Signs for `replica`, which holds what it has received."""

    def __init__(self, replica: Any, so_far: SignedSoFar) -> None:
        self._replica = replica
        self._script_runner = ScriptRunner((), so_far.liars, replica.electorate.size)
        self._numbered: dict[BlockId, str] = {}
        """The names of the liar's own blocks, which the script knows by their numbers."""
        self._names = ChainMap(self._numbered, so_far.names)

    def sign(self, draft: Word, *, is_new_block: bool = False) -> Forged | None:
        """Return a message like a draft, or None if the liar has not received its contents.

        With `is_new_block`, the block differs from all earlier ones, even on the same parents.
        """
        quoted: list[Forged] = []
        value: Any

        def quote(message: Word) -> None:
            if message.by == self._replica.me:
                if (own := self.sign(message._replace(proof=()))) is None:
                    raise NamelessError
                quoted.append(own)

        try:
            if is_new_block:
                parents = " and ".join(exact_name(draft.value.parents, self._names, quote))
                value = f"new block {len(self._numbered) + 1} on {parents}"
            else:
                value = None if draft.value == YES else exact_name(draft.value, self._names, quote)
            proof = exact_name(draft.proof, self._names, quote) or None
        except NamelessError:
            return None
        blank = type(draft)(draft.view, draft.height, YES, self._replica.me)
        message = self._script_runner.forge(self._replica, blank, value, proof)
        if message is None:
            return None
        if isinstance(message, BlockWord) and is_new_block:
            self._numbered[message.value.id] = f"block {len(self._numbered) + 1}"
        made: Any = with_signature(self._replica.me, message)
        return Forged(made, value, proof, tuple(quoted))
