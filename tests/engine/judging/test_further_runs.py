"""A further run decides an open check, says what it cost, and changes nothing that is recorded."""

import signal

import pytest

import sim
from sim.engine.probe import Probe
from tests.engine.judging.networks import ONE_LOOK, QUIET, clients, partition, probe, small, unmet

SECOND = 10**9
BUSY = clients(475) | {"duration": "2 s"}
"""Blocks are 95 % full, which only a run of four times the duration can approve."""


@pytest.fixture(scope="module")
def continued(tmp_path_factory):
    return sim.run(small(BUSY), tmp_path_factory.mktemp("continued"), progress=False)


def terms_of(run):
    return run.stored_result(0, 0).terms


def test_a_further_run_changes_only_the_verdict(continued, tmp_path):
    phases = []
    alone = sim.run(small(BUSY | ONE_LOOK), tmp_path, progress=False, phase=phases.append)
    assert (continued.verdict, alone.verdict) == ("met", "not tested")
    assert continued.digest == alone.digest
    assert continued.digests() == alone.digests()
    assert continued.results[0].metrics == alone.results[0].metrics
    assert continued.results[0].simulated_ns == 2 * SECOND
    assert "continuing" not in phases
    assert not terms_of(alone).further_ns


def test_the_cost_of_a_further_run_is_stored(continued):
    terms = terms_of(sim.open_run(continued.path))
    assert terms.further_ns == 8 * SECOND
    assert terms.further_cpu_ns > 0


def test_a_probe_is_continued_like_a_run(continued):
    assert Probe(small(BUSY)).run().verdict.lines == continued.verdict.lines


def test_a_clearly_healthy_run_is_not_continued():
    verdict = probe(clients(200) | {"duration": "4 s"}).verdict
    assert (verdict.outcome, verdict.terms.further_ns) == ("met", 0)


@pytest.mark.parametrize(
    "changes", [{"expect": [{"metric": "blocks_committed", "at_least": 99}]}, {"waive": ["load"]}]
)
def test_no_run_is_spent_on_a_check_that_cannot_change_the_verdict(changes):
    assert not probe(BUSY | changes).verdict.terms.further_ns


def test_a_run_that_was_shortened_before_a_fault_is_not_continued_into_it():
    short = small(BUSY | partition(3, 9) | {"duration": "10 s"}).set(duration="2 s")
    verdict = Probe(short).run().verdict
    assert set(unmet(verdict).values()) == {"not tested"}
    assert not verdict.terms.further_ns


@pytest.mark.integration
def test_a_further_run_stops_on_request_and_is_made_up_by_resuming(continued, tmp_path):
    def interrupt(phase):
        if phase == "continuing":
            signal.raise_signal(signal.SIGINT)

    with pytest.raises(sim.Interrupted) as stopped:
        sim.run(small(BUSY), tmp_path, progress=False, phase=interrupt)
    run = sim.open_run(stopped.value.result.path)
    assert (run.state, run.verdict) == ("interrupted", "inconclusive")
    resumed = sim.resume(run.path, **QUIET)
    assert (resumed.state, resumed.digest) == ("complete", continued.digest)
    assert resumed.verdict.lines == continued.verdict.lines
