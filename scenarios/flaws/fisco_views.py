"""FISCO BCOS added up the view changes for all later views, and so counted one sender many times.

A validator joins a later view once more than f others ask for one. Here a single Byzantine
validator passes for that many by asking for several views, and ends every view before it decides.
The mended twin counts each sender once.

Published flaw: FISCO-BCOS/FISCO-BCOS, issue 2211 (2022).
Checked against: the issue's report and the start of the maintainer's answer, and the diff of pull
request 2212 (commit 57647a73a). Before it, `tryToTriggerFastViewChange` sums the senders' weights
over all later views, and moves to the lowest of those views. The issue's logs were not read.
Departures: that mend wants more than f in one and the same view, whereas the twin also counts
senders that are further ahead. `Flawed` keeps the twin's rule beside the wrong sum, and sums only
the next 16 views of the current height.
"""

from three_phases import ThreePhases, ViewChange


class Mended(ThreePhases):
    pass


class Flawed(ThreePhases):
    def upon(self):
        super().upon()
        later = range(self.view + 1, self.view + 17)
        weights = {view: self.said(ViewChange, view, self.height).weight for view in later}
        if sum(weights.values()) > self.f:
            self.change_view(min(view for view in later if weights[view]))
