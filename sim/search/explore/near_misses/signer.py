"""Sign the messages of a Byzantine validator that runs no code, as the rules of a script would.

Each message is first written in the language of scripts, and then made from that text by the code
that carries scripts out. A message that a script could not send is therefore never sent.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from sim.engine.validators.lockstep import with_signature
from sim.engine.validators.script import ScriptRunner
from sim.protocol.types import Block, BlockId
from sim.protocol.words import NIL, YES, BlockWord, Certificate, Word
from sim.search.explore.near_misses.signed import SignedSoFar
from sim.search.explore.rounds.history import message_slot
from sim.search.explore.rounds.script_rules import certificate_name, place_name

_LARGEST_NUMBER = 10**9


class _NamelessError(LookupError):
    """Scripts have no name for a value."""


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
        self._so_far = so_far
        self._script_runner = ScriptRunner((), so_far.liars, replica.electorate.size)
        self._numbers: dict[BlockId, int] = {}
        """The numbers by which the script knows the liar's blocks."""

    def sign(self, draft: Word, *, is_new_block: bool = False) -> Forged | None:
        """Return a message like a draft, or None if the liar has not received its contents.

        With `is_new_block`, the block differs from all earlier ones, even on the same parents.
        """
        quoted: list[Forged] = []
        value: Any
        try:
            if is_new_block:
                parents = " and ".join(map(self._block_name, draft.value.parents))
                value = f"new block {len(self._numbers) + 1} on {parents}"
            else:
                value = None if draft.value == YES else self._name(draft.value, quoted)
            proof = self._name(draft.proof, quoted) or None
        except _NamelessError:
            return None
        blank = type(draft)(draft.view, draft.height, YES, self._replica.me)
        message = self._script_runner.forge(self._replica, blank, value, proof)
        if message is None:
            return None
        if isinstance(message, BlockWord) and is_new_block:
            self._numbers[message.value.id] = len(self._numbers) + 1
        made: Any = with_signature(self._replica.me, message)
        return Forged(made, value, proof, tuple(quoted))

    def _name(self, value: Any, quoted: list[Forged]) -> Any:
        if isinstance(value, Word):
            if value.by == self._replica.me:
                if (own := self.sign(value._replace(proof=()))) is None:
                    raise _NamelessError
                quoted.append(own)
            return f"{type(value).__name__} of {place_name(message_slot(value), value.by)}"
        if isinstance(value, Certificate):
            name = certificate_name(message_slot(value))
            has_subject = value.signers and value.value != YES
            return f"{name} for {self._name(value.value, quoted)}" if has_subject else name
        if isinstance(value, tuple):
            names = {id(each): each for each in value}
            names = {key: self._name(each, quoted) for key, each in names.items()}
            return tuple(names[id(each)] for each in value)
        if isinstance(value, Block):
            return self._block_name(value.id)
        if isinstance(value, bytes):
            return "nil" if value == NIL else self._block_name(value)
        if type(value) is int and 0 <= value <= _LARGEST_NUMBER:
            return value
        if value is None:
            return "none"
        raise _NamelessError

    def _block_name(self, block: BlockId) -> str:
        if block in self._numbers:
            return f"block {self._numbers[block]}"
        if block == self._so_far.genesis.id:
            return "genesis"
        proposal = self._so_far.proposals.get(block)
        if proposal is None:
            raise _NamelessError
        return f"block of {place_name(message_slot(proposal), proposal.by)}"
