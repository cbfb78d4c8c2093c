"""Stake operations that never take effect cannot keep others out of the mempool."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from sim.attacks.base import ValidatorAttack
from sim.protocol.effects import Broadcast
from sim.protocol.messages import OperationMessage
from sim.protocol.types import Operation
from tests.engine.worlds import WEST, ran


@dataclass(kw_only=True)
class FillOperations(ValidatorAttack):
    """Each attacker broadcasts `count` operations that can never take effect."""

    count: int = 8

    def begin(self, me: int, now_ns: int) -> list[Any]:
        idle = (Operation("unjail", me, 0, nonce) for nonce in range(self.count))
        return [Broadcast(OperationMessage(self.coalition.sign_operation(each))) for each in idle]


def top_ups(*times_ms: int) -> list[dict[str, Any]]:
    return [{"kind": "top_up", "validator": 1, "amount": 1, "at": f"{ms} ms"} for ms in times_ms]


@pytest.mark.integration
@pytest.mark.parametrize(("ids", "count"), [([4], 8), ([4, 5, 6], 1), ([3], 8)])
def test_honest_operations_displace_idle_ones(ids: list[int], count: int, tmp_path: Path) -> None:
    kind = f"{__name__}:FillOperations"
    run = ran(
        tmp_path,
        duration="2 s",
        validators={"candidates": {"placement": {WEST: 3}}},
        consensus={"mempool_operations": len(ids) * count},
        # The second one cannot take effect before the first has.
        operations=top_ups(300, 301),
        adversaries=[{"kind": kind, "nodes": {"ids": ids}, "settings": {"count": count}}],
    )
    assert run.metric("operations_committed") == 2
    named = {int(row["series"]) for row in run.rows("alerts", rule="operations_evicted")}
    assert named
    assert named <= set(ids)


def test_committed_operations_leave_the_pool_of_a_validator_that_does_not_lead(
    tmp_path: Path,
) -> None:
    run = ran(
        tmp_path,
        duration="2 s",
        validators={"candidates": {"placement": {WEST: 1}}},
        consensus={"mempool_operations": 1},
        operations=top_ups(100, 700, 1300),
    )
    assert run.metric("operations_committed") == 3
    assert "full" not in run.reasons("rejected")
