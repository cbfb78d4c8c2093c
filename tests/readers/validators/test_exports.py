"""The exports of chains give their voting sets without a key, and other files show their doubts."""

from __future__ import annotations

import json

import pytest

import sim
from sim.inputs.errors import TableErrors
from sim.inputs.source import TableFile
from sim.readers.validators.exports import chain_exports
from sim.readers.validators.genesis import DECODERS
from sim.scenario.files.roster_extracts import read_roster
from sim.scenario.notes.stake_notes import file_notes
from sim.scenario.notes.warnings import warnings_of
from sim.settings.input_files import InputPath

ADDRESSES = [bytes([17 * number]) * 20 for number in range(1, 5)]
LISTED = b"\xf8\x54" + b"".join(b"\x94" + each for each in ADDRESSES)
OLD_KEY = {"consensus_pubkey": "cosmosvalconspub1zcjd"}
NEW_KEY = {"consensus_pubkey": {"@type": "/cosmos.crypto.ed25519.PubKey", "key": "a"}}


def read(content, where=None, **keys):
    path = InputPath("v.json")
    path.content = (content if isinstance(content, str) else json.dumps(content)).encode()
    conditions = where and tuple((name, (value,)) for name, value in where.items())
    return read_roster(TableFile(file=path, where=conditions, **keys))


def stakes(content, **keys):
    return [each.stake for each in read(content, **keys).entries]


def refusal(content, **keys):
    with pytest.raises(TableErrors) as raised:
        read(content, **keys)
    return str(raised.value)


def rpc(result):
    return {"jsonrpc": "2.0", "id": 1, "result": result}


def cosmos(*statuses, **more):
    return [
        {"operator_address": f"valoper{at}", "status": status, "tokens": str(10 + at), **more}
        for at, status in enumerate(statuses)
    ]


def aptos(*powers):
    return [
        {"addr": f"0x{n}", "config": {"validator_index": "0"}, "voting_power": str(n)}
        for n in powers
    ]


def near(*amounts, key="stake"):
    return [{"account_id": f"p{n}", "public_key": f"ed25519:{n}", key: str(n)} for n in amounts]


def sui_epoch(active, power, pool, balance):
    rows = [{"address": f"0x{n}", power: str(n), pool: {balance: str(n * n)}} for n in (5, 7)]
    return {"epoch": {"systemState": {"validators": {active: rows, "pending": {"size": "0"}}}}}


def era(number, *weights):
    rows = [{"public_key": f"01{at}", "weight": str(n)} for at, n in enumerate(weights)]
    return {"era_id": number, "validator_weights": rows}


def genesis(protocol, data):
    return {"config": {protocol: {}}, "extraData": f"0x{data.hex()}", "alloc": {"0x1": {"b": 1}}}


def rlp_list(content):
    return bytes([0xF8, len(content)]) + content


APTOS = {
    "type": "0x1::stake::ValidatorSet",
    "data": {
        "active_validators": aptos(5, 7),
        "pending_active": aptos(50),
        "pending_inactive": aptos(9),
        "total_joining_power": "50",
        "total_voting_power": "21",
    },
}
SUI = {
    "totalStake": "9000",
    "activeValidators": [
        {"suiAddress": "0x1", "votingPower": "1000", "stakingPoolSuiBalance": "5000"},
        {"suiAddress": "0x2", "votingPower": "900", "stakingPoolSuiBalance": "4000"},
    ],
    "pendingRemovals": [1],
}
SUI_NESTED = {
    "metadata": {"sui_address": "0x1"},
    "stake_amount": 5,
    "delegation_staking_pool": {"sui_balance": 7},
}
CASPER = {"era_validators": [era(10, 6, 8), era(9, 5, 7)], "bids": [{"public_key": "010"}]}
TRON = [
    {"address": "41a", "voteCount": 5, "isJobs": True},
    {"address": "41b", "voteCount": 4},
    {"address": "41c", "voteCount": 7, "isJobs": True},
]
SOLANA = {
    "current": [{"votePubkey": "a", "activatedStake": 5}],
    "delinquent": [{"votePubkey": "b", "activatedStake": 7}],
}
CREATED = {"@type": "/MsgCreateValidator", "value": {"amount": "6"}}
DELEGATED = {"nodeID": "NodeID-a", "weight": "5", "delegatorWeight": "7"}
DELEGATORS = {"nodeID": "NodeID-a", "stakeAmount": "5", "delegators": [{"stakeAmount": "100"}] * 2}
EXPORTS = [
    ("cosmos_consumer", {"initial_val_set": [{"power": "5"}, {"power": "4"}]}, [5, 4]),
    ("cosmos_unstarted", {"app_state": {"staking": {"validators": cosmos(1, 1)}}}, [10, 11]),
    ("cosmos_numbered", {"validators": cosmos(1, 3, 1, 2, 1, 3)}, [11, 15]),
    ("cosmos_numbered", [{"operatorAddress": "a", "status": 3, "tokens": "4"}], [4]),
    ("cosmos_before_0_40", {"height": "1", "result": cosmos(0, 2, 1, 2, **OLD_KEY)}, [11, 13]),
    ("cosmos", {"validators": cosmos("BOND_STATUS_UNBONDING", "BOND_STATUS_BONDED")}, [11]),
    ("cosmos", cosmos("Bonded", description={"moniker": "Total (inactive)"}), [10]),
    ("cometbft", rpc({"validators": [{"pub_key": {}, "voting_power": "4"}], "total": "1"}), [4]),
    ("cosmos_genesis", {"app_state": {"gen_txs": [{"body": {"messages": [CREATED]}}]}}, [6]),
    ("solana_rpc", rpc(SOLANA), [5, 7]),
    ("solana_command", {"validators": [{"voteAccountPubkey": "a", "activatedStake": 5}]}, [5]),
    ("aptos", APTOS, [5, 7, 9]),
    ("aptos", [{"type": "0x1::block::BlockResource", "data": {"height": "1"}}, APTOS], [5, 7, 9]),
    ("sui", rpc(SUI), [1000, 900]),
    ("sui", rpc([{"sui_address": "1", "next_epoch_stake": 1, "next_epoch_delegation": 8}]), [9]),
    ("sui_nested", rpc({"validators": {"active_validators": [SUI_NESTED]}}), [12]),
    ("avalanche", rpc({"validators": [DELEGATED, {"nodeID": "NodeID-b", "weight": 3}]}), [12, 3]),
    ("avalanche", [DELEGATORS, DELEGATORS | {"nodeID": "NodeID-b", "delegators": None}], [205, 5]),
    ("near", rpc({"next_validators": near(6), "current_validators": near(5, 7)}), [5, 7]),
    ("near_genesis", {"validators": near(5, key="amount"), "records": [{"a": 1}]}, [5]),
    ("sui_grpc", sui_epoch("activeValidators", "votingPower", "stakingPool", "suiBalance"), [5, 7]),
    (
        "sui_grpc",
        sui_epoch("active_validators", "voting_power", "staking_pool", "sui_balance"),
        [5, 7],
    ),
    ("tron", {"witnesses": TRON}, [None] * 2),
    ("casper", rpc({"auction_state": CASPER}), [5, 7]),
    ("besu_genesis", genesis("qbft", rlp_list(b"\xa0" + bytes(32) + LISTED + b"\xc0")), [None] * 4),
    ("besu_genesis", genesis("istanbul", bytes(32) + rlp_list(LISTED + b"\x80\xc0")), [None] * 4),
    ("besu_genesis", genesis("clique", bytes(32) + b"".join(ADDRESSES) + bytes(65)), [None] * 4),
    ("besu_rpc", rpc([f"0x{each.hex()}" for each in ADDRESSES]), [None] * 4),
]


@pytest.mark.parametrize(("key", "content", "weights"), EXPORTS)
def test_an_export_gives_its_voting_set(key, content, weights):
    roster = read(content)
    assert [each.stake for each in roster.entries] == weights
    assert roster.account[0].startswith(f"v.json is recognised as {chain_exports()[key].name}")
    assert roster.doubts == ()
    if key.startswith("besu"):
        assert roster.labels["name"] == tuple(f"0x{each.hex()}" for each in ADDRESSES)


def test_every_format_has_a_case_and_a_source():
    exports = chain_exports()
    assert exports.keys() - {key for key, _, _ in EXPORTS} == {"cosmos_numbered_none_bonded"}
    assert all(it.source and (it.lists or it.decoder in DECODERS) for it in exports.values())


def test_cosmos_status_2_is_bonded_only_where_the_keys_are_old():
    assert "no rows remain" in refusal(cosmos(1, 2, 2, **NEW_KEY))
    assert "`1` (1 row, 10 in total), `2` (2 rows, 23 in total)" in refusal(cosmos(1, 2, 2))


def test_the_users_keys_override_a_format():
    assert stakes(cosmos(1, 3), where={"status": "1"}) == [10]
    assert stakes([DELEGATED], columns={"stake": "weight"}) == [5]
    assert stakes(TRON, columns={"stake": "voteCount"}) == [5, 7]
    assert stakes(CASPER, where={"era_validators.era_id": "10"}) == [6, 8]
    assert stakes(CASPER, sheet="validator_weights") == [5, 7]
    assert stakes(rpc(SOLANA), sheet="result", where={"delinquent": "false"}) == [5]


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"\xe5\xa0" + bytes(32) + b"\xc0\xc0\x80\xc0", "has no validators"),
        (rlp_list(b"\xa0" + bytes(32) + LISTED)[:-3], "cannot decode"),
        (b"", "cannot decode"),
    ],
)
def test_a_genesis_without_validators_says_where_they_should_be(data, cause):
    assert cause in refusal(genesis("qbft", data))


def test_equal_votes_need_no_stake_and_doubts_become_warnings(tmp_path):
    def loaded(content):
        (tmp_path / "v.json").write_text(json.dumps(content))
        return sim.load_scenario({"validators": {"file": str(tmp_path / "v.json")}})

    scenario = loaded([f"0x{each.hex()}" for each in ADDRESSES])
    assert (scenario.validators.count, scenario.validators.stake.kind) == (4, "equal")
    assert file_notes(scenario)[0].endswith("each validator has one vote")
    scenario = loaded({"total_stake": 9 * 10**6, "validators": [{"stake": 10**6}] * 4})
    assert any("states a total of 9,000,000" in each for each in warnings_of(scenario))


def test_totals_have_all_their_digits():
    account = read(near(10**30 + 1, 10**30 + 2)).account[-1]
    assert f"{2 * 10**30 + 3:,} in total" in account
    assert "4,000,000,000.75 in total" in read("stake\n1000000000.5\n3000000000.25\n").account[-1]


def test_a_stated_total_is_compared_with_ours():
    assert "`data.total_voting_power` matches the total of the active" in read(APTOS).account[-1]
    assert "`totalStake` matches the total of `stakingPoolSuiBalance`" in read(SUI).account[-1]
    (doubt,) = read(APTOS, sheet="active_validators").doubts
    assert "states a total of 21, but the total of the active set is 12" in doubt
    assert read(APTOS, sheet="active_validators", partial=True).doubts == ()
    in_coins = {"totalStake": "12.5", "validators": [{"stake": 5 * 10**9}, {"stake": 75 * 10**8}]}
    assert "apart from its unit" in read(in_coins).account[-1]
    (doubt,) = read("name,stake\na,10\nb,20\nc,45\nTotal,60\n").doubts
    assert doubt.startswith("line 5 states a total of 60, but the total of the active set is 75")


def test_several_possible_stakes_are_shown_and_can_be_added():
    text = "name,own_bond,delegated\na,5,0\nb,7,100\n"
    assert "`own_bond` (2 rows, 12 in total) or `delegated` (1 row, 100 in total)" in refusal(text)
    assert "columns: {stake: HEADER}" in refusal(text)
    assert stakes(text, columns={"stake": "own_bond + delegated"}) == [5, 107]
    assert "did you mean `delegated`" in refusal(text, columns={"stake": "own_bond + delegate"})
    mixed = "a,b\n5 ATOM,7 uatom\n"
    assert "cannot add" in refusal(mixed, columns={"stake": "a + b"})


@pytest.mark.parametrize(
    ("text", "rival"),
    [
        ("stake,delegated_stake\n5,0\n7,100\n", "`delegated_stake` (1 row, 100 in total)"),
        ("stake,total_stake\n5,5\n7,107\n", "`total_stake` (2 rows, 112 in total)"),
        ("stake,voting_power\n50,5\n70,7\n", None),
        ("total_stake,self_stake\n5,5\n107,7\n", None),
        ("stake,self_stake,delegated\n6,5,1\n107,7,100\n", None),
        ("stake,delegators,delegation_fee\n5,1,9\n7,30,2\n", None),
    ],
)
def test_a_column_that_gives_other_shares_is_not_dropped_in_silence(text, rival):
    assert rival in refusal(text) if rival else read(text).doubts == ()
    assert read(text, columns={"stake": text.partition(",")[0]}).doubts == ()


def test_codes_that_may_be_a_status_are_refused():
    said = refusal("stake,state\n5,0\n7,2\n9,2\n")
    assert "`0` (1 row, 5 in total), `2` (2 rows, 16 in total)" in said
    assert read("stake,state\n5,Texas\n7,Ohio\n").doubts == ()


def test_lists_can_be_joined():
    content = {"active": [{"stake": 5}], "inactive": [{"stake": 7}] * 2, "leaving": []}
    assert "`active` (1 item), `inactive` (2 items)" in refusal(content)
    roster = read(content, sheet="active + inactive + leaving")
    assert roster.labels["inactive"] == ("false", "true", "true")
    assert "`gone`, but no list" in refusal(content, sheet="active + gone")


def test_a_like_list_beside_the_validators_is_named():
    content = {"validators": [{"stake": 5}], "leaving": [{"stake": 7}], "peers": [{"ip": "a"}]}
    account = read(content).account[-1]
    assert account.endswith("`leaving` (1 item) is ignored without `sheet: validators + leaving`")
    assert stakes(content, sheet="validators + leaving") == [5, 7]


def test_lists_inside_a_list_can_be_reached():
    rows = [{"key_address": name, "power": 5} for name in "ab"]
    content = {"eras": [{"number": n, "total_stake": 10, "members": rows} for n in (1, 2)]}
    assert "listed for 2 values of `eras.number`" in refusal(content, sheet="members")
    assert stakes(content, sheet="eras.members", where={"eras.number": "2"}) == [5, 5]
    assert "add `sheet: members`" in refusal({"eras": [{"members": rows}]})


def test_validators_of_one_list_may_share_a_key():
    rows = [{"public_key": "ed25519:a", "stake": stake} for stake in (5, 7)]
    assert stakes({"now": rows, "next": rows[:1]}, sheet="now") == [5, 7]
    assert "duplicates the validator" in refusal(
        {"now": rows[:1], "next": rows[:1]}, sheet="now + next"
    )


def test_pages_can_be_joined_unless_the_last_is_missing():
    rows = cosmos(3, 1, 3)
    first = json.dumps({"validators": rows[:2], "pagination": {"next_key": "k"}})
    last = json.dumps({"validators": rows[2:], "pagination": {"next_key": None}})
    assert stakes(f"{first}\n{last}", sheet="validators") == [10, 12]
    assert "one page of a longer response" in refusal(f"{first}\n{first}", sheet="validators")


def test_the_advice_for_joined_pages_leads_to_their_validators():
    pages = [
        rpc({"items": [{"id": f"{page}{at}", "stake": {"total": 5}} for at in range(2)]})
        for page in "ab"
    ]
    advice = refusal(pages)
    assert advice.index("add `sheet: result.items`") < advice.index("`columns:")
    assert stakes(pages, sheet="result.items", columns={"stake": "stake.total"}) == [5] * 4


def test_a_page_of_graphql_is_noticed_at_any_depth():
    page = {"pageInfo": {"hasNextPage": True}, "nodes": [{"votingPower": 5}]}
    assert "one page" in refusal({"data": {"epoch": {"set": page}}}, sheet="nodes")


@pytest.mark.parametrize("rows", [aptos(5, 7), near(5, 7), [DELEGATED], SOLANA["current"]])
def test_a_validator_that_an_export_repeats_is_named(rows):
    (doubt,) = read([*rows, rows[0]]).doubts
    assert f"is repeated in row {len(rows) + 1};" in doubt


def test_a_first_row_that_looks_like_a_validator_is_named():
    (doubt,) = read("90.5\n70\n50\n", columns={"stake": "90.5"}).doubts
    assert "`90.5` was read as the header" in doubt
    (doubt,) = read("".join(f"valoper{n}{'q' * 30}\n" for n in range(3))).doubts
    assert "was read as the header" in doubt
    assert read("name,2024\na,5\nb,7\n", columns={"stake": "2024"}).doubts == ()


def test_a_sum_has_each_column_once_and_one_denomination():
    text = "own (ATOM),lent (uatom),more (ATOM)\n5,7,1\n"
    assert "cannot add" in refusal(text, columns={"stake": "own (ATOM) + lent (uatom)"})
    assert "twice" in refusal(text, columns={"stake": "own (ATOM) + own (ATOM)"})
    assert stakes(text, columns={"stake": "own (ATOM) + more (ATOM)"}) == [6]


def test_delegations_in_a_genesis_add_to_the_stake():
    created = [CREATED | {"validator_address": name} for name in "ab"]
    delegated = {"@type": "/MsgDelegate", "validator_address": "b", "amount": {"amount": "10"}}
    assert stakes({"gen_txs": [{"body": {"messages": [*created, delegated]}}]}) == [6, 16]


def test_a_flag_of_producers_is_refused():
    assert "which values of `producer` mean active" in refusal("stake,producer\n5,true\n7,false\n")


def test_an_object_around_the_list_is_no_validator():
    state = {"totalStake": "12", "members": [{"votingPower": 5}, {"votingPower": 7}]}
    assert stakes(rpc({"V2": state})) == [5, 7]
