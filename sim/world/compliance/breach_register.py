"""The register of personal data breaches, with their notifications and deadlines.

Source: Regulation (EU) 2016/679 (GDPR), articles 33 and 34. Article 33(5) requires the register.
"""

from __future__ import annotations

from dataclasses import dataclass

from sim.world.compliance.audit_logger import AuditLogger, Outcome

NOTIFY_WITHIN_NS = 72 * 3_600_000_000_000
"""The deadline of article 33(1). It runs from the controller's awareness, not from the breach."""


@dataclass(slots=True)
class RegisteredBreach:
    """One breach. Its deadline runs from `aware_ns`. If `high_risk`, subjects need notice too."""

    number: int
    occurred_ns: int
    aware_ns: int
    subjects: tuple[str, ...]
    high_risk: bool
    authority_ns: int | None = None
    subjects_told_ns: int | None = None

    def late(self, now_ns: int) -> bool:
        """Return whether the authority was notified late, or is not notified after 72 hours."""
        notified_ns = now_ns if self.authority_ns is None else self.authority_ns
        return notified_ns > self.aware_ns + NOTIFY_WITHIN_NS


class BreachRegister:
    """All breaches in order of awareness. Entries and notifications are also logged in `audit`."""

    def __init__(self, audit: AuditLogger) -> None:
        self.audit = audit
        self.entries: list[RegisteredBreach] = []

    def enter(
        self, occurred_ns: int, aware_ns: int, subjects: tuple[str, ...], *, high_risk: bool
    ) -> RegisteredBreach:
        """Enter a breach into the register, at the time at which the controller is aware of it."""
        if aware_ns < occurred_ns:
            raise ValueError(f"aware at {aware_ns} ns, before it happened at {occurred_ns} ns")
        made = RegisteredBreach(len(self.entries), occurred_ns, aware_ns, subjects, high_risk)
        self.entries.append(made)
        detail = f"{len(subjects)} subjects"
        about = f"breach/{made.number}"
        self.audit.append(aware_ns, "controller", "breach", about, Outcome.DONE, detail=detail)
        return made

    def notify(self, number: int, whom: str, now_ns: int) -> None:
        """Record that the authority or the subjects were notified."""
        if whom not in ("authority", "subjects"):
            raise ValueError(f"whom {whom!r}: need authority or subjects")
        breach = self.entries[number]
        if whom == "authority":
            breach.authority_ns = now_ns
        else:
            breach.subjects_told_ns = now_ns
        late = "late" if whom == "authority" and breach.late(now_ns) else ""
        act = f"notify_{whom}"
        about = f"breach/{number}"
        self.audit.append(now_ns, "controller", act, about, Outcome.DONE, detail=late)
