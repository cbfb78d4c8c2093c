"""Faults of liveness that the main protocol could have. Searches and monitors must find each."""

from sim.protocol.duties import timeouts
from sim.protocol.duties.backup import Backup
from sim.protocol.duties.catching_up import on_certificate_request
from sim.protocol.duties.fetching import Fetching
from sim.protocol.effects import Send
from sim.protocol.messages import CertificateRequest


def one_request_for_all(patch):
    """All peers share one request, and whoever names something first holds it for a timer."""
    sound = Fetching.on_claim

    def note(self, core, peer, ref, out, **how):
        holder, until_ns = getattr(self, "holder", (peer, 0))
        if peer == holder or core.now_ns >= until_ns:
            self.holder = (peer, core.now_ns + 2 * core.parameters.timer_max_ns)
            sound(self, core, peer, ref, out, **how)

    patch.setattr(Fetching, "on_claim", note)


def nobody_asks_for_certificates(patch):
    """A validator relies on its peers to tell it of a view that it has missed."""
    patch.setattr(timeouts, "_high_qc_ref", lambda timeout: timeouts.CertificateRef(0, 0, b""))


def told_only_by_neighbours(patch):
    """A validator that is a view behind has three requests for all peers, and is told by three.

    All peers tell it only if its timeout repeats the last one that they saw, which a replay of an
    older one prevents. Nor does it ask the proposer for the certificate of its last vote.
    """
    note = Fetching.on_claim
    on_timeout = timeouts.Timeouts.on_timeout

    def pull(self, core, peer, ref, out, **how):
        if ref.epoch != core.epoch or ref.block in core.chain.pending:
            return note(self, core, peer, ref, out, **how)
        pulls = vars(self).setdefault("pulls", {})
        count, since_ns = pulls.get(ref, (0, core.now_ns))
        if core.now_ns - since_ns >= core.parameters.timer_base_ns:
            count, since_ns = 0, core.now_ns
        pulls[ref] = (count + 1, since_ns)
        if count < 3 and ref.block and peer != core.me:
            out.append(Send(peer, CertificateRequest(ref)))
        return None

    def tell(self, core, sender, message, out):
        late = message.timeout
        if late.epoch == core.epoch and late.view < core.view:
            seen = vars(self).setdefault("seen", {})
            is_neighbour = (core.me - late.signer) % len(core.chain.epoch.weights.weights) <= 3
            if is_neighbour or seen.get(late.signer) == late.view or late.view + 1 < core.view:
                ended = timeouts.CertificateRef(core.epoch, core.view - 1, b"")
                on_certificate_request(core, sender, ended, out)
            seen[late.signer] = late.view
        on_timeout(self, core, sender, message, out)

    patch.setattr(Fetching, "on_claim", pull)
    patch.setattr(Backup, "on_timer", lambda *_: None)
    patch.setattr(timeouts.Timeouts, "on_timeout", tell)
    patch.setattr(timeouts.Timeouts, "room_for", lambda *_: (0, ()))
