"""Small runs of the simplest model for the tests of the viewer. Each is made once."""

from __future__ import annotations

from functools import cache

import pytest

import sim
from sim.record.folder.writer import decline_causes
from tests.support.simple import simple_scenario

COMMON = """\
duration: 4 s
consensus: {timer_base: 300 ms, min_block_interval: 50 ms, epoch_blocks: 10, timer_backoff: 1}
"""
ONE_EPOCH = "consensus: {timer_base: 200 ms, min_block_interval: 50 ms, timer_backoff: 1%s}\n"
OWN_SETTINGS = {
    "many": "duration: 3500 ms\n" + ONE_EPOCH % "",
    "amnesia": "duration: 9 s\n" + ONE_EPOCH % ", leader: reshuffled",
    "stopped": "duration: 5 s\n" + ONE_EPOCH % "",
    "undone": "duration: 6 s\n" + ONE_EPOCH % ", on_safety_violation: reconcile",
    "vrf": "duration: 4 s\nconsensus: {timer_base: 300 ms, min_block_interval: 50 ms, "
    "epoch_blocks: 10, leader_seed: vrf}\n",
    "reputation": "duration: 12 s\nconsensus: {timer_base: 100 ms, min_block_interval: 30 ms, "
    "epoch_blocks: 14, leader_reputation: {}}\n",
    "late": "duration: 3 s\nconsensus: {timer_base: 5 s, min_block_interval: 50 ms}\n",
    "throttle": "duration: 6 s\nconsensus: {timer_base: 300 ms, epoch_blocks: 14}\n",
    "late_fork": "seed: 1\nduration: 20 s\nconsensus: {timer_base: 300 ms, "
    "min_block_interval: 50 ms, epoch_blocks: 14, leader_reputation: {}}\n",
    "spam": "duration: 12 s\n"
    "consensus: {timer_base: 2 s, epoch_blocks: 14, leader_reputation: {}}\n",
    "certified": "duration: 1 s\nconsensus: {timer_base: 200 ms, min_block_interval: 50 ms}\n",
}
"""The lines that replace `COMMON` in some scenarios."""
SEVEN = "validators: {count: 7, placement: {aws:us-gov-west-1: 4, aws:us-gov-east-1: 3}}\n"
LOCAL = "validators: {count: %d, placement: [aws:us-gov-west-1]}\n"
MARKUP = "<img src=x onerror=window.hit=1></script><b>&amp;"
BY_STAKE = "weights: {stake: 100 %, reputation: 0 %, uptime: 0 %}\nquorum: {adaptive: false}\n"
SCENARIOS = {
    "throttle": BY_STAKE
    + """\
validators: {count: 10, placement: [aws:us-gov-west-1, aws:us-gov-east-1]}
adversaries: [{kind: stake_grinding, nodes: {ids: [0, 1, 2, 3]}}]
faults: [{kind: throttle, nodes: {ids: [4, 5, 6, 7, 8, 9]}, at: 1 s, bandwidth_left: 0.01 %}]
""",
    "late_fork": BY_STAKE
    + """\
validators:
  count: 12
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovvirginia]
  stake:
    kind: listed
    amounts: [9000000, 7000000, 5000000, 600000, 500000, 400000, 400000, 300000, 300000, 200000,
              200000, 100000]
adversaries:
  - kind: twins
    nodes: {stake: 18 %, identities: 4}
    sides: [{ids: [0, 1, 7]}, {ids: [2, 3, 4, 5, 6, 8, 9, 10, 11]}]
# The first side has no quorum until the second is far ahead.
faults: [{kind: crash, nodes: {ids: [0]}, at: 500 ms, until: 16 s}]
""",
    "spam": BY_STAKE
    + """\
network: {bandwidth: 10 Gbit/s, flow_limit: 5 Gbit/s, consensus_share: 60 %}
validators:
  count: 10
  placement: [aws:us-gov-west-1, aws:us-gov-east-1]
  workers: {consensus: 8, agents: 8}
agents:
  count: 2000
  placement: [aws:us-gov-west-1, aws:us-gov-east-1]
  failover: {}
  workload:
    messages: {arrivals: {kind: poisson, rate: 0.22 /s}}
    transactions: {arrivals: {kind: poisson, rate: 0.1 /s}}
adversaries:
  - {kind: agent_spam, agents: {random: 30}, what: transactions, rate: 100 /s, size: 1 MiB,
     start: 2 s}
""",
    "outage": SEVEN + "faults: [{kind: region_outage, regions: [aws:us-gov-east-1], at: 1 s}]",
    "isolation": SEVEN
    + "faults: [{kind: region_outage, regions: [aws:us-gov-east-1], at: 1 s, cut_off: true}]",
    "partition": SEVEN
    + "faults: [{kind: partition, groups: [{ids: [0, 1, 4]}], at: 1 s, until: 3 s}]\n"
    + "record: {window: {from: 0 s, to: 500 ms}}",
    "silence": LOCAL % 16
    + "adversaries: [{kind: level_then_silence, nodes: {ids: [0, 1, 2, 3]}, provokers: 1}]",
    "fork": LOCAL % 4
    + "adversaries: [{kind: twins, nodes: {ids: [0, 1]}, start: 200 ms}]\n"
    + "quorum: {adaptive: false}",
    "born_split": LOCAL % 4 + "adversaries: [{kind: twins, nodes: {ids: [0, 1]}}]",
    "corruption": LOCAL % 7
    + "adversaries: [{kind: adaptive_corruption, nodes: {share: 100 %}, budget: 1, start: 1 s}]",
    "newcomers": LOCAL % 5
    + "adversaries: [{kind: silent, nodes: {stake: 30 %, identities: 8}, start: 2 s}]\n"
    + "record: {detail: rounds}",
    "stillborn": LOCAL % 4 + "faults: [{kind: crash, nodes: {ids: [0, 1, 2, 3]}, at: 0 s}]",
    "both": SEVEN
    + "faults:\n- {kind: region_outage, regions: [aws:us-gov-east-1], at: 1 s}\n"
    + "- {kind: partition, groups: [{ids: [0]}], at: 1 s, until: 9 s}",
    "crash": LOCAL % 4 + "faults: [{kind: crash, nodes: {ids: [2]}, at: 500 ms}]",
    "vrf": LOCAL % 4 + "faults: [{kind: crash, nodes: {ids: [2]}, at: 2 s}]",
    # Three validators are passed over, and their stand-ins crash in turn.
    "reputation": BY_STAKE
    + LOCAL % 13
    + "faults:\n- {kind: crash, nodes: {ids: [10, 11, 12]}, at: 0 s}\n"
    + "".join(
        f"- {{kind: crash, nodes: {{ids: [{n}]}}, at: {n + 2} s, until: {n + 2.9} s}}\n"
        for n in range(10)
    ),
    "late": LOCAL % 4
    + "faults:\n- {kind: crash, nodes: {ids: [0]}, at: 1 s}\n"
    + "- {kind: crash, nodes: {ids: [1]}, at: 2 s}",
    "certified": "validators: {count: 7}\nadversaries: [{kind: twins, nodes: {ids: [0, 1, 2]}}]",
    "many": LOCAL % 28
    + "clients: {rate: 100 /s}\nfaults:\n"
    + f"- {{kind: partition, groups: [{{ids: {list(range(11))}}}], at: 1 s, until: 2.5 s}}\n"
    + "- {kind: crash, nodes: {ids: [17]}, at: 1200 ms, until: 2 s}",
    # Four validators commit with one side, lose their data, and start again with the other.
    "amnesia": LOCAL % 10
    + """\
network:
  rules:
    - {kind: drop, between: [{ids: [0, 1, 2]}, {ids: [3, 4, 5]}], end: 6 s}
    - {kind: drop, between: [{ids: [3, 4, 5]}, {ids: [6, 7, 8, 9]}], end: 2 s}
    - {kind: drop, between: [{ids: [0, 1, 2]}, {ids: [6, 7, 8, 9]}], start: 2 s, end: 6 s}
faults: [{kind: amnesia_crash, nodes: {ids: [6, 7, 8, 9]}, at: 1800 ms, until: 2 s}]
expect: [{safety: violated}]
""",
    "stopped": LOCAL % 4
    + "adversaries: [{kind: twins, nodes: {ids: [0, 1]}, start: 200 ms, end: 2 s}]",
    "undone": LOCAL % 4
    + "clients: {rate: 100 /s}\n"
    + "adversaries: [{kind: twins, nodes: {ids: [0, 1]}, start: 200 ms, end: 3 s}]",
    "study": LOCAL % 4
    + "faults: [{kind: crash, nodes: {ids: [2]}, at: 1 s, until: 2500 ms}]\n"
    + "sweep: {grid: {faults.0.nodes: [{ids: [2]}, {ids: [1, 2]}]}}",
    "markup": f"""\
title: '{MARKUP}'
network: {{delays: {{kind: constant, delay: 5 ms}}}}
validators: {{file: validators.csv, keep_labels: [hoster]}}
faults: [{{kind: crash, nodes: {{ids: [2, 3]}}, at: 1 s}}]
record: {{window: {{from: 0 s, to: 600 ms}}}}
""",
}
ROSTER = "name,stake,region,latitude,longitude,hoster\n" + "".join(
    f"<b>{number}</b>{MARKUP},1000000,<b><img src=x onerror=hit=1>,50,8,{MARKUP}\n"
    for number in range(4)
)


@pytest.fixture(scope="session")
def markup() -> str:
    return MARKUP


@pytest.fixture(scope="session")
def run_of(tmp_path_factory: pytest.TempPathFactory):
    """Return a function that gives the run of one of `SCENARIOS`, with further lines."""

    @cache
    def made(name: str, more: str = "", *, no_causes: bool = False) -> sim.Result:
        folder = tmp_path_factory.mktemp(name)
        (folder / "validators.csv").write_text(ROSTER)
        common = COMMON.replace(" epoch_blocks: 10,", "") if name == "fork" or more else COMMON
        common = OWN_SETTINGS.get(name, common)
        (folder / "s.yaml").write_text(f"{common}{SCENARIOS[name]}\n{more}\n")
        scenario = simple_scenario(folder / "s.yaml")
        run = sim.run(scenario, folder / "results")
        if no_causes:
            decline_causes(run.path)
        return sim.open_run(run.path) if no_causes else run

    return made
