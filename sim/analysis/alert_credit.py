"""Decide which alerts an attack or a fault has caused, by a control run without it.

`diagnosis/README.md` states the rule under "Control runs for alerts".
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

from sim.analysis.diagnosis import Cause, diagnose
from sim.monitor.alerts import OPEN
from sim.record.folder.runs import Run

if TYPE_CHECKING:
    from sim.analysis.diagnosis.experiments import Experiments

Alert: TypeAlias = dict[str, Any]
"""A row of the table `alerts`."""


class CreditedAlerts(NamedTuple):
    """The alerts with which an attack or a fault was first noticed."""

    first: list[Alert]
    others: list[Alert]
    """The alerts up to that time that also fire without it."""
    no_control: str = ""
    """The obstacle to a control run, if `first` was not compared with one."""


class AlertCredit:
    """The control runs of one replicate, whose attacks and faults began at `starts_ns`.

    Each control run may take `budget_s` of nominal CPU time.
    """

    def __init__(
        self,
        run: Run,
        point: int,
        replicate: int,
        starts_ns: Sequence[int],
        end_ns: int,
        budget_s: float,
    ) -> None:
        self._place = run, point, replicate
        self._starts_ns = starts_ns
        self._end_ns = end_ns
        self._budget_s = budget_s

    def of(self, entry: Cause, alerts: Sequence[Alert]) -> CreditedAlerts:
        """Return the first of some alerts that an entry of the scenario has caused."""
        if not alerts:
            return CreditedAlerts([], [])
        until_ns = max(self._period_of(each)[1] for each in alerts)
        control = self._experiments.alerts_without(entry, until_ns, self._budget_s)
        if isinstance(control, str):
            return CreditedAlerts(_earliest(alerts), [], control)
        anyway = [each for each in alerts if self._fires_in(control, each)]
        first = _earliest([each for each in alerts if each not in anyway])
        noticed_ns = first[0]["fired_ns"] if first else self._end_ns
        return CreditedAlerts(first, [each for each in anyway if each["fired_ns"] <= noticed_ns])

    @cached_property
    def _experiments(self) -> Experiments:
        return diagnose(*self._place).experiments

    def _period_of(self, alert: Alert) -> tuple[int, int]:
        """Return the first and last instant around an alert between which nothing else begins."""
        fired_ns = alert["fired_ns"]
        earlier_ns = [at_ns for at_ns in self._starts_ns if at_ns <= fired_ns]
        later_ns = [at_ns - 1 for at_ns in self._starts_ns if at_ns > fired_ns]
        return max(earlier_ns, default=0), min(later_ns, default=self._end_ns)

    def _fires_in(self, control: Sequence[Alert], alert: Alert) -> bool:
        """Return whether a control run has an alert too, at that time or in the same period.

        Any removal changes the later leaders, which may move an alert that has another cause.
        """
        from_ns, to_ns = self._period_of(alert)
        for each in control:
            if (each["rule"], each["series"]) != (alert["rule"], alert["series"]):
                continue
            is_resolved = each["resolved_ns"] != OPEN and each["resolved_ns"] <= alert["fired_ns"]
            if each["fired_ns"] <= to_ns and (each["fired_ns"] >= from_ns or not is_resolved):
                return True
        return False


def _earliest(alerts: Sequence[Alert]) -> list[Alert]:
    first_ns = min((each["fired_ns"] for each in alerts), default=None)
    return [each for each in alerts if each["fired_ns"] == first_ns]
