"""What a member makes up: of every type, fit for the wire, and the same under real signatures."""

from __future__ import annotations

from pathlib import Path
from typing import Any, get_args

import pytest

from sim.attacks.any_message import Forger
from sim.live.codec import decode, encode
from sim.protocol.messages import CoreMessage, OperationMessage, VoteMessage
from sim.protocol.state_sync.messages import Chunk, StateSyncMessage
from sim.protocol.types import Operation, Vote
from sim.world.crypto.signer import FORGED
from sim.world.crypto.signing import MARK, Signatures
from tests.attacks.effects import owned
from tests.engine.worlds import SECOND, ran, world

WORLD: dict[str, Any] = {
    "duration": "2 s",
    "adversaries": [owned("any_message", 0, every="5 ms")],
}


@pytest.mark.integration
def test_all_types_are_made_and_fit_the_wire(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made: list[Any] = []
    forgers: list[Forger] = []

    def kept(method: Any) -> Any:
        def call(self: Forger, *arguments: Any) -> Any:
            forgers.append(self)
            made.append(method(self, *arguments))
            return made[-1]

        return call

    monkeypatch.setattr(Forger, "message", kept(Forger.message))
    monkeypatch.setattr(Forger, "changed", kept(Forger.changed))
    replicate = world(tmp_path, **WORLD)
    replicate.start()
    replicate.advance(2 * SECOND)
    chunk = next(each for each in made if isinstance(each, Chunk))
    for _ in range(200):  # A run seldom mutates the size of a chunk.
        forgers[0].changed(chunk)
    messages = [each for each in made if isinstance(each, get_args(CoreMessage | StateSyncMessage))]
    assert {type(each) for each in messages} == set(get_args(CoreMessage | StateSyncMessage))
    assert len({encode(each) for each in messages}) > 200
    for message in messages:
        assert decode(encode(message)) == message


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_real_signatures_refuse_the_same(seed: int, tmp_path: Path) -> None:
    found = [
        ran(tmp_path / kind, seed=seed, crypto={"signatures": kind}, **WORLD)
        for kind in ("modelled", "real")
    ]
    assert found[0].reasons("rejected")["invalid_signature"] > 10
    assert found[0].reasons("rejected") == found[1].reasons("rejected")
    assert found[0].digests() == found[1].digests()


def test_a_garbled_signature_does_not_verify_though_the_statement_was_made() -> None:
    signatures = Signatures(None, owned=1)
    said: Any = signatures.sign(0, VoteMessage(Vote(1, 1, b"a" * 32, 0)))
    assert said.vote.signature == MARK
    assert signatures.verify(0, said)
    for garbled in (b"", FORGED):
        assert not signatures.verify(0, VoteMessage(said.vote._replace(signature=garbled)))
    asked = signatures.sign(0, OperationMessage(Operation("unjail", 0, 0, 1)))
    assert signatures.verify(0, asked)
