"""The settings of state sync, which are `consensus.state_sync` in a scenario."""

from __future__ import annotations

from typing import Annotated

from sim.protocol.state_sync.messages import LARGEST_CHUNK_BYTES, StateSyncParameters
from sim.protocol.units import PPM
from sim.settings.fields import Flag, settings, size
from sim.world.agents.settings import Agents


@settings
class StateSyncSettings:
    """How a validator rejoins if its peers have pruned the blocks that it lacks."""

    enabled: Annotated[bool, Flag()] = True
    """Whether such a validator fetches a snapshot. If not, it never votes again."""
    application_state_bytes: Annotated[int, size("0 B", "1000 GB")] | None = None
    """Size of the application state that a snapshot holds in addition to the ledger. Default: the
    agent registry, which is one record of `agents.directory.record_size` for each agent that is
    registered at the start, and nothing without agents."""
    chunk_bytes: Annotated[int, size("64 kB", f"{LARGEST_CHUNK_BYTES} B")] = (
        StateSyncParameters().chunk_bytes
    )
    """Size of the chunks in which a snapshot is fetched. A chunk delays the consensus messages that
    follow it to the same peer."""


def application_bytes(stated: StateSyncSettings | None, agents: Agents | None) -> int:
    """Return the size of the application's state: as stated, or else that of the registry."""
    if stated is not None and stated.application_state_bytes is not None:
        return stated.application_state_bytes
    if agents is None:
        return 0
    return agents.count * agents.directory.registered_ppm // PPM * agents.directory.record_bytes
