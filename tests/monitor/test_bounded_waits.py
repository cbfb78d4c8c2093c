"""The monitor of the argued bounds fires on a planted fault, and on no sound run."""

import pytest

from sim import load_scenario
from sim.monitor.base import MonitorContext
from sim.monitor.waits import BoundedWaits
from sim.protocol.effects import Committed, ViewChanged
from sim.scenario.model import validate
from sim.scenario.notes.warnings import warnings_of
from sim.search.fuzz.around import draw_around
from sim.search.fuzz.lasting_attacks import draw_lasting
from tests.adversaries.liveness_plants import nobody_asks_for_certificates
from tests.protocol.harness import MS, Network, settings
from tests.search.fuzz.lasting import failures

pytestmark = pytest.mark.interpreted

PARAMETERS = settings(leader="shuffled", timer_base_ns=100 * MS, timer_max_ns=200 * MS)
CORE = Network(7, parameters=PARAMETERS).validators[0]


def watching(*faulty, stable_ns=0):
    context = MonitorContext(
        honest=127 - sum(1 << who for who in faulty),
        validators=7,
        epoch_of=lambda _: CORE.chain.epoch,
        stable_ns=stable_ns,
        consensus=PARAMETERS,
    )
    return BoundedWaits(context)


def first_breach(monitor, views, commits=()):
    """Enter one view every 100 ms, and return the view whose entry breaks the invariant."""
    for view in views:
        if view in commits:
            monitor._on_committed(0, view * 100 * MS, Committed(b"", 1, view, view, b""))
        monitor._on_view_changed(0, view * 100 * MS, ViewChanged(1, view, "timeout"))
        if monitor.violation is not None:
            return view
    return None


def test_three_honest_leaders_after_the_first_view_must_commit():
    assert first_breach(watching(), range(1, 20)) == 5
    assert first_breach(watching(CORE.leader(4)), range(1, 20)) == 8
    assert first_breach(watching(), range(1, 20), commits=range(4, 20, 2)) is None
    assert first_breach(watching(stable_ns=1_000 * MS), range(1, 20)) == 13


@pytest.mark.parametrize(("lasts_ms", "is_broken"), [(600, False), (601, True)])
def test_a_view_may_last_three_of_the_longest_timers(lasts_ms, is_broken):
    monitor = watching()
    first_breach(monitor, [1])
    monitor.finish((100 + lasts_ms) * MS)
    assert (monitor.violation is not None) == is_broken


def test_nothing_is_promised_if_the_honest_validators_are_no_quorum():
    monitor = watching(1, 2, 3)
    first_breach(monitor, range(1, 20))
    monitor.finish(60_000 * MS)
    assert monitor.violation is None


def test_a_network_is_not_stable_while_a_fault_lasts():
    drawn = draw_lasting(1, 0) | {"faults": [{"kind": "crash", "nodes": {"ids": [0]}, "at": "0 s"}]}
    ((path, message),) = validate(drawn)[1]
    assert path == ("consensus", "stable_from")
    assert "while `faults.0` is still active" in message


def test_a_campaign_has_attacks_that_never_stop():
    drawn = [draw_around(None, 1, number) for number in range(40)]
    lasting = [each for each in drawn if "stable_from" in each["consensus"]]
    assert lasting
    assert not any("end" in attack for each in lasting for attack in each["adversaries"])


@pytest.mark.integration
def test_random_attacks_break_the_bounds_only_with_a_planted_fault(monkeypatch):
    assert list(failures(1, range(15), of_rules=True)) == []
    nobody_asks_for_certificates(monkeypatch)
    _, breach = next(failures(1, range(40), of_rules=True))
    assert "bounded_waits" in breach.text


@pytest.mark.parametrize(("delay", "is_warned"), [("10 ms", False), ("11 ms", True)])
def test_links_that_are_too_slow_for_the_bounds_get_a_warning(delay, is_warned):
    asked = {
        "duration": "1 s",
        "validators": {"count": 7},
        "network": {"delays": {"kind": "constant", "delay": delay}},
        "consensus": {"timer_base": "160 ms", "min_block_interval": "0 s", "stable_from": "0 s"},
    }
    said = " ".join(warnings_of(load_scenario(asked)))
    assert ("message delay of at most 10 ms" in said) == is_warned
