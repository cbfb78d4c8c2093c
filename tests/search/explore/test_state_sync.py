"""Exploration copes with a validator that skips blocks with a snapshot."""

from dataclasses import replace

import pytest

from sim.protocol.hosting.replica import Replica
from sim.protocol.validator import Validator
from sim.search.explore.clockless.states import Transitions
from sim.search.explore.coverage import RuleCoverage
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import longer
from sim.search.explore.rounds.watched import SKIPPED, WatchedNode
from sim.search.protocols import parts_of


def test_skipped_blocks_conflict_with_nothing_and_are_filled_in():
    assert longer((b"a", b"b"), (b"a", SKIPPED, b"c")) == (b"a", b"b", b"c")
    assert longer((b"a", b"b", b"c"), (SKIPPED, b"b")) == (b"a", b"b", b"c")
    assert longer((b"a", b"b", b"c"), (SKIPPED, b"x")) is None


def with_small_store(node: WatchedNode) -> WatchedNode:
    core = node.core
    parameters = replace(core.parameters, store_blocks=32)
    if isinstance(core, Validator):
        node.core = Validator(core.me, parameters, core.ledger)
    else:
        node.core = Replica(core.me, parameters, core.electorate, *core._made_of)
    return node


@pytest.mark.fixed_leaders
@pytest.mark.integration
@pytest.mark.parametrize("kind", ["creto", "simplex"])
def test_a_validator_that_was_cut_off_rejoins_with_a_snapshot(kind):
    small = SmallNetwork(parts_of(kind)["protocol"], 4, 3)
    nodes = [with_small_store(node) for node in small.nodes()]
    transitions = Transitions(RuleCoverage(None))
    post, is_cut_off = {}, True
    for number in range(1, 1_500):
        arrived, post = post, {}
        is_cut_off = is_cut_off and len(nodes[1].chain) < 95
        for me, node in enumerate(nodes):
            for to, message in node.act(number, arrived.get(me, [])):
                if not (is_cut_off and 0 in (me, to)):
                    post.setdefault(to, []).append((me, message))
        if small.has_rules and not is_cut_off:
            nodes[0] = transitions.copy(nodes[0])  # As on a clockless walk.
        if len(nodes[0].chain) > 98:
            break
    assert SKIPPED in nodes[0].chain
    assert SKIPPED not in longer(nodes[0].chain, nodes[1].chain)
    assert not any(node.broke for node in nodes)
