"""Early timeouts are put down to the attack whose validators sent them, and to no other."""

import pytest

import sim
from sim.analysis.diagnosis.causes import Cause
from sim.analysis.diagnosis.stalls import StallEvidence

NETWORK = {
    "duration": "2 s",
    "validators": {"count": 10, "placement": ["aws:us-east-1"]},
    "network": {"delays": {"kind": "constant", "delay": "10 ms"}},
    "signatures": {"kind": "ed25519"},
    "consensus": {"timer_base": "200 ms", "min_block_interval": "50 ms"},
}
EARLY = "cut views short with early timeouts"


def attack(kind, ids, **keys):
    return {"kind": kind, "nodes": {"ids": ids}, "start": "500 ms", **keys}


def spam(*ids):
    return attack("timeout_spam", list(ids), ahead=1)


def suspects_and_clauses(folder, *attacks):
    """Return the places of the suspects of the worst incident, and what is said of each attack."""
    diagnosis = sim.run(NETWORK | {"adversaries": list(attacks)}, folder).diagnosis(test=False)
    worst = diagnosis.incidents[0]
    evidence = StallEvidence(
        diagnosis.course, worst.from_ns, worst.to_ns, diagnosis.limits.full_between
    )
    causes = [Cause("adversaries", place, each["kind"]) for place, each in enumerate(attacks)]
    return {each.index for each in worst.suspects}, list(map(evidence.clause, causes))


@pytest.mark.slow
@pytest.mark.parametrize("ids", [[8, 9], [2, 3]], ids=["other validators", "the same validators"])
def test_an_attack_beside_the_early_timeouts_is_not_accused_of_them(ids, tmp_path):
    harmless = attack("lazy_vote", ids, amount="1 ms")
    suspects, clauses = suspects_and_clauses(tmp_path, harmless, spam(0, 1, 2, 3))
    assert suspects == {1}
    assert EARLY not in clauses[0]
    assert clauses[1] == f"4 validators with 40 % of the voting weight {EARLY}"


@pytest.mark.integration
def test_two_attacks_that_time_out_early_are_each_named_with_their_validators(tmp_path):
    suspects, clauses = suspects_and_clauses(tmp_path, spam(0, 1, 2), spam(7))
    assert suspects == {0, 1}
    assert clauses[0] == f"3 validators with 30 % of the voting weight {EARLY}"
    assert clauses[1] == f"validator 7, which had 10 % of the voting weight, {EARLY}"
