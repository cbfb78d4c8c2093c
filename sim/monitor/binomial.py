"""Exact binomial (Clopper-Pearson) confidence bounds on the probability that a run fails.

Source: C. J. Clopper, E. S. Pearson, "The use of confidence or fiducial limits illustrated in the
case of the binomial", Biometrika 26 (1934).
"""

from __future__ import annotations

from math import ceil

from sim.protocol.units import PPM


def upper_bound_ppm(failures: int, runs: int, confidence_ppm: int = 950_000) -> int:
    """Return the one-sided upper limit of the failure probability, in ppm, rounded up.

    This is the largest probability under which so few failures would still occur more often than 1
    - confidence. Raises ValueError unless 0 <= failures <= runs and runs >= 1.
    """
    if not 0 <= failures <= runs or runs < 1:
        raise ValueError(f"{failures} failures of {runs} runs")
    if not 0 < confidence_ppm < PPM:
        raise ValueError(f"a confidence lies between 0 and 1,000,000 ppm: {confidence_ppm}")
    if failures == runs:
        return PPM
    if failures:
        from scipy.special import betaincinv  # `scipy.stats` takes three times as long to import.

        bound = float(betaincinv(failures + 1, runs - failures, confidence_ppm / PPM))
    else:
        # The usual case has a closed form, which spares a command the 0.2 s of importing SciPy.
        bound = 1 - ((PPM - confidence_ppm) / PPM) ** (1 / runs)
    # A bound that is a whole number of ppm must not be rounded up for an error in its last bit.
    return ceil(round(bound * PPM, 6))


def interval_ppm(failures: int, runs: int, confidence_ppm: int = 950_000) -> tuple[int, int]:
    """Return the two-sided Clopper-Pearson interval in ppm, rounded outwards."""
    half_ppm = PPM - (PPM - confidence_ppm) // 2
    upper = upper_bound_ppm(failures, runs, half_ppm)
    lower = PPM - upper_bound_ppm(runs - failures, runs, half_ppm)
    return lower, upper
