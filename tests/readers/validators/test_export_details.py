"""Consumer chains, stated totals, roles and hexadecimal stakes give the right voting set."""

from __future__ import annotations

import json

import pytest

from tests.readers.validators.test_exports import (
    ADDRESSES,
    LISTED,
    cosmos,
    era,
    genesis,
    read,
    refusal,
    rlp_list,
    rpc,
    stakes,
)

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


def test_the_seats_of_its_governors_do_not_limit_a_consumer_chain():
    staking = {"params": {"max_validators": 1}}
    assert stakes({"app_state": {"ccvconsumer": LENT, "staking": staking}}) == [5, 4]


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
    assert "it has 4 of the 40 rows" in refusal({"total": 40, "validators": ROWS})


@pytest.mark.parametrize("key", ["total", "total_stake"])
def test_a_total_may_be_a_coin(key):
    roster = read({key: {"amount": "5000", "denom": "uatom"}, "validators": ROWS})
    assert "states a total of 5,000, but the total of the active set is 2,400" in repr(roster)


@pytest.mark.parametrize(
    ("column", "usual", "other"), [("role", "validator", "candidate"), ("standby", False, True)]
)
def test_rows_that_may_only_be_candidates_are_refused(column, usual, other):
    rows = [{**row, column: other if row["stake"] == 300 else usual} for row in ROWS]
    assert f"`{str(other).lower()}` (1 row, 300 in total)" in refusal(rows)
    assert stakes(rows, where={column: str(usual)}) == [900, 700, 500]


def test_stakes_may_be_hexadecimal():
    assert stakes([{**row, "stake": hex(row["stake"])} for row in ROWS]) == [900, 700, 500, 300]


@pytest.mark.parametrize("status", ["BOND_STATUS_BONDED", "BOND_STATUS_UNBONDED", 3, 1])
def test_a_genesis_has_its_listed_validators_and_those_that_it_creates(status):
    lent = {"@type": "MsgDelegate", "validator_address": "valoper1", "amount": {"amount": "9"}}
    genutil = {"gen_txs": [{"body": {"messages": [CREATE, lent]}}]}
    staking = {"validators": cosmos(status, status), "delegations": [{"shares": "10.0"}]}
    roster = read({"app_state": {"staking": staking, "genutil": genutil}})
    assert [each.stake for each in roster.entries] == [10, 20, 77]
    assert roster.doubts == ()


def test_a_genesis_bonds_the_largest_validators_unless_it_was_exported():
    rows = cosmos("BOND_STATUS_BONDED", *["BOND_STATUS_UNBONDED"] * 3, jailed=False)
    rows[3]["jailed"] = True
    staking = {"params": {"max_validators": 2}, "validators": rows}
    assert stakes({"app_state": {"staking": staking | {"exported": False}}}) == [11, 12]
    assert stakes({"app_state": {"staking": staking | {"exported": True}}}) == [10]


def test_the_first_transactions_of_a_genesis_had_other_keys():
    value = {"Description": {"moniker": "ann"}, "delegation": {"denom": "steak", "amount": "100"}}
    message = {"type": "cosmos-sdk/MsgCreateValidator", "value": value}
    roster = read({"app_state": {"gentxs": [{"value": {"msg": [message]}}]}})
    assert (roster.entries[0].stake, roster.labels["name"]) == (100, ("ann",))


def test_a_row_without_a_status_is_named():
    rows = [*cosmos("BOND_STATUS_BONDED"), {"operator_address": "b", "tokens": "5"}]
    (doubt,) = read(rows).doubts
    assert "`status` is empty in row 2" in doubt
    assert "`where: {status: [BOND_STATUS_BONDED]}`" in doubt
    assert stakes(rows, where={"status": "BOND_STATUS_BONDED"}) == [10]
    assert "because there is no `status`" in read(rows[1:]).doubts[0]
    assert read(rows[1:], columns={"status": "none"}).doubts == ()
    assert "empty in line 3" in read("stake,status\n5,active\n7,\n").doubts[0]
    assert read("stake,status\n5,jailed\n7,\n9,offline\n").doubts == ()


@pytest.mark.parametrize("key", ["balance", "remainingBalance"])
def test_validators_of_an_l1_without_a_balance_are_inactive(key):
    rows = [{"nodeID": f"NodeID-{n}", "weight": 20 + n, key: str(10 * n)} for n in range(3)]
    assert stakes(rows) == [21, 22]
    assert stakes(rows, where={key: ">= 0"}) == [20, 21, 22]


def with_transitions(transitions):
    content = genesis("qbft", rlp_list(b"\xa0" + bytes(32) + LISTED + b"\xc0"))
    content["config"]["transitions"] = transitions
    return content


@pytest.mark.parametrize("wrap", [list, lambda listed: {"qbft": listed}])
def test_transitions_that_change_the_validators_are_named_and_can_be_chosen(wrap):
    later = ("0x" + "a1" * 20, "0x" + "b2" * 20)
    content = with_transitions(wrap([{"block": 25, "validators": later}]))
    roster = read(content)
    assert len(roster.entries) == 4
    assert "has 2 validators from block 25; select a listed set with `where" in roster.doubts[0]
    chosen = read(content, where={"from_block": "25"})
    assert (chosen.labels["name"], chosen.doubts) == (later, ())
    first = read(with_transitions(wrap([{"block": 0, "validators": later}])))
    assert (first.labels["name"], first.doubts) == (later, ())
    contract = with_transitions(wrap([{"block": 9, "validatorSelectionMode": "contract"}]))
    assert "a contract select the validators from block 9" in read(contract).doubts[0]
    assert read(with_transitions(wrap([{"block": 9, "blockperiodseconds": 4}]))).doubts == ()


@pytest.mark.parametrize(
    "column",
    [
        *("total", "topUp", "locked", "delegated", "Delegations (ATOM)", "nominated", "backing"),
        *("stake_from_delegators", "selfBond", "external", "pledge", "account_stake"),
    ],
)
def test_a_further_amount_beside_the_stake_is_refused(column):
    rows = [{**row, column: 1_000} for row in ROWS]
    assert f"or `{column}` (4 rows, 4,000 in total); select the column with" in refusal(rows)
    assert stakes(rows, columns={"stake": "stake"}) == [900, 700, 500, 300]
    assert f"or `{column}`; select" in refusal([*rows[:3], {**ROWS[3], column: "unknown yet"}])
    assert read([{**row, "total_blocks": 1_000} for row in ROWS]).doubts == ()


@pytest.mark.parametrize("key", ["validators", "data"])
def test_a_separate_list_of_delegations_is_refused(key):
    content = {key: ROWS, "delegations": [{"validator": "v300", "amount": 5_000}]}
    assert "`delegations` (1 item) may add to `stake`" in refusal(content)
    assert read(content, columns={"stake": "stake"}).doubts == ()
    assert read({"stakers": ROWS}).doubts == ()


@pytest.mark.parametrize("key", ["total", "total_stake"])
@pytest.mark.parametrize(
    ("wrong", "right"),
    [("5,000", "2,400"), ("0x1388", "0x960"), ("5000uatom", "2400uatom"), ("5k ATOM", "2.4e3")],
)
def test_a_total_is_compared_however_it_is_written(key, wrong, right):
    (doubt,) = read({key: wrong, "validators": ROWS}).doubts
    assert "states a total of 5,000, but the total of the active set is 2,400" in doubt
    assert f"`{key}` matches the total" in read({key: right, "validators": ROWS}).account[-1]


def test_a_total_that_is_no_amount_is_named():
    account = read({"total_stake": "about 5000", "validators": ROWS}).account[-1]
    assert "`total_stake` is not compared" in account


@pytest.mark.parametrize(
    "sign",
    [
        *({"count": 40}, {"cursor": "abc"}, {"offset": 4}, {"page": 2}, {"meta": {"limit": 4}}),
        {"pageInfo": {"hasPreviousPage": True, "hasNextPage": False}},
        {"a": {"b": {"c": {"page_info": {"has_previous_page": True}}}}},
        {"previous": "https://example.org/?page=1", "next": None},
        {"_links": {"prev": {"href": "/validators?page=1"}}},
        {"pagination": {"prev_cursor": "abc"}},
        {"first": False, "last": True},
    ],
)
def test_what_may_be_one_page_is_refused(sign):
    assert "add `partial: true`" in refusal({"validators": ROWS, **sign})
    assert len(stakes({"validators": ROWS, **sign}, partial=True)) == 4
    assert len(stakes({"validators": ROWS, "total": 4, **sign})) == 4


@pytest.mark.parametrize("sign", [{"IsTruncated": True}, {"last": False}, {"NextMarker": "v3"}])
def test_other_signs_of_a_next_page(sign):
    assert "one page of a longer response" in refusal({"validators": ROWS, **sign})


def test_only_the_first_of_joined_pages_must_have_no_previous_one():
    infos = [{"hasPreviousPage": at > 0, "hasNextPage": at < 3} for at in range(4)]
    pages = [{"nodes": [row], "pageInfo": it} for row, it in zip(ROWS, infos, strict=True)]
    assert stakes(pages, sheet="nodes") == [900, 700, 500, 300]
    assert "`pageInfo.hasPreviousPage` points to an earlier" in refusal(pages[1:], sheet="nodes")


@pytest.mark.parametrize(
    ("column", "votes", "other"),
    [
        ("Role", "consensus", "collection"),
        ("node_role", "1", "3"),
        ("Node Type", "core", "edge"),
        ("type", "Validator", "backup"),
        ("purpose", "validator", "RPC node"),
        ("voting", "yes", "no"),
        ("roles", "validator", ""),
    ],
)
def test_a_node_list_with_roles_needs_the_voting_ones(column, votes, other):
    text = f"name,stake,{column}\na,5,{votes}\nb,7,{other}\nc,9,{votes}\n"
    assert f"`where: {{{column}: [VALUE, ...]}}`" in refusal(text)
    assert "`columns: {status: none}`" in refusal(text)
    assert stakes(text, where={column: votes}) == [5, 9]
    assert stakes(text, columns={"status": "none"}) == [5, 7, 9]
    assert stakes(text.replace(f"b,7,{other}", f"b,7,{votes}")) == [5, 7, 9]
    assert stakes(text.replace("b,7,", "b,0,")) == [5, 9]


def test_the_advice_on_an_unusual_stake_column_names_what_may_add_to_it():
    said = refusal("name,Own Stake,Nominated\na,11,800\nb,19,50\n")
    assert "`Nominated` (2 rows, 850 in total)" in said
    assert "`A + B`" in said


def test_an_empty_stake_is_not_zero():
    text = "name,stake,lent\na,5k,\nb,,\nc,7k,1k\nSource: the explorer,,\n"
    own, both = {"columns": {"stake": "stake"}}, {"columns": {"stake": "stake + lent"}}
    assert refusal(text, **own).endswith("exclude the row with `where: {stake: not empty}`")
    assert stakes(text, where={"stake": "not empty"}, **own) == [5_000, 7_000]
    assert refusal(text, **both).endswith("exclude the row with `where: {line: not 3}`")
    assert stakes(text, where={"line": "not 3"}, **both) == [5_000, 8_000]


def test_a_whole_answer_is_not_taken_for_a_page():
    whole = {"count": 4, "offset": 0, "cursor": None, "limit": 100, "blocks": {"count": 90}}
    assert read({"validators": ROWS, **whole}).doubts == ()
    pages = (json.dumps({"offset": at, "items": ROWS[at : at + 2]}) for at in (0, 2))
    assert read("\n".join(pages), sheet="items").doubts == ()
    assert "it has 4 of the 40 rows" in refusal({"recordsTotal": 40, "data": ROWS})


@pytest.mark.parametrize(
    "config",
    [
        {"qbft": {"validatorcontractaddress": "0x42"}},
        {"QBFT": {"validatorContractAddress": "0x42"}},
        {"ibft2": {"validatorSelectionMode": "Contract"}},
        {
            "qbft": {},
            "Transitions": {"qbft": [{"block": "0x0", "validatorSelectionMode": "CONTRACT"}]},
        },
    ],
)
def test_extra_data_does_not_count_in_contract_mode(config):
    listed = genesis("qbft", rlp_list(b"\xa0" + bytes(32) + LISTED + b"\xc0"))
    assert "a contract" in refusal(listed | {"config": config})


def test_casper_lists_a_past_era_since_version_2():
    def answer(count, **version):
        eras = [era(9 + at, 5 + at) for at in range(count)]
        return rpc({**version, "auction_state": {"era_validators": eras}})

    assert stakes(answer(3, api_version="2.0.0")) == [6]
    assert stakes(answer(2, api_version="2.0.0")) == [5]
    assert stakes(answer(4, api_version="1.5.8")) == [5]
    assert "`where: {era_validators.era_id: 10}`" in refusal(answer(3))
    assert stakes(answer(3), where={"era_validators.era_id": "10"}) == [6]


@pytest.mark.parametrize("exported", [False, True])
@pytest.mark.parametrize(("seats", "expected"), [("2", [12, 13]), ("180", [11, 12, 13])])
def test_a_provider_chain_seats_only_its_largest_validators(exported, seats, expected):
    rows = cosmos(*["BOND_STATUS_BONDED"] * 4)
    staking = {"params": {"max_validators": 3}, "validators": rows, "exported": exported}
    provider = {"params": {"max_provider_consensus_validators": seats}}
    assert stakes({"app_state": {"provider": provider, "staking": staking}}) == expected


@pytest.mark.parametrize(
    "status", ["PENDING_INACTIVE", "PendingInactive", "VALIDATOR_STATUS_PENDING_INACTIVE"]
)
def test_a_validator_that_leaves_at_the_end_of_the_epoch_still_votes(status):
    text = f"name,stake,state\na,1,ACTIVE\nb,2,{status}\nc,4,PENDING_ACTIVE\nd,8,INACTIVE\n"
    assert stakes(text) == [1, 2]


@pytest.mark.parametrize("usual", ["active", "signing"])
@pytest.mark.parametrize("status", ["pending_removal", "pending unbonding", "unjailed", "leaving"])
def test_a_state_that_may_still_vote_is_refused(usual, status):
    assert f"`{status}` (1 row" in refusal(f"name,stake,state\na,1,{usual}\nb,2,{status}\n")


def test_a_prometheus_result_has_one_validator_for_each_series():
    def answer(*series):
        result = [{"metric": {"instance": f"n{at}"}} | each for at, each in enumerate(series)]
        return {"status": "success", "data": {"result": result}}

    keys = {"columns": {"stake": "value"}}
    assert stakes(answer({"value": [60, "5"]}, {"value": [60, "7"]}), **keys) == [5, 7]
    ranges = answer({"values": [[0, "4"], [60, "5"]]}, {"values": [[60, "7"]]})
    assert "`where: {time: 60}`" in refusal(ranges, **keys)
    assert stakes(ranges, where={"time": "60"}, **keys) == [5, 7]
    mixed = ({"metric": {"__name__": name}, "value": [60, "5"]} for name in ("power", "height"))
    assert "`where: {__name__: power}`" in refusal(answer(*mixed), **keys)


def test_the_name_of_a_metric_is_not_that_of_a_validator():
    labels = ({"__name__": "voting_power", "moniker": name} for name in "ab")
    series = [{"metric": each, "value": [1735689600, "5"]} for each in labels]
    roster = read({"data": {"result": series}}, columns={"stake": "value"})
    assert roster.labels["name"] == ("a", "b")


def page(at, **pagination):
    return {"validators": cosmos(3, 3, 3)[at : at + 1], "pagination": pagination}


FIRST, SECOND = page(0, next_key="a", total="3"), page(1, next_key="b", total="0")
LAST, ERROR = page(2, next_key=None, total="0"), {"code": 8, "message": "slow down"}


@pytest.mark.parametrize("join", [list, lambda pages: "\n".join(map(json.dumps, pages))])
@pytest.mark.parametrize(
    ("pages", "said"),
    [
        ([FIRST, ERROR], "`pagination.total` is 3 in response 1"),
        ([FIRST, LAST], "`pagination.total` is 3 in response 1, but the file has 2 rows"),
        ([page(0), ERROR, page(2)], "response 2 of 3 has no list"),
        ([page(0, offset=0), page(2, offset=2)], "`pagination.offset` is 2 in response 2"),
        ([page(0, page=1), page(2, page=3)], "`pagination.page` is 3 in response 2"),
    ],
)
def test_a_missing_page_is_refused(join, pages, said):
    assert said in refusal(join(pages), sheet="validators")
    assert stakes(join(pages), sheet="validators", partial=True)[0] == 10


def test_all_pages_are_read_and_one_page_with_an_error_is_not():
    assert stakes([FIRST, SECOND, LAST, {"validators": []}], sheet="validators") == [10, 11, 12]
    assert "a page of the response is missing" in refusal([FIRST, ERROR])


@pytest.mark.parametrize("cell", ["n/a", "NaN", "-"])
def test_an_unknown_stake_is_not_zero(cell):
    text = f"name,stake,jailed\na,5,no\nb,{cell},no\nc,7,no\n"
    assert f":3:2: column `stake`: the stake `{cell}` is unknown" in refusal(text)
    assert stakes(text, where={"stake": f"not {cell}"}) == [5, 7]
    assert stakes(text.replace(f"{cell},no", f"{cell},yes")) == [5, 7]


def test_any_flag_in_the_export_of_an_unknown_chain_is_shown():
    rows = [{"addr": f"A{n}", "state": {"algo": n, "onl": 1 + n // 50}} for n in (11, 23, 71)]
    keys = {"columns": {"stake": "state.algo"}}
    (doubt,) = read({"alloc": rows}, **keys).doubts
    assert "`1` (2 rows, 34 in total), `2` (1 row, 71 in total)" in doubt
    assert "`where: {state.onl: [VALUE, ...]}`" in doubt
    assert stakes({"alloc": rows}, where={"state.onl": "1"}, **keys) == [11, 23]
