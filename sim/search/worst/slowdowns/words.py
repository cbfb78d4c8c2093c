"""Say in plain words what some rules do."""

from __future__ import annotations

from sim.attacks import message_kinds as kinds
from sim.attacks.rule_settings import AnyPeers, LeadingPeers, MessageRule, PeersByWeight
from sim.protocol.units import PPM
from sim.search.worst.slowdowns.networks import Rules
from sim.settings.quantities import DURATION, SHARE

_THINGS = {
    None: "all traffic",
    kinds.CONSENSUS: "all consensus messages",
    "timeouts": "timeouts",
    kinds.BATCH: "batches",
    kinds.PULLED_BATCH: "pull responses",
    kinds.PULL: "pull requests",
    kinds.ACKNOWLEDGEMENT: "acknowledgements",
    kinds.BATCH_CERTIFICATE: "batch certificates",
    kinds.RELAYED: "relayed messages",
}
_CONDITIONS = {
    "leader": "when leading",
    "next_leader": "when leading the next view",
    "follower": "when not leading",
    "progress": "while the chain commits",
    "stall": "once the chain stalls",
}


def rules_text(rules: Rules) -> str:
    """Return what attackers do, as words that follow "they"."""
    *first, last = map(_action_text, rules)
    return f"{', '.join(first)}, and {last}" if first else last


def _action_text(rule: MessageRule) -> str:
    """Describe a message rule as a verb phrase, such as "delay votes by 1 s"."""
    what = _THINGS.get(rule.message, f"`{rule.message}` messages")
    if rule.once:
        what = f"the first of the {what.removeprefix('all ')}"
    if rule.probability_ppm is not None:
        what = f"{SHARE.format(rule.probability_ppm)} of {what}"
    source = "" if rule.source is None else f" from {_peers_text(rule.source)}"
    target = "" if rule.target is None else f" to {_peers_text(rule.target)}"
    time = DURATION.format(rule.amount_ns or 0)
    when = "every" if (rule.copies or 1) > 2 else "after"
    sent = {
        "drop": f"withhold {what}{target.replace(' to ', ' from ', 1)}",
        "delay": f"delay {what}{target} by {time}",
        "repeat": f"send {what}{target} {1 + (rule.copies or 1):,} times",
        "replay": f"replay {what}{source}{target} {when} {time}",
        "pass": f"send {what}{target} as usual",
    }
    received = {"drop": f"ignore {what}{source}", "delay": f"process {what}{source} {time} late"}
    action = (received if source else {}).get(rule.action) or sent[rule.action]
    if rule.message == kinds.TRANSACTIONS:
        action = "propose no transactions"
    return " ".join([action, *(_CONDITIONS[each] for each in (rule.role, rule.phase) if each)])


def _peers_text(peers: AnyPeers) -> str:
    if isinstance(peers, LeadingPeers):
        return f"{'all but ' * bool(peers.others)}the {peers.leader} leader"
    assert isinstance(peers, PeersByWeight), "the search selects peers in no other way"
    if peers.weight_ppm == PPM:
        return "all peers"
    whose = "a different" if peers.distinct else "up to"
    return f"{whose} {SHARE.format(peers.weight_ppm)} of the weight{' each' * bool(peers.distinct)}"
