"""All worlds whose facts are stored, by name."""

from __future__ import annotations

from tests.release.agent_worlds import AGENT_WORLDS
from tests.release.carrier_worlds import CARRIER_WORLDS
from tests.release.cloud_worlds import CLOUD_WORLDS
from tests.release.validator_worlds import VALIDATOR_WORLDS
from tests.release.world import World

WORLDS: dict[str, World] = {**AGENT_WORLDS, **VALIDATOR_WORLDS, **CLOUD_WORLDS, **CARRIER_WORLDS}
