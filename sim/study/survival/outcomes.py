"""What a loss does to the chain, the load and the agents, as plain values and in words."""

from __future__ import annotations

from dataclasses import dataclass, replace

from sim.analysis.formatting import time_text

GOES_ON = "goes on"
RECOVERS = "recovers"
"""The chain stops until a standby site has restored its quorum."""
MAY_HALT = "may halt"
"""It depends on when in an epoch the loss comes, or on the leaders that are drawn."""
STALLS = "stalls"
"""A quorum is left, but it commits nothing."""
HALTS = "halts"
MILDEST_FIRST = (GOES_ON, RECOVERS, MAY_HALT, STALLS, HALTS)

BY_RUN = "run"
BY_HEAVIER = "heavier loss"
"""A run has shown that the chain survives the loss of more weight."""
BY_ARITHMETIC = "arithmetic"
UNCONFIRMED = "not confirmed by a run"

CARRIED = "carried"
FALLS_BEHIND = "falls behind"
"""The judge of the load finds it not carried, for any reason."""
UNSETTLED = "not settled"


@dataclass(frozen=True, slots=True, kw_only=True)
class LossSurvival:
    """The answer for one loss. A text is empty if there was no run that could tell."""

    down: str
    """What the chain does if the validators are down."""
    cut_off: str = ""
    """What it does if they keep running, but reach no other validator."""
    basis: str
    """What `chain` rests on."""
    left_ppm: int
    """The share of the voting weight that could still sign together, when the outcome was clear."""
    quorum_ppm: int
    """The quorum at that time. For `may halt`, this is the one that it can rise to."""
    quorum_rule: str = ""
    """The words of `StatedQuorum`, if the protocol has a rule such as `more than two thirds`."""
    has_risen: bool = False
    """Whether the quorum that is out of reach is higher than the one at genesis."""
    stopped_ns: int | None = None
    """The time from the loss to the last commit, in a run in which the chain stopped."""
    load: str = ""
    agents_cut_off: int = 0
    agents_back_ns: int | None = None
    """When 99 % of those agents had a gateway again. None if a run could not tell."""
    is_extrapolated: bool = False
    """Whether the run ended before that time, which then rests on the agents' latest rate."""
    load_reason: str = ""
    """Why the load is not carried, or why that is unclear, in words."""
    served_again_ns: int | None = None
    """The metric `agent_recovery_time` of the run, if the agents were served again."""
    stays_unserved: bool = False
    """Whether agents were still not served when the run ended."""
    unserved_ppm: int = 0
    """The share of the worst region's requests that failed or were late by then, if above 1 %."""
    is_intermittent: bool = False
    """Whether requests failed only now and then, so that the run's end may have been bad luck."""
    longest_outage_ns: int = 0
    """The agents' longest outage in the run, whether or not it had ended."""
    cut_off_agents: int | None = None
    """The agents that lose their gateways if the place is cut off. None if no run tested that."""
    cut_off_agents_back_ns: int | None = None
    """When 99 % of those had a gateway again, if they had."""

    @property
    def chain(self) -> str:
        """The worse outcome of a crash and a partition, unless a standby recovers the crash."""
        if self.down == RECOVERS:
            return RECOVERS
        return max(self.down, self.cut_off or GOES_ON, key=MILDEST_FIRST.index)

    @property
    def verb(self) -> str:
        """`chain`, as it follows "the chain" in a sentence."""
        return "stops until a standby site takes over" if self.chain == RECOVERS else self.chain

    @property
    def severity(self) -> tuple[int, bool, int]:
        """A key that is largest for the worst loss, and among equals for one that was run."""
        return MILDEST_FIRST.index(self.chain), self.basis == BY_RUN, -self.left_ppm

    @property
    def is_confirmed(self) -> bool:
        """Whether a run of this loss, or of a heavier one, has shown what `chain` says."""
        return self.basis != BY_ARITHMETIC

    @property
    def stops(self) -> bool:
        """Whether the chain stops for certain, or has stopped in a run."""
        return self.is_confirmed if self.chain == MAY_HALT else self.chain != GOES_ON

    @property
    def are_agents_waiting(self) -> bool:
        """Whether the run ended before 99 % of the agents had a gateway again."""
        return self.is_extrapolated or (self.agents_cut_off > 0 and self.agents_back_ns is None)

    @property
    def is_served_late(self) -> bool:
        """Whether the load is carried, but too many of a region's requests keep being late."""
        return self.load == CARRIED and self.stays_unserved and not self.is_intermittent

    @property
    def is_recovery_open(self) -> bool:
        """Whether the run cannot tell if the agents stay unserved for as long as the loss lasts."""
        return self.stays_unserved and (self.load == UNSETTLED or self.is_intermittent)

    def if_served_again(self) -> LossSurvival:
        """Return this outcome with an undecided recovery of the agents counted as successful."""
        if not self.is_recovery_open:
            return self
        return replace(self, stays_unserved=False, served_again_ns=self.longest_outage_ns)

    @property
    def agents_recovery_ns(self) -> int | None:
        """When the agents had gateways and were served again. None if a run did not show that."""
        if self.is_extrapolated:
            return self.agents_back_ns
        if self.stays_unserved or self.are_agents_waiting:
            return None
        return max(self.agents_back_ns or 0, self.served_again_ns or 0)

    def reason(self) -> str:
        """Return why the chain does what `chain` says, and whether a run has shown that."""
        left_ppm = self.left_ppm
        if left_ppm < self.quorum_ppm:
            left_ppm = min(left_ppm, self.quorum_ppm - 1_000)  # It must not be rounded to a quorum.
        left = f"{left_ppm / 10_000:.1f} % of the voting weight is left"
        quorum = self.quorum_rule or f"{self.quorum_ppm / 10_000:.3g} %"
        if self.chain == STALLS:
            text = f"{left}, which is a quorum, but no block is committed"
        elif not self.has_risen:
            text = f"{left}, and the quorum is {quorum}"
        else:
            rises = "can rise" if self.chain == MAY_HALT else "rises"
            text = f"{left}, and the adaptive quorum {rises} to {quorum}"
        if self.has_risen and self.stopped_ns is not None:
            text += f"; commits stopped {time_text(self.stopped_ns)} into the simulated outage"
        return text if self.is_confirmed else f"{text} ({UNCONFIRMED})"
