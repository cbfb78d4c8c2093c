"""Delays and losses: scalar and vector alike, quantiles where they should be, physics kept."""

from __future__ import annotations

import itertools
import math
from itertools import pairwise, permutations

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.world.chance import Chance, interpolate, mix, mix_array
from sim.world.network import jitter, regions
from sim.world.network.tables import NetworkTables, build_tables, uniform_tables
from tests.world.network.rtt_table import matrix_regions
from tests.world.network.shape_tables import jitter_table, normal_table

MATRIX_REGIONS = matrix_regions()
WORD = 2**64 - 1
PLAIN = build_tables(MATRIX_REGIONS, edition=2024)
KEY = Chance(7, 0).key("test/delay")


@pytest.fixture(scope="module")
def tables() -> NetworkTables:
    return build_tables(MATRIX_REGIONS, loss_ppb=20_000_000, edition=2024)


def test_committed_shape_is_what_the_formula_gives() -> None:
    committed, computed = jitter.shape_table(), jitter_table()
    assert len(committed) == 2**12 + 1
    assert all(a <= b for a, b in pairwise(committed))
    # Another libm may round the last bit of a transcendental the other way.
    assert max(abs(a - b) for a, b in zip(committed, computed, strict=True)) <= 1


def test_sigma_is_the_least_squares_fit_to_the_pooled_quantiles() -> None:
    pooled = {0.10: 0.988, 0.25: 0.993, 0.75: 1.011, 0.90: 1.025}
    spread = 1.051 - 1

    def misfit(sigma: float) -> float:
        return sum(
            (jitter.standard_quantile(p, sigma) - (ratio - 1) / spread) ** 2
            for p, ratio in pooled.items()
        )

    best = min(range(50, 1500, 5), key=lambda permille: misfit(permille / 1000))
    assert best == jitter.SIGMA_PERMILLE


def test_shape_is_zero_at_the_median_and_one_at_p99() -> None:
    table = list(jitter.shape_table())
    assert table[2**11] == 0
    assert interpolate(table, 2**63) == 0
    at_p99 = interpolate(table, 99 * 2**64 // 100)
    assert abs(at_p99 - 2**20) < 2**20 / 5_000


def test_interpolated_shape_keeps_the_lognormal_mean() -> None:
    table = np.array(jitter.shape_table(), float) / 2**20
    mean = float(((table[1:] + table[:-1]) / 2).mean())
    sigma = jitter.SIGMA_PERMILLE / 1000
    exact = math.expm1(sigma * sigma / 2) / math.expm1(sigma * 2.3263478740408408)
    assert abs(mean - exact) < 1e-5


@pytest.mark.integration
@settings(max_examples=200, deadline=None, derandomize=True)
@given(st.integers(0, 15), st.integers(0, 15), st.integers(0, WORD))
def test_scalar_delay_is_the_stated_formula(src: int, dst: int, bits: int) -> None:
    tables = PLAIN
    drawn = interpolate(tables.shape.tolist(), bits)
    median, spread = int(tables.median_ns[src, dst]), int(tables.spread_ns[src, dst])
    assert tables.delay_ns(src, dst, bits) == max(1, median + (spread * drawn >> 20))


def test_scalar_and_vector_give_the_same_nanoseconds(tables: NetworkTables) -> None:
    ids = np.arange(20_000)
    src, dst = ids % 16, (ids // 16) % 16
    bits = mix_array(KEY, ids)
    delays = tables.delay_array(src, dst, bits)
    assert delays.dtype == np.int64
    for i in range(len(ids)):
        a, b, word = int(src[i]), int(dst[i]), int(bits[i])
        assert tables.delay_ns(a, b, word) == delays[i]
    for extreme in (0, WORD, 2**63, 2**52 - 1, 2**52):
        word = np.array([extreme], np.uint64)
        one = tables.delay_array(np.array([3]), np.array([9]), word)
        assert tables.delay_ns(3, 9, extreme) == one[0]


def test_drawn_delays_have_the_tables_median_and_p99(tables: NetworkTables) -> None:
    count = 200_000
    src, dst = tables.index("aws:us-gov-west-1"), tables.index("aws:us-gov-east-1")
    draws = tables.delay_array(np.array(src), np.array(dst), mix_array(KEY, np.arange(count)))
    # 51.71 ms and 57.71 ms of RTT, halved (proxy figures of region_rtt.csv).
    for probability, expected_ns in ((0.5, 25_855_000), (0.99, 28_855_000)):
        below = int((draws <= expected_ns).sum())
        sigma = math.sqrt(count * probability * (1 - probability))
        assert abs(below - count * probability) < 5 * sigma


def test_no_packet_outruns_light_in_fibre(tables: NetworkTables) -> None:
    for i, a in enumerate(tables.regions):
        for j, b in enumerate(tables.regions):
            one, other = regions.known_regions()[a], regions.known_regions()[b]
            light_ns = int(2e6 * regions.distance_km(one, other) / regions.FIBRE_KM_PER_MS)
            if light_ns < 2 * tables.median_ns[i, j]:
                assert tables.delay_ns(i, j, 0) >= light_ns // 2
            assert tables.delay_ns(i, j, 0) > 10_000


def test_only_one_pair_of_the_table_loses_its_tail_to_physics(tables: NetworkTables) -> None:
    trips = {pair: regions.round_trip(*pair) for pair in itertools.combinations(MATRIX_REGIONS, 2)}
    cut = [
        (a, b)
        for (a, b), trip in trips.items()
        if tables.spread_ns[tables.index(a), tables.index(b)]
        < (trip.rtt_p99_ns - trip.rtt_p50_ns) // 2
    ]
    assert [sorted(pair) for pair in cut] == [["aws:eu-central-1", "aws:us-east-1"]]


def test_a_loss_beyond_certainty_is_refused() -> None:
    with pytest.raises(ValueError, match="probability"):
        build_tables(MATRIX_REGIONS[:2], loss_ppb=2 * 10**9)


def test_tables_are_read_only_and_their_shapes_checked(tables: NetworkTables) -> None:
    with pytest.raises(ValueError, match="read-only"):
        tables.median_ns[0, 0] = 1
    wrong = np.zeros((2, 3), np.int64)
    with pytest.raises(ValueError, match="median_ns"):
        NetworkTables(("a", "b"), wrong, wrong, wrong, tables.shape.copy())
    with pytest.raises(ValueError, match="not in this network"):
        tables.index("nowhere")


def test_the_16_region_table_is_whole_and_symmetric() -> None:
    matrix = regions.tabled_round_trips()
    assert len(MATRIX_REGIONS) == 16
    assert len(matrix) == 256
    assert all(matrix[a, b] == matrix[b, a] for a, b in matrix)
    trip = matrix["aws:us-east-1", "aws:eu-west-2"]
    assert trip.kind == "measured"
    # A figure of each kind, as published in the reference data.
    known = {
        ("aws:us-gov-west-1", "aws:us-gov-east-1"): (51_710_000, 57_710_000, "proxy"),
        ("aws:us-gov-west-1", "az:usgovvirginia"): (75_500_000, 81_540_000, "estimated"),
        ("aws:us-gov-west-1", "aws:us-west-2"): (3_000_000, 6_000_000, "assumption"),
        ("az:uksouth", "az:uksouth"): (600_000, 1_500_000, "intra_region_assumption"),
        ("aws:us-east-1", "aws:eu-central-1"): (92_810_000, 373_440_000, "measured"),
    }
    for pair, (p50, p99, kind) in known.items():
        assert (matrix[pair].rtt_p50_ns, matrix[pair].rtt_p99_ns) == (p50, p99)
        assert matrix[pair].kind == kind


def test_triangles_break_as_often_as_in_the_source_and_stay_broken() -> None:
    matrix = regions.tabled_round_trips()
    broken = sum(
        matrix[a, c].rtt_p50_ns > matrix[a, b].rtt_p50_ns + matrix[b, c].rtt_p50_ns
        for a, b, c in permutations(MATRIX_REGIONS, 3)
    )
    assert broken == 44


def test_no_government_figure_claims_to_be_measured() -> None:
    for (a, b), trip in regions.tabled_round_trips().items():
        known = regions.known_regions()
        if a != b and (known[a].government or known[b].government):
            assert trip.kind in ("proxy", "estimated", "assumption")
    for zone in ("aws:us-gov-west-1/1", "az:usgovvirginia/2"):
        assert regions.round_trip(zone, zone).kind == "proxy"
    for key in {trip.source.split(" ")[0]: None for trip in regions.tabled_round_trips().values()}:
        assert key in regions.sources()


def test_the_atlantic_fit_errs_as_much_as_it_says() -> None:
    known = regions.known_regions()
    errors = []
    for (a, b), trip in regions.tabled_round_trips().items():
        atlantic = known[a].area in regions.FIT_AREAS and known[b].area in regions.FIT_AREAS
        if trip.kind == "measured" and a < b and atlantic:
            fit = regions.fitted_round_trip(known[a], known[b])
            assert fit.source == "coordinate-fit-atlantic"
            errors.append(abs(fit.rtt_p50_ns - trip.rtt_p50_ns))
    errors.sort()
    assert len(errors) == 16
    # The fit stands on all Atlantic pairs of both clouds; these are the 16 of them in the table.
    assert errors[len(errors) // 2] < 2 * 5_000_000


def test_the_world_fit_is_too_low_between_japan_and_europe() -> None:
    """The bias that sources.csv states: there the cables take the long way round."""
    trip = regions.tabled_round_trips()["aws:ap-northeast-1", "aws:eu-central-1"]
    known = regions.known_regions()
    fit = regions.fitted_round_trip(known["aws:ap-northeast-1"], known["aws:eu-central-1"])
    assert 50_000_000 < trip.rtt_p50_ns - fit.rtt_p50_ns < 70_000_000
    assert "Japan" in regions.sources()[fit.source]


def test_regions_outside_the_table_are_fitted_and_say_so() -> None:
    edge = regions.round_trip("gcp:us-east4", "aws:eu-west-1")
    distance = regions.distance_km(
        regions.known_regions()["gcp:us-east4"], regions.known_regions()["aws:eu-west-1"]
    )
    assert 5_400 < distance < 5_500
    assert edge.kind == "fitted"
    assert edge.error_ns == 5_000_000
    assert edge.rtt_p50_ns == 5_800_000 + 15_540 * round(distance)
    far = regions.round_trip("gcp:us-east4", "aws:ap-south-1")
    assert far.error_ns == 19_000_000
    assert far.rtt_p99_ns == far.rtt_p50_ns * 1051 // 1000


def test_zones_have_their_own_figures() -> None:
    sites = ("aws:us-east-1/1", "aws:us-east-1/2", "aws:us-east-1", "aws:us-west-2/1")
    tables = build_tables(sites)
    assert tables.median_ns[0, 0] == 130_000
    assert tables.median_ns[0, 1] == 500_000
    assert tables.median_ns[2, 2] == tables.median_ns[0, 2] == 300_000
    assert tables.median_ns[0, 3] == tables.median_ns[2, 3]


def test_unknown_sites_are_refused_with_the_remedy() -> None:
    with pytest.raises(ValueError, match="did you mean aws:us-gov-west-1"):
        build_tables(["aws:us-gov-west1"])
    with pytest.raises(ValueError, match="zone"):
        build_tables(["az:usgovtexas/2"])
    with pytest.raises(ValueError, match="counted from 1"):
        build_tables(["aws:us-east-1/0"])
    with pytest.raises(ValueError, match="distinct"):
        build_tables(["az:uksouth", "az:uksouth"])


def test_custom_regions_come_from_their_coordinates() -> None:
    nuuk = regions.custom_region("edge:nuuk", 64_175_000, -51_739_000)
    tables = build_tables(
        ["edge:nuuk", "aws:ca-central-1"], custom={"edge:nuuk": nuuk}, edition=2024
    )
    montreal = regions.known_regions()["aws:ca-central-1"]
    expected = 18_300_000 + 15_790 * round(regions.distance_km(nuuk, montreal))
    assert tables.median_ns[0, 1] == expected // 2
    with pytest.raises(ValueError, match="latitude"):
        regions.custom_region("edge:off", 91_000_000, 0)
    with pytest.raises(ValueError, match="taken"):
        regions.custom_region("az:uksouth", 0, 0)


def test_distances_are_great_circles() -> None:
    known = regions.known_regions()
    london, sydney = known["az:uksouth"], known["az:australiaeast"]
    assert abs(regions.distance_km(london, sydney) - 16_990) < 20
    assert regions.distance_km(london, london) == 0


def test_draws_do_not_depend_on_other_pairs() -> None:
    few = build_tables(MATRIX_REGIONS[:3])
    many = build_tables(MATRIX_REGIONS)
    for message in range(50):
        bits = mix(KEY, message)
        assert few.delay_ns(0, 2, bits) == many.delay_ns(0, 2, bits)


def test_the_committed_normal_is_the_standard_one() -> None:
    table = list(jitter.shape_table("normal"))
    assert table == normal_table()
    assert table == sorted(table)
    assert [-value for value in reversed(table)] == table


@pytest.mark.parametrize("deviation_ns", [0, 1_000_000])
def test_delays_without_geography_are_normal_or_constant(deviation_ns: int) -> None:
    mean_ns, draws = 10_000_000, 200_000
    tables = uniform_tables(("a", "b"), delay_ns=mean_ns, deviation_ns=deviation_ns)
    bits = np.random.default_rng(3).integers(0, 1 << 64, draws, dtype=np.uint64)
    found = tables.delay_array(np.zeros(draws, np.int64), np.arange(draws) % 2, bits)
    assert found[:50].tolist() == [
        tables.delay_ns(0, i % 2, int(b)) for i, b in enumerate(bits[:50])
    ]
    error = max(deviation_ns, 1) / draws**0.5
    assert abs(found.mean() - mean_ns) < 4.5 * error
    assert abs(found.std() - deviation_ns) < 4.5 * error
    if deviation_ns:
        below = float((found < mean_ns - deviation_ns).mean())
        assert abs(below - 0.158655) < 4.5 * (0.158655 * 0.841345 / draws) ** 0.5
        assert found.min() > mean_ns // 2


def test_normal_delays_that_could_be_negative_are_refused() -> None:
    with pytest.raises(ValueError, match="draws below 1 ns"):
        uniform_tables(("a",), delay_ns=1_000, deviation_ns=300)
