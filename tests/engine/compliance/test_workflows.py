"""A checkpoint may fall into any wait of any workflow."""

from contextlib import closing

import pytest
from simpy import Process

import sim
from sim.engine.compliance import events, personal_data, staff, tree_heads
from sim.engine.compliance.workflows import Workflow, after
from sim.engine.events.loop import Loop
from sim.engine.pickling import duplicate, read_image, write_image
from sim.engine.probe import Probe
from sim.record.rocks import FOLDER, RocksStore
from sim.study.runner import resume_study
from tests.engine.compliance.worlds import everything
from tests.engine.lifecycle.test_checkpoints import interrupted
from tests.engine.worlds import scenario

S = 10**9


class Ticker:
    def __init__(self):
        self.env, self.seen = Loop(), []

    def tick(self, name, left):
        self.seen.append((self.env.now, name))
        return after(self.env.timeout(10), self.tick, name, left - 1) if left else None

    def wait_for(self, parts):
        return after(self.env.all_of(parts), self.tick, "all", 0)


@pytest.mark.parametrize("saved_ns", [0, 5, 15, 25])
def test_restored_workflows_are_simpy_processes_and_keep_their_order(saved_ns):
    ticker = Ticker()
    parts = [Workflow(ticker.env, ticker.tick, name, 2) for name in "ab"]
    last = Workflow(ticker.env, ticker.wait_for, parts)
    if saved_ns:
        ticker.env.run_before(saved_ns)
    ticker, last = duplicate((ticker, last), ())
    assert isinstance(last, Process)
    assert last.is_alive == (saved_ns < 20)
    ticker.env.run_before(30)
    assert ticker.seen == [*((ns, name) for ns in (0, 10, 20) for name in "ab"), (20, "all")]


@pytest.mark.integration
def test_a_checkpoint_before_each_kind_of_step_changes_no_table(tmp_path, monkeypatch):
    network = scenario(tmp_path, **everything()[0] | {"storage": None, "duration": "4 s"})
    began_ns = {}

    def noting(event, step, *arguments, **keywords):
        began_ns.setdefault(step.__name__, event.env.now)
        return after(event, step, *arguments, **keywords)

    with monkeypatch.context() as patch:
        for module in (events, personal_data, staff, tree_heads):
            patch.setattr(module, "after", noting)
        whole = Probe(network).run()
    assert {"_deploy_to", "_finish_erasure", "_compare_heads", "_run_playbook"} <= began_ns.keys()
    probe = Probe(network)
    recorder = probe.world.rows.recorder
    for now_ns in sorted(set(began_ns.values()) - {0}):
        write_image(tmp_path / "image", probe.run(to_ns=now_ns).world, recorder)
        probe.world = read_image(tmp_path / "image", recorder)
    assert probe.run().table_digests == whole.table_digests


@pytest.mark.integration
def test_a_resumed_run_leaves_the_same_store(tmp_path):
    network = scenario(tmp_path, **everything()[0] | {"duration": "4 s"})
    first = interrupted(network, tmp_path, 5 * S // 4)
    assert (first.path / "checkpoints" / "0-0" / "world").exists()
    stored = []
    for outcome in (resume_study(first.path, workers=0), sim.run(network, tmp_path)):
        with closing(RocksStore.read(outcome.path / "replicate=000" / FOLDER)) as store:
            stored.append((outcome.digest, store.accounts(), [*store.records()], store.heads()))
    assert stored[0] == stored[1]
