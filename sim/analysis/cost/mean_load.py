"""Scale the traffic of a run, which saw a spike or part of a changing load, to a month's mean."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping

from sim.protocol.units import PPM
from sim.scenario import demand, spikes
from sim.scenario.model import Scenario

ANSWERED = ("lookup_id", "lookup_capability", "registration", "renewal")
"""The kinds of request that the directory answers."""
_CAUSES = {
    **{kind: (kind,) for kind in ANSWERED},
    "batches": ("transaction",),
    "message": ("message",),
    "message_batch": ("message",),
    "directory_lookup": ("message", "lookup_id", "lookup_capability"),
    "directory_answer": ("message", "lookup_id", "lookup_capability"),
    "directory_record": ("registration", "renewal"),
}
"""The kinds of request with which a lane or a kind of traffic grows."""
_TOO_QUIET = 0.05
"""Below this share of the mean load, a run's traffic is no sound sample of it (assumption)."""


class MeanLoad:
    """The factors from a run's load to the mean load. All are 1 if the load is steady.

    `offered` has the requests per second in the run, by kind and by the senders' region.
    """

    def __init__(self, scenario: Scenario, offered: Mapping[tuple[str, str], float]) -> None:
        self._serving = demand.serving(scenario)
        self._changing = dict.fromkeys([*demand.varying(scenario), *spikes.spiked_kinds(scenario)])
        self._seen = defaultdict[tuple[str, str], float](float)
        for (kind, region), rate in offered.items():
            self._seen[kind, self._serving.get(region, region)] += rate
        self._mean = {key: r for key, r in self._seen.items() if key[0] not in self._changing}
        at_mean = demand.at_mean(scenario)
        shares = {"": PPM}
        if (agents := scenario.agents) is not None:
            shares = dict(zip(agents.placement.regions, agents.placement.counts(PPM), strict=True))
        for kind in self._changing:
            for region, share_ppm in shares.items():
                key = kind, self._serving.get(region, region)
                rate = demand.rates_as_in(at_mean, region)[kind] * share_ppm / PPM
                self._mean[key] = self._mean.get(key, 0) + rate

    def factor(self, traffic: str, region: str | None = None) -> float:
        """Return the factor for a lane or kind of traffic that starts in a region, or anywhere."""
        kinds = _CAUSES.get(traffic, ())
        region = region and self._serving.get(region, region)
        keys = [key for key in self._mean if key[0] in kinds and region in (None, key[1])]
        if region is not None and not keys:
            return self.factor(traffic)
        seen = sum(self._seen[key] for key in keys)
        return sum(self._mean[key] for key in keys) / seen if seen else 1.0

    @property
    def is_too_quiet(self) -> bool:
        """Whether a region sent too few messages or transactions to scale them."""
        return any(
            self._seen[key] < _TOO_QUIET * mean
            for key, mean in self._mean.items()
            if key[0] in ("message", "transaction")
        )
