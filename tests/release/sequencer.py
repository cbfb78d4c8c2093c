"""An external program for the stored digests: validator 0 orders blocks, and a majority signs each.

It is kept apart from the shipped examples, so that they can change while the digests stay. It uses
every kind of effect, and resumes from its disk after a crash.
"""

import json
import sys

LEADER = 0
RESEND_NS = 150_000_000


class Validator:
    def __init__(self, start):
        self.me = start["id"]
        self.majority = len(start["weights"]) // 2 + 1
        self.log = json.loads(start["disk"].get("log", "[]"))
        self.pool = {}
        self.block = None
        self.signers = set()

    def handle(self, event):
        """Yield the effects of an event."""
        if event["event"] == "submit":
            self.pool[event["data"]] = event["size"]
        elif event["event"] == "message":
            yield from self.receive(event["from"], *json.loads(event["data"]))
        elif self.me == LEADER:
            yield from self.propose()

    def propose(self):
        """Broadcast the open block, or else a new one, and repeat that until it is committed."""
        if self.block is None:
            self.block = list(self.pool)
            self.signers = {self.me}
        size = 100 + sum(self.pool[name] for name in self.block)
        yield {"do": "broadcast", "size": size, **message("Propose", len(self.log))}
        yield {"do": "timer", "name": "resend", "after": RESEND_NS}

    def receive(self, sender, kind, height, blocks):
        if kind == "Propose":
            yield {"do": "send", "to": sender, **message("Sign", len(self.log))}
        elif kind == "Decided":
            for place, block in enumerate(blocks, height):
                if place == len(self.log):
                    yield from self.commit(block)
        elif height < len(self.log):
            # The signer is behind, so it gets the blocks that it lacks.
            yield {"do": "send", "to": sender, **message("Decided", height, self.log[height:])}
        else:
            self.signers.add(sender)
            if len(self.signers) >= self.majority:
                yield from self.commit(self.block)
                yield {"do": "broadcast", **message("Decided", height, [self.block])}
                self.block = None
                yield from self.propose()

    def commit(self, block):
        self.log.append(block)
        for name in block:
            self.pool.pop(name, None)
        yield {"do": "persist", "name": "log", "data": json.dumps(self.log)}
        yield {"do": "commit", "height": len(self.log), "data": "block", "transactions": block}


def message(kind, height, blocks=()):
    data = json.dumps([kind, height, blocks])
    return {"data": data, "kind": kind, "height": height, "signatures": 1}


def serve():
    validators = {}
    print(json.dumps({"version": 1}), flush=True)
    for line in sys.stdin:
        event = json.loads(line)
        if event["event"] == "start":
            validators[event["node"]] = Validator(event)
        effects = list(validators[event["node"]].handle(event))
        print(json.dumps({"step": event["step"], "effects": effects}), flush=True)


if __name__ == "__main__":
    serve()
