"""A replica's parts stay together when it is erased, copied or pickled."""

import pickle

from sim.protocol.hosting.replica import Replica
from sim.search.explore.clockless.states import Transitions
from sim.search.explore.coverage import RuleCoverage
from tests.search.explore.test_wide_space import network

BOUND = ("say", "timer", "block", "waiting", "said", "parent", "wake_on_every_word")
"""One query or action of each part."""


def owners(replica: Replica) -> set[int]:
    return {id(getattr(replica.rules, name).__self__) for name in BOUND}


def test_erasing_replaces_every_part_and_binds_the_rules_to_the_new_ones():
    replica = network("pbft").node(0).core
    before = replica.parts()
    replica.erase()
    assert owners(replica) == set(map(id, replica.parts()))
    assert owners(replica).isdisjoint(map(id, before))


def test_unpickled_rules_use_the_parts_of_their_own_replica():
    replica = pickle.loads(pickle.dumps(network("pbft").node(0).core))
    assert owners(replica) == set(map(id, replica.parts()))


def test_actions_that_copied_rules_have_stored_act_on_the_copy():
    node = network("pbft").node(0)
    node.core.rules.stored = [getattr(node.core.rules, name) for name in BOUND]
    copy = Transitions(RuleCoverage(None)).copy(node).core
    assert {id(each.__self__) for each in copy.rules.stored} == set(map(id, copy.parts()))
