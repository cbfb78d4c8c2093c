"""The links, groups and leaders that the diagnosis derives from a run."""

from itertools import product

import numpy as np
import pytest
from scipy.sparse.csgraph import connected_components

import sim
from sim.analysis.diagnosis.situation import strong_components
from sim.analysis.diagnosis.views import KEY, leaders_of, scheduled_leaders


def test_components_come_in_scipys_order():
    partitions = [np.equal.outer(sides, sides) for sides in product(range(3), repeat=4)]
    directed = [np.reshape(links, (3, 3)) for links in product((False, True), repeat=9)]
    for is_open in partitions + directed:
        count, labels = connected_components(is_open, connection="strong")
        found = strong_components(is_open, np.ones(len(is_open), np.bool_))
        assert list(map(list, found)) == [list(np.flatnonzero(labels == n)) for n in range(count)]


@pytest.fixture(scope="module")
def course(tmp_path_factory):
    faults = [
        {"kind": "partition", "groups": [{"ids": [1]}], "at": "1 s", "until": "6 s", "flap": "1 s"},
        {"kind": "crash", "nodes": {"ids": [2]}, "at": "1 s"},
    ]
    changes = {"duration": "9 s", "faults": faults, "expect": []}
    result = sim.run(sim.load_scenario("smoke").set(changes), tmp_path_factory.mktemp("runs"))
    return result.diagnosis(test=False).course


@pytest.mark.integration
def test_a_flapping_partition_only_affects_links(course):
    assert [period.kind for period in course.periods] == ["crash"]
    assert {cause.kind for cause, _ in course.rules} == {"partition"}


@pytest.mark.integration
def test_recorded_and_computed_leaders_agree(course):
    assert course.recorded.table("failed_views").collect().height
    asked = course.recorded, course.views, course.views.select(KEY).rows()
    assert leaders_of(*asked) == scheduled_leaders(*asked)
