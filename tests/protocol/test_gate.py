"""What a member may send: certificates that don't hold, floods, garbled answers. None works."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import sim
from sim.protocol import gate
from sim.protocol.effects import Broadcast, Effect, Rejected, Send
from sim.protocol.events import MessageReceived
from sim.protocol.fork_detector import TWINS
from sim.protocol.messages import (
    BlocksRequest,
    BlocksResponse,
    Message,
    Proposal,
    signed_statements,
)
from sim.protocol.sync import serve_blocks
from sim.protocol.types import QC, TC, Block, Operation, Timeout
from sim.protocol.validator import Validator
from tests.protocol.harness import MS, Network, rules, sign

MAKE_UP_BLOCKS = (
    "protocol/gate.py",
    "protocol/state_sync/of_chain.py",
    "experiments/scorecard/timings.py",
)
"""The gate; the installation of a snapshot, whose parts the download has put through gates; and
a timing that drives a block tree by itself."""


@pytest.mark.integration
def test_nothing_gets_around_the_gate() -> None:
    """Its types are names for a type checker: who calls one, says that something is verified."""
    names = [name for name in vars(gate) if name.startswith("Verified")]
    assert len(names) == 4
    calls = re.compile(rf"\b({'|'.join(names)})\(")
    source = Path(sim.__file__).parent
    found = {
        path.relative_to(source).as_posix()
        for path in source.rglob("*.py")
        if calls.search(path.read_text(encoding="utf-8"))
    }
    assert found == set(MAKE_UP_BLOCKS)


@pytest.fixture(scope="module")
def ten() -> tuple[Network, Validator]:
    """Ten validators in the middle of a view that validator 1 has not voted in yet."""
    network = Network(10, ledger=rules(epoch_blocks=1000))
    honest = network.validators[1]

    def ready() -> bool:
        return honest.view > 20 and honest.safety.last_voted_view < honest.view

    network.start().run(9_000 * MS, stop=ready)
    assert ready()
    return network, honest


@pytest.mark.parametrize("forged", ["certificate", "tc"])
def test_a_certificate_without_a_quorum_gets_no_vote(
    ten: tuple[Network, Validator], forged: str
) -> None:
    """A leader proposes on a block that has long been final, to make the honest vote below it."""
    network, honest = ten
    tree, view = honest.chain.tree, honest.view
    leader = honest.leader(view)
    old = tree.path(tree.final.id, 2, 1)[0]
    justify: QC | None = tree.certificate(old.id)
    tc = None
    if forged == "certificate":
        justify = QC(1, view - 1, old.id, 0)
    else:
        timeout = Timeout(1, view - 1, 0, old.parent, leader)
        tc = TC(1, view - 1, (timeout._replace(signature=sign(leader, timeout.signed_bytes())),))
    assert justify is not None
    block = Block(1, view, old.height + 1, leader, old.id, justify, tc)
    block = block.signed(sign(leader, block.signed_bytes()))
    effects = honest.handle(MessageReceived(leader, Proposal(block)), network.now_ns)
    assert effects == [Rejected(leader, forged, "below_quorum")]


def flooded(blocks: int) -> Network:
    """Let a leader send so many blocks in one view; cut everybody off for two seconds, later."""

    def link(sender: int, receiver: int, message: Message, now_ns: int) -> int | None:
        return None if 5_000 * MS < now_ns < 7_000 * MS else 20 * MS

    network = Network(4, ledger=rules(epoch_blocks=10_000), link=link, checked=False)
    views: list[int] = []

    def flood(net: Network, me: int, effects: list[Effect]) -> list[Effect]:
        out: list[Effect] = []
        for effect in effects:
            message = effect.message if isinstance(effect, Broadcast) else None
            if not isinstance(message, Proposal) or message.block.view <= 10 or views:
                out.append(effect)
                continue
            views.append(message.block.view)
            for number in range(blocks):
                marked = (Operation("top_up", 0, 1, 10**6 + number),)
                out.append(Broadcast(Proposal(replace(message.block, operations=marked))))
        return out

    network.minds[0] = flood
    return network.start().run(4_900 * MS)


def test_a_flood_of_blocks_crowds_nobody_out() -> None:
    network = flooded(100 * TWINS)
    refused = [r for r in network.seen(Rejected, 1) if r.reason == "too_many_twins"]
    assert len(refused) == 99 * TWINS
    held = [len(network.validators[node].chain.tree) for node in (1, 2, 3)]
    assert max(held) < network.heights()[1] + 3 * TWINS
    before = network.heights()[1]
    network.run(60_000 * MS, stop=lambda: network.heights()[1] > before + 50)
    assert network.heights()[1] > before + 50


def garbled(block: Block) -> Block:
    """Return a copy of a block, its id included, whose certificate holds lies as signatures."""
    copy = Block.__new__(Block)
    for name in Block.__dataclass_fields__:
        object.__setattr__(copy, name, getattr(block, name))
    lies = tuple(b"lie" for _ in block.justify.signatures)
    object.__setattr__(copy, "justify", block.justify._replace(signatures=lies))
    return copy


@pytest.mark.integration
def test_what_a_sync_peer_garbles_is_not_served_on() -> None:
    """A restarted validator is answered by a liar first; what it serves itself verifies."""
    liar, restarted = 0, 3
    lies: list[Any] = []

    def link(sender: int, receiver: int, message: Message, now_ns: int) -> int | None:
        served = receiver == restarted and isinstance(message, BlocksResponse)
        return None if served and sender != liar and len(lies) < 3 else 20 * MS

    def lie(net: Network, me: int, effects: list[Effect]) -> list[Effect]:
        out: list[Effect] = []
        for effect in effects:
            message = getattr(effect, "message", None)
            if isinstance(effect, Send) and isinstance(message, BlocksResponse):
                lies.append(effect.to)
                blocks = tuple(garbled(block) for block in message.blocks)
                effect = effect._replace(message=message._replace(blocks=blocks))
            out.append(effect)
        return out

    network = Network(4, ledger=rules(epoch_blocks=12), link=link, private_ledgers=True)
    network.start().run(300 * MS)
    network.crash(restarted)
    network.minds[liar] = lie
    other = network.validators[1]
    network.run(60_000 * MS, stop=lambda: other.epoch > 1)
    network.restart(restarted)
    back = network.validators[restarted]
    network.run(network.now_ns + 20_000 * MS, stop=lambda: len(lies) > 3 and back.epoch > 1)
    assert back.epoch > 1
    assert restarted in lies
    refused = [r for r in network.seen(Rejected, restarted) if r.reason == "invalid_signature"]
    assert refused
    response = serve_blocks(back.chain, BlocksRequest(b"", 4, 1), 4)
    statements = signed_statements(response)
    assert len(statements) > 4
    assert all(mark == sign(who, said) for who, said, mark in statements)
