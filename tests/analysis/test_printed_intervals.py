"""No printed interval is narrower than the real one."""

import random

from sim.analysis.formatting import interval, mean_text, plus_minus
from sim.analysis.stats.intervals import Interval

SIZES = {"": 1, "ns": 1, "us": 1e3, "ms": 1e6, "s": 1e9, "%": 1e4, "ppm": 1}


def number(text: str) -> float:
    digits, _, unit = text.partition(" ")
    return float(digits.replace(",", "")) * SIZES[unit]


def ends(text):
    if " to " in text:
        return map(number, text.split(" to "))
    shown, reach = map(number, text.split(" ± "))
    return shown - reach, shown + reach


def test_an_interval_that_holds_zero_is_printed_so() -> None:
    assert interval(Interval(343_400, -400, 687_200, 0.95, 2), "ppm") == "34.34 % ± 35 %"


def test_every_printed_interval_covers_the_real_one() -> None:
    rng = random.Random(1)
    for _ in range(3_000):
        estimate = 10 ** rng.uniform(-1, 10)
        below, above = (estimate * 10 ** rng.uniform(-6, 0.5) for _ in range(2))
        found = Interval(estimate, estimate - below, estimate + above, 0.95, 3)
        texts = [interval(found, unit) for unit in ("ns", "ppm", "count")]
        texts += [mean_text(name, found) for name in ("a_ns", "a")]
        for text in [*texts, plus_minus(found, 2)]:
            lower, upper = ends(text)
            assert lower <= found.lower, text
            assert found.upper <= upper, text
