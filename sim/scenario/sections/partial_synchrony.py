"""The section `partial_synchrony`: the network model of a paper, and the settings that it fixes."""

from __future__ import annotations

from typing import Annotated, Any, Final

from sim.faults.kinds import DelayRule
from sim.scenario.sections.protocols import Constant
from sim.settings.fields import duration, probability, settings
from sim.world.crypto.schemes import CustomScheme

_FASTEST_BITS_PER_S: Final = 10**12
_WITHOUT_COSTS: Final[dict[str, Any]] = {
    "network.bandwidth": _FASTEST_BITS_PER_S,
    "network.flow_limit": _FASTEST_BITS_PER_S,
    "network.between_clouds": "unlimited",
    "network.loss": 0,
    "network.connections": None,
    "validators.fsync": 0,
    "crypto.costs": "free",
    "signatures": CustomScheme(size_bytes=0, sign_ns=0, verify_ns=0),
    "clients.costs": None,
}
"""The settings under which nothing is lost and only propagation takes time, by dotted key."""


@settings
class PartialSynchrony:
    """The model of Dwork, Lynch and Stockmeyer: a message sent at time t arrives by
    max(t, `gst`) + `delta`.

    Channels are reliable, signatures have no size, and computation and disks take no time. Links
    have 1 Tbit/s, the highest bandwidth allowed. The keys that these assumptions fix cannot have
    other values, and link faults are rejected. Crashes and attacks are allowed.
    """

    delta_ns: Annotated[int, duration("1 us", "1 h")]
    """The delay bound. Every message takes this long, unless it is held until `gst`."""
    gst_ns: Annotated[int, duration("0 s", "10 min")] = 0
    """The global stabilisation time (GST), from which `first_commit_after_gst` is measured."""
    held_ppb: Annotated[int, probability()] = 10**9
    """Probability that a message sent before `gst` is held until then."""

    def fixed_settings(self) -> dict[str, Any]:
        """Return the values that the model gives to other keys of a scenario, by dotted key."""
        hold = DelayRule(
            kind="delay",
            end_ns=self.gst_ns,
            amount_ns=self.gst_ns,
            probability_ppb=self.held_ppb,
            within_period=True,
        )
        return _WITHOUT_COSTS | {
            "network.delays": Constant(kind="constant", delay_ns=self.delta_ns),
            "network.rules": (hold,) if self.gst_ns else (),
        }
