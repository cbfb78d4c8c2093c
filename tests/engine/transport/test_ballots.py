"""Copies that travel together and buffered ballots give the same tables as one event per message.

A run that traces single messages uses neither, so it is the reference. Its trace records nothing.
"""

from __future__ import annotations

import random
from pathlib import Path
from typing import Any

import pytest

from sim.engine.build import build
from sim.engine.events.loop import Loop
from sim.engine.pickling import read_image, write_image
from sim.engine.probe import Probe
from sim.engine.transport.accounts import MessageTrace
from sim.engine.transport.draws import FEW
from sim.engine.transport.pacing import Pacing
from sim.engine.validators.peer_limits import limits_of
from sim.record.tables.recorder import NullRecorder
from tests.engine.worlds import EAST, EUROPE, MS, WEST, crash, scenario
from tests.release.validator_worlds import owned
from tests.release.world import during

N = FEW + 2
FAR_APART = {
    "count": N,
    "placement": [WEST, EAST, EUROPE],
    "stake": {"kind": "lognormal", "median": 1_000_000, "sigma": 0.5},
    "workers": {"consensus": 1},
}
NARROW = {"bandwidth": "40 Mbit/s"}
"""A broadcast of one vote takes 50 ms, so crashes find copies in the uplink."""
TIES = {"bandwidth": "100 Gbit/s", "delays": {"kind": "constant", "delay": "100 ms"}}
"""Many events fall on the same nanosecond, so their turns decide."""


def troubles() -> list[dict[str, Any]]:
    """Return frequent short crashes, slow validators and every fault of links."""
    often = {"kind": "exponential", "mean": "150 ms"}
    short = {"kind": "exponential", "mean": "20 ms"}
    span = ("100 ms", "900 ms")
    flaky = {"nodes": {"ids": [0, 1, 2]}, "every": often, "lasting": short, "strikes": "each"}
    return [
        {"kind": "crash", "at": "0 s", **flaky},
        during("slow_node", *span, nodes={"ids": [0, 1, 2, 3, 4]}, factor=100),
        during("throttle", *span, nodes={"ids": [5]}, bandwidth_left="30 %"),
        during("link_loss", *span, to={"ids": [6]}, probability="30 %"),
        during("link_duplication", *span, **{"from": {"ids": [7, 8]}}, probability="50 %"),
        during("link_reordering", *span, to={"ids": [9]}, within="50 ms"),
        during("link_corruption", *span, **{"from": {"ids": [10]}}, probability="30 %"),
        during("clock_skew", *span, nodes={"ids": [11]}, ahead="100 ms"),
    ]


def rules(kind: str, **sections: Any) -> dict[str, Any]:
    consensus = {"epoch_blocks": None, **sections.pop("consensus", {})}
    return {"protocol": {"kind": kind}, "quorum": None, "consensus": consensus, **sections}


HASTY = {"timer_base": "150 ms"}
SPLIT = during("partition", "200 ms", "700 ms", groups=[{"ids": list(range(N // 2))}])
CASES: dict[str, dict[str, Any]] = {
    # On narrower links, every proposal is still being sent when its leader crashes.
    "pbft under faults": rules("pbft", network={"bandwidth": "80 Mbit/s"}, faults=troubles()),
    "pbft with ties": rules("pbft", network=TIES, faults=[crash([3], "300 ms", "500 ms")]),
    "pbft under attack": rules(
        "pbft", adversaries=[owned("any_message", 12, every="100 ms"), owned("equivocate", 13)]
    ),
    "tendermint on a mesh": rules(
        "tendermint", consensus={"dissemination": {"kind": "mesh", "fanout": 3}}, faults=troubles()
    ),
    "simplex with timeouts": rules("simplex", consensus=HASTY, faults=[SPLIT]),
    "timeouts under faults": {"network": NARROW, "consensus": HASTY, "faults": troubles()},
    "timeouts with ties": {"network": TIES, "consensus": HASTY, "faults": [SPLIT]},
    "timeouts under attack": {
        "consensus": HASTY,
        "faults": [SPLIT],
        "adversaries": [
            owned("any_message", 12, every="100 ms"),
            owned("timeout_spam", 13, repeats=2, ahead=1),
            owned("hide_certificate", 14),
        ],
    },
}


def probed(folder: Path, sections: dict[str, Any], *, in_bulk: bool) -> tuple[Probe, int]:
    """Run a case. Return the probe, and the most ballots that were seen waiting in buffers."""
    probe = Probe(scenario(folder, duration="1200 ms", validators=FAR_APART, **sections))
    world, buffered = probe.world, [0]
    if not in_bulk:
        world.transport.accounts.trace = MessageTrace(world.rows, 0, -1)

    def look(_: object) -> None:
        buffered.append(sum(buffer.size() for node in world.nodes for buffer in node.buffers))

    for when_ns in range(0, 1200 * MS, 10 * MS):
        world.env.at(when_ns, look)
    return probe.run(every_ns=600 * MS), max(buffered)


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_counting_in_bulk_changes_no_table(case: str, tmp_path: Path) -> None:
    bulk, buffered = probed(tmp_path, CASES[case], in_bulk=True)
    single, none = probed(tmp_path, CASES[case], in_bulk=False)
    assert buffered > 2 * N
    assert none == 0
    assert bulk.table_digests == single.table_digests
    assert bulk.world.env.queue.turns == single.world.env.queue.turns
    if "faults" in case:
        reasons = set(bulk.tables("traffic").collect()["reason"])
        assert reasons >= {"sender_down", "receiver_down", "link_rule"}


def test_the_shares_of_all_validators_are_those_of_each(tmp_path: Path) -> None:
    asked = scenario(tmp_path, consensus={"peer_share": "7 %"})
    limits = limits_of(build(asked, 0, NullRecorder()).resolved)
    pacing, chance = Pacing(Loop().queue, limits, [1] * 4, print), random.Random(1)
    alone = [limits.shares() for _ in range(4)]
    for now_ns in range(0, 2000 * MS, 7 * MS):
        node, peer, work_ns = chance.randrange(4), chance.randrange(4), chance.randrange(20 * MS)
        pacing.charge(node, peer, now_ns, work_ns)
        alone[node].charge(peer, now_ns, work_ns)
        assert [pacing.ready_ns(node, each) for each in range(4)] == alone[node].ready_ns


@pytest.mark.integration
def test_a_checkpoint_holds_the_ballots_on_their_way(tmp_path: Path) -> None:
    asked = scenario(tmp_path, validators=FAR_APART, **rules("pbft"))
    world = build(asked, 0, sink := NullRecorder())
    world.start()
    while not any(buffer.size() for node in world.nodes for buffer in node.buffers):
        world.env.step()
    write_image(tmp_path / "image", world, sink)
    states = []
    for each in (world, read_image(tmp_path / "image", sink)):
        each.advance(250 * MS)
        cores = [node.validator for node in each.nodes]
        states.append((each.env.queue.turns, [core.standing() for core in cores]))
        assert any(core.committed for core in cores)
    assert states[0] == states[1]
