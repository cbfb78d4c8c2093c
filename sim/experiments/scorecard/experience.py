"""What the agents of a run experience, beside the more flattering figures that targets judge."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from sim.analysis.formatting import time_text
from sim.analysis.results import results_of
from sim.analysis.story.requests import share_text
from sim.record.folder.runs import Run
from sim.settings.quantities import AtLeast, highest


class AgentExperience(NamedTuple):
    """The worst value of each metric among some replicates, or None if none has one."""

    lookup_latency_p99_ns: int | None = None
    """Of lookups by id, from the agent's request to its response, so with the access link."""
    transactions_served_in_time_ppm: int | None = None
    served_in_time_ppm: int | None = None

    def lines(self, gateway_ns: int | None, deadline_ns: int) -> Iterator[tuple[str, str]]:
        """Yield labelled lines. `gateway_ns` is the p99 of the queries at the gateway."""
        if (lookup_ns := self.lookup_latency_p99_ns) is not None:
            text = f"{_latency_text(lookup_ns)} for agents at p99, including their access links"
            gateway = f" ({_latency_text(gateway_ns)} at the gateway)" if gateway_ns else ""
            yield "lookups", text + gateway
        if self.served_in_time_ppm is not None:
            shares = f"{share_text(self.served_in_time_ppm)} of all requests"
            within = f"within {time_text(deadline_ns)}"
            if (own_ppm := self.transactions_served_in_time_ppm) is None:
                yield "served", f"{shares} {within}"
            else:
                yield "served", f"{share_text(own_ppm)} of transactions {within} ({shares})"


def _latency_text(time_ns: int) -> str:
    return "> " * isinstance(time_ns, AtLeast) + time_text(int(time_ns), 3)


def experience_of(runs: Sequence[Run]) -> AgentExperience:
    """Return what agents experience in the worst replicates of those runs that are complete."""
    complete = (results_of(run).by_place.values() for run in runs if run.state == "complete")
    metrics = [each.result.metrics for replicates in complete for each in replicates]
    lookups, transactions, requests = (
        [value for each in metrics if (value := each.get(name)) is not None]
        for name in AgentExperience._fields
    )
    return AgentExperience(
        highest(lookups) if lookups else None,
        min(transactions, default=None),
        min(requests, default=None),
    )
