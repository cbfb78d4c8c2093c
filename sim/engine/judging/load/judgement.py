"""What the judge of a load finds, as plain values, and the sentences that are made from them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal, TypeAlias

from sim.engine.judging.utilisation import ClassLoad
from sim.settings.quantities import DURATION

LoadState: TypeAlias = Literal["carried", "overloaded", "unclear"]
LoadReason: TypeAlias = Literal[
    "machine",
    "provider",
    "backlog",
    "refusals",
    "failures",
    "queue",
    "full",
    "expectation",
    "undecided",
    "unsettled",
    "stale",
    "short",
]
GROWING = "a growing backlog"
NOUNS: dict[LoadReason, str] = {
    "machine": "an overloaded machine",
    "provider": "a cloud provider's limit",
    "backlog": GROWING,
    "queue": GROWING,
    "refusals": "refused requests",
    "failures": "failed requests",
    "full": "a saturated resource",
}
"""The reasons that a sentence can name after "because of"."""
CACHE_TTL = "agents.directory.cache_ttl"
_OFF_CHAIN = ("messages", "lookups", "registrations", "directory")


@dataclass(frozen=True, slots=True)
class LoadFinding:
    """One sign that a load is not carried, or one reason why a run cannot tell."""

    reason: LoadReason
    requests: str = ""
    """The group of requests that it is about, such as `messages`; or an expectation's subject."""
    share: float = 0.0
    """The share of those requests that stays behind or is lost, or of a queue's work."""
    detail: str = ""
    """The machine, the queue, the expectation, or the most common cause of a loss, in words."""
    setting: str = ""
    """The key of the scenario that sets the limit or the expectation, if one does."""
    from_ns: int = 0
    to_ns: int = 0
    is_steep: bool = False
    """Whether a backlog grows as fast as the metric `overloaded_since` requires."""
    is_at_limit: bool = False
    """Whether the requests of a backlog pass a saturated resource, that of consensus included."""
    is_too_good: bool = False
    """Whether the run did not slow down for an overloaded machine."""

    @property
    def spares_chain(self) -> bool:
        """Whether it is about requests that never wait for the chain."""
        return self.requests in _OFF_CHAIN

    def is_burst(self, period_ns: int) -> bool:
        """Return whether it is a machine's overload for at most a quarter of a period."""
        return self.reason == "machine" and 4 * (self.to_ns - self.from_ns) <= period_ns

    def __str__(self) -> str:
        part = f"{min(1, self.share) * 100:.1f} % of {self.requests.removesuffix('s')} traffic"
        length = DURATION.format(self.to_ns)
        match self.reason:
            case "backlog" if self.detail:
                return self.detail
            case "backlog":
                text = f"{part} accumulates over {length}"
            case "refusals":
                text = f"{part} is not served over {length}"
            case "failures":
                text = f"{part} keeps failing, mostly with `{self.detail}`"
            case "queue":
                rate = f"{self.share * 1_000:.0f} ms per second"
                text = f"the wait for the {self.detail} grows by {rate}"
            case "unsettled":
                return f"the service had not settled after {length}"
            case "stale":
                return (
                    f"{part} still fails because of stale cache entries for agents that moved or "
                    f"registered, which should clear after `{CACHE_TTL}`"
                )
            case "short":
                return f"a run of {length} is too short to tell whether a backlog grows"
            case "expectation" | "undecided":
                return self.detail
            case _:
                text = self.detail
        return f"{NOUNS[self.reason]}: {text}"


@dataclass(frozen=True, slots=True)
class LoadJudgement:
    """Whether the honest users of one run are served in a period, and if not, why."""

    findings: tuple[LoadFinding, ...] = ()
    """What shows that the load is not carried, the gravest first."""
    doubts: tuple[LoadFinding, ...] = ()
    """What this run cannot decide, and a longer one might."""
    resource: ClassLoad | None = None
    """The saturated resource, if there is one. For a backlog, it is on the path of its requests."""
    refusals: tuple[LoadFinding, ...] = ()
    """The refusals at a limit over the whole run, if they are many. They may have passed."""

    @property
    def state(self) -> LoadState:
        """`carried`, `overloaded` if it is not carried for any reason, or `unclear`."""
        return "overloaded" if self.findings else "unclear" if self.doubts else "carried"

    @property
    def reason(self) -> LoadReason | None:
        """The reason for the state, or None if the load is carried."""
        return next((each.reason for each in (*self.findings, *self.doubts)), None)

    @property
    def is_suspect(self) -> bool:
        """Whether the state is unclear for more than a short run, as with a steep backlog."""
        return not self.findings and any(e.reason != "short" or e.is_steep for e in self.doubts)

    def __str__(self) -> str:
        if self.findings:
            return str(self.findings[0])
        if self.reason in ("short", "undecided", "unsettled", "stale"):
            return str(self.doubts[0])
        return (
            f"{self.doubts[0]}, which only a longer run can confirm" if self.doubts else "sustained"
        )


def worst_of(judgements: list[LoadJudgement]) -> LoadJudgement:
    """Return the gravest judgement of some runs, and the first among equals."""
    return max(
        judgements, key=lambda each: (bool(each.findings), each.is_suspect, bool(each.doubts))
    )
