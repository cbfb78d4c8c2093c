"""Recovery by stages: against what can be counted by hand, and against whole runs."""

from __future__ import annotations

import sys
from bisect import bisect_right
from dataclasses import replace
from fractions import Fraction
from math import comb
from pathlib import Path
from typing import Literal

import polars as pl
import pytest

from sim.analysis.stats.intervals import proportion_interval
from sim.cli.main import main
from sim.experiments.recovery import (
    SCOPES,
    best_topologies,
    lose_region,
    meets,
    quantile,
    rankings,
    recoveries,
    survivals_of,
)
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.settings.distributions import Fixed
from sim.study.survival.losses import places
from sim.study.survival.pauses import LeaderWalk
from sim.study.survival.stages import BY_ITS_END, BY_ITSELF, BY_STANDBY, sample_recovery
from sim.study.survival.trials import Trials
from sim.world.chance import Chance
from sim.world.cloud.settings import Clouds, Recovery
from tests.support.paths import ROOT

S = 10**9
FIXED = "quorum.adaptive=false"


def fixed(seconds: int) -> Fixed:
    return Fixed(kind="fixed", value_ns=seconds * S)


def stages(standby: Literal["none", "warm", "backup"] = "warm") -> Scenario:
    recovery = Recovery(
        decision=fixed(600),
        standby=standby,
        promotion=fixed(180),
        state_bytes=900 * 10**9 // 8,
        restore_bits_per_s=10**9,
        lag=fixed(20),
    )
    return replace(topology("five_regions_warm"), clouds=Clouds(recovery=recovery))


def topology(name: str) -> Scenario:
    """Return a shipped topology with a fixed quorum, under which arithmetic tells what halts it."""
    return load_scenario(ROOT / "scenarios" / "clouds" / f"dr_{name}.yaml", [FIXED])


def stages_drawn(scenario: Scenario, draws: int) -> pl.DataFrame:
    """Return the draws of the stages alone, without the runs that come first."""
    return recoveries(scenario, draws, survivals_of(scenario, dict.fromkeys(SCOPES)))


def stream(name: str = "a"):  # type: ignore[no-untyped-def]
    return Chance(1, 0).stream(name)


def test_while_the_rest_makes_a_quorum_nobody_does_anything() -> None:
    found = sample_recovery(stages(), [10] * 10, frozenset({0, 1, 2}), 67, 3600 * S, stream())
    assert found.how == BY_ITSELF
    assert (found.detection_ns, found.decision_ns, found.chain_lost_ns) == (0, 0, 0)
    assert found.rto_ns == found.consensus_ns


def test_stages_add_up_where_a_standby_is_needed() -> None:
    cases: tuple[tuple[Literal["warm", "backup"], int], ...] = (("warm", 0), ("backup", 900))
    for standby, extra in cases:
        found = sample_recovery(
            stages(standby), [10] * 10, frozenset(range(4)), 67, 10**6 * S, stream()
        )
        assert found.how == BY_STANDBY
        # Three checks that fail, the first of them within 30 s.
        assert 60 * S <= found.detection_ns < 90 * S
        assert found.promotion_ns == (180 + extra) * S
        whole = found.detection_ns + found.decision_ns + found.promotion_ns + found.routing_ns
        assert found.rto_ns == whole + found.consensus_ns
        # 67 of 100 and the 60 that are left overlap: some copy of every commit is left.
        assert found.chain_lost_ns == 0
        assert found.records_lost_ns >= 20 * S


def test_a_commit_can_be_lost_where_all_its_signers_are() -> None:
    found = sample_recovery(stages(), [10] * 10, frozenset(range(7)), 67, 10**6 * S, stream())
    assert found.chain_lost_ns == found.records_lost_ns == 20 * S


def test_a_short_incident_is_over_before_anybody_decides(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sim.study.survival.stages._RESTART", fixed(100))
    found = sample_recovery(stages(), [10] * 10, frozenset(range(5)), 67, 60 * S, stream())
    assert found.how == BY_ITS_END
    assert 160 * S <= found.rto_ns <= 185 * S
    assert (found.chain_lost_ns, found.records_lost_ns) == (0, 0)
    none = sample_recovery(stages("none"), [10] * 10, frozenset(range(5)), 67, 10**5 * S, stream())
    assert none.how == BY_ITS_END
    assert none.rto_ns > 10**5 * S


def test_views_of_lost_leaders_cost_what_the_walk_says() -> None:
    """Without backoff the mean is timer x E[views that time out before two pass in a row].

    With a = 1 - p, and v, w the means from a leader that is there with 0 and with 1 views passed:
    u (leader gone) = 1 + p u + a v; v = p (1 + u) + a w; w = p (1 + u); a view passes with both.
    """
    p = 0.2
    a = 1 - p
    # Solve: u = (1 + a v) / (1 - p); w = p (1 + u); v = p (1 + u) + a w.
    v = 0.0
    for _ in range(200):
        u = (1 + a * v) / (1 - p)
        v = p * (1 + u) + a * p * (1 + u)
    expected = a * v + p * (1 + a * v) / (1 - p)
    scenario = stages()
    no_backoff = replace(scenario.consensus, timer_backoff_ppm=1_000_000)
    plain = LeaderWalk(replace(scenario, consensus=no_backoff))
    drawn = stream("views")
    count = 20_000
    times = [plain.draw_ns(p, drawn) / (2 * S) for _ in range(count)]
    mean = sum(times) / count
    spread = (sum((t - mean) ** 2 for t in times) / count / count) ** 0.5
    assert abs(mean - expected) < 4.5 * spread
    assert plain.draw_ns(0.0, drawn) == 0


def test_with_leader_reputation_two_live_leaders_in_a_row_commit() -> None:
    """Each lost leader before them costs a timer, and a third of one if it follows a live one."""
    p = 0.2
    a = 1 - p
    lost_leaders = 1 / a**2 - 1
    # So many live leaders begin a pair, and all but the last are followed by a lost one.
    after_live = (1 / a - 1) + p
    scenario = load_scenario(
        "designs/lost_hoster", ["consensus.timer_backoff=1", "consensus.min_block_interval=0 s"]
    )
    walk = LeaderWalk(scenario)
    drawn = stream("views")
    times = [walk.draw_ns(p, drawn) / scenario.consensus.timer_base_ns for _ in range(20_000)]
    assert sum(times) / len(times) == pytest.approx(lost_leaders + after_live / 3, abs=0.04)


@pytest.mark.integration
def test_the_bounds_of_a_proportion_leave_two_and_a_half_per_cent_in_each_tail() -> None:
    def at_most(successes: int, ppm: int) -> Fraction:
        p = Fraction(ppm, 10**6)
        return sum(comb(400, k) * p**k * (1 - p) ** (400 - k) for k in range(successes + 1))

    tail = Fraction(1, 40)
    for successes in (1, 17, 399):
        found = proportion_interval(successes, 400)
        lower, upper = round(found.lower * 1e6), round(found.upper * 1e6)
        assert at_most(successes, upper) <= tail < at_most(successes, upper - 1)
        assert 1 - at_most(successes - 1, lower) <= tail < 1 - at_most(successes - 1, lower + 1)


@pytest.mark.slow
def test_three_topologies_differ_as_their_quorums_do() -> None:
    found = {}
    for name in ("two_regions_backup", "two_regions_warm", "five_regions_warm"):
        scenario = topology(name)
        rows = stages_drawn(scenario, 1000).filter(scope="region")
        found[name] = quantile(rows["rto_ns"].to_list(), 0.5)
        assert stages_drawn(scenario, 50).equals(stages_drawn(scenario, 50))
    assert found["five_regions_warm"] < 60 * S
    assert 5 * 60 * S < found["two_regions_warm"] < found["two_regions_backup"]


def test_every_place_is_lost_in_turn() -> None:
    scenario = topology("five_regions_warm")
    every = places(scenario)
    assert {p.scope for p in every} == {"zone", "region", "provider"}
    assert sum(len(p.validators) for p in every if p.scope == "zone") == 150
    rows = stages_drawn(scenario, 100)
    assert set(rows["place"]) == {p.name for p in every}


def drawn(*names: str, draws: int = 1_000) -> pl.DataFrame:
    frames = []
    for name in names:
        scenario = topology(name)
        frames.append(stages_drawn(scenario, draws).with_columns(scenario=pl.lit(name)))
    return pl.concat(frames)


@pytest.mark.integration
def test_topologies_are_ranked_by_what_meets_both_targets() -> None:
    names = ("two_regions_backup", "two_regions_warm", "five_regions_warm")
    ranked = rankings(drawn(*names))
    assert [each.scope for each in ranked] == ["zone", "region", "provider"]
    region = ranked[1]
    assert [name for name, _ in region.shares] == list(reversed(names))
    assert region.best == ("five_regions_warm",)
    # A zone costs neither of those with a stream anything.
    assert set(ranked[0].best) == {"two_regions_warm", "five_regions_warm"}
    assert best_topologies(ranked) == ("five_regions_warm",)
    assert set(best_topologies(rankings(drawn(*names[:2], draws=2)))) >= {"two_regions_warm"}
    assert best_topologies([]) == ()


def test_a_recovery_without_a_copy_meets_nothing() -> None:
    row = {"rto_ns": 5 * S, "chain_lost_ns": 0, "records_lost_ns": -1}
    assert not meets(row)
    assert meets({**row, "records_lost_ns": 900 * S})
    assert not meets({**row, "records_lost_ns": 901 * S})
    assert not meets({**row, "records_lost_ns": 0, "rto_ns": 1801 * S})


def test_arithmetic_expects_by_what_is_left() -> None:
    five = topology("five_regions_warm")
    expected = Trials(five).prediction
    regions = [expected(place) for place in places(five) if place.scope == "region"]
    assert [each.chain for each in regions] == ["goes on"] * 5
    assert [expected(p).chain for p in places(five) if p.scope == "provider"] == ["halts"] * 2
    assert sum(1_000_000 - each.left_ppm for each in regions) == pytest.approx(1_000_000, abs=5)


@pytest.mark.slow
def test_the_command_says_which_topology_to_choose(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    names = [
        str(ROOT / "scenarios" / "clouds" / f"dr_{n}.yaml")
        for n in ("two_regions_backup", "five_regions_warm")
    ]
    words = ["creto-sim", "recovery", *names, "--draws", "400", "--out", str(tmp_path)]
    words += ["--set", FIXED, "--workers", "0"]
    monkeypatch.setattr(sys, "argv", words)
    with pytest.raises(SystemExit) as ended:
        main()
    assert ended.value.code == 0
    page = capsys.readouterr().out
    assert all(len(line) <= 80 for line in page.splitlines() if str(tmp_path) not in line)
    said = " ".join(page.split())
    assert "Choose dr_five_regions_warm" in said
    assert "The chain continues if any one region fails" in said
    assert "The chain halts if one region fails" in said
    assert len(pl.read_parquet(tmp_path / "recovery.parquet")) == 2 * 3 * 400


@pytest.mark.slow
def test_whole_runs_recover_as_stages_say() -> None:
    """Forty runs of 150 validators, a region lost in each, against 20,000 draws of the stages.

    Kolmogorov and Smirnov's distance, of waits brought down to the sums of timers that there are
    (views that pass take no time in the stages, and under 2 s here): below 2.23 / sqrt(n), which
    equal distributions exceed once in 10,000 times at most.
    """
    scenario = topology("five_regions_warm")
    rows = stages_drawn(scenario, 20_000).filter(scope="region", how=BY_ITSELF)
    waits = sorted(rows["consensus_ns"].to_list())
    sums = sorted(set(waits))
    found = [lose_region(scenario, number)[1] for number in range(40)]
    assert min(found) > 0
    assert max(found) <= quantile(waits, 0.9999) + 2 * S
    # A certificate that formed just before the loss spares the next timer its back-off, of 1 s.
    timed_out = [sums[bisect_right(sums, waited) - 1] for waited in found]
    timed_out = [
        sure if waited - sure < 2 * S else sums[bisect_right(sums, waited + S) - 1]
        for waited, sure in zip(found, timed_out, strict=True)
    ]
    # The longest sums are rare, so the draws lack some of them.
    assert not [w for w, sure in zip(found, timed_out, strict=True) if w - sure >= 2 * S + w // 50]
    distance = max(
        abs(bisect_right(waits, at) / len(waits) - sum(t <= at for t in timed_out) / len(found))
        for at in sums
    )
    assert distance < 2.23 / len(found) ** 0.5


@pytest.mark.slow
@pytest.mark.parametrize(("validators", "runs"), [(10, 20)])
def test_whole_runs_come_up_elsewhere_as_stages_say(validators: int, runs: int) -> None:
    """Two fifths lost for good: times until the chain is back, against 20,000 draws.

    Kolmogorov and Smirnov's distance as above. The stages end early where the place is back first,
    which it never is in these runs: one in fifty draws, left out.
    """
    west, tenths = "aws:us-gov-west-1", validators // 10
    others = f"aws:us-gov-east-1: {3 * tenths}, az:usgovvirginia: {3 * tenths}"
    scenario = load_scenario(
        ROOT / "scenarios" / "clouds" / "lose_a_region.yaml",
        [
            f"validators.count={validators}",
            f"validators.placement={{{west}: {4 * tenths}, {others}}}",
            "clouds.recovery.records=[]",
        ],
    )
    rows = stages_drawn(scenario, 20_000).filter(place=west)
    assert len(rows.filter(how=BY_ITS_END)) < 0.05 * len(rows)
    rto = sorted(rows.filter(how=BY_STANDBY)["rto_ns"].to_list())
    found = sorted(lose_region(scenario, number, [west])[1] for number in range(runs))
    ranks = [bisect_right(rto, waited) / len(rto) for waited in found]
    distance = max(
        max(rank - place / runs, (place + 1) / runs - rank) for place, rank in enumerate(ranks)
    )
    assert distance < 2.23 / runs**0.5
