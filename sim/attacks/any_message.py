"""Any message: members send whatever the wire can carry and their keys allow.

Owns how messages are taken apart, changed and put together again, by their types alone; only what
rests on certificates is put together with care, for else everything would fail at the first check.
Must not know what a message is good for.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import cache
from inspect import signature
from types import NoneType
from typing import TYPE_CHECKING, Annotated, Any, Literal, get_args, get_origin

from sim.attacks.any_word import WordForger
from sim.attacks.base import EVERYTHING, Alarm, Coalition, Edited, ValidatorAttack
from sim.compiled.cache import source_of
from sim.protocol.effects import Broadcast, Send
from sim.protocol.events import BlocksReceived, Event, MessageReceived
from sim.protocol.evidence import KINDS as OFFENCES
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import (
    BlocksResponse,
    CoreMessage,
    OperationMessage,
    Proposal,
    TimeoutMessage,
    VoteMessage,
)
from sim.protocol.multi_signature import members
from sim.protocol.types import (
    QC,
    TC,
    Block,
    BlockId,
    CertificateRef,
    EpochProof,
    Evidence,
    Operation,
    PayloadRef,
    Timeout,
    Vote,
    digest,
)
from sim.settings.fields import duration
from sim.world.chance import begin, proceed
from sim.world.crypto.signer import FORGED

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

_KEPT = 64
"""Values remembered of each type, and numbers of each name."""
_VIEWS = 24
"""Views ahead among which a member looks for one that it leads."""
_FAR = (0, 1_000, 1 << 32, 1 << 53)
"""Numbers that no honest validator comes to, or begins with."""


@dataclass(kw_only=True)
class AnyMessage(ValidatorAttack):
    """Send anything at all that has the form of a message.

    Members run the protocol, but a quarter of what they send leaves with something exchanged: a
    field, a signer, a view, a part of another message; so does every answer to who asks for blocks.
    In between they repeat old messages and put new ones together from what they heard. Whatever a
    member states is truly signed, what others have signed is copied, and all else does not verify:
    honest validators refuse most of it, each for its reason, and convict who contradicts itself. It
    costs views that members lead or collect; it is there to find what nobody has thought of, with
    `creto-sim fuzz`.
    """

    kind: Literal["any_message"]
    decides = EVERYTHING
    signs_twice = True
    every_ns: Annotated[int, duration("1 ms", "1 h")]
    """Time between two messages that a member makes up."""

    def prepare(self) -> None:
        self._heard = Heard()
        self._made = 0

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        return [Alarm("message", self.every_ns)]

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        if not isinstance(event, MessageReceived | BlocksReceived) or not event.verified:
            return None
        sender, message, _ = event
        if not self.coalition.owns(sender):
            self._heard.add(message)
        return None

    def change(self, me: int, effect: Edited, now_ns: int) -> tuple[Edited]:
        if not isinstance(effect, Broadcast) and not (isinstance(effect, Send) and effect.to != me):
            return (effect,)
        forger = self._forger(me)
        if forger.below(4) and not isinstance(effect.message, BlocksResponse):
            return (effect,)
        return (effect._replace(message=forger.changed(effect.message)),)

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        forger = self._forger(me)
        message, to = forger.message(), forger.below(2 * self.coalition.identities)
        everybody = to >= self.coalition.identities or to == me
        sent = Broadcast(message) if everybody else Send(to, message)
        return [sent, Alarm("message", self.every_ns)]

    def _forger(self, me: int) -> Forger | WordForger:
        self._made += 1
        forger, core = Forger(self._heard, self.coalition, me, self._made), self.coalition.cores[me]
        if isinstance(core, Replica):
            return WordForger(core, self.coalition.members, forger.below, self.coalition.sign)
        return forger


class Heard:
    """What was heard, taken apart: by type, numbers by the name of their field, oldest first."""

    def __init__(self) -> None:
        self._known: dict[Any, list[Any]] = {}

    def of(self, kind: type | str) -> Sequence[Any]:
        return self._known.get(kind, ())

    def add(self, value: Any, name: str = "") -> None:
        """Remember a value and all that is in it."""
        kind = type(value)
        if kind is tuple:
            for item in value:
                self.add(item, name)
        elif kind in _FIELDS:
            self._keep(kind, value)
            for field in _FIELDS[kind]:
                self.add(getattr(value, field), field)
        elif kind is int:
            self._keep(name, value)

    def _keep(self, key: Any, value: Any) -> None:
        known = self._known.setdefault(key, [])
        known.append(value)
        if len(known) > _KEPT:
            # Every second one of the older half goes: the first stays for good.
            del known[1 : _KEPT // 2 : 2]


class Forger:
    """Makes one message of a member; its draws are a keyed hash of (attack, `number`)."""

    def __init__(self, heard: Heard, coalition: Coalition, me: int, number: int) -> None:
        self._heard = heard
        self._coalition = coalition
        self._me = me
        self._core: Validator = coalition.cores[me]
        self._begun = begin(coalition.key, number)
        self._drawn = 0

    def below(self, bound: int) -> int:
        """Draw a number below `bound`."""
        self._drawn += 1
        return proceed(self._begun, self._drawn) % bound

    def _pick(self, options: Sequence[Any]) -> Any:
        return options[self.below(len(options))]

    def message(self) -> Any:
        """Return an old message, one with something exchanged, or one of the member's own."""
        kind, way = self._pick(_MESSAGES), self.below(4)
        old = self._heard.of(kind)
        if way == 0 or not old:
            return self._new(kind)
        return self._pick(old) if way == 1 else self.changed(self._pick(old))

    # Parts of any type

    def _any(self, hint: Any, name: str) -> Any:
        """Return a value of a type: one that was heard, the newest most likely, or a new one."""
        inner = get_args(hint)
        if NoneType in inner:
            return self._any(inner[0], name) if self.below(3) else None
        if get_origin(hint) is tuple:
            return tuple(self._any(inner[0], name) for _ in range(self.below(4)))
        if hint is int:
            return self._number(name)
        if hint is bytes:
            return self._any(Block, name).id if self.below(8) else digest(self.below(1 << 32))
        known = self._heard.of(hint) or ((self._core.chain.tree.final,) if hint is Block else ())
        # Blocks hold evidence, which holds blocks: only known ones, so that this comes to an end.
        if known and (hint is Block or self.below(3)):
            return known[-1] if self.below(2) else self._pick(known)
        return self._new(hint)

    def _number(self, name: str) -> int:
        if name in _SIGNERS.values() and self.below(4):
            return int(self._pick(self._coalition.members or (self._me,)))
        known = self._heard.of(name)
        if not known or not self.below(16):
            return int(self._pick(_FAR))
        near = known[-1] if self.below(2) else self._pick(known)
        return max(0, near + self._pick((0, 0, 0, 1, 1, 2, -1, -2)))

    def _new(self, kind: type) -> Any:
        if kind in _MAKERS:
            return _MAKERS[kind](self)
        fields = {name: self._any(hint, name) for name, hint in _FIELDS[kind].items()}
        return self._signed(kind(**fields), None)

    def changed(self, value: Any) -> Any:
        """Return a message or a part of one with one thing in it exchanged, or a signature spoilt.

        Whoever has signed it signs it anew if it is a member.
        """
        kind = type(value)
        names = tuple(_FIELDS[kind])
        name = names[self.below(len(names))]
        if kind is TC:
            return self._ended(value.epoch, value.view)
        if kind in _SPOILING and not self.below(_SPOILING[kind]):
            return _spoilt(value)
        other = self._other(getattr(value, name), _FIELDS[kind][name], name)
        if kind is QC:
            at = {"epoch": value.epoch, "view": value.view, "block": value.block, name: other}
            return self._certificate(at["epoch"], at["view"], at["block"])
        if kind is EpochProof and not other:
            return value
        return self._signed(_with(value, name, other), value)

    def _other(self, value: Any, hint: Any, name: str) -> Any:
        """Return something else for a field: changed inside, or anything of its type."""
        if type(value) in _FIELDS:
            return self.changed(value) if self.below(3) else self._any(hint, name)
        if not isinstance(value, tuple) or not value:
            return self._any(hint, name)
        at, way = self.below(len(value)), self.below(6)
        before, item, after = value[:at], value[at], value[at + 1 :]
        if way == 0:
            return before + after
        if way == 1:
            return (*before, item, item, *after)
        if way == 2:
            return (*before, self._any(get_args(hint)[0], name), item, *after)
        return (*before, self.changed(item), *after)

    def _signed(self, value: Any, before: Any) -> Any:
        """Sign a statement if it is a member's; anybody else's holds only as it was."""
        kind = type(value)
        if kind not in _SIGNERS:
            return value
        signer = getattr(value, _SIGNERS[kind])
        same = before is not None and signer == getattr(before, _SIGNERS[kind])
        if same and value.signed_bytes() == before.signed_bytes():
            return value
        if self._coalition.owns(signer):
            return self._coalition.sign(signer, _SAID[kind](_with_signature(value, b"")))[0]
        # A block may come unsigned where a quorum has certified it.
        return _with_signature(value, b"" if kind is Block else FORGED)

    # What rests on certificates

    def _certificate(self, epoch: int, view: int, block: BlockId) -> QC:
        """Return a certificate by all whose signatures can be had, by some of them or nobody."""
        place, said = (epoch, view, block), dict[int, bytes]()
        for qc in self._heard.of(QC):
            if qc[:3] == place:
                said.update(zip(members(qc.signers), qc.signatures, strict=True))
        said.update((v.voter, v.signature) for v in self._heard.of(Vote) if v[:3] == place)
        for who in self._coalition.members:
            said[who] = self._signed(Vote(*place, who), None).signature
        way = self.below(8)
        if way == 0:
            said.clear()
        elif way == 1:
            said = {who: said[who] for who in sorted(said) if self.below(2)}
        elif way == 2:
            said.setdefault(self.below(self._coalition.identities + 1), FORGED)
        signers = sorted(said)
        return QC(*place, sum(1 << who for who in signers), tuple(said[who] for who in signers))

    def _certificate_of(self, block: Block) -> QC:
        """Return the true certificate of a block, or one that is put together."""
        chain = self._core.chain
        if self.below(3):
            if block.id == chain.epoch.root:
                return QC(chain.epoch.epoch, 0, block.id, 0)
            known = chain.certificate(block.id)
            if known is not None:
                return known
        return self._certificate(block.epoch, block.view, block.id)

    def _ended(self, epoch: int, view: int) -> TC:
        """Return a timeout certificate of a view, by members and whoever was heard, or by some."""
        said = {t.signer: t for t in self._heard.of(Timeout) if (t.epoch, t.view) == (epoch, view)}
        high = self._certificate_of(self._any(Block, ""))
        seen = min(high.view, max(0, view - 1))
        for who in self._coalition.members:
            said[who] = self._signed(Timeout(epoch, view, seen, high.block, who), None)
        signers = [who for who in sorted(said) if self.below(4)]
        if not self.below(8):
            signers = signers[::-1] + signers[:1]
        return TC(epoch, view, tuple(said[who] for who in signers))

    def _proposal(self) -> Proposal:
        """Return a proposal for a view that the member leads, on any block that was heard."""
        core = self._core
        ahead = range(max(1, core.view), core.view + _VIEWS)
        view = next((view for view in ahead if core.leader(view) == self._me), core.view)
        parent = core.chain.tree.get(core.chain.high_qc.block) if self.below(2) else None
        parent = parent or self._any(Block, "parent")
        justify = self._certificate_of(parent)
        if not self.below(6):
            justify = self._certificate(core.epoch, view - 1, parent.id)
        tc = None if justify.view == view - 1 else self._ended(core.epoch, max(0, view - 1))
        block = Block(core.epoch, view, parent.height + 1, self._me, parent.id, justify, tc)
        if self.below(2):
            hints = _FIELDS[Block]
            names = ("payload", "operations", "attendance", "evidence")
            block = replace(block, **{name: self._any(hints[name], name) for name in names})
        return Proposal(self._signed(block, None))

    def _branch(self) -> tuple[Block, ...]:
        """Return up to eight blocks of the member's branch, ascending; now and then one changed."""
        chain = self._core.chain
        above = max(0, chain.tree.final.height - self.below(12))
        blocks = chain.tree.path(chain.high_qc.block, above, 1 + self.below(8))
        if self.below(3):
            return blocks
        changed: tuple[Block, ...] = self._other(blocks, tuple[Block, ...], "")
        return changed

    def _response(self) -> BlocksResponse:
        blocks = self._branch()
        certificate = self._certificate_of(blocks[-1]) if blocks else None
        proof = None if self.below(3) else self._proof()
        return BlocksResponse(blocks, proof, certificate)

    def _proof(self) -> EpochProof:
        """Return the true proof of an epoch, or one that other blocks of the branch would give."""
        proofs = list(self._core.chain.proofs.values())
        if proofs and self.below(2):
            return proofs[self.below(len(proofs))]
        root, *path = self._branch() or (self._any(Block, ""),)
        path = path or [self._any(Block, "")]
        return EpochProof(root, tuple(path), self._certificate_of(path[-1]))

    def _operation(self) -> Operation:
        amount, nonce = self._number("amount"), self.below(4)
        who = self._number("validator")
        operation = Operation(self._pick(_OPERATIONS), who, amount, nonce)
        signed: Operation = self._signed(operation, None)
        return signed

    def _accusation(self) -> Evidence:
        """Return two statements of one signer, if there are, as an accusation of any kind."""
        vote, kind = self._any(Vote, ""), self._pick(OFFENCES)
        who, place = vote.voter, (vote.voter, vote.epoch, vote.view)
        if kind == "double_vote":
            others = [v for v in self._heard.of(Vote) if v.voter == who] or [vote]
            return Evidence(kind, *place, votes=(vote, self._pick(others)))
        if kind == "double_proposal":
            pair = (self._any(Block, ""), self._any(Block, ""))
            return Evidence(kind, pair[0].proposer, pair[0].epoch, pair[0].view, blocks=pair)
        blocks = [b for b in self._heard.of(Block) if b.id == vote.block]
        late = [t for t in self._heard.of(Timeout) if t.signer == who] or [self._any(Timeout, "")]
        timeout = self._pick(late) if kind == "stale_timeout" else None
        return Evidence(kind, *place, (vote,), (*blocks[:1],) or (self._any(Block, ""),), timeout)


def _with_signature(value: Any, said: bytes) -> Any:
    return value.signed(said) if isinstance(value, Block) else value._replace(signature=said)


def _spoilt(value: Any) -> Any:
    """Return a value in which a signature no longer verifies; no id depends on that."""
    if isinstance(value, BlocksResponse):
        return value._replace(blocks=tuple(map(_spoilt, value.blocks)))
    if isinstance(value, Block):
        return replace(value, justify=_spoilt(value.justify))
    if isinstance(value, QC):
        return value._replace(signatures=(FORGED,) * len(value.signatures))
    return value._replace(signature=FORGED)


def _with(value: Any, name: str, other: Any) -> Any:
    fields = {name: other}
    return value._replace(**fields) if hasattr(value, "_replace") else replace(value, **fields)


_SIGNERS: dict[type, str] = {
    Block: "proposer",
    Operation: "validator",
    Timeout: "signer",
    Vote: "voter",
}
"""What carries its signer's signature, and the field that names him."""
_SPOILING = {BlocksResponse: 2, Block: 8, Operation: 8, QC: 8, Timeout: 8, Vote: 8}
"""One in so many of what is changed has its signatures spoilt; in blocks that a quorum has signed
nobody might look at them."""
_SAID: dict[type, Callable[[Any], Any]] = {
    Block: Proposal,
    Operation: OperationMessage,
    Timeout: TimeoutMessage,
    Vote: VoteMessage,
}
_OPERATIONS = ("register", "top_up", "unbond", "unjail")
_MESSAGES: tuple[type, ...] = get_args(CoreMessage)
_PARTS = (Block, CertificateRef, EpochProof, Evidence, Operation, PayloadRef, QC, TC, Timeout, Vote)


@cache
def _classes(module: str) -> dict[str, list[ast.stmt]]:
    tree = ast.parse(source_of(module).read_bytes())
    return {each.name: each.body for each in tree.body if isinstance(each, ast.ClassDef)}


def _fields(kind: type) -> dict[str, Any]:
    """Return what can be exchanged in a type: the names of fields and their types.

    They are read from its source, for machine code has lost the types inside tuples.
    """
    fixed, known = ("kind", "others", "signature", "signatures"), vars(sys.modules[kind.__module__])
    stated = [x for x in _classes(kind.__module__)[kind.__name__] if isinstance(x, ast.AnnAssign)]
    hints = {ast.unparse(x.target): eval(ast.unparse(x.annotation), known) for x in stated}
    return {name: hints[name] for name in signature(kind).parameters if name not in fixed}


_FIELDS: dict[type, dict[str, Any]] = {kind: _fields(kind) for kind in (*_MESSAGES, *_PARTS)}
_MAKERS: dict[type, Callable[[Forger], Any]] = {
    BlocksResponse: Forger._response,
    EpochProof: Forger._proof,
    Evidence: Forger._accusation,
    Operation: Forger._operation,
    Proposal: Forger._proposal,
    QC: lambda forger: forger._certificate_of(forger._any(Block, "")),
    TC: lambda forger: forger._ended(forger._core.epoch, forger._core.view),
}
"""What is made with some care; everything else field by field."""
