"""Large, nested and expensive messages cost honest validators no more than the stated limits."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim.attacks.base import Alarm, ValidatorAttack
from sim.engine.probe import Probe
from sim.engine.transport.pacing import Pacing
from sim.protocol.baselines.hotstuff import NewView
from sim.protocol.effects import Broadcast, Send
from sim.protocol.limits import Limits
from sim.protocol.messages import BlocksRequest, LateVotes, VoteMessage
from sim.protocol.types import Vote
from sim.scenario.loading.load import load_scenario
from sim.world.crypto.signer import FORGED
from tests.attacks.effects import owned
from tests.engine.worlds import MS, SECOND, ran

CASES = Path(__file__).with_name("heavy_proof")


def largest_block_after_heavy_proof(name: str, seconds: int, offender: int) -> int:
    """Run a case, check that it punishes the offender and goes on, and return its largest block."""
    probe = Probe(replace(load_scenario(CASES / name), duration_ns=seconds * SECOND)).run()
    assert probe.violations == ()
    evidence = probe.tables("evidence").filter(pl.col("event") == "punished").collect()
    assert evidence.select("kind", "offender").rows() == [("double_proposal", offender)]
    blocks = probe.tables("blocks").collect()
    assert blocks["committed_ns"].max() > (seconds - 1) * SECOND
    return blocks["size_bytes"].max()


def test_a_proof_of_nested_proofs_is_punished_and_the_chain_goes_on() -> None:
    # Twenty signatures of the QC and of late votes, two headers and the proposer: 23 x 4,627 B.
    # With whole blocks in the proof it was 67 MB.
    assert largest_block_after_heavy_proof("small.yaml", 4, 0) < 200_000


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "seconds", "who"), [("small.yaml", 60, 0), ("main.yaml", 100, 150)]
)
def test_the_chain_goes_on_to_the_end(name: str, seconds: int, who: int) -> None:
    assert largest_block_after_heavy_proof(name, seconds, who) < 1_200_000


@dataclass(kw_only=True)
class Pester(ValidatorAttack):
    """Sends validator 0 twenty messages of one kind every 10 ms."""

    what: str = ""

    def begin(self, me: int, now_ns: int) -> list[Any]:
        return [Alarm("again", 10 * MS)]

    def on_alarm(self, me: int, token: Any, now_ns: int) -> list[Any]:
        vote = Vote(1, 1, bytes(32), me, FORGED)
        message = {
            "requests": BlocksRequest(b"", 0, 1),
            "forgeries": LateVotes((vote,) * 4),
            "long_lists": LateVotes((vote,) * 5),
        }[self.what]
        return [*[Send(0, message)] * 20, Alarm("again", 10 * MS)]


@dataclass(kw_only=True)
class Nest(ValidatorAttack):
    """Broadcasts one message in which each of `depth` levels repeats the one below."""

    width: int = 1
    depth: int = 1

    def begin(self, me: int, now_ns: int) -> list[Any]:
        word = self.coalition.sign(me, NewView(1, 0, b"yes", me))
        for _ in range(self.depth - 1):
            word = word._replace(proof=(word,) * self.width)
        return [Broadcast(word)]


def own(attack: type, **settings: Any) -> list[dict[str, Any]]:
    return [owned(f"{__name__}:{attack.__name__}", 3, start="500 ms", settings=settings)]


def pestered(folder: Path, what: str, **consensus: Any) -> Any:
    return ran(
        folder,
        duration="2 s",
        validators={"workers": {"consensus": 1}},
        consensus={"epoch_blocks": 100, **consensus},
        adversaries=own(Pester, what=what),
    )


def load_of(run: Any, station: str) -> float:
    """Return the utilisation of a station of validator 0 in the last second."""
    (row,) = run.rows("stations", station=0, lane="consensus", second=1, **{"class": station})
    return row["busy_ns"] / SECOND


@pytest.mark.integration
@pytest.mark.parametrize(("what", "station"), [("requests", "uplink"), ("forgeries", "cpu")])
def test_one_peer_gets_its_share_and_no_more(what: str, station: str, tmp_path: Path) -> None:
    run = pestered(tmp_path, what, peer_share="20 %")
    assert run.verdict == "met"
    assert run.dropped()["over_share"] > 1_000
    # The rest is the validator's ordinary work.
    assert 0.19 < load_of(run, station) < 0.27
    assert run.commits_between(SECOND, 2 * SECOND) >= 10


@pytest.mark.integration
def test_a_message_above_its_limit_costs_no_verification(tmp_path: Path) -> None:
    run = pestered(tmp_path, "long_lists")
    (last,) = run.rows("traffic", kind="late_votes", reason="too_large", second=1)
    assert last["bytes"] == 16 * last["messages"] == 16 * 2_000
    assert "invalid_signature" not in run.reasons("rejected")
    assert load_of(run, "cpu") < 0.06


@pytest.mark.parametrize(
    ("width", "depth", "dropped"),
    [(1, 8, {}), (1, 9, {"too_deep": 3}), (1, 5_000, {"too_deep": 3}), (50, 50, {"too_large": 3})],
)
def test_nesting_is_limited_in_protocols_written_as_rules(
    width: int, depth: int, dropped: dict[str, int], tmp_path: Path
) -> None:
    run = ran(
        tmp_path,
        duration="1 s",
        protocol={"kind": "hotstuff"},
        consensus={"epoch_blocks": None},
        quorum=None,
        adversaries=own(Nest, width=width, depth=depth),
    )
    assert run.verdict == "met"
    assert run.dropped() == dropped


def broken(run: Any) -> str:
    (row,) = run.rows("violations")
    assert row["monitor"] == "peer_bounds"
    return row["proof"]


@pytest.mark.integration
@pytest.mark.parametrize(("what", "station"), [("requests", "uplink"), ("forgeries", "cpu")])
@pytest.mark.interpreted
def test_the_monitor_notices_a_peer_above_its_share(
    what: str, station: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Pacing, "charge", lambda *work: None)
    assert f"share of the {station}" in broken(pestered(tmp_path, what, peer_share="10 %"))


@pytest.mark.integration
@pytest.mark.interpreted
def test_the_monitor_notices_that_a_large_message_is_verified(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Limits, "refusal", lambda *message: None)
    assert "verifies a message above the limit" in broken(pestered(tmp_path, "long_lists"))


@dataclass(kw_only=True)
class ManyVotes(ValidatorAttack):
    """Broadcasts valid late votes for 600 views."""

    def begin(self, me: int, now_ns: int) -> list[Any]:
        said = (VoteMessage(Vote(1, 1_000 + view, bytes(32), me)) for view in range(600))
        votes = [self.coalition.sign(me, each).vote for each in said]
        return [Broadcast(LateVotes(tuple(votes[at : at + 4]))) for at in range(0, 600, 4)]


@pytest.mark.integration
@pytest.mark.interpreted
def test_the_monitor_notices_a_store_without_a_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = {"duration": "1100 ms", "consensus": {"epoch_blocks": 100}}
    assert ran(tmp_path / "limited", adversaries=own(ManyVotes), **world).verdict == "met"
    monkeypatch.setattr("sim.protocol.mempool.VOTES_PER_VOTER", 10**6)
    assert "keeps too many" in broken(ran(tmp_path, adversaries=own(ManyVotes), **world))
