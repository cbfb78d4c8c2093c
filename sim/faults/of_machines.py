"""Faults of validators' machines: crashes, slow CPUs and links, clocks, disks and key services.

A gateway is the validator through which an agent sends and receives. A station is a queue with its
servers, such as a CPU or a link.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, ClassVar, Literal

from sim.faults.base import Injection, StoppingFault, System, ValidatorFault
from sim.protocol.units import PPM
from sim.settings.fields import Count, decimal, duration, rate, settings, share


@settings
class Crash(StoppingFault):
    """Validators crash, and later restart from their persisted state.

    They keep their blocks, last voted view, highest certificate and last timeout. They lose all
    work that was queued, in progress or not yet sent.

    Shows in the results as missing commits of those validators, and as messages lost with the
    reasons `receiver_down` and `sender_down`. The chain halts if the remaining weight is below the
    quorum.
    """

    kind: Literal["crash"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.crash(node, on=on)


@settings
class AmnesiaCrash(StoppingFault):
    """Validators crash, and later restart without their persisted state. This can break safety.

    This models a restart with an empty data directory. The validators start from genesis, must
    catch up, and may unknowingly vote a second time in a view. Enough such validators break safety,
    as double voters would.

    Shows in the results as heights that one validator commits twice.
    """

    kind: Literal["amnesia_crash"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.crash(node, on=on, amnesia=True)


@settings
class Freeze(StoppingFault):
    """Validators freeze, and later resume with their in-memory state intact.

    This models a long garbage collection pause or a suspended virtual machine. A frozen validator
    processes nothing and sends nothing new, but its connections stay open and its clock keeps
    running. On resuming, it handles its overdue timers and then its queued messages. A validator
    that crashes while it is frozen loses both, and does not restart before the freeze ends.

    Shows in the results as missing commits of those validators, which they catch up on afterwards.
    The chain pauses if the remaining weight is below the quorum.
    """

    kind: Literal["freeze"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.freeze(node, on=on)


@settings
class SlowNode(ValidatorFault):
    """The validators' CPUs slow down, although the validators still pass health checks.

    Shows in the results as higher block latency and as load on their `cpu` station (the queue of
    their CPU workers). Views time out only if such a validator is too slow as a leader.
    """

    kind: Literal["slow_node"]
    factor_micro: Annotated[int, decimal("1", "1000")]
    """Factor by which CPU work takes longer."""

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.slow(node, self.factor_micro, on=on)


@settings
class Throttle(ValidatorFault):
    """The validators' uplinks and downlinks lose bandwidth.

    Shows in the results as higher block latency, because copies of a proposal queue on the leader's
    uplink, as load on the validators' `uplink` and `downlink` stations, and as longer waits at
    their gateways.
    """

    kind: Literal["throttle"]
    bandwidth_left_ppm: Annotated[int, share("0.01 %", "100 %")]
    """Share of the bandwidth that remains."""

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.throttle(node, self.bandwidth_left_ppm, on=on)


@settings
class ClockSkew(ValidatorFault):
    """The validators' clocks jump, or run at the wrong rate.

    Timers are deadlines on the local clock, and the main protocol never compares two clocks. A jump
    therefore affects only running timers and block pacing, whereas a wrong rate has a persistent
    effect. Overlapping skews add up.

    Shows in the results as timeouts of those validators (a fast clock can time out in every view),
    and in the time between the blocks that they lead.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["clock_skew"]
    ahead_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """Time by which the clock jumps forward."""
    behind_ns: Annotated[int, duration("0 s", "1 d")] = 0
    """Time by which the clock jumps back. It cannot be combined with `ahead`."""
    rate_micro: Annotated[int, decimal("0.1", "10")] = 1_000_000
    """Speed of the clock, as a plain number. At 1.5, it gains half a second per second."""

    def problems(self) -> Iterator[str]:
        if self.ahead_ns and self.behind_ns:
            yield "the clock cannot be both `ahead` and `behind`: set only one"
        elif not self.ahead_ns and not self.behind_ns and self.rate_micro == PPM:
            yield "the fault does not change the clock: set `ahead`, `behind` or `rate`"

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.skew(node, self.ahead_ns - self.behind_ns, self.rate_micro - PPM, on=on)


@settings
class SlowDisk(ValidatorFault):
    """The validators' disks are slow, and write their consensus state one record at a time.

    A vote, timeout or proposal is sent only once its record is durable, so it is delayed by the
    write.

    Shows in the results as higher block latency, and as timeouts once leaders and voters are slower
    than the view timer.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["slow_disk"]
    write_ns: Annotated[int, duration("1 us", "1 h")]
    """Duration of each write."""

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.disk(node).slow(self.write_ns, on=on)


@settings
class FailingDisk(ValidatorFault):
    """The validators fail to persist consensus state, and cannot vote until a write succeeds.

    Their signed messages are held back until then, but they still follow the chain. After a
    restart, a validator of the main protocol recovers the last successfully written state. The
    other protocols write each signed message before they send it, and keep their whole state.

    Shows in the results as rejections with the reason `not_persisted`, lower attendance, and
    timeouts.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["failing_disk"]
    share_ppm: Annotated[int, share("0.01 %", "100 %")] = 1_000_000
    """Share of the writes that fail."""

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.disk(node).fail(self.share_ppm, on=on)


@settings
class FullDisk(ValidatorFault):
    """The validators' disks are full, so they can store neither consensus state nor blocks.

    They send no signed messages and stop following the chain. Incoming proposals and blocks are
    lost.

    Shows in the results as rejections with the reasons `not_persisted` and `disk_full`. Those
    validators commit nothing until the fault ends and they have caught up.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["full_disk"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.disk(node).fill(on=on)


@settings
class KmsOutage(ValidatorFault):
    """The validators' key management service (KMS) is down, so they cannot sign.

    They send no votes, timeouts or proposals, but still receive messages and follow the chain.
    Select the validators by `provider` or `region` to affect all users of one service.

    Shows in the results as rejections with the reason `not_signed`. If the remaining weight is
    below the quorum, the chain halts until the service is back.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["kms_outage"]

    def switch_node(self, system: System, node: int, *, on: bool) -> None:
        system.stop_signing(node, on=on)


@settings
class KmsThrottle(ValidatorFault):
    """The validators' key management service (KMS) limits the signing rate or responds slowly.

    Requests beyond the quota are queued. If the scenario's cloud settings already place keys in a
    service with its own quota and latency, the stricter limit applies.

    Shows in the results as higher block latency, and as timeouts once a vote waits longer than the
    view timer.
    """

    on_machines: ClassVar[bool] = True
    kind: Literal["kms_throttle"]
    quota_nhz: Annotated[int, rate("1 /h", "1000000 /s")] | None = None
    """Rate at which the service signs. Further requests are queued. Default: no limit."""
    burst: Annotated[int, Count(1, 1_000_000)] = 1
    """Number of signatures that the service grants at once after an idle period."""
    per: Literal["validator", "region"] = "validator"
    """Scope of the quota: each `validator` has its own, or the affected validators of a `region`
    share one, as in one cloud account."""
    delay_ns: Annotated[int, duration("0 s", "1 h")] = 0
    """Latency of each signing request."""

    def problems(self) -> Iterator[str]:
        if self.quota_nhz is None and not self.delay_ns:
            yield "the fault limits nothing: set `quota`, `delay` or both"
        elif self.quota_nhz is None and (self.burst > 1 or self.per != "validator"):
            yield "`burst` and `per` need a `quota`: set it, or remove them"

    def switch(self, system: System, injection: Injection, *, on: bool) -> None:
        """Start or end the signing quota and delay, for each validator or shared per region."""
        accounts: list[tuple[int, ...]] = [(node,) for node in injection.nodes]
        if self.per == "region":
            accounts = system.by_region(injection.nodes)
        for nodes in accounts:
            system.limit_signing(nodes, self.quota_nhz or 0, self.burst, self.delay_ns, on=on)
