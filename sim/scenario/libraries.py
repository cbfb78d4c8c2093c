"""Check that the libraries which a scenario needs are installed, before any work starts."""

from __future__ import annotations

from collections.abc import Iterator

from sim.extras import is_installed, missing_library
from sim.scenario.model import Scenario
from sim.world.crypto.suites import has_pqcrypto


def require_libraries(*scenarios: Scenario) -> None:
    """Raise MissingLibrary, naming every library that some point of the scenarios lacks."""
    points = (point.scenario for scenario in scenarios for point in scenario.points())
    missing = dict(pair for point in points for pair in _missing(point))
    if missing:
        raise missing_library(f"a scenario with {' and '.join(missing.values())}", *missing)


def _missing(scenario: Scenario) -> Iterator[tuple[str, str]]:
    """Yield each missing module with the setting that needs it."""
    if scenario.compliance is not None and not is_installed("cedarpy"):
        yield "cedarpy", "`compliance`"
    crypto = scenario.crypto
    if (crypto.signatures, crypto.suite) == ("real", "pqcrypto") and not has_pqcrypto():
        yield "pqcrypto", "`crypto.suite: pqcrypto`"
    if (scenario.storage == "rocksdb" or scenario.start_from) and not is_installed("rocksdict"):
        yield "rocksdict", "`start_from`" if scenario.start_from else "`storage: rocksdb`"
