"""HotStuff with planted bugs, one per class."""

from sim.protocol.baselines.hotstuff import HotStuff, NewView, Proposal, Timeout, Vote


class LockByHeight(HotStuff):
    """Ranks the lock and a proposal's parent by chain height instead of by view."""

    def upon(self):
        high = self.high(Vote)
        ended = self.high(Timeout).view
        if high.view > self.decided_by and (third := self.block(high.value)):
            second = self.parent(third)
            self.decided_by = high.view
            first = self.parent(second)
            if third.view == second.view + 1 == first.view + 2:
                self.commit(first.id)
        if ended > high.view:
            self.say(NewView, ended + 1, proof=[high], to=self.leader((ended + 1) // self.reign))
        else:
            ended = high.view
        if ended >= self.view:
            self.enter(ended + 1, timeout=ended > high.view)
        if joined := self.ahead(Timeout, ended):
            self.give_up(joined)
        view = self.view
        leader = self.leader(view // self.reign)
        if leader == self.me and (high.view == view - 1 or self.said(NewView, view).value):
            self.propose(Proposal, view, high.value, proof=[high])
        if block := self.proposal(Proposal, leader, view):
            parent = self.parent(block)
            is_safe = self.locked.height <= parent.height
            if is_safe and parent.view < view and self.certificate(Vote, parent):
                if (first := self.parent(parent)).height > self.locked.height:
                    self.locked = first
                self.say(Vote, view, block.id, to=self.leader((view + 1) // self.reign))
                if self.leave_on_vote:
                    self.enter(view + 1)
                    return
        if self.timer("view", self.patience(view - high.view - 2), view):
            self.give_up(view)


class VotesInPastViews(HotStuff):
    """Votes once per view, but not in rising order: a late proposal still gets a vote."""

    def upon(self):
        super().upon()
        for view in range(max(self.high(Vote).view + 1, self.view - 4), self.view):
            block = self.proposal(Proposal, self.leader(view // self.reign), view)
            if not block or self.spoke(Vote, view):
                continue
            parent = self.parent(block)
            if self.locked.view <= parent.view < view and self.certificate(Vote, parent):
                if (first := self.parent(parent)).view > self.locked.view:
                    self.locked = first
                self.say(Vote, view, block.id, to=self.leader((view + 1) // self.reign))
