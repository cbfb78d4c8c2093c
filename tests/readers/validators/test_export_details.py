"""Consumer chains, stated totals, roles and hexadecimal stakes give the right voting set."""

from __future__ import annotations

import pytest

from tests.readers.validators.test_exports import ADDRESSES, genesis, read, refusal, stakes

ROWS = [{"name": f"v{n}", "stake": n} for n in (900, 700, 500, 300)]
CREATE = {"@type": "MsgCreateValidator", "validator_address": "a", "value": {"amount": "77"}}
GENUTIL = {"genutil": {"gen_txs": [{"body": {"messages": [CREATE]}}]}}
LENT = {"initial_val_set": [{"pub_key": {"ed25519": f"k{n}"}, "power": str(n)} for n in (5, 4)]}


@pytest.mark.parametrize(
    ("module", "expected"),
    [(LENT, [5, 4]), ({"provider": LENT}, [5, 4]), ({"preCCV": True, **LENT}, [77])],
)
def test_a_consumer_chain_has_the_validators_of_its_provider(module, expected):
    assert stakes({"app_state": {"ccvconsumer": module, **GENUTIL}}) == expected


def test_delegations_beside_the_transactions_of_a_genesis_are_refused():
    staking = {"delegations": [{"validator_address": "a", "shares": "5.0"}]}
    assert "`staking.delegations`" in refusal({"app_state": {"staking": staking, **GENUTIL}})


def test_extra_data_may_be_in_lower_case():
    data = bytes(32) + b"".join(ADDRESSES) + bytes(65)
    roster = read({"config": {"clique": {}}, "extradata": f"0x{data.hex()}"})
    assert len(roster.entries) == 4
    assert roster.entries == read(genesis("clique", data)).entries


def test_a_total_that_is_the_sum_of_the_stakes_counts_no_rows():
    assert stakes({"total": 2400, "validators": ROWS}) == [900, 700, 500, 300]
    assert "it has 4 of 40 rows" in refusal({"total": 40, "validators": ROWS})


@pytest.mark.parametrize("key", ["total", "total_stake"])
def test_a_total_may_be_a_coin(key):
    roster = read({key: {"amount": "5000", "denom": "uatom"}, "validators": ROWS})
    assert "states a total of 5,000, but the total of the active set is 2,400" in repr(roster)


@pytest.mark.parametrize(
    ("column", "usual", "other"), [("role", "validator", "candidate"), ("standby", False, True)]
)
def test_rows_that_may_only_be_candidates_are_shown(column, usual, other):
    rows = [{**row, column: other if row["stake"] == 300 else usual} for row in ROWS]
    assert f"`{str(other).lower()}` (1 row, 300 in total)" in repr(read(rows))


def test_stakes_may_be_hexadecimal():
    assert stakes([{**row, "stake": hex(row["stake"])} for row in ROWS]) == [900, 700, 500, 300]
