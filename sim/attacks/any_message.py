"""The `any_message` attack: a fuzzer for the messages of the main protocol.

Messages are taken apart, mutated and reassembled by their types alone, without knowledge of what
they are for. Only messages that rest on certificates are built with more care, because they would
otherwise all fail the receiver's first check.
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
from sim.protocol.evidence import double_proposal, header_of, outline_of
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import (
    BlocksRequest,
    BlocksResponse,
    CoreMessage,
    EpochProofMessage,
    EvidenceMessage,
    LateVotes,
    OperationMessage,
    Proposal,
    TimeoutCertificateMessage,
    TimeoutMessage,
    VoteMessage,
    wire_size_bytes,
)
from sim.protocol.multi_signature import members
from sim.protocol.state_sync.messages import (
    LARGEST_CHUNK_BYTES,
    LEDGER,
    Checkpoint,
    Chunk,
    ChunkRequest,
    SnapshotOffer,
    StateSyncMessage,
)
from sim.protocol.types import (
    QC,
    TC,
    Block,
    BlockId,
    CertificateRef,
    EpochProof,
    Evidence,
    Header,
    Operation,
    Outline,
    PayloadRef,
    Timeout,
    Vote,
    digest,
)
from sim.settings.fields import duration
from sim.world.chance import begin, proceed
from sim.world.crypto.signer import FORGED
from sim.world.crypto.suites import SIGNATURE_BYTES

if TYPE_CHECKING:
    from sim.protocol.validator import Validator

_KEPT = 64
"""Number of received values remembered per type, and of integers per field name."""
_VIEWS = 24
"""Number of views ahead in which an attacker looks for a view that it leads."""
_FAR = (0, 1_000, 1 << 32, 1 << 53)
"""Extreme integers: zero, and values that no honest validator reaches."""
_HEAVY_ODDS = 10
"""One in this many additional messages is large, deeply nested, expensive or sent many times."""
_HEAVY_NS_PER_BYTE = 100
"""The pause after such a message, which keeps them to 80 Mbit/s on average. At a higher rate they
would still fill the attacker's own uplink after the attack has ended."""
_LONGEST_PAUSE_NS = 2_000_000_000
_LENGTHS = (3, 17, 65, 129, 2_001)
"""Lengths of lists just above the default limits of evidence, blocks and sync responses."""


@dataclass(kw_only=True)
class AnyMessage(ValidatorAttack):
    """Attackers send arbitrary well-typed messages to uncover unforeseen bugs.

    They run the protocol, but mutate a quarter of their messages and every response to a block
    request. A mutation replaces a field, a signer, a view or a nested part. In between, they replay
    old messages and build new ones from parts that they received. A tenth of these are large,
    deeply nested, expensive to verify or repeated in a burst, to test the message and peer limits.

    The attackers' own statements carry valid signatures, others' statements are copied, and all
    other signatures are invalid. Honest validators reject most of these messages and convict
    attackers that contradict themselves. The attack costs the views in which an attacker leads or
    collects the votes. It is intended for `creto-sim fuzz`.
    """

    kind: Literal["any_message"]
    decides = EVERYTHING
    signs_twice = True
    every_ns: Annotated[int, duration("1 ms", "1 h")]
    """Interval between the extra messages that each attacker fabricates."""

    def prepare(self) -> None:
        self._seen = ReceivedParts()
        self._made = 0
        self._heavy_ns: dict[int, int] = {}
        """For each attacker, the time from which it may send a heavy message again."""

    def begin(self, me: int, now_ns: int) -> list[Edited]:
        return [Alarm("message", self.every_ns)]

    def receive(self, me: int, event: Event, now_ns: int) -> list[Edited] | None:
        """Remember honest validators' verified messages for later forgeries, and intercept none."""
        if not isinstance(event, MessageReceived | BlocksReceived) or not event.verified:
            return None
        sender, message, _ = event
        if not self.coalition.owns(sender):
            self._seen.add(message)
        return None

    def change(self, me: int, effect: Edited, now_ns: int) -> tuple[Edited]:
        """Mutate every outgoing sync response, and a random quarter of the other messages."""
        if not isinstance(effect, Broadcast) and not (isinstance(effect, Send) and effect.to != me):
            return (effect,)
        forger = self._new_forger(me)
        if forger.below(4) and not isinstance(effect.message, BlocksResponse):
            return (effect,)
        return (effect._replace(message=forger.changed(effect.message)),)

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Edited]:
        """Send a forged message or a burst to one peer or to all, and rearm the timer."""
        forger = self._new_forger(me)
        heavy = not forger.below(_HEAVY_ODDS) and now_ns >= self._heavy_ns.get(me, 0)
        messages = forger.heavy() if heavy else [forger.message()]
        to = forger.below(2 * self.coalition.identities)
        identities = self.coalition.identities
        everybody = to >= identities or to == me
        if heavy:
            size = sum(wire_size_bytes(each, SIGNATURE_BYTES) for each in messages)
            everybody = everybody and size * identities * _HEAVY_NS_PER_BYTE < _LONGEST_PAUSE_NS
            to = (me + 1 + to % (identities - 1)) % identities
            pause_ns = size * (identities if everybody else 1) * _HEAVY_NS_PER_BYTE
            self._heavy_ns[me] = now_ns + min(pause_ns, _LONGEST_PAUSE_NS)
        sent = [Broadcast(each) if everybody else Send(to, each) for each in messages]
        return [*sent, Alarm("message", self.every_ns)]

    def _new_forger(self, me: int) -> Forger | WordForger:
        """Return a fuzzer for the attacker's protocol, with the next random stream."""
        self._made += 1
        forger = Forger(self._seen, self.coalition, me, self._made)
        validator = self.coalition.cores[me]
        if isinstance(validator, Replica):
            return WordForger(validator, self.coalition.members, forger.below, self.coalition.sign)
        return forger


class ReceivedParts:
    """Parts of received messages, oldest first: integers by field name, other values by type."""

    def __init__(self) -> None:
        self._known: dict[Any, list[Any]] = {}

    def of(self, kind: type | str) -> Sequence[Any]:
        return self._known.get(kind, ())

    def add(self, value: Any, name: str = "") -> None:
        """Remember a value and everything nested in it."""
        kind = type(value)
        if kind is tuple:
            for item in value:
                self.add(item, name)
        elif kind in _FORGEABLE:
            self._remember_value(kind, value)
            for field in _fields(kind):
                self.add(getattr(value, field), field)
        elif kind is int:
            self._remember_value(name, value)

    def _remember_value(self, key: Any, value: Any) -> None:
        """Add a value under a key, and thin out the key's older values once there are too many."""
        known = self._known.setdefault(key, [])
        known.append(value)
        if len(known) > _KEPT:
            # Drop every second value of the older half. The very first value is never dropped.
            del known[1 : _KEPT // 2 : 2]


class Forger:
    """Builds one message of an attacker, with random numbers keyed by the attack and `number`."""

    def __init__(self, heard: ReceivedParts, coalition: Coalition, me: int, number: int) -> None:
        self._seen = heard
        self._coalition = coalition
        self._me = me
        self._validator: Validator = coalition.cores[me]
        self._begun = begin(coalition.key, number)
        self._drawn = 0

    def below(self, bound: int) -> int:
        """Draw a random integer from 0 to `bound` - 1."""
        self._drawn += 1
        return proceed(self._begun, self._drawn) % bound

    def _pick(self, options: Sequence[Any]) -> Any:
        return options[self.below(len(options))]

    def message(self) -> Any:
        """Return a replayed message, a mutated one, or a newly built one."""
        kind = self._pick(_MESSAGES)
        way = self.below(4)
        old = self._seen.of(kind)
        if way == 0 or not old:
            return self._forge_instance(kind)
        return self._pick(old) if way == 1 else self.changed(self._pick(old))

    # Large, nested and expensive messages

    def heavy(self) -> list[Any]:
        """Return one large, nested or expensive message, or a burst of messages."""
        match self.below(6):
            case 0:
                return [EvidenceMessage(self._nested_proof())]
            case 1:
                return [EvidenceMessage(self._padded_proof())]
            case 2:
                return [self._inflate(self._forge_instance(self._pick(_SWELLING)))]
            case 3:
                return [self._costly_response()] * self._pick((1, 4))
            case 4:
                epoch = self._validator.epoch
                part = self.below(LEDGER + 1)
                requests = (BlocksRequest(b"", 0, epoch), ChunkRequest(part, epoch, 0))
                return [self._pick(requests)] * self._pick((8, 64))
        return [self.message()] * self._pick((8, 64))

    def _own_block(self, block: Block, **changes: Any) -> Block:
        """Return a changed copy of a block, with the attacker as its proposer."""
        signed: Block = self._sign(replace(block, proposer=self._me, **changes), None)
        return signed

    def _nested_proof(self) -> Evidence:
        """Return valid evidence against the attacker, whose blocks hold such evidence in turn."""
        block = self._any(Block, "")
        copies = self._pick((1, 4, 9))
        inner: tuple[Evidence, ...] = ()
        for _ in range(self._pick((2, 3))):
            twins = [self._own_block(block, height=height, evidence=inner) for height in (1, 2)]
            inner = (double_proposal(*twins),) * copies
        return inner[0]

    def _padded_proof(self) -> Evidence:
        """Return valid evidence of the attacker's vote for an invalid block with a long payload."""
        block = self._any(Block, "")
        payload = (PayloadRef(*[_FAR[-1]] * 4),) * self._pick((100, 2_000, 4_000))
        block = self._own_block(block, view=block.justify.view, payload=payload)
        vote = self._sign(Vote(block.epoch, block.view, block.id, self._me), None)
        return Evidence("tc_rule", self._me, block.epoch, block.view, (vote,), outline_of(block))

    def _inflate(self, value: Any) -> Any:
        """Return a message, or a part of one, in which one list is very long."""
        fields = _fields(type(value))
        lists = [name for name, hint in fields.items() if get_origin(hint) is tuple]
        if not lists:
            name = next(iter(fields))
            return _with_field(value, name, self._inflate(getattr(value, name)))
        name = self._pick(lists)
        item = self._pick(getattr(value, name) or (self._any(get_args(fields[name])[0], name),))
        length = self._pick((*_LENGTHS, self._coalition.identities, 1 + self._coalition.identities))
        return self._sign(_with_field(value, name, (item,) * length), value)

    def _costly_response(self) -> BlocksResponse:
        """Return a full sync response, each of whose blocks has a new certificate to verify."""
        block = self._any(Block, "")
        count = self._coalition.identities
        forged = QC(block.epoch, self.below(1 << 32), block.id, (1 << count) - 1, (FORGED,) * count)
        views = range(forged.view, forged.view + self._validator.parameters.sync_blocks)
        certificates = [forged._replace(view=view) for view in views]
        return BlocksResponse(tuple(Block(0, 0, 0, 0, block.id, each) for each in certificates))

    # Values of any type

    def _any(self, hint: Any, name: str) -> Any:
        """Return a value of the given type: a received one, preferably the newest, or a new one."""
        inner = get_args(hint)
        if NoneType in inner:
            return self._any(inner[0], name) if self.below(3) else None
        if get_origin(hint) is tuple:
            return tuple(self._any(inner[0], name) for _ in range(self.below(4)))
        if hint is int:
            return self._forge_number(name)
        if hint is bytes:
            return self._any(Block, name).id if self.below(8) else digest(self.below(1 << 32))
        known = self._seen.of(hint) or (
            (self._validator.chain.tree.final,) if hint is Block else ()
        )
        # A block is never built here, because its parent's id would need another block.
        if known and (hint is Block or self.below(3)):
            return known[-1] if self.below(2) else self._pick(known)
        return self._forge_instance(hint)

    def _forge_number(self, name: str) -> int:
        """Return an integer for field `name`: an attacker's id, near a seen value, or extreme."""
        if name in _SIGNERS.values() and self.below(4):
            return int(self._pick(self._coalition.members or (self._me,)))
        known = self._seen.of(name)
        if not known or not self.below(16):
            return int(self._pick(_FAR))
        near = known[-1] if self.below(2) else self._pick(known)
        return max(0, near + self._pick((0, 0, 0, 1, 1, 2, -1, -2)))

    def _forge_instance(self, kind: type) -> Any:
        """Return an instance of a message class with fuzzed fields, signed where possible."""
        if kind in _MAKERS:
            return _MAKERS[kind](self)
        fields = {name: self._any(hint, name) for name, hint in _fields(kind).items()}
        return self._sign(kind(**fields), None)

    def changed(self, value: Any) -> Any:
        """Return a message, or a part of one, with one field replaced or a signature corrupted.

        If the signer is an attacker, the mutated value is signed again.
        """
        kind = type(value)
        names = tuple(_fields(kind))
        name = names[self.below(len(names))]
        if kind is TC:
            return self._forge_tc(value.epoch, value.view)
        if kind in _CORRUPTION_ODDS and not self.below(_CORRUPTION_ODDS[kind]):
            return _corrupt(value)
        other = self._other(getattr(value, name), _fields(kind)[name], name)
        if kind is Chunk and name == "filler_bytes":
            other = min(other, LARGEST_CHUNK_BYTES)  # The wire cannot carry more.
        if kind is QC:
            at = {"epoch": value.epoch, "view": value.view, "block": value.block, name: other}
            return self._certificate(at["epoch"], at["view"], at["block"])
        if kind is EpochProof and not other:
            return value
        return self._sign(_with_field(value, name, other), value)

    def _other(self, value: Any, hint: Any, name: str) -> Any:
        """Return a replacement for a field: a mutation of its value, or any value of its type."""
        if type(value) in _FORGEABLE:
            return self.changed(value) if self.below(3) else self._any(hint, name)
        if not isinstance(value, tuple) or not value:
            return self._any(hint, name)
        at = self.below(len(value))
        way = self.below(6)
        before = value[:at]
        item = value[at]
        after = value[at + 1 :]
        if way == 0:
            return before + after
        if way == 1:
            return (*before, item, item, *after)
        if way == 2 or type(item) is bytes:
            return (*before, self._any(get_args(hint)[0], name), item, *after)
        return (*before, self.changed(item), *after)

    def _sign(self, value: Any, before: Any) -> Any:
        """Sign an attacker's statement. Another signer's stays valid only if it is unchanged."""
        kind = type(value)
        if kind not in _SIGNERS:
            return value
        signer = getattr(value, _SIGNERS[kind])
        same = before is not None and signer == getattr(before, _SIGNERS[kind])
        if same and value.signed_bytes() == before.signed_bytes():
            return value
        if self._coalition.owns(signer) and kind is not Header:
            return self._coalition.sign(signer, _MESSAGE_OF[kind](_with_signature(value, b"")))[0]
        # A block that a quorum has certified may be sent without its proposer's signature.
        return _with_signature(value, b"" if kind is Block else FORGED)

    # Values that rest on certificates

    def _certificate(self, epoch: int, view: int, block: BlockId) -> QC:
        """Return a QC with all obtainable signatures, a subset, none, or an extra forged one."""
        place = (epoch, view, block)
        signatures = dict[int, bytes]()
        for qc in self._seen.of(QC):
            if qc[:3] == place:
                signatures.update(zip(members(qc.signers), qc.signatures, strict=True))
        signatures.update((v.voter, v.signature) for v in self._seen.of(Vote) if v[:3] == place)
        for who in self._coalition.members:
            signatures[who] = self._sign(Vote(*place, who), None).signature
        way = self.below(8)
        if way == 0:
            signatures.clear()
        elif way == 1:
            signatures = {who: signatures[who] for who in sorted(signatures) if self.below(2)}
        elif way == 2:
            signatures.setdefault(self.below(self._coalition.identities + 1), FORGED)
        signers = sorted(signatures)
        return QC(
            *place, sum(1 << who for who in signers), tuple(signatures[who] for who in signers)
        )

    def _certificate_of(self, block: Block) -> QC:
        """Return the real certificate of a block, or a fabricated one."""
        chain = self._validator.chain
        if self.below(3):
            if block.id == chain.epoch.root:
                return QC(chain.epoch.epoch, 0, block.id, 0)
            known = chain.certificate(block.id)
            if known is not None:
                return known
        return self._certificate(block.epoch, block.view, block.id)

    def _forge_tc(self, epoch: int, view: int) -> TC:
        """Return a TC of a view, from a random subset of attackers' and received timeouts."""
        known = {t.signer: t for t in self._seen.of(Timeout) if (t.epoch, t.view) == (epoch, view)}
        high = self._certificate_of(self._any(Block, ""))
        seen = min(high.view, max(0, view - 1))
        for who in self._coalition.members:
            known[who] = self._sign(Timeout(epoch, view, seen, high.block, who), None)
        signers = [who for who in sorted(known) if self.below(4)]
        if not self.below(8):
            signers = signers[::-1] + signers[:1]
        return TC(epoch, view, tuple(known[who] for who in signers))

    def _proposal(self) -> Proposal:
        """Return a proposal for a view that the attacker leads, extending any known block."""
        validator = self._validator
        ahead = range(max(1, validator.view), validator.view + _VIEWS)
        view = next((view for view in ahead if validator.leader(view) == self._me), validator.view)
        parent = validator.chain.tree.get(validator.chain.high_qc.block) if self.below(2) else None
        parent = parent or self._any(Block, "parent")
        justify = self._certificate_of(parent)
        if not self.below(6):
            justify = self._certificate(validator.epoch, view - 1, parent.id)
        tc = None if justify.view == view - 1 else self._forge_tc(validator.epoch, max(0, view - 1))
        block = Block(validator.epoch, view, parent.height + 1, self._me, parent.id, justify, tc)
        if self.below(2):
            hints = _fields(Block)
            names = ("payload", "operations", "attendance", "evidence")
            block = replace(block, **{name: self._any(hints[name], name) for name in names})
        return Proposal(self._sign(block, None))

    def _branch(self) -> tuple[Block, ...]:
        """Return up to eight blocks of the attacker's own chain, ascending, sometimes mutated."""
        chain = self._validator.chain
        above = max(0, chain.tree.final.height - self.below(12))
        blocks = chain.tree.path(chain.high_qc.block, above, 1 + self.below(8))
        if self.below(3):
            return blocks
        changed: tuple[Block, ...] = self._other(blocks, tuple[Block, ...], "")
        return changed

    def _response(self) -> BlocksResponse:
        """Return a sync response with a forged branch, its certificate and sometimes a proof."""
        blocks = self._branch()
        certificate = self._certificate_of(blocks[-1]) if blocks else None
        proof = None if self.below(3) else self._proof()
        return BlocksResponse(blocks, proof, certificate)

    def _proof(self) -> EpochProof:
        """Return a real epoch proof, or one fabricated from other blocks of the branch."""
        proofs = list(self._validator.chain.proofs.values())
        if proofs and self.below(2):
            return proofs[self.below(len(proofs))]
        root, *path = self._branch() or (self._any(Block, ""),)
        path = path or [self._any(Block, "")]
        return EpochProof(root, tuple(path), self._certificate_of(path[-1]))

    def _chunk(self) -> Chunk:
        """Return a chunk of random fields, whose filler is small enough for the wire to express."""
        fields = {name: self._any(hint, name) for name, hint in _fields(Chunk).items()}
        return Chunk(**fields)._replace(filler_bytes=self._pick((0, 0, 1_000, 64_000)))

    def _operation(self) -> Operation:
        """Return a ledger operation with random fields, signed if its validator is an attacker."""
        amount = self._forge_number("amount")
        nonce = self.below(4)
        who = self._forge_number("validator")
        operation = Operation(self._pick(_OPERATIONS), who, amount, nonce)
        signed: Operation = self._sign(operation, None)
        return signed

    def _outline(self, block: Block | None = None) -> Outline:
        """Return the outline of a block, or one that lies about the view of its certificate."""
        outline = outline_of(block or self._any(Block, ""))
        if self.below(4):
            return outline
        return replace(outline, justify=outline.justify._replace(view=self._forge_number("view")))

    def _accusation(self) -> Evidence:
        """Return evidence of a random kind, from two statements of one signer if there are two."""
        vote = self._any(Vote, "")
        kind = self._pick(OFFENCES)
        who = vote.voter
        place = (vote.voter, vote.epoch, vote.view)
        if kind == "double_vote":
            others = [v for v in self._seen.of(Vote) if v.voter == who] or [vote]
            return Evidence(kind, *place, votes=(vote, self._pick(others)))
        if kind == "double_proposal":
            pair = (self._any(Block, ""), self._any(Block, ""))
            return double_proposal(*pair)
        blocks = [b for b in self._seen.of(Block) if b.id == vote.block]
        late = [t for t in self._seen.of(Timeout) if t.signer == who] or [self._any(Timeout, "")]
        timeout = self._pick(late) if kind == "stale_timeout" else None
        voted = self._outline(blocks[0] if blocks else None)
        return Evidence(kind, *place, (vote,), voted, timeout)


def _with_signature(value: Any, sig: bytes) -> Any:
    return value.signed(sig) if isinstance(value, Block) else value._replace(signature=sig)


def _corrupt(value: Any) -> Any:
    """Return the value with an invalid signature in it. Block ids do not cover signatures."""
    if isinstance(value, BlocksResponse):
        return value._replace(blocks=tuple(map(_corrupt, value.blocks)))
    if isinstance(value, Block):
        return replace(value, justify=_corrupt(value.justify))
    if isinstance(value, QC):
        return value._replace(signatures=(FORGED,) * len(value.signatures))
    return value._replace(signature=FORGED)


def _with_field(value: Any, name: str, other: Any) -> Any:
    fields = {name: other}
    return value._replace(**fields) if hasattr(value, "_replace") else replace(value, **fields)


_SIGNERS: dict[type, str] = {
    Block: "proposer",
    Header: "proposer",
    Operation: "validator",
    Timeout: "signer",
    Vote: "voter",
}
"""The signed types, each with the name of the field that identifies the signer."""
_CORRUPTION_ODDS = {BlocksResponse: 2, Block: 8, Operation: 8, QC: 8, Timeout: 8, Vote: 8}
"""One in this many mutations of each type corrupts signatures. The rate is highest for synced
blocks, where a receiver might skip the check because a quorum has certified them."""
_MESSAGE_OF: dict[type, Callable[[Any], Any]] = {
    Block: Proposal,
    Operation: OperationMessage,
    Timeout: TimeoutMessage,
    Vote: VoteMessage,
}
_OPERATIONS = ("register", "top_up", "unbond", "unjail")
_MESSAGES: tuple[type, ...] = get_args(CoreMessage | StateSyncMessage)
_SWELLING = (
    BlocksResponse,
    EpochProofMessage,
    EvidenceMessage,
    LateVotes,
    Proposal,
    Proposal,
    SnapshotOffer,
    TimeoutCertificateMessage,
)
"""The messages that hold lists."""
_PARTS = (
    Block,
    CertificateRef,
    Checkpoint,
    EpochProof,
    Evidence,
    Header,
    Operation,
    PayloadRef,
    QC,
    TC,
    Timeout,
    Vote,
)


@cache
def _classes(module: str) -> dict[str, list[ast.stmt]]:
    """Return the statements of each class in a module's source, by the name of the class."""
    tree = ast.parse(source_of(module).read_bytes())
    return {each.name: each.body for each in tree.body if isinstance(each, ast.ClassDef)}


def _read_fields(kind: type) -> dict[str, Any]:
    """Return the names and types of the fields of `kind` that can be mutated.

    They are read from the source, because compiled classes lose the element types of tuples.
    """
    fixed = ("kind", "others", "signature", "signatures")
    known = vars(sys.modules[kind.__module__])
    stated = [x for x in _classes(kind.__module__)[kind.__name__] if isinstance(x, ast.AnnAssign)]
    hints = {ast.unparse(x.target): eval(ast.unparse(x.annotation), known) for x in stated}
    return {name: hints[name] for name in signature(kind).parameters if name not in fixed}


_fields: Callable[[type], dict[str, Any]] = cache(_read_fields)
_FORGEABLE = frozenset((*_MESSAGES, *_PARTS))
_MAKERS: dict[type, Callable[[Forger], Any]] = {
    BlocksResponse: Forger._response,
    Chunk: Forger._chunk,
    EpochProof: Forger._proof,
    Evidence: Forger._accusation,
    Header: lambda forger: header_of(forger._any(Block, "")),
    Operation: Forger._operation,
    Outline: Forger._outline,
    Proposal: Forger._proposal,
    QC: lambda forger: forger._certificate_of(forger._any(Block, "")),
    TC: lambda forger: forger._forge_tc(forger._validator.epoch, forger._validator.view),
}
"""Types that have a builder of their own. All other types are built field by field."""
