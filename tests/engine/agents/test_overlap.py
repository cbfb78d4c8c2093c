"""With the defaults, the agents run in their own thread, with the same results."""

import threading

import pytest

import sim
from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.scenario import kernel_choice
from sim.world.agents.parts.stepper import Stepper

pytestmark = pytest.mark.integration

REGIONS = ["aws:us-east-1", "aws:us-west-2", "aws:eu-west-2"]
WORKLOAD = {
    "messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}},
    "transactions": {"arrivals": {"kind": "poisson", "rate": "0.1 /s"}},
    "renewals": {"arrivals": {"kind": "poisson", "rate": "0.1 /s"}},
}
NETWORK = {
    "duration": "5 s",
    "validators": {"count": 7, "placement": REGIONS},
    "consensus": {"min_block_interval": "200 ms"},
    "agents": {"count": 500, "workload": WORKLOAD, "execution": {"service": "10 ms"}},
}
CUT = {"kind": "partition", "groups": [{"regions": REGIONS[2:]}], "at": "2 s", "until": "4 s"}
CRASH = {"kind": "crash", "nodes": {"ids": [6]}, "at": "3 s", "until": "3500 ms"}
FAULTS = {
    "healthy": [],
    "partition": [CUT],
    "partition between steps": [CUT | {"at": "2030 ms", "until": "4270 ms"}],
    "crash in a partition": [CUT, CRASH],
}


THROTTLE = {"kind": "throttle", "nodes": {"ids": [1]}, "at": "1 s", "bandwidth_left": "20 %"}
SHARED = {
    "validators.placement": [*REGIONS, "az:eastus2"],
    "agents.placement": [*REGIONS, "az:eastus2"],
    "network.lanes": "shared",
    "network.between_clouds": "limited",
    "network.connections.congestion_control": "cubic",
    "faults": [CRASH, THROTTLE],
}
HEAVY = {"arrivals": {"kind": "poisson", "rate": "1 /s"}, "size": "100 kB"}
BURST = {"arrivals": {"kind": "poisson", "rate": "0.02 /s"}, "size": "150 kB"}
BURSTS = {"duration": "10 s", "agents.workload.messages": BURST}
SLOW = SHARED | {"network.bandwidth": "200 Mbit/s"}
NARROW = SHARED | {"clouds.tunnels": {"bandwidth": "20 Mbit/s"}}
CASES = {name: ({"faults": faults}, 47, 50) for name, faults in FAULTS.items()} | {
    "shared lanes and gateways": (SHARED, 47, 50),
    "batches saturate a tunnel": (NARROW | {"agents.workload.transactions": HEAVY}, 47, 50),
    "messages saturate a tunnel": (NARROW | {"agents.workload.messages": HEAVY}, 0, 5),
    "a burst of messages": (NARROW | BURSTS, 10, 90),
    "messages fill a lane": (SLOW | {"agents.workload.messages": HEAVY}, 0, 5),
}
"""Changes to `NETWORK`, and the fewest and most of its 100 ms steps that the thread simulates."""


@pytest.mark.parametrize(("changes", "least", "most"), CASES.values(), ids=CASES)
def test_the_agents_steps_overlap_with_the_validators(changes, least, most, monkeypatch):
    monkeypatch.setattr(kernel_choice, "takes_sources", lambda _: False)
    scenario = sim.load_scenario(NETWORK).set(changes)
    in_thread = []
    deliver = Stepper.deliver

    def noted(*arguments):
        in_thread.append(threading.current_thread() is not threading.main_thread())
        deliver(*arguments)

    monkeypatch.setattr(Stepper, "deliver", noted)
    overlapped = Probe(scenario).run().table_digests
    assert least <= sum(in_thread) <= most

    monkeypatch.setattr(Replicate, "_solve_ahead", lambda *times: None)
    assert Probe(scenario).run().table_digests == overlapped
