"""What the agent model does for tunnels: it counts bytes by pair of regions, and adds waits."""

from __future__ import annotations

from collections import Counter

import numpy as np
import pytest

from sim.world.agents import changes, tables
from sim.world.agents.model import AgentModel
from sim.world.chance import Chance
from tests.world.agents.cases import MS, SECOND, Case, basic, network, one_replica
from tests.world.agents.scripts import compare

pytestmark = pytest.mark.integration

REPLICATED = one_replica(servers=2, service_ns=MS // 4, replicas=2)


def test_waits_add_to_faults_of_links_as_in_the_reference():
    link = {"sources": (0, 1), "targets": (2, 3)}
    script = (
        (100 * MS, changes.TunnelWaits(((0, 150 * MS), (30 * MS, 0)))),
        (200 * MS, changes.CopyWaits(((0, 20 * MS), (90 * MS, 0)))),
        (250 * MS, changes.LinkChange(**link, extra_delay_ns=7 * MS)),
        (400 * MS, changes.TunnelWaits(((0, 60 * MS), (0, 0)))),
        (550 * MS, changes.LinkChange(**link)),
        (700 * MS, 4),
        (800 * MS, changes.TunnelWaits(((0, 0), (0, 0)))),
        (1_100 * MS, 2),
    )
    compare(Case(basic(directory=REPLICATED), network(2), 0, script, 1_200 * MS), Counter())


def test_the_running_count_of_bytes_equals_the_recorded_rows():
    model = AgentModel(basic(directory=REPLICATED), network(2), Chance(1, 0))
    model.advance(2 * SECOND + 300 * MS)
    counted = model.take_bytes_between().sum(axis=0)
    rows = model.drain(final=True)
    recorded = np.zeros((2, 2), np.int64)
    for table, size_bytes in (
        (rows.batches, rows.batches["bytes"]),
        (rows.lookups, rows.lookups["bytes"]),
        (rows.records, rows.records["records"] * REPLICATED.record_bytes),
        (rows.records, rows.records["answers"] * REPLICATED.answer_bytes),
        (rows.copies, rows.copies["bytes"] * (rows.copies["outcome"] == tables.OFFERED)),
    ):
        assert size_bytes.sum() > 0
        np.add.at(recorded, (table["source_region"], table["destination_region"]), size_bytes)
    assert counted.tolist() == recorded.tolist() == model.take_bytes_between().sum(axis=0).tolist()
