"""A Copycat follower commits its own log up to the leader's commit index, without comparing them.

A deposed leader that still holds an entry of its old term then commits that entry in place of the
one that a majority has stored. The mended twin is Raft, in which a follower commits only entries
that are known to be the leader's.

Published flaw: atomix/copycat, issue 265 (2017).
Checked against: the issue's steps, which the script follows, and the diffs of the commits b50a157a
and e46030ab. Before them, `appendEntries` takes over the commit index of a request even if the
request has no entries. Afterwards, the index stops at the last entry that the request covers. Issue
261, which exposed the flaw, was not read.
Departures: there are no heartbeats here. A validator learns the commit index from a majority of
`Stored` messages, so the flaw shows when those arrive and the leader's entry does not. A follower
whose log is shorter than that index commits the true entries.
"""

from replicated_log import Raft, Stored


class Mended(Raft):
    pass


class Flawed(Raft):
    def upon(self):
        majority, own = self.high(Stored), self.last
        entry = self.block(majority.value)
        if entry and self.may_commit(entry, majority.view) and own.height >= entry.height:
            while own.height > max(entry.height, self.final.height):
                own = self.parent(own)
            if own.height > self.final.height:
                self.commit(own.id)
        super().upon()
