"""The CPU cost of signing, verifying, hashing and decoding, and its measurement on this machine.

ML-DSA signing repeats until a candidate is accepted, so the number of attempts is geometric. A
signature costs `sign_fixed_ns` (key expansion and hashing the message), plus `sign_attempt_ns` per
attempt.
"""

from __future__ import annotations

import errno
import hashlib
import json
import os
import platform
import time
from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping
from dataclasses import asdict, dataclass, fields, replace
from datetime import UTC, datetime
from functools import cache, lru_cache
from importlib import resources
from pathlib import Path
from statistics import median_high
from typing import Any, TypeAlias

from sim.settings.document import REFUSED, YamlNode, read_document
from sim.settings.errors import ScenarioError, ScenarioErrors
from sim.settings.fields import Count
from sim.settings.input_files import as_input, input_text
from sim.settings.quantities import MAX_INTEGER, QuantityError
from sim.settings.spellings import hint, one_of
from sim.world.crypto.suites import SIGNATURE_BYTES, SignatureSuite, available_suites

Clock: TypeAlias = Callable[[], int]

_COARSEST_TICK_NS = 5_000
"""The fastest operation that `calibrate` times takes some tens of microseconds."""
SCHEMA = "creto-sim/costs/1"
KIB = 1024
_NANOSECONDS = Count(0, MAX_INTEGER)
ACCEPTANCE_PERMILLE = 257
"""Probability that a signing attempt is accepted, in thousandths: 3.89 attempts on average over 516
measured ML-DSA-87 signatures (p50 3, p90 8, p99 16); FIPS 204 expects 3.85 repetitions."""


@cache
def attempt_thresholds() -> tuple[int, ...]:
    """Return floor(2**64 P(attempts <= k)) for k = 1, 2, ..., in exact integers.

    The last of the 150 entries is 2**64 - 1: more than 151 attempts have probability below 1e-19.
    """
    reject = 1000 - ACCEPTANCE_PERMILLE
    thresholds = [0]
    while thresholds[-1] < (1 << 64) - 1:
        k = len(thresholds)
        thresholds.append(((1000**k - reject**k) << 64) // 1000**k)
    return tuple(thresholds[1:])


def signing_attempts(bits: int) -> int:
    """Map 64 uniform bits to the number of attempts of one signature, which is at least 1."""
    return bisect_right(attempt_thresholds(), bits) + 1


@dataclass(frozen=True, slots=True)
class CostModel:
    """The CPU times of one signature library (suite) on one core, and their `source`."""

    suite: str
    keygen_ns: int
    sign_fixed_ns: int
    sign_attempt_ns: int
    verify_ns: int
    hash_ns_per_kib: int
    """The cost of SHA-256, which is used for block ids and digests."""
    decode_ns_per_kib: int
    """The cost of splitting a received certificate into its signatures."""
    source: str

    def __post_init__(self) -> None:
        for item in fields(self):
            value = getattr(self, item.name)
            if item.name.endswith(("_ns", "_kib")) and value < 0:
                raise ValueError(f"costs of {self.suite}: {item.name} is {value}; need 0 or more")

    def sign_ns(self, bits: int) -> int:
        """Map 64 uniform bits of a keyed hash to the cost of one signature."""
        return self.sign_fixed_ns + self.sign_attempt_ns * signing_attempts(bits)

    def scaled(self, sign_ns: int | None, verify_ns: int | None) -> CostModel:
        """Return the model with a new mean signing time and a new verification time.

        Signing keeps its relative spread. An argument of None leaves that cost unchanged.
        """
        costs = self if verify_ns is None else replace(self, verify_ns=verify_ns)
        if sign_ns is None:
            return costs
        mean_ns = self.sign_fixed_ns + self.sign_attempt_ns * 1000 // ACCEPTANCE_PERMILLE
        attempt_ns = self.sign_attempt_ns * sign_ns // (mean_ns + 1)
        fixed_ns = sign_ns - attempt_ns * 1000 // ACCEPTANCE_PERMILLE
        return replace(costs, sign_fixed_ns=fixed_ns, sign_attempt_ns=attempt_ns)

    def hash_ns(self, size_bytes: int) -> int:
        """Return the cost of hashing `size_bytes`, rounded up."""
        return -(-size_bytes * self.hash_ns_per_kib // KIB)

    def decode_ns(self, size_bytes: int) -> int:
        """Return the cost of decoding a message of `size_bytes`, rounded up."""
        return -(-size_bytes * self.decode_ns_per_kib // KIB)


@cache
def known_costs() -> Mapping[str, CostModel]:
    """Return the shipped cost models by suite name."""
    path = resources.files("sim.world.crypto") / "data" / "costs.json"
    suites = json.loads(path.read_bytes())["suites"]
    return {suite: CostModel(suite=suite, **entry) for suite, entry in suites.items()}


def load_costs(costs: str, suite: str | None = None) -> CostModel:
    """Return a shipped cost model by name, or one from a calibration file by path.

    `suite` selects the model if the file has several. Raises ValueError with the available names.
    """
    known = known_costs()
    if costs in known:
        return known[costs]
    found = as_input(costs)
    name = Path(costs).name
    if found.problem == os.strerror(errno.ENOENT):
        raise ValueError(f"costs {costs}: neither a file nor one of {', '.join(known)}")
    models = parse_costs(input_text(found), name)
    if len(models) == 1:
        return next(iter(models.values()))
    if suite is None or suite not in models:
        raise ValueError(
            f"costs {name}: contains {', '.join(models)}; select one of them with `crypto.suite`, "
            "or keep only one in the file"
        )
    return models[suite]


@lru_cache(maxsize=16)
def parse_costs(text: str, name: str) -> dict[str, CostModel]:
    """Return the models of a calibration file by suite. The file is read like a scenario.

    Raises ScenarioErrors, a ValueError, with every mistake and its place in the file `name`.
    """
    errors: list[ScenarioError] = []
    root = read_document(text, name, errors)
    models = {}
    if root is not None:
        whole = root.content if isinstance(root.content, dict) else {}
        suites = whole.get("suites", root)
        if "schema" not in whole or whole["schema"].content != SCHEMA:
            errors.append(whole.get("schema", root).place.error(f"schema must be {SCHEMA}"))
        elif suites is root or not isinstance(suites.content, dict) or not suites.content:
            errors.append(suites.place.error("no suites; expected costs by name under `suites`"))
        else:
            models = {suite: _costs_in(entry, errors) for suite, entry in suites.content.items()}
    if errors:
        raise ScenarioErrors(sorted(errors))
    return {suite: CostModel(suite=suite, **entry) for suite, entry in models.items()}


def _costs_in(entry: YamlNode, errors: list[ScenarioError]) -> dict[str, Any]:
    """Return the fields of one suite's entry, and report those that are wrong."""
    known = [item.name for item in fields(CostModel) if item.name != "suite"]
    given = entry.content if isinstance(entry.content, dict) else {}
    costs: dict[str, Any] = {}
    for written, node in given.items():
        key = one_of(written, known)
        value = node.plain()
        costs[key] = str(value)
        if key not in known:
            errors.append(entry.keys[written].error(f"unknown key `{key}`; {hint(key, known)}"))
        elif key != "source" and value is not REFUSED:
            try:
                costs[key] = _NANOSECONDS.parse(_NANOSECONDS.spelled(value))
            except QuantityError as error:
                errors.append(node.place.error(f"{key}: {error}"))
    errors += [entry.place.error(f"`{key}` is missing") for key in known if key not in costs]
    return costs


def costs_text(models: Mapping[str, CostModel]) -> str:
    """Return the calibration file's text, which `parse_costs` reads back."""
    suites = {name: asdict(model) for name, model in models.items()}
    for entry in suites.values():
        del entry["suite"]
    return json.dumps({"schema": SCHEMA, "suites": suites}, indent=2) + "\n"


def calibrate(
    suites: Iterable[SignatureSuite] | None = None, *, samples: int = 200
) -> dict[str, CostModel]:
    """Measure the CPU costs of each signature library in `suites` (default: all installed ones).

    ML-DSA signs by rejection sampling, so a signature takes a random number of attempts. Of
    `samples` signing times, the 10th percentile corresponds to 1 attempt and the 90th to 8. These
    two give the fixed cost and the cost per attempt, unaffected by outliers on a busy machine. The
    other costs are medians. Two libraries with 200 samples each take about 6 s.
    """
    if samples < 20:
        raise ValueError(f"samples: {samples}; need at least 20 for a p10 and a p90")
    chosen = list(available_suites().values()) if suites is None else list(suites)
    day = datetime.now(UTC).date().isoformat()
    source = f"measured by calibrate on {_cpu_model()}, {day}"
    clock = _fine_clock()
    return {suite.name: _measure_costs(suite, samples, clock, source) for suite in chosen}


def _fine_clock() -> Clock:
    """Return the clock of CPU time, or that of real time if the first is too coarse.

    On Windows, CPU time advances every 15.6 ms, and most operations would seem to take none.
    """
    ticks = []
    for _ in range(3):
        start = time.process_time_ns()
        while (now := time.process_time_ns()) == start:
            pass
        ticks.append(now - start)
    return time.process_time_ns if min(ticks) <= _COARSEST_TICK_NS else time.perf_counter_ns


def _measure_costs(suite: SignatureSuite, samples: int, clock: Clock, source: str) -> CostModel:
    """Time key generation, signing, verification, hashing and decoding on this machine."""
    keygen = median_high([_time_ns(suite.keygen, clock) for _ in range(max(5, samples // 10))])
    keys = suite.keygen()
    messages = [b"creto-sim calibration %d" % i for i in range(samples)]
    suite.sign(keys.secret, b"warm-up: the key is expanded and cached here")
    signing = []
    signatures = []
    for message in messages:
        start = clock()
        signatures.append(suite.sign(keys.secret, message))
        signing.append(clock() - start)
    signing.sort()
    low, high = signing[samples // 10], signing[samples * 9 // 10]
    few = _signing_attempts_at_percentile(10)
    many = _signing_attempts_at_percentile(90)
    attempt = (high - low) // (many - few)
    verifying = []
    for message, signature in zip(messages, signatures, strict=True):
        start = clock()
        valid = suite.verify(keys.public, message, signature)
        verifying.append(clock() - start)
        if not valid:
            raise RuntimeError(f"suite {suite.name} refused its own signature of {message!r}")
    return CostModel(
        suite=suite.name,
        keygen_ns=keygen,
        sign_fixed_ns=max(0, low - few * attempt),
        sign_attempt_ns=attempt,
        verify_ns=median_high(verifying),
        hash_ns_per_kib=_hash_ns_per_kib(clock),
        decode_ns_per_kib=_decode_ns_per_kib(clock),
        source=source,
    )


def _signing_attempts_at_percentile(percent: int) -> int:
    return signing_attempts((percent << 64) // 100)


def _hash_ns_per_kib(clock: Clock) -> int:
    """Measure the median cost of SHA-256 on this machine."""
    block = bytes(64 * KIB)
    times = [_time_ns(lambda: hashlib.sha256(block).digest(), clock) for _ in range(50)]
    return median_high(times) // 64


def _decode_ns_per_kib(clock: Clock) -> int:
    """Measure the cost per KiB of splitting a certificate of 101 signatures."""
    count = 101
    wire = bytes(count * SIGNATURE_BYTES)

    def cut() -> None:
        view = memoryview(wire)
        parts = [bytes(view[i * SIGNATURE_BYTES : (i + 1) * SIGNATURE_BYTES]) for i in range(count)]
        assert len(parts) == count

    return max(1, median_high([_time_ns(cut, clock) for _ in range(50)]) * KIB // len(wire))


def _time_ns(work: Callable[[], object], clock: Clock) -> int:
    """Call `work` once, and return the elapsed time on `clock`."""
    start = clock()
    work()
    return clock() - start


def _cpu_model() -> str:
    try:
        for line in Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines():
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    except OSError:
        pass
    return platform.processor() or platform.machine()
