"""Simulated and real validators count a rejection in the same alert metric."""

from __future__ import annotations

import pytest

from sim.engine.recording.rejections import alert_metric_of


@pytest.mark.parametrize("reason", ["late", "wrong_epoch", "outbid", "disk_full"])
def test_a_leader_is_not_blamed_for_a_race_or_for_its_voters_disk(reason: str) -> None:
    assert alert_metric_of("rejected", "proposal", reason) is None


def test_a_refused_proposal_counts_in_one_metric() -> None:
    counted = alert_metric_of("rejected", "proposal", "wrong_leader")
    assert counted == ("proposals_refused", "wrong_leader")
    assert alert_metric_of("rejected", "proposal", "invalid_signature") == ("invalid_messages", "")
