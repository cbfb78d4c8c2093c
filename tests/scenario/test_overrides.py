"""An override holds at every point of a sweep, and computed values mean what plain ones do."""

from __future__ import annotations

import numpy as np
import polars as pl
import pytest

import sim
from sim.settings.values import plain_arguments

DELAY = "network.delays.delay"
DELAYS = {"kind": "constant", "delay": "50 ms"}
NET = {"duration": "2 s", "validators": {"count": 4}, "network": {"delays": DELAYS}}
CRASH = {"kind": "crash", "nodes": {"count": 1}, "at": "1 s"}


def swept(axes, design="grid", **more):
    return sim.load_scenario({**NET, **more, "sweep": {design: axes}})


def delays_ms(scenario):
    return [point.scenario.network.delays.delay_ns // 10**6 for point in scenario.points()]


@pytest.mark.parametrize("design", ["grid", "zip"])
@pytest.mark.parametrize(
    "override",
    [
        [f"{DELAY}=100ms"],
        ["Network.Delays.Delay=100ms"],
        {DELAY: "100 ms"},
        {"network": {"delays": DELAYS | {"delay": "100 ms"}}},
    ],
)
def test_an_override_pins_its_axis(design, override):
    scenario = swept({DELAY: ["20 ms", "50 ms"], "validators.count": [4, 7]}, design)
    assert delays_ms(sim.load_scenario(scenario, override)) == [100, 100]


def test_a_sweep_goes_with_its_last_axis():
    sweep = {"sobol": {DELAY: ["20 ms", "50 ms"]}, "base": 2}
    assert sim.load_scenario({**NET, "sweep": sweep}, {DELAY: "50 ms"}) == sim.load_scenario(NET)


def test_an_override_reaches_into_a_swept_section():
    sections = {"network.delays": [DELAYS, DELAYS | {"delay": "20 ms"}]}
    assert delays_ms(swept(sections).set({DELAY: "100 ms"})) == [100, 100]
    assert delays_ms(swept(sections, network={}).set({DELAY: "100 ms"})) == [100, 100]
    with pytest.raises(sim.ScenarioErrors, match="because a sweep point replaces"):
        swept({"network.delays": [DELAYS, None]}).set({DELAY: "100 ms"})


def test_axes_follow_the_items_of_a_list():
    times = ("500 ms", "1 s")
    scenario = swept({"faults.0.at": ["1 s"], "faults.1.at": times}, faults=[CRASH, CRASH])
    assert scenario.set({"faults.0": None}).sweep.axes == (("faults.0.at", times),)
    assert scenario.set(faults=[]).sweep is None
    assert scenario.with_fault(**CRASH).sweep == scenario.sweep
    points = swept({"faults": [[], [CRASH]]}).with_fault(**CRASH).points()
    assert [len(point.scenario.faults) for point in points] == [1, 2]


@pytest.mark.parametrize(
    ("key", "computed", "plain"),
    [
        (DELAY, f"{3 * 0.1} s", "0.3 s"),
        (DELAY, f"{3 * 1e-05} s", "0.00003 s"),
        (DELAY, f"{1 - 0.9999} s", "0.0001 s"),
        ("faults.0.nodes", {"share": f"{100 * 0.29} %"}, {"share": "29 %"}),
        ("validators.count", 0.07 * 100, 7),
        ("validators.count", f"{0.07 * 100}", 7),
        ("validators.count", np.int32(7), 7),
        ("duration", f"{4000 / 3} ms", "1333.333333 ms"),
        ("weights.cap", f"{100 / 3} %", "33.3333 %"),
    ],
)
def test_computed_values_equal_plain_ones(key, computed, plain):
    net = sim.load_scenario({**NET, "faults": [CRASH]})
    assert net.set({key: computed}).digest == net.set({key: plain}).digest
    assert net.with_sweep({key: [computed]}).digest == net.with_sweep({key: [plain]}).digest


@pytest.mark.parametrize("text", ["0.3000000001 s", f"{4 / 3} ns", "1.5 ns", "100.0000000001 s"])
def test_a_value_that_is_really_too_fine_is_refused(text):
    with pytest.raises(sim.ScenarioErrors, match="too precise"):
        sim.load_scenario(NET, {"duration": text})


@pytest.mark.parametrize("counts", [np.array([4, 7]), pl.Series([4, 7]), range(4, 8, 3)])
def test_arrays_and_series_are_lists(counts):
    net = sim.load_scenario(NET, seed=np.int64(3), replicates=np.uint8(2))
    plain = sim.load_scenario(NET, seed=3, replicates=2).with_sweep({"validators.count": [4, 7]})
    assert net.with_sweep({"validators.count": counts}).to_yaml() == plain.to_yaml()


def test_arguments_become_python_values():
    echo = plain_arguments(lambda *args, **keys: repr((args, keys)))
    found = echo(np.int64(3), np.float32(0.1), a=[np.True_], b=pl.Series([0.1], dtype=pl.Float32))
    assert found == "((3, 0.1), {'a': [True], 'b': [0.1]})"


@pytest.mark.integration
def test_a_study_takes_numpy_arguments(tmp_path):
    net = {**NET, "duration": "300 ms"}
    axes = {"validators.count": np.array([4])}
    study = sim.sweep(net, axes, replicates=np.int64(1), workers=np.int64(0), out=tmp_path)
    assert study.state == "complete"
