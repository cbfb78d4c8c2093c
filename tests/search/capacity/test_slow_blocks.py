"""A backlog that only fills up and swings with slow blocks is no overload."""

import pytest

import sim
from sim.engine.probe import Probe
from tests.engine.judging.networks import unmet


def slow_blocks(interval_s, refs, rate, duration):
    """One worker checks 50 transactions per second. Batches fill 89 % of a block at any load."""
    batches = {"size": "500 kB", "age": "500 ms"}
    costs = {"verify": "20 ms"}
    return sim.load_scenario(
        {
            "duration": duration,
            "request_deadline": "30 s",
            "validators": {"count": 4, "placement": ["aws:us-east-1"], "workers": {"agents": 1}},
            "network": {"delays": {"kind": "constant", "delay": "10 ms"}},
            "signatures": {"kind": "ed25519"},
            "consensus": {
                "timer_base": f"{3 * interval_s} s",
                "min_block_interval": f"{interval_s} s",
                "max_block_refs": refs,
            },
            "clients": {"rate": rate, "spacing": "even", "costs": costs, "batches": batches},
        }
    )


@pytest.mark.slow
def test_no_short_run_judges_requests_that_outlast_its_warm_up(tmp_path):
    asked = slow_blocks(3, refs=27, rate="40 /s", duration="90 s")
    found = sim.capacity(asked, of="load", workers=0, out=tmp_path, progress=False)
    assert found.bracket.held <= 1_250 <= found.bracket.failed
    assert "short runs" not in dict(found.facts())


@pytest.mark.integration
def test_an_overload_of_four_percent_shows_behind_slow_blocks():
    asked = slow_blocks(2, refs=18, rate="52.2 /s", duration="15 s")
    assert unmet(Probe(asked).run().verdict) == {"load": "missed"}
