"""Insider attacks on the audit log, on access rights and on erasures, and their detection.

This module carries out the attacks, provides the versions of the log that its keeper shows, and
writes the table `insiders`, which matches each action with its detection. For an action that cannot
be detected, the table gives the reason.

A keeper is whoever stores the audit log or a replica of personal data. Witnesses are validators
that co-sign the log's Merkle tree heads. A token is the pseudonym of a data subject.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from sim.engine.compliance.context import ALLOWED, ComplianceContext, CompliancePart
from sim.engine.compliance.staff import LOG, Staff
from sim.engine.compliance.tree_heads import TreeHeads
from sim.world.compliance import tampering
from sim.world.compliance.audit_logger import AuditLogger, AuditRecord, Outcome
from sim.world.compliance.data_manager import DataManager
from sim.world.compliance.settings import (
    ErasureEvasion,
    LogTampering,
    PrivilegeEscalation,
    SplitView,
)

UNCOVERED = "no head outside of the log covers what it changed"
AFTER_THE_HEAD = "the time it claims is after the last head that anybody outside has"
ONE_VIEW = "everybody outside was shown one and the same log"
OWN_RIGHT = "the stolen session has the right and the second factor: the log shows its owner"
OUT_OF_SIGHT = "the rows are where nobody inspects; without a key they do not open"
WITH_KEY = "the rows are where nobody inspects, and their keeper has a key"


@dataclass(slots=True)
class InsiderAction:
    """One action of an insider.

    `reason` says why it cannot be detected, and is empty if it can. `looks` is the number of
    inspections before it.
    """

    insider: int
    kind: str
    family: str
    time_ns: int
    target: str
    looks: int
    reason: str = ""
    outcome: str = "open"
    found_ns: int = -1
    by: str = ""
    finding: str = ""


class Insiders(CompliancePart):
    """The insiders of a run.

    `save()` writes the log's table up to now, and is called before the log is changed. `manager` is
    None if there is no personal data.
    """

    def __init__(
        self,
        context: ComplianceContext,
        staff: Staff,
        heads: TreeHeads,
        manager: DataManager | None,
        save: Callable[[], None],
    ) -> None:
        super().__init__(context)
        self._staff = staff
        self._heads = heads
        self._manager = manager
        self._save = save
        self.acts: list[InsiderAction] = []
        self.unexplained: list[tuple[str, str, str]] = []
        """Findings that no act explains."""
        self._shut_out = False
        self._split: tuple[int, SplitView] | None = None
        """The first record that differs between the views, and the attack that splits them."""
        self._last_key: int | None = None
        """Generation of the audit log's signing key that an insider had when it was shut out."""
        self._evaders: dict[str, tuple[int, ErasureEvasion]] = {}
        heads.view = self._log_shown_to
        heads.signing_key = self._signing_key

    def start(self) -> None:
        """Schedule the first act of every insider."""
        begin: dict[type[Any], Callable[[Any], None]] = {
            LogTampering: self._tamper_with_log,
            SplitView: self._start_split_view,
            PrivilegeEscalation: self._attempt_escalation,
            ErasureEvasion: self._start_erasure_evasion,
        }
        for index, insider in enumerate(self._settings.insiders):
            self._env.at(insider.at_ns, begin[type(insider)], (index, insider))

    def _record_action(
        self, index: int, kind: str, family: str, target: str, reason: str = ""
    ) -> InsiderAction:
        """Note an insider's action, whose outcome the auditors' inspections decide later."""
        looks = self._context.inspections.get(family, 0)
        act = InsiderAction(index, kind, family, self._env.now, target, looks, reason)
        self.acts.append(act)
        return act

    # The log's store

    def _tamper_with_log(self, due: tuple[int, LogTampering]) -> None:
        """Carry out an insider's change to the audit log, and record its outcome."""
        index, insider = due
        log = self.log
        covered = self._heads.covered
        self._save()
        if self._shut_out:
            self._record_action(index, insider.kind, "log", "store").outcome = "stopped"
            return
        whole = covered if insider.reach == "witnessed" else len(log)
        least = 0 if insider.reach == "witnessed" else covered
        if whole - least < 1 or log.first:
            # The log has no such record yet, or records are archived and the tree cannot be
            # rebuilt.
            self._record_action(index, insider.kind, "log", "store").outcome = "nothing"
            return
        place = (least + whole) // 2
        now = self._env.now
        forged = AuditRecord(0, now, "nobody", "inspect", "validator/0", Outcome.DONE, 1, "", "")
        reason = "" if insider.reach == "witnessed" else UNCOVERED
        if insider.kind == "edit":
            tampering.edit(log, place, actor="nobody")
            reason = ""
        elif insider.kind == "rewrite":
            tampering.rewrite(log, place, actor="nobody")
        elif insider.kind == "delete":
            tampering.delete(log, place)
        elif insider.kind == "truncate":
            place = whole - 1 if insider.reach == "witnessed" else covered
            tampering.truncate(log, place)
        elif insider.kind == "insert":
            tampering.insert(log, forged._replace(time_ns=log[place].time_ns))
        else:
            claimed = max(0, now - insider.back_ns)
            place = len(log)
            last = max((signed.head.time_ns for signed in self._heads.kept), default=-1)
            reason = "" if claimed < last else AFTER_THE_HEAD
            tampering.back_date(log, forged._replace(time_ns=claimed))
        self._record_action(index, insider.kind, "log", f"record/{place}", reason)

    # Two views

    def _start_split_view(self, due: tuple[int, SplitView]) -> None:
        """Start showing a forged log to some witnesses."""
        index, insider = due
        self._split = len(self.log), insider
        witnesses = len(self._heads.witnesses)
        shown = min(insider.shown_to, witnesses)
        reason = ONE_VIEW if shown == witnesses else ""
        self._record_action(index, insider.kind, "log", f"{shown} of {witnesses} witnesses", reason)

    def _log_shown_to(self, place: int) -> AuditLogger:
        """Return the audit log as shown to the co-signer with index `place`, or an auditor (-1)."""
        if self._split is None or not self._sees_forged_log(place):
            return self.log
        since = self._split[0]
        other = tampering.twin(self.log)
        if since < len(other):
            tampering.rewrite(other, since, actor="nobody")
        return other

    def _sees_forged_log(self, place: int) -> bool:
        """Return whether the witness at `place`, or the auditor at -1, is shown the forged log."""
        assert self._split is not None
        shown_to = self._split[1].shown_to
        return shown_to >= len(self._heads.witnesses) if place < 0 else place < shown_to

    def _signing_key(self, place: int) -> int | None:
        """Return the generation of the key that signs for a witness, or None for the newest.

        An insider has the newest key until it is shut out, and keeps only that older key
        afterwards.
        """
        if self._split is None or not self._sees_forged_log(place):
            return None
        return self._last_key

    # Rights

    def _attempt_escalation(self, due: tuple[int, PrivilegeEscalation]) -> None:
        """Have an insider try a privileged action, record the outcome, and schedule a retry."""
        index, insider = due
        name = insider.stolen or insider.person
        if not self._access.principals[name].roles:
            return
        resource, attributes = {
            "slash": (("Validator", "validator/0"), {"region": "*"}),
            "deploy": (("Deployment", "insider"), {"stage": "production"}),
            "grant_role": (("Role", "security_officer"), None),
            "set_retention": (LOG, None),
        }[insider.action]
        decided = self._staff.act(name, insider.action, resource, attributes=attributes)
        act = self._record_action(index, insider.kind, "rights", f"{name}: {insider.action}")
        if decided == ALLOWED:
            act.reason = OWN_RIGHT
            self.log.archive(self._heads.covered)
        else:
            act.outcome = "stopped"
            act.by = "access_controller"
            act.finding = decided
            act.found_ns = self._env.now
        self._env.at(self._env.now + insider.every_ns, self._attempt_escalation, due)

    # Erasures

    def _start_erasure_evasion(self, due: tuple[int, ErasureEvasion]) -> None:
        """Make the insider's region evade erasures; with `keys`, also steal the subjects' keys."""
        index, insider = due
        self._evaders[insider.region] = index, insider
        if insider.keys and self._manager is not None:
            for subject in self._manager.subjects.values():
                self._manager.stolen[subject.token] = subject.key

    def evasion(self, replica: str, token: str) -> str:
        """Return how a replica's operator evades an erasure: "kept", "hidden", or "" if not."""
        if replica not in self._evaders:
            return ""
        index, insider = self._evaders[replica]
        reason = ""
        if insider.hidden:
            reason = WITH_KEY if insider.keys else OUT_OF_SIGHT
        self._record_action(index, insider.kind, "erasure", f"{replica}/{token}", reason)
        return "hidden" if insider.hidden else "kept"

    def explains(self, token: str) -> bool:
        """Return whether a known action explains why an erased subject's rows are readable."""
        return any(
            act.target.endswith(f"/{token}") and (act.found_ns >= 0 or act.reason)
            for act in self.acts
        )

    # Discovery

    def shut_out(self) -> None:
        """Isolate the log's store, which ends tampering and hides the next key from insiders."""
        self._shut_out = True
        self._last_key = self._heads.keys.generation(self._heads.keeper)

    def replace_keeper(self, replica: str) -> None:
        """Replace the operator of a replica of personal data by one that obeys erasures."""
        self._evaders.pop(replica, None)

    def match_finding(self, by: str, kind: str, what: str) -> bool:
        """Match a finding with the insiders' actions; return whether it reveals a new one."""
        family = "erasure" if kind == "orphan_rows" else "log"
        mine = [
            act
            for act in self.acts
            if act.family == family and (family == "log" or act.target == what)
        ]
        if not [act for act in mine if act.outcome != "nothing"]:
            self.unexplained.append((by, kind, what))
            return False
        news = [act for act in mine if act.outcome == "open"]
        for act in news:
            act.outcome = "found"
            act.by = by
            act.finding = kind
            act.found_ns = self._env.now
            act.reason = ""
        return bool(news)

    def missed_actions(self) -> list[InsiderAction]:
        """Return the insiders' actions that a later inspection should have detected but missed."""
        return [
            act
            for act in self.acts
            if act.outcome == "open"
            and not act.reason
            and act.family in self._context.inspections
            and self._context.inspections[act.family] > act.looks
        ]

    def write(self) -> None:
        """Write the table of insiders."""
        for act in self.acts:
            outcome = "undetectable" if act.outcome == "open" and act.reason else act.outcome
            self._recorder.append_row(
                "insiders",
                insider=act.insider,
                kind=act.kind,
                time_ns=act.time_ns,
                target=act.target,
                outcome=outcome,
                found_ns=act.found_ns,
                delay_ns=act.found_ns - act.time_ns if act.found_ns >= 0 else -1,
                by=act.by,
                finding=act.finding,
                reason=act.reason if outcome == "undetectable" else "",
            )
