"""A small Raft as an external program, with one flaw that `settings.flaw` chooses, or with none.

Unlike etcd's raft, a new leader appends no entry of its own, and messages may arrive in any order.
"""

import json
import random

from wire import emit, serve

MS = 1_000_000
OUTDATED_BUT_COUNTED = {"old_vote_counted": "voted", "old_reply_counted": "appended"}


class Server:
    def __init__(self, start):
        self.me = start["id"]
        self.flaw = start["settings"].get("flaw")
        self.peers = [each for each in range(len(start["weights"])) if each != self.me]
        size = len(start["weights"])
        self.majority = (size + 1) // 2 if self.flaw == "half_is_a_majority" else size // 2 + 1
        self.random = random.Random(start["seed"])
        self.term, self.vote, self.log = json.loads(start["disk"].get("state", "[0, null, []]"))
        if self.flaw == "vote_forgotten":
            self.vote = None
        self.role = "follower"
        self.committed = 0
        self.pending = []
        self.matched = dict.fromkeys(self.peers, 0)

    def handle(self, event):
        if event["event"] == "start":
            self.wait()
        elif event["event"] == "submit":
            self.pending.append(event["data"])
        elif event["event"] == "message":
            kind, term, *fields = json.loads(event["data"])
            if term > self.term:
                self.enter(term, "follower", None)
            if term == self.term or kind == OUTDATED_BUT_COUNTED.get(self.flaw):
                getattr(self, f"on_{kind}")(event["from"], *fields)
            elif kind == "append":
                self.send(event["from"], "appended", None)
        elif self.role == "leader":
            self.replicate()
        else:
            self.enter(self.term + 1, "candidate", self.me)
            self.voters = [self.me]
            self.wait()
            for peer in self.peers:
                self.send(peer, "vote", self.term_at(len(self.log)), len(self.log))

    def wait(self):
        emit("timer", name="timer", after=self.random.randrange(150, 300) * MS)

    def save(self):
        emit("persist", name="state", data=json.dumps([self.term, self.vote, self.log]))

    def enter(self, term, role, vote):
        if self.role == "leader":
            self.wait()
        self.term = term
        self.role = role
        self.vote = vote
        self.save()

    def send(self, to, kind, *fields):
        emit("send", to=to, kind=kind, view=self.term, data=json.dumps([kind, self.term, *fields]))

    def term_at(self, index):
        return self.log[index - 1][0] if index else 0

    def on_vote(self, sender, last_term, length):
        is_current = (last_term, length) >= (self.term_at(len(self.log)), len(self.log))
        if self.flaw == "vote_ignores_term":
            is_current = length >= len(self.log)
        if is_current and self.vote in (None, sender):
            self.enter(self.term, self.role, sender)
            self.wait()
            self.send(sender, "voted")

    def on_voted(self, sender):
        if self.role != "candidate":
            return
        if sender not in self.voters or self.flaw == "vote_counted_twice":
            self.voters.append(sender)
        if len(self.voters) >= self.majority:
            self.role = "leader"
            if self.flaw != "match_survives_term":
                self.matched = dict.fromkeys(self.peers, 0)
            self.replicate()

    def replicate(self):
        if self.pending:
            self.log.append([self.term, self.pending])
            self.pending = []
            self.save()
        emit("timer", name="timer", after=60 * MS)
        for peer, known in self.matched.items():
            self.send(peer, "append", known, self.log[known:], self.committed)

    def on_append(self, sender, known, entries, committed):
        self.role = "follower"
        self.wait()
        for index, entry in enumerate(entries, known + 1):
            checks_term = self.flaw != "append_ignores_term"
            if index > len(self.log) or (checks_term and self.term_at(index) != entry[0]):
                self.log[index - 1 :] = [entry]
        if entries:
            self.save()
        self.commit(min(committed, known + len(entries)))
        self.send(sender, "appended", known + len(entries))

    def on_appended(self, sender, length):
        if self.role == "leader" and length is not None:
            self.matched[sender] = max(self.matched[sender], length)
            held = sorted([len(self.log), *self.matched.values()])[-self.majority]
            if self.term_at(held) == self.term or self.flaw == "earlier_term_committed":
                self.commit(held)

    def commit(self, height):
        while self.committed < height:
            term, names = self.log[self.committed]
            self.committed += 1
            emit("commit", height=self.committed, data=f"term {term}", transactions=names)


serve(Server, reset=lambda: None)
