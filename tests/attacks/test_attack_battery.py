"""Each attack does what it says under every protocol and broadcast, or the run says otherwise."""

from __future__ import annotations

from collections.abc import Callable
from itertools import cycle, product
from pathlib import Path
from typing import Any, NamedTuple

import polars as pl
import pytest

import sim
from sim.protocol.messages import proposed_block
from sim.protocol.words import Word
from sim.scenario.rules.protocol import ON_SIGNED_MESSAGES
from tests.attacks.effects import CASES
from tests.attacks.observed import (
    ATTACKER,
    BROADCASTS,
    HONEST,
    PROTOCOLS,
    Copy,
    ObservedRun,
    Settings,
    are_late,
    attack,
    network,
)
from tests.engine.worlds import MS, ran


class Claim(NamedTuple):
    """An attack's settings, and what must be seen of it.

    It may go without effect only if the attacker's protocol never says what it `needs`.
    """

    settings: Settings
    holds: Callable[[ObservedRun], bool]
    needs: str = "consensus"


def statement(message: Any) -> tuple[Any, Any]:
    """Return the slot that a proposal or a vote is for, and the id that it puts there."""
    if block := proposed_block(message):
        return (type(message), block.epoch, block.view, block.height), block.id
    if isinstance(message, Word):
        return (type(message), message.height, message.view), message.value
    return (message.vote.epoch, message.vote.view), message.vote.block


def has_rivals(copies: list[Copy]) -> bool:
    """Return whether some messages contradict each other."""
    statements = {statement(each.message) for each in copies}
    return len({slot for slot, _ in statements}) < len(statements)


def is_unheard(name: str, from_ns: int = 0) -> Callable[[ObservedRun], bool]:
    return lambda run: all(each.time_ns < from_ns for each in run.heard(name))


def is_late(name: str) -> Callable[[ObservedRun], bool]:
    return lambda run: bool(run.heard(name)) and are_late(run.said(name), run.heard(name), 70 * MS)


def is_outnumbered(name: str) -> Callable[[ObservedRun], bool]:
    """The others hear far more of some messages than the attacker's protocol has said."""
    return lambda run: len(run.heard(name)) > len(run.said(name)) + 10


def makes_up_messages(run: ObservedRun) -> bool:
    said = {type(each.message) for each in run.said(None)}
    return any(type(each.message) not in said for each in run.heard(None))


def splits_the_network(run: ObservedRun) -> bool:
    """Each side hears the attacker, and validator 2 hears nobody else."""
    sources = {each.source for each in run.all_heard if each.target == 2}
    return sources == {ATTACKER} and {each.target for each in run.heard(None)} == set(HONEST)


def leaves_out_the_victim(run: ObservedRun) -> bool:
    def gateways(copies: list[Copy]) -> set[int]:
        return {ref.gateway for each in copies for ref in each.message.block.payload}

    return gateways(run.heard("proposal")) == gateways(run.said("proposal")) - {0} != set()


def votes_but_never_leads(run: ObservedRun) -> bool:
    counted = run.heard("votes", is_sent=False)
    return bool(run.heard("votes")) and not counted and not run.heard("proposals")


def extends_older_blocks(run: ObservedRun) -> bool:
    honest = {each.message.view: each.message.value.height for each in run.said("proposals")}
    return any(e.message.value.height < honest[e.message.view] for e in run.heard("proposals"))


SIDES = [{"ids": [2]}, {"ids": [0, 3]}]
ON_ANY: dict[str, Claim] = {
    "silent": Claim({}, is_unheard("consensus")),
    "withhold": Claim({"what": ["votes"]}, is_unheard("votes"), "votes"),
    "selective_send": Claim({"reach": "0 %"}, is_unheard("consensus")),
    "lazy_vote": Claim({"amount": "70 ms"}, is_late("ballots"), "ballots"),
    "delay_proposals": Claim({"amount": "70 ms"}, is_late("proposals"), "proposals"),
    "equivocate": Claim({}, lambda run: has_rivals(run.heard("proposals")), "proposals"),
    "double_vote": Claim({}, lambda run: has_rivals(run.heard("ballots")), "ballots"),
    "twins": Claim({"sides": SIDES}, splits_the_network),
    "any_message": Claim({"every": "20 ms"}, makes_up_messages),
}
FLOOD = {"every": "20 ms", "victims": {"ids": [0]}}
MUTE = Claim({}, votes_but_never_leads)
ON_MAIN: dict[str, Claim] = {
    "mute_leader": MUTE,
    "censor": Claim({"gateways": {"ids": [0]}}, leaves_out_the_victim),
    "invalid_signature_flood": Claim(FLOOD, is_outnumbered("vote")),
    "peer_flood": Claim(FLOOD | {"what": "requests"}, is_outnumbered("blocks_request")),
    "timeout_spam": Claim({}, is_outnumbered("timeout")),
    "flood_blocks": Claim({"blocks": 3}, lambda run: has_rivals(run.heard("proposal"))),
    "sleeper": Claim({"then": "silent", "until_height": 3}, is_unheard("consensus", 400 * MS)),
    "adaptive_corruption": Claim({"budget": 1}, is_unheard("proposal")),
}
ON_HOTSTUFF = {"forking": Claim({}, extends_older_blocks), "mute_leader": MUTE}
RELAYING = ("tree", "mesh", "coded", "gossip")
WITH_A_HISTORY = sorted(
    set(CASES) - {*ON_ANY, *ON_MAIN, *ON_HOTSTUFF, "message_rules", "bad_chunks"}
)
"""The attacks that need a longer run, for which `effects.py` has a network and a figure."""


def claims_of(protocol: str) -> dict[str, Claim]:
    return ON_ANY | {"creto": ON_MAIN, "hotstuff": ON_HOTSTUFF}.get(protocol, {})


def check_attack(protocol: str, broadcast: str, kind: str) -> None:
    claim = claims_of(protocol)[kind]
    run = ObservedRun(network(protocol, broadcast, adversaries=[attack(kind, **claim.settings)]))
    where = f"{kind} under {broadcast}"
    assert run.is_reported() == (not run.said(claim.needs)), where
    assert run.is_reported() or claim.holds(run), where


def test_every_attack_on_all_protocols_has_a_claim() -> None:
    assert set(ON_ANY) == set(ON_SIGNED_MESSAGES)


@pytest.mark.integration
@pytest.mark.parametrize("protocol", PROTOCOLS[1:])
def test_all_other_attacks_are_refused_for_a_baseline(protocol: str) -> None:
    elsewhere = ("adaptive_corruption", "message_rules", "bad_chunks")
    for kind in sorted(set(CASES) - {*claims_of(protocol), *elsewhere}):
        stated = next(each for each in CASES[kind].attacks if each["kind"] == kind)
        sections = network(protocol, validators={"count": 14}, adversaries=[stated])
        with pytest.raises(sim.ScenarioErrors, match=r"not available for|it needs `protocol"):
            sim.load_scenario(sections)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("kind", "protocol", "broadcast"),
    list(zip(ON_ANY, PROTOCOLS[1:], [*BROADCASTS] * 2, strict=False)),
)
def test_a_sample_of_attacks_does_what_it_says(kind: str, protocol: str, broadcast: str) -> None:
    check_attack(protocol, broadcast, kind)


@pytest.mark.parametrize("protocol", ["creto", "hotstuff"])
def test_a_mute_leader_votes_but_never_leads(protocol: str) -> None:
    check_attack(protocol, "star", "mute_leader")


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_every_attack_does_what_it_says(protocol: str) -> None:
    for broadcast, kind in product(BROADCASTS, claims_of(protocol)):
        check_attack(protocol, broadcast, kind)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_bad_chunks_are_withheld_or_refused(protocol: str) -> None:
    def chunks(how: str) -> pl.DataFrame:
        sections = network(protocol, "coded", adversaries=[attack("bad_chunks", how=how)])
        run = ObservedRun(sections | {"record": {"detail": "messages"}}, has_tables=True)
        # The primary of PBFT proposes every block, and so has no chunks of others to withhold.
        assert run.is_reported() == ((protocol, how) == ("pbft", "withheld"))
        return run.probe.tables("messages").collect()

    passed_on = pl.col("origin") != ATTACKER
    assert chunks("withheld").filter(passed_on, source=ATTACKER, kind="coded_chunk").is_empty()
    inconsistent = chunks("inconsistent")
    assert set(inconsistent.filter(reason="bad_coding")["origin"]) == {ATTACKER}


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "broadcast"), list(zip(WITH_A_HISTORY, cycle(RELAYING))))
def test_an_attack_with_a_history_works_through_relays(
    kind: str, broadcast: str, tmp_path: Path
) -> None:
    """These attacks change the contents of blocks or of replies, so the broadcasts take turns."""
    case = CASES[kind]
    figures = []
    for attacks in (case.attacks, case.control):
        sections = case.sections(attacks)
        how = BROADCASTS[broadcast] | ({} if broadcast == "coded" else {"fanout": 4})
        sections["consensus"] = sections.get("consensus", {}) | {"dissemination": how}
        figures.append(case.measure(ran(tmp_path, **sections)))
    assert case.moves(*figures), figures


@pytest.mark.fixed_leaders
@pytest.mark.integration
@pytest.mark.parametrize("broadcast", ["tree", "mesh", "coded"])
def test_twins_relay_nothing_from_one_side_to_the_other(broadcast: str) -> None:
    check_attack("hotstuff", broadcast, "twins")
