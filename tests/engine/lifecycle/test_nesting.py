"""The pickle of a simulation is shallow, whatever the age and the size of the network."""

import io
import pickle
import sys
from types import ModuleType

import pytest

import sim
from sim.engine import pickling
from sim.engine.probe import Probe
from sim.protocol.rules import OWN_MARK
from sim.record.tables.recorder import NullRecorder
from tests.release.facts import ROOT
from tests.release.worlds import WORLDS
from tests.tiers import slow_after

S = 10**9
MOST = 40
"""The depth that no pickle may exceed. Python's default recursion limit allows about 500."""


class DepthMeter(pickle._Pickler):
    """Python's own pickler, whose recursion can be observed, with the rules of checkpoints."""

    depth = deepest = 0

    def __init__(self, writer):
        super().__init__(io.BytesIO(), pickle.HIGHEST_PROTOCOL, buffer_callback=lambda _: None)
        self.dispatch_table = writer.dispatch_table
        self.reducer_override = writer.reducer_override

    def save(self, *arguments):
        self.depth += 1
        self.deepest = max(self.deepest, self.depth)
        super().save(*arguments)
        self.depth -= 1


def depth_of(value, *outside):
    writer = pickling._Writer(io.BytesIO(), *outside)
    meter = DepthMeter(writer)
    writer.dump = meter.dump
    writer.dump_all(value)
    return meter.deepest


BASELINES = ["pbft", "hotstuff", "tendermint", "streamlet", "simplex", "alpenglow"]
BASELINES += ["autobahn", "mysticeti", "bullshark", "tusk"]
NETWORKS = [
    {"consensus": {"dissemination": {"kind": "coded"}}, "validators": {"count": 12}},
    {},
    *(
        {"consensus": {"dissemination": {"kind": k, "fanout": 3}}}
        for k in ("gossip", "mesh", "tree")
    ),
    *({"protocol": {"kind": kind}} for kind in BASELINES),
]


@pytest.mark.integration
@pytest.mark.parametrize("sections", slow_after(2, NETWORKS), ids=str)
def test_the_depth_does_not_grow_with_the_run(sections):
    network = {"duration": "1 h", "validators": {"count": 7}, "clients": {"rate": "50 /s"}}
    probe = Probe(sim.load_scenario(network | sections), rows=NullRecorder())
    for blocks in (2, MOST):
        probe.run(lambda world, blocks=blocks: world.chain_rows.blocks_committed >= blocks)
        assert depth_of(probe.world) <= MOST


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in WORLDS if name != "program"])
def test_agents_attacks_and_faults_leave_the_pickle_shallow(name, monkeypatch):
    monkeypatch.chdir(ROOT)
    probe = Probe(WORLDS[name].load().points()[0].scenario, rows=NullRecorder())
    assert depth_of(probe.run().world) <= MOST


def own_module(monkeypatch, source):
    module = ModuleType(f"own_{abs(hash(source))}")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    setattr(module, OWN_MARK, True)
    exec(compile(source, "own.py", "exec"), vars(module))
    return module


LINK = """
class Link:
    def __init__(self, number, parent=None):
        self.number, self.parent = number, parent
"""
KEY = """
class Key:
    def __init__(self, link):
        self.link = link
    def __reduce__(self):
        return Key, (self.link,)
    def __hash__(self):
        return self.link.number
"""


def test_a_linked_list_of_a_custom_class_may_be_longer_than_the_stack(monkeypatch):
    own, tip = own_module(monkeypatch, LINK), None
    for number in range(sys.getrecursionlimit()):
        tip = own.Link(number, tip)
    copy, numbers = pickling.duplicate(tip, ()), []
    while copy is not None:
        numbers.append(copy.number)
        copy = copy.parent
    assert numbers == list(range(tip.number, -1, -1))


def test_a_custom_hash_finds_the_objects_that_it_reads_complete(monkeypatch):
    own = own_module(monkeypatch, LINK + KEY)
    (key,) = pickling.duplicate({own.Key(own.Link(7))}, ())
    assert hash(key) == 7
