"""Chooses the zones of an AWS region in which EKS can start a machine type.

Zone names differ between accounts, so zones are given by id. The sources are the Amazon EKS user
guide, "Subnet requirements for clusters", and EC2's offerings as recorded in moto 5.2.7, which has
none for GovCloud. They cover the built-in machine types.
"""

from __future__ import annotations

from sim.world.network.regions import zones_of

_LARGE_I4I = ("i4i.12xlarge", "i4i.24xlarge")
_ZONES: dict[str, dict[str, tuple[str, ...]]] = {
    # EKS refuses one more zone in each of the first three regions.
    "aws:us-east-1": dict.fromkeys(
        ("use1-az1", "use1-az2", "use1-az4", "use1-az5", "use1-az6"), ()
    ),
    "aws:us-west-1": {"usw1-az1": (), "usw1-az3": ()},
    "aws:ca-central-1": {"cac1-az1": (), "cac1-az2": (), "cac1-az4": ()},
    "aws:us-west-2": {"usw2-az1": (), "usw2-az2": (), "usw2-az3": (), "usw2-az4": ("c6in.",)},
    "aws:ca-west-1": dict.fromkeys(("caw1-az1", "caw1-az2", "caw1-az3"), _LARGE_I4I),
    "aws:eu-west-2": {"euw2-az1": (), "euw2-az2": (), "euw2-az3": _LARGE_I4I},
    "aws:eu-central-2": {
        "euc2-az1": ("c6i.", "c7g."),
        "euc2-az2": ("c6i.",),
        "euc2-az3": ("c6i.",),
    },
    "aws:ap-northeast-2": {
        "apne2-az1": (),
        "apne2-az2": (),
        "apne2-az3": (),
        "apne2-az4": ("i4i.",),
    },
}
"""The usable zones of the regions with restrictions, and prefixes of the types that each lacks."""


def _usable_zones(region: str, machine: str) -> tuple[str, ...]:
    zones = _ZONES.get(region, {})
    return tuple(zone for zone, lacking in zones.items() if not machine.startswith(lacking))


def is_offered(region: str, machine: str) -> bool:
    """Return False if a region is known to lack a machine type."""
    return region not in _ZONES or bool(_usable_zones(region, machine))


def zone_count(region: str, machine: str) -> int:
    """Return the number of zones over which a region's cluster is spread."""
    return len(_usable_zones(region, machine) or zones_of(region))


def zone_ids(region: str, machine: str) -> tuple[str, ...]:
    """Return the zones to use for a machine type, or an empty tuple if any zone will do.

    Raises ValueError if the region does not offer the type.
    """
    if not is_offered(region, machine):
        raise ValueError(
            f"{region} does not offer instance type {machine}; choose another for this region in "
            "`validators.machine`"
        )
    return _usable_zones(region, machine)
