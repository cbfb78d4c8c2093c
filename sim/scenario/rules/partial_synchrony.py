"""Checks that nothing in a scenario contradicts its `partial_synchrony`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from sim.faults.of_links import LinkFault, Partition
from sim.faults.of_machines import SlowDisk, Throttle
from sim.scenario.formats.filling import NO_SUCH_KEY, value_at
from sim.scenario.rules.rulebook import RULES, Finding, each, needs
from sim.scenario.sections.partial_synchrony import PartialSynchrony
from sim.scenario.sections.validators import Validators
from sim.settings.quantities import DURATION

_OF_MACHINES = ("validators.machine", "validators.process", "validators.disk")
_WITH_OWN_COSTS = ("agents", "clouds", "lockstep", *_OF_MACHINES)
"""The keys that bring delays or costs which the model does not have."""


def _other_keys(valid: Mapping[str, Any]) -> Iterator[Finding]:
    """Refuse keys that contradict the values which `partial_synchrony` fixes."""
    model: PartialSynchrony | None = valid.get("partial_synchrony")
    if model is None:
        return
    fixed = model.fixed_settings()
    for key, value in (fixed | dict.fromkeys(_WITH_OWN_COSTS)).items():
        steps = tuple(key.split("."))
        if value_at(valid, steps) not in (value, NO_SUCH_KEY):
            why = "sets this key" if key in fixed else "allows no other delays or costs"
            yield steps, f"`partial_synchrony` {why}: remove one of the two"


RULES.append(_other_keys)


@needs("partial_synchrony!", "faults")
def _links_stay_timely(_: PartialSynchrony, faults: Any) -> Iterator[Finding]:
    for path, fault in each("faults", faults, LinkFault | Partition | Throttle | SlowDisk):
        yield path, f"`{fault.kind}` breaks the guarantees of `partial_synchrony`: use its `gst`"


@needs("partial_synchrony!", "validators")
def _links_are_equal(_: PartialSynchrony, validators: Validators) -> Iterator[Finding]:
    """Refuse bandwidths or machine types in the validator file under `partial_synchrony`."""
    entries = validators.roster.entries if validators.roster else ()
    if any(entry.bandwidth_bits_per_s or entry.machine for entry in entries):
        message = "`partial_synchrony` sets the bandwidth: set that column and `machine` to `none`"
        yield ("validators", "file"), message


@needs("partial_synchrony!", "duration")
def _stabilises_in_time(model: PartialSynchrony, duration: int) -> Iterator[Finding]:
    """Refuse a GST that is not before the end of the run."""
    if model.gst_ns >= duration:
        end = DURATION.format(duration)
        yield ("partial_synchrony", "gst"), f"must be before the end of the run ({end})"
