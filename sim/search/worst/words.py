"""Say in plain sentences what the attacks that a search found do."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

_ACTION_TEXTS = {
    "silent": "goes silent",
    "withhold": "withholds its {what}",
    "mute_leader": "ignores votes and proposes nothing as leader",
    "selective_send": "sends its messages to only {reach} of the honest validators",
    "equivocate": "equivocates as leader, proposing two different blocks",
    "double_vote": "votes twice in a view",
    "twins": "runs two copies of each identity, one for each half of the honest validators",
    "delay_proposals": "delays its proposals",
    "lazy_vote": "delays its votes by {amount}",
    "timeout_spam": "sends a timeout in every view",
    "attendance_theft": "denies honest validators credit for their votes",
    "stake_grinding": "grinds an epoch's last block to lead more views in the next epoch",
    "hide_certificate": "hides the highest certificate after a timeout and extends an older one",
    "forking": "forks off the blocks above the locked block when it leads",
    "censor": "omits the victim's operations from its blocks",
    "evidence_suppression": "suppresses evidence of offences",
    "invalid_signature_flood": "sends {signatures} forged votes per identity every {every}",
    "flood_blocks": "proposes {blocks} different blocks as leader",
    "peer_flood": "floods {whom} with {what} every {every}",
    "agent_spam": "sends {what} at a rate of {rate} from each agent",
    "registration_flood": "registers each of its agents at a rate of {rate}",
    "lying_host": "lies about the records that it hosts",
    "withhold_batches": "withholds the batches that it should relay",
    "message_rules": "follows the protocol, apart from the message rules below",
    "crash": "crashes its validators",
    "forge_certificate": "sends certificates that no quorum has signed",
    "invented_history": "responds to block requests with a chain that it alone certified",
    "false_snapshot": "sends false {lie} to validators that fetch a snapshot",
    "any_message": "alters, replays and fabricates messages at random",
    "long_range": "certifies a conflicting branch from genesis",
    "adaptive_corruption": "corrupts and silences upcoming leaders, {budget} at a time",
    "eclipse": "takes the IDs closest to the victim's key and {then}s queries for that key",
    "lookup_misroute": "redirects every query to its other nodes",
    "lookup_drop": "drops all queries",
}
_ATTACKERS = ("nodes", "relays", "hosts", "agents")
_DETAILS = {
    "cut": "and partitions the network between the halves",
    "refuse_votes": "and refuses to vote for blocks that contain them",
}
"""What a setting adds to an attack if it is true."""


def identities_text(count: int, kind: str = "") -> str:
    return f"1 {kind}identity" if count == 1 else f"{count:,} {kind}identities"


def how_it_works(
    adversaries: Sequence[Mapping[str, Any]], validators: int, *, is_seated: bool = False
) -> str:
    """Return how an attacker gets its seats among some validators, and what it does with them.

    With `is_seated`, validators that the attacks name by `ids` are members from the start.
    """
    chosen = [next(each[key] for key in _ATTACKERS if key in each) for each in adversaries]
    own = [each for each in chosen if "identities" in each or (is_seated and "random" not in each)]
    groups = {
        str(each.get("ids") or each.get("gateways") or each): each.get("identities")
        or len(each.get("ids") or each.get("gateways", ()))
        for each in own
    }
    count = sum(groups.values())
    first = chosen[0]
    entry = f"registers {identities_text(count)} in addition to the {validators} validators"
    if is_seated or first.get("seated"):
        entry = f"holds {count} of the {validators} seats at genesis"
    elif "agents" in adversaries[0] and "random" in first:
        entry = f"controls {first['random']:,} of the agents"
    elif "random" in first:
        entry = f"runs {identities_text(first['random'], 'DHT ')}"
    elif "ids" in first:
        entry = f"connects {identities_text(len(first['ids']))} without stake to the validators"
        if adversaries[0]["kind"] == "withhold":
            return f"The attacker {entry}. They only listen."
    elif not own:
        entry = "controls no validators"
    sentences = [f"The attacker {entry}."]
    for attack, nodes in zip(adversaries, chosen, strict=True):
        size = groups.get(str(nodes.get("ids") or nodes))
        some = f"with {size} of them" if size and len(groups) > 1 else ""
        lead = ", ".join(filter(None, (_trigger_text(attack.get("when") or {}), some)))
        text = f"{lead}, it {_action_text(attack)}." if lead else f"it {_action_text(attack)}."
        sentences.append(text[0].upper() + text[1:])
    return " ".join(sentences)


def conditions_text(conditions: Mapping[str, Sequence[Mapping[str, Any]]]) -> str:
    """Return the parts of a scenario that help an attack, in words that follow its price."""
    parts = []
    for key, entries in conditions.items():
        kinds = dict.fromkeys(f"`{each['kind']}`" for each in entries)
        parts.append(f"{', '.join(kinds)} under `{key}`")
    return f", given the scenario's {' and its '.join(parts)}" if parts else ""


def _action_text(attack: Mapping[str, Any]) -> str:
    """Describe one entry of `adversaries` as a verb phrase."""
    # An attack that states its start is the scenario's own, and may have any settings.
    if attack["kind"] not in _ACTION_TEXTS or "start" in attack:
        return f"runs `{attack['kind']}`"
    what = attack.get("what", ())
    what = what.replace("_", " ") if isinstance(what, str) else " and ".join(what)
    whom = "a validator" if "victims" in attack else "upcoming leaders"
    action = _ACTION_TEXTS[attack["kind"]].format(**{**attack, "what": what, "whom": whom})
    if len(attack.get("victims", {}).get("ids", ())) == 1:
        who = "agent" if attack["kind"] == "eclipse" else "validator"
        action += f" (targeting only {who} {attack['victims']['ids'][0]})"
    if "delay" in attack:
        action += f" (each takeover takes {attack['delay']})"
    if "end" in attack:
        action += f" during the first {attack['end']}"
    return ", ".join([action, *(text for key, text in _DETAILS.items() if attack.get(key))])


def _trigger_text(trigger: Mapping[str, Any]) -> str:
    """Describe when an attack is active, or return "" for an unrecognised trigger."""
    match trigger:
        case {"epochs": {"to": last}}:
            return f"until epoch {last} ends"
        case {"epochs": {"from": first}}:
            return f"from epoch {first} on"
        case {"heights": {"from": first, "to": last}} if first == last:
            return f"at height {first}"
        case {"heights": {"from": first}}:
            return f"from height {first} on"
        case {"level": {"at_least": level}} if level:
            return f"while the quorum level is at least {level}"
        case {"level": {"at_most": level}}:
            return f"while the quorum level is at most {level}"
        case {"probability": share}:
            return f"in {share} of the views"
        case {"phase": "epoch_end"}:
            return "at the end of each epoch"
    return ""
