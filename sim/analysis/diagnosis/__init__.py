"""The one place that says why a run stalled, halted or forked, and what limits it.

Repeating the run without some faults and attacks shows which of them mattered, and the records show
how. The terminal, cards, reports and the viewer quote its sentences. `README.md` in this folder
describes the method.
"""

from sim.analysis.diagnosis.causes import Cause
from sim.analysis.diagnosis.incidents import Diagnosis, diagnose
from sim.analysis.diagnosis.wording import Incident

__all__ = ["Cause", "Diagnosis", "Incident", "diagnose"]
