"""Effects on a link combine, for validators and agents alike, in any order of the file."""

from __future__ import annotations

import math
from itertools import product
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.engine.faults.resolve import fault_injections, link_rules
from sim.engine.resolved import resolve
from sim.world.chance import Chance, mix
from sim.world.network.link_effects import LinkEffect, link_effects
from sim.world.network.links import LinkRules, added_ns, is_lost
from tests.engine.worlds import AGENTS, EAST, MS, SECOND, WEST, ran, scenario, world

Settings = dict[str, Any]

TWO_REGIONS: Settings = {"count": 4, "placement": {WEST: 2, EAST: 2}}
ACROSS: Settings = {"between": [{"regions": [WEST]}, {"regions": [EAST]}]}
CUT: Settings = {"kind": "partition", "groups": [{"regions": [WEST]}], "at": "1 s", "until": "3 s"}
SLOWER: Settings = {"kind": "link_delay", "amount": "1 ms", "at": "0 s", **ACROSS}
SLOWER_BY_RULE: Settings = {"rules": [{"kind": "delay", "amount": "1 ms", **ACROSS}]}


def links_of(folder: Path, **sections: Any) -> LinkRules:
    resolved = resolve(scenario(folder, validators=TWO_REGIONS, **sections), Chance(1, 0))
    injections = fault_injections(resolved.scenario, resolved.census)
    return LinkRules(link_rules(resolved.scenario, resolved.census, injections), resolved.regions)


def on_agents(links: LinkRules, now_ns: int) -> dict[tuple[int, int], LinkEffect]:
    return {
        pair: effect
        for sources, effects in link_effects(links.in_force(now_ns), [WEST, WEST, EAST, EAST])
        for effect, targets in effects.items()
        for pair in product(sources, targets)
    }


@pytest.mark.integration
@pytest.mark.parametrize(
    "sections",
    [{"network": SLOWER_BY_RULE, "faults": [CUT]}, {"faults": [SLOWER, CUT]}],
    ids=["rule", "fault"],
)
def test_a_delay_does_not_hide_a_partition(tmp_path: Path, sections: Settings) -> None:
    expect = [{"liveness": {"commit_within": "1 s"}}]
    done = ran(tmp_path, validators=TWO_REGIONS, expect=expect, **sections)
    assert done.verdict == "missed"
    assert done.commits_between(0, SECOND) > 0
    assert done.commits_between(1_200 * MS, 3 * SECOND) == 0


def test_a_delay_does_not_join_the_sides_of_twins(tmp_path: Path) -> None:
    twins = {"kind": "twins", "nodes": {"ids": [0]}, "sides": [{"ids": [1]}, {"ids": [2, 3]}]}
    links = links_of(tmp_path, network=SLOWER_BY_RULE, faults=[SLOWER], adversaries=[twins])
    assert is_lost(links.judge(1, 2, 0, 0))
    assert on_agents(links, 0)[1, 2].blocked
    assert added_ns(links.judge(0, 2, 0, 0)) == 2 * MS


@pytest.mark.integration
def test_agents_and_validators_get_the_same_loss_and_delay(tmp_path: Path) -> None:
    """The first rule takes 20 % of the messages, and the second drops half of the others."""
    rules = [
        {"kind": "delay", "amount": "30 ms", "probability": "20 %", **ACROSS},
        {"kind": "drop", "probability": "50 %", **ACROSS},
    ]
    faults = [
        SLOWER,
        {"kind": "link_loss", "probability": "10 %", "at": "0 s", **ACROSS},
        {"kind": "link_corruption", "probability": "50 %", "at": "0 s", **ACROSS},
        {"kind": "link_reordering", "within": "8 ms", "at": "0 s", **ACROSS},
        {"kind": "link_duplication", "at": "0 s", **ACROSS},
    ]
    links = links_of(tmp_path, network={"rules": rules}, faults=faults)
    arriving, mean_ns = 0.6 * 0.9 * 0.5, (10 + 1 + 4) * MS
    effects = on_agents(links, 0)
    assert effects[0, 2] == effects[3, 1] == LinkEffect(False, mean_ns, 730_000_000)
    assert effects[0, 1] == LinkEffect(False, 0, 0)
    count = 20_000
    verdicts = (links.judge(0, 2, 0, mix(7, number)) for number in range(count))
    delays = [added_ns(verdict) for verdict in verdicts if not is_lost(verdict)]
    assert abs(len(delays) - count * arriving) < 5 * math.sqrt(count * arriving * (1 - arriving))
    assert abs(sum(delays) / len(delays) - mean_ns) < 5 * 15 * MS / math.sqrt(len(delays))


def test_loss_of_the_network_compounds_with_that_of_faults_for_agents(tmp_path: Path) -> None:
    lossy = {"kind": "link_loss", "probability": "50 %", "at": "0 s", **ACROSS}
    made = world(
        tmp_path,
        validators=TWO_REGIONS,
        network={"loss": "10 %"},
        agents=AGENTS,
        faults=[lossy] * 2,
    )
    made.advance(0)
    assert made.agent_model is not None
    assert made.agent_model._arrays.state.links.loss_ppb[0, 2] == 1_000_000_000 - 900_000_000 // 4


@pytest.mark.integration
def test_a_cut_stays_shut_for_agents_while_another_fault_comes_and_goes(tmp_path: Path) -> None:
    """Registrations made behind the cut are lost with their hosts, unless their copies got out."""
    agents = {
        "count": 300,
        "placement": [WEST, EAST],
        "workload": {"registrations": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}},
        "directory": {"replicas": 2},
    }
    outage = {"kind": "region_outage", "regions": [WEST], "at": "1600 ms"}
    brief = {**SLOWER, "at": "1500 ms", "until": "1550 ms"}
    lost = [
        ran(
            tmp_path / str(len(more)),
            duration="2 s",
            validators=TWO_REGIONS,
            agents=agents,
            faults=[{**CUT, "until": "1900 ms"}, outage, *more],
        )
        .frame("registry")
        .filter(event="lost_write")["count"]
        .sum()
        for more in ([], [brief])
    ]
    assert lost[0] == lost[1] > 10


_BY_RATE = {"kind": "exponential", "mean": "700 ms"}
_ENDS = st.sampled_from([ACROSS, {"from": {"ids": [0]}}, {"to": {"ids": [1, 2]}}])
_TIMES = st.sampled_from(
    [
        {"at": "0 s", "until": "2 s"},
        {"at": "1 s", "until": "4 s"},
        {"at": "0 s", "every": _BY_RATE, "lasting": _BY_RATE},
    ]
)
_ON_LINKS = st.tuples(
    st.sampled_from(
        [
            {"kind": "link_loss"},
            {"kind": "link_delay", "amount": "3 ms"},
            {"kind": "link_reordering", "within": "9 ms"},
            {"kind": "link_duplication"},
            {"kind": "link_corruption"},
        ]
    ),
    st.sampled_from([{}, {"probability": "30 %"}]),
    _ENDS,
    _TIMES,
)
_CUTS = st.tuples(
    st.sampled_from(
        [
            {"kind": "partition", "groups": [{"ids": [0]}, {"ids": [3]}], "flap": "300 ms"},
            {"kind": "region_outage", "regions": [EAST], "cut_off": True},
        ]
    ),
    _TIMES,
)
_FAULTS = (_ON_LINKS | _CUTS).map(lambda parts: {k: v for part in parts for k, v in part.items()})


@pytest.mark.slow
@settings(max_examples=30)
@given(faults=st.lists(_FAULTS, min_size=2, max_size=5), data=st.data())
def test_the_order_of_faults_changes_no_outcome_of_a_link(
    tmp_path_factory: pytest.TempPathFactory, faults: list[Settings], data: st.DataObject
) -> None:
    def outcomes(listed: list[Settings]) -> list[Any]:
        links = links_of(tmp_path_factory.mktemp("order"), network=SLOWER_BY_RULE, faults=listed)
        found: list[Any] = []
        for now in range(0, 5 * SECOND, 350 * MS):
            found.append(on_agents(links, now))
            found += [
                links.judge(a, b, now, mix(now, a, b)) for a, b in product(range(4), repeat=2)
            ]
        return found

    assert outcomes(data.draw(st.permutations(faults))) == outcomes(faults)


@pytest.mark.integration
def test_the_order_of_faults_changes_no_table_but_their_own(tmp_path: Path) -> None:
    faults = [
        {"kind": "crash", "nodes": {"random": 1}, "at": "500 ms", "until": "1 s"},
        {"kind": "slow_node", "nodes": {"random": 2}, "factor": 20, "at": "1 s"},
        {"kind": "link_loss", "probability": "5 %", "at": "0 s", **ACROSS},
        {"kind": "link_reordering", "within": "20 ms", "at": "0 s", **ACROSS},
        {"kind": "overload_burst", "factor": 2, "at": "300 ms", "until": "800 ms"},
        {"kind": "overload_burst", "factor": 3, "at": "1 s", "until": "1200 ms"},
    ]
    forward, backward = (
        ran(tmp_path / name, duration="2 s", validators=TWO_REGIONS, agents=AGENTS, faults=listed)
        for name, listed in (("forward", faults), ("backward", faults[::-1]))
    )
    for table in ("blocks", "traffic", "stations"):
        assert forward.frame(table).equals(backward.frame(table)), table
