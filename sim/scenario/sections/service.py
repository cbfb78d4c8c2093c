"""The names of the checks that every run makes, and the keys that relax them."""

from __future__ import annotations

from dataclasses import fields
from typing import Annotated, TypeAlias

from sim.settings.fields import OneOf, settings, share, yaml_key

DEFAULT_LEVEL_PPM = 990_000
CHAIN = "chain"
LIMITS = "limits"
LOAD = "load"
SERVICE = "service"


@settings
class ServiceLevels:
    """The share of honest requests that each `service` check requires, faults included."""

    transactions_ppm: Annotated[int, share()] = DEFAULT_LEVEL_PPM
    """Share of the transactions that are confirmed within `request_deadline`."""
    messages_ppm: Annotated[int, share()] = DEFAULT_LEVEL_PPM
    """Share of the messages that are delivered within `request_deadline`. For a receiver that is
    offline, the deadline runs from its return."""
    lookups_ppm: Annotated[int, share()] = DEFAULT_LEVEL_PPM
    """Share of the lookups that are answered within `request_deadline`."""
    registrations_ppm: Annotated[int, share()] = DEFAULT_LEVEL_PPM
    """Share of the registrations and renewals that are confirmed within `request_deadline`."""
    held_ppm: Annotated[int, share()] = DEFAULT_LEVEL_PPM
    """Share of all messages that neither expire in an offline agent's store nor find it full."""
    registered_ppm: Annotated[int, share()] = DEFAULT_LEVEL_PPM
    """Share of all requests that are not refused because an agent has no valid registration."""

    def of(self, name: str) -> int:
        """Return the level of a check, such as `service.messages`."""
        return int(getattr(self, f"{name.partition('.')[2]}_ppm"))


SERVICES = tuple(f"{SERVICE}.{yaml_key(each.name)}" for each in fields(ServiceLevels))
WAIVABLE = (CHAIN, LIMITS, LOAD, SERVICE, *SERVICES)
Waiver: TypeAlias = Annotated[str, OneOf(WAIVABLE, "check")]
SAFETY_ALONE = (CHAIN, LOAD, SERVICE)
"""The waivers of a scenario that asks about safety, or that shows an attack."""
