"""Compliance invariants: the audit log is intact, and erased data cannot be read.

They ensure that neither kind of failure goes unnoticed. Tampering by an insider violates neither if
it is detected, or if it is recorded as undetectable. The compliance components make the checks and
report here.
"""

from __future__ import annotations

from typing import ClassVar

from sim.monitor.base import NOBODY, Monitor


class AuditLogIntact(Monitor):
    """No audit record is changed, removed or inserted without being detected."""

    name: ClassVar[str] = "audit_log_intact"

    def changed(self, now_ns: int, *, by: str, finding: str, what: str) -> None:
        """Report detectable tampering that went undetected, or a finding without tampering."""
        self._fire(NOBODY, now_ns, now_ns, by=by, finding=finding, what=what)


class ErasureComplete(Monitor):
    """After an erasure is complete, no remaining key decrypts the subject's data on any replica."""

    name: ClassVar[str] = "erasure_complete"

    def left(self, now_ns: int, *, token: str, left: int, since_ns: int) -> None:
        """Report a data subject whose rows can still be decrypted after a completed erasure."""
        self._fire(NOBODY, now_ns, since_ns, token=token, rows=left)
