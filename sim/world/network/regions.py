"""Cloud regions, their locations, and the round-trip times (RTT) between them.

A *site* is a region ("aws:us-east-1") or one of its zones ("aws:us-east-1/2", counted from 1). RTTs
come from a table of 16 regions, from a table of zones, or from a fit to geographic distance. Each
value has a source and one of these kinds:

- `measured`: from published measurements.
- `proxy`: measured elsewhere. For example, a commercial region stands in for a government one, of
  which there are no public measurements.
- `estimated`, `assumption`, `intra_region_assumption`: not measured; see the source.
- `fitted`: computed from coordinates.

This is the edition of 2024. `paths` has the later one, and computes all pairs of a network at once.
"""

from __future__ import annotations

import csv
import difflib
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import cache
from importlib import resources
from itertools import cycle
from typing import Any

import numpy as np

US_TO_NS = 1_000
EARTH_RADIUS_KM = 6371.0088
"""Mean radius of the Earth (IUGG)."""
FIBRE_KM_PER_MS = 299.792458 * 2 / 3
"""Light in fibre: two thirds of c."""
CUSTOM = "custom"
"""The provider and the area of a region that a scenario defines."""
CUSTOM_ZONES = 3
"""The default number of zones of such a region, which is what most real regions have."""
FIT_AREAS = ("US", "CA", "EU")
"""Areas whose pairs use the tighter of the two coordinate fits; Europe includes the UK."""
MAX_LABEL = 36
"""The most characters before the coordinates in the name of a point."""
_POINT = re.compile(r"([^/@]*)@(-?[0-9]{1,2}(?:\.[0-9]{1,6})?),(-?[0-9]{1,3}(?:\.[0-9]{1,6})?)")


@dataclass(frozen=True, slots=True)
class Region:
    """One cloud region. Coordinates are of the named city, in millionths of a degree."""

    name: str
    provider: str
    area: str
    government: bool
    zones: int
    city: str
    latitude_udeg: int
    longitude_udeg: int


@dataclass(frozen=True, slots=True)
class RoundTrip:
    """The RTT between two sites. `error_ns` is the estimate's median error, or 0 if unknown."""

    rtt_p50_ns: int
    rtt_p99_ns: int
    kind: str
    source: str
    error_ns: int = 0

    def __post_init__(self) -> None:
        if not 0 < self.rtt_p50_ns <= self.rtt_p99_ns:
            raise ValueError(
                f"RTT p50 {self.rtt_p50_ns} ns, p99 {self.rtt_p99_ns} ns: need 0 < p50 <= p99"
            )


@dataclass(frozen=True, slots=True)
class CoordinateFit:
    """RTT = base + slope x great-circle distance, with its R2 and median error."""

    base_us: int
    slope_ns_per_km: int
    r2_percent: int
    error_us: int
    source: str

    def rtt_ns(self, km: Any) -> Any:
        """Return the RTT at a distance in whole kilometres, or at an array of them."""
        return self.base_us * US_TO_NS + self.slope_ns_per_km * km


ATLANTIC_FIT = CoordinateFit(5_800, 15_540, 95, 5_000, "coordinate-fit-atlantic")
WORLD_FIT = CoordinateFit(18_300, 15_790, 76, 19_000, "coordinate-fit-world")
NEAR_FIT = CoordinateFit(1_000, 50_000, 0, 0, "coordinate-fit-near")
"""An upper limit for the regions that a scenario defines. It binds below 506 km."""


def data_rows(name: str) -> list[dict[str, Any]]:
    """Read a CSV file from `data/`, converting whole numbers to integers."""
    path = resources.files("sim.world.network") / "data" / name
    rows = csv.DictReader(path.read_text(encoding="utf-8").splitlines())
    return [
        {
            key: int(text) if text.removeprefix("-").isdecimal() else text
            for key, text in row.items()
        }
        for row in rows
    ]


def stated_round_trip(row: Mapping[str, Any]) -> RoundTrip:
    """Return the round trip that a row of a table states."""
    p50_ns = row["rtt_p50_us"] * US_TO_NS
    p99_ns = row["rtt_p99_us"] * US_TO_NS
    return RoundTrip(p50_ns, p99_ns, row["kind"], row["source"])


@cache
def known_regions() -> Mapping[str, Region]:
    """Return the known regions by name ("provider:region")."""
    return {
        row["name"]: Region(**{**row, "government": row["government"] == 1})
        for row in data_rows("regions.csv")
    }


@cache
def sources() -> Mapping[str, str]:
    """Return the description of each data source, by the key with which the tables cite it."""
    return {row["key"]: row["text"] for row in data_rows("sources.csv")}


@cache
def path_figure(name: str) -> int:
    """Return a bandwidth, loss or ratio from `data/path_figures.csv`, in the file's unit."""
    return next(int(row["value"]) for row in data_rows("path_figures.csv") if row["name"] == name)


@cache
def tabled_round_trips() -> Mapping[tuple[str, str], RoundTrip]:
    """Return the RTTs of the table of 16 regions, in both directions."""
    table = {}
    for row in data_rows("region_rtt.csv"):
        stand_ins = [pair.replace("=", " as ") for pair in row["government_proxy"].split()]
        row["source"] += f" ({', '.join(stand_ins)})" if stand_ins else ""
        table[row["a"], row["b"]] = table[row["b"], row["a"]] = stated_round_trip(row)
    return table


@cache
def _zone_table() -> Mapping[tuple[str, str], RoundTrip]:
    """Return the RTTs inside a region, by (provider, scope)."""
    return {
        (row["provider"], row["scope"]): stated_round_trip(row)
        for row in data_rows("intra_region.csv")
    }


def custom_region(
    name: str, latitude_udeg: int, longitude_udeg: int, zones: int = CUSTOM_ZONES
) -> Region:
    """Return a region that a scenario defines by its coordinates.

    Raises ValueError if the coordinates are out of range or the name is taken.
    """
    if abs(latitude_udeg) > 90_000_000 or abs(longitude_udeg) > 180_000_000:
        raise ValueError(
            f"region {name}: latitude {latitude_udeg / 1e6}, longitude {longitude_udeg / 1e6}: "
            "latitude must be within 90 degrees of the equator, longitude within 180"
        )
    if name in known_regions() or "/" in name:
        raise ValueError(f"region {name}: the name is taken or contains '/'; choose another")
    return Region(name, CUSTOM, CUSTOM, False, zones, name, latitude_udeg, longitude_udeg)


def point_name(latitude_udeg: int, longitude_udeg: int, label: str = "") -> str:
    """Return the name of the region at some coordinates, such as `Amsterdam@52.374,4.8897`.

    Such a *point* needs no definition, since its name says where it is.
    """
    degrees = (
        f"{Decimal(udeg).scaleb(-6).normalize():f}" for udeg in (latitude_udeg, longitude_udeg)
    )
    return f"{re.sub('[/@]', '-', label)[:MAX_LABEL]}@{','.join(degrees)}"


def point_of(name: str) -> Region | None:
    """Return the region that the name of a point describes, or None for any other name."""
    found = _POINT.fullmatch(name)
    if found is None or abs(float(found[2])) > 90 or abs(float(found[3])) > 180:
        return None
    latitude, longitude = (int(Decimal(degrees).scaleb(6)) for degrees in found.groups()[1:])
    return Region(name, CUSTOM, CUSTOM, False, CUSTOM_ZONES, found[1], latitude, longitude)


def split_site(site: str) -> tuple[str, int]:
    """Split a site into (region, zone); zone 0 when unspecified."""
    region, slash, zone = site.partition("/")
    if not slash:
        return region, 0
    if not zone.isdecimal() or int(zone) < 1:
        raise ValueError(f"site {site}: write region/zone with the zone counted from 1")
    return region, int(zone)


def resolve_site(site: str, custom: Mapping[str, Region] | None = None) -> tuple[Region, int]:
    """Return (region, zone) of a site; raise ValueError naming close matches if unknown."""
    name, zone = split_site(site)
    region = (custom or {}).get(name) or known_regions().get(name) or point_of(name)
    if region is None:
        names = [*known_regions(), *(custom or {})]
        close = difflib.get_close_matches(name, names, n=3, cutoff=0.5)
        hint = f"; did you mean {', '.join(close)}?" if close else ""
        raise ValueError(f"unknown region {name}{hint}")
    if zone > region.zones:
        raise ValueError(f"site {site}: {name} has {region.zones} zone(s)")
    return region, zone


def great_circle_km(lat_a: Any, lon_a: Any, lat_b: Any, lon_b: Any) -> Any:
    """Return the haversine distance between coordinates in microdegrees, or arrays of them."""
    to_radians = math.pi / 180e6
    lat_a = lat_a * to_radians
    lat_b = lat_b * to_radians
    half_lon = (lon_b - lon_a) * to_radians / 2
    h = np.sin((lat_b - lat_a) / 2) ** 2 + np.cos(lat_a) * np.cos(lat_b) * np.sin(half_lon) ** 2
    return 2 * EARTH_RADIUS_KM * np.arcsin(np.minimum(1.0, np.sqrt(h)))


def distance_km(a: Region, b: Region) -> float:
    """Return the great-circle distance between two regions."""
    ends = a.latitude_udeg, a.longitude_udeg, b.latitude_udeg, b.longitude_udeg
    return float(great_circle_km(*ends))


def fitted_round_trip(a: Region, b: Region) -> RoundTrip:
    """Estimate an RTT from coordinates, with the kind "fitted" and the fit's median error.

    The distance is first rounded to a kilometre, so that the rest is integer arithmetic.
    """
    atlantic = a.area in FIT_AREAS and b.area in FIT_AREAS
    fit = ATLANTIC_FIT if atlantic else WORLD_FIT
    km = round(distance_km(a, b))
    if CUSTOM in (a.provider, b.provider) and NEAR_FIT.rtt_ns(km) < fit.rtt_ns(km):
        fit = NEAR_FIT
    p50_ns = fit.rtt_ns(km)
    p99_ns = p50_ns * path_figure("fitted_p99_over_p50") // 1000
    return RoundTrip(p50_ns, p99_ns, "fitted", fit.source, fit.error_us * US_TO_NS)


def _zone_round_trip(region: Region, scope: str) -> RoundTrip:
    """Return the RTT within or between zones: the provider's own, or AWS's as a proxy."""
    table = _zone_table()
    own = table.get((region.provider, scope))
    if own is not None and not region.government:
        return own
    base = own or table["aws", scope]
    return replace(base, kind="proxy")


def round_trip(site_a: str, site_b: str, custom: Mapping[str, Region] | None = None) -> RoundTrip:
    """Return the RTT between two sites from the best available source.

    Within a region, this is the same-zone or cross-zone value if both zones are named, and
    otherwise the region's own row. Between regions, it is the 16-region table or else the
    coordinate fit.
    """
    a, zone_a = resolve_site(site_a, custom)
    b, zone_b = resolve_site(site_b, custom)
    if a.name == b.name and zone_a and zone_b:
        return _zone_round_trip(a, "same_zone" if zone_a == zone_b else "cross_zone")
    known = tabled_round_trips().get((a.name, b.name))
    if known is not None:
        return known
    return within_region() if a.name == b.name else fitted_round_trip(a, b)


def within_region() -> RoundTrip:
    """Return the assumed RTT within a region, which is the same for all of them."""
    return tabled_round_trips()["aws:us-east-1", "aws:us-east-1"]


def provider_of(name: str) -> str:
    """Return the provider of a region; "custom" for one that is not known."""
    known = known_regions().get(name)
    return known.provider if known else CUSTOM


def zones_of(name: str) -> tuple[str, ...]:
    """Return the zones of a region ("region/zone"), counted from 1."""
    known = known_regions().get(name)
    return tuple(f"{name}/{zone + 1}" for zone in range(known.zones if known else CUSTOM_ZONES))


def spread_over_zones(names: Iterable[str]) -> tuple[str, ...]:
    """Return a zone for each entry of `names`, cycling through the zones of each region.

    This assumes that machines are balanced over zones, as auto-scaling groups do. Round-trip times
    do not depend on it.
    """
    turns: dict[str, Iterator[str]] = {}
    return tuple(next(turns.setdefault(name, cycle(zones_of(name)))) for name in names)
