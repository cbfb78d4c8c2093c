"""Unpacks the validators that a file does not list as objects, such as those of a genesis block."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from sim.readers.table.grid import refuse
from sim.readers.table.json import flat_cells, json_cell
from sim.readers.table.json_lists import Objects, under, unwrap_response
from sim.settings.quantities import plural

_ADDRESS_BYTES = 20
_VANITY_BYTES = 32
_SEAL_BYTES = 65
_BFT_PROTOCOLS = ("qbft", "ibft2", "ibft", "istanbul")
_ASK_THE_CHAIN = "use the response of the `qbft_getValidatorsByBlockNumber` RPC method instead"
_FIELDS = {
    "name": ("description.moniker",),
    "stake": ("value.amount", "amount.amount", "delegation.amount"),
    "address": ("validator_address", "validator_addr"),
}
"""The keys that the messages of staking have had in the versions of the Cosmos SDK."""


def consumer_validators(genesis: Any) -> Objects:
    """Return the validators that a provider lends to a consumer chain of Interchain Security.

    The chain's own `gen_txs` then create only governors, which do not vote on blocks.
    """
    module = under(genesis, "ccvconsumer") or genesis
    # Under `preCCV`, a chain that is changing over still has validators of its own.
    if not isinstance(module, dict) or module.get("preCCV"):
        return []
    listed = under(module, "initial_val_set") or ()
    return [each for each in listed if isinstance(each, dict)]


def created_validators(genesis: Any) -> Objects:
    """Return the validators of a new Cosmos SDK chain, which transactions in its genesis create."""
    if under(genesis, "validators"):
        return []
    messages = _messages(genesis)
    validators = _created_validators(messages)
    if validators and under(genesis, "staking.delegations"):
        refuse(
            "`staking.delegations` in this genesis file lists stake that its transactions do not "
            "create; use the running chain's `/validators` response instead"
        )
    return _with_delegations(validators, messages, "address", "stake")


def unstarted_validators(genesis: Any) -> Objects:
    """Return the validators that a Cosmos SDK genesis lists, and those that it creates.

    A genesis that was exported from a running chain keeps that chain's bonded validators, unless
    it has transactions. If it lists CometBFT's validators too, the chain must arrive at those.
    """
    listed = under(genesis, "validators")
    if not isinstance(listed, list) or not all(map(_is_operator, listed)):
        return []
    messages = _messages(genesis)
    module = under(genesis, "app_state.staking") or under(genesis, "app_state.stake")
    if not messages and (not isinstance(module, dict) or module.get("exported")):
        return []
    created = [
        {"operator_address": address, "tokens": stake, "description": {"moniker": name}}
        for name, stake, address in map(dict.values, _created_validators(messages))
    ]
    return _with_delegations([*listed, *created], messages, "operator_address", "tokens")


def _is_operator(item: Any) -> bool:
    return isinstance(item, dict) and {"operator_address", "tokens"} <= item.keys()


def _messages(genesis: Any) -> list[dict[str, str]]:
    """Return the cells of each message in the transactions of a genesis, with lower-case keys."""
    transactions = under(genesis, "gen_txs") or under(genesis, "gentxs") or ()
    lists = (under(each, "messages") or under(each, "msg") or () for each in transactions)
    messages = (flat_cells(each) for listed in lists for each in listed if isinstance(each, dict))
    return [{key.lower(): cell for key, cell in each.items()} for each in messages]


def _field(message: dict[str, str], name: str) -> str | None:
    """Return one of `_FIELDS`. The older encoding has the fields of a message under `value`."""
    cells = (message.get(prefix + key) for key in _FIELDS[name] for prefix in ("", "value."))
    return next(filter(None, cells), None)


def _created_validators(messages: list[dict[str, str]]) -> Objects:
    creations = (each for each in messages if _has_type(each, "MsgCreateValidator"))
    return [{name: _field(each, name) for name in _FIELDS} for each in creations]


def _with_delegations(
    validators: Objects, messages: list[dict[str, str]], address: str, stake: str
) -> Objects:
    """Return validators with what messages delegate to them. `address` and `stake` are keys."""
    rows = [dict(each) for each in validators]
    by_address = {json_cell(each[address]): each for each in rows}
    for message in (each for each in messages if _has_type(each, "MsgDelegate")):
        if row := by_address.get(_field(message, "address") or ""):
            amounts = json_cell(row[stake]), _field(message, "stake")
            row[stake] = str(sum(map(_whole_amount, amounts)))
    return rows


def _has_type(message: dict[str, str], name: str) -> bool:
    return message.get("@type", message.get("type", "")).endswith(name)


def _whole_amount(text: str | None) -> int:
    if text is None or not re.fullmatch("[0-9]{1,78}", text):
        refuse("a transaction amount in this genesis file is not a whole number")
    return int(text)


def listed_addresses(answer: Any) -> Objects:
    """Return the validators of a plain list of Ethereum addresses."""
    listed = unwrap_response(answer)
    if not isinstance(listed, list) or not all(map(_is_address, listed)):
        return []
    return [{"address": each} for each in listed]


def _is_address(value: Any) -> bool:
    return isinstance(value, str) and re.fullmatch("(?:0x)?[0-9a-fA-F]{40}", value) is not None


def extra_data_validators(genesis: Any) -> Objects:
    """Return the validators in the `extraData` of an Ethereum genesis. Raises TextError."""
    config = _config(genesis)
    for protocol in _BFT_PROTOCOLS:
        options = _lower_keys(config.get(protocol))
        if options.get("validatorcontractaddress") or _is_contract_mode(options):
            refuse(
                f"in this genesis file, `{protocol}` lets a contract select the validators, so "
                f"`extraData` does not determine who votes; {_ASK_THE_CHAIN}"
            )
    written = _lower_keys(genesis).get("extradata")
    is_clique = "clique" in config
    if written is None or (not is_clique and config.keys().isdisjoint(_BFT_PROTOCOLS)):
        return []
    try:
        data = bytes.fromhex(str(written).lower().removeprefix("0x"))
        addresses = _signers(data) if is_clique else _bft_validators(data)
    except ValueError:
        refuse("cannot decode the validators in `extraData` of this genesis file")
    changes = _transitions(config)
    sets = {"0": [f"0x{each.hex()}" for each in addresses]} | changes
    if not sets["0"]:
        refuse(
            f"this genesis file has no validators (a contract may select them); {_ASK_THE_CHAIN}"
        )
    return [
        {"address": each, "from_block": block} if changes else {"address": each}
        for block, listed in sets.items()
        for each in listed
    ]


def validator_transitions(genesis: Any) -> list[str]:
    """Return a phrase for each transition of an Ethereum genesis that replaces the validators."""
    return [
        f"`transitions` has {plural(len(listed), 'validator')} from block {block}"
        if listed
        else f"`transitions` lets a contract select the validators from block {block}"
        for block, listed in _transitions(_config(genesis)).items()
        if block != "0"
    ]


def _config(genesis: Any) -> dict[str, Any]:
    return _lower_keys(under(genesis, "config") or _lower_keys(genesis).get("config"))


def _lower_keys(item: Any) -> dict[str, Any]:
    """Return an object with lower-case keys, since Besu and Geth accept any letter case."""
    return {key.lower(): value for key, value in item.items()} if isinstance(item, dict) else {}


def _is_contract_mode(options: dict[str, Any]) -> bool:
    return json_cell(options.get("validatorselectionmode")).lower() == "contract"


def _transitions(config: dict[str, Any]) -> dict[str, list[Any]]:
    """Return the validators from each block at which they change, with none for a contract.

    Besu has a list of transitions for each protocol, and GoQuorum has a single list.
    """
    written = config.get("transitions")
    lists = written.values() if isinstance(written, dict) else [written]
    found: dict[str, list[Any]] = {}
    for item in (item for each in lists if isinstance(each, list) for item in each):
        keys = _lower_keys(item)
        block = json_cell(keys.get("block"))
        if re.fullmatch("0[xX][0-9a-fA-F]{1,16}", block):
            block = str(int(block, 16))
        if _is_contract_mode(keys):
            found[block] = []
        elif isinstance(listed := keys.get("validators"), list) and listed:
            found[block] = listed
    return found


def _signers(data: bytes) -> list[bytes]:
    """Return the addresses between the vanity and the seal, as Clique has them (EIP-225)."""
    packed = data[_VANITY_BYTES:-_SEAL_BYTES]
    if len(packed) % _ADDRESS_BYTES:
        raise ValueError("not a sequence of addresses")
    return [packed[at : at + _ADDRESS_BYTES] for at in range(0, len(packed), _ADDRESS_BYTES)]


def _bft_validators(data: bytes) -> list[bytes]:
    """Return the addresses in a list that begins with the vanity, or in one that follows it."""
    try:
        (whole,) = _rlp_items(data)
        _, listed, *_ = _rlp_items(whole)
    except ValueError:
        # The first IBFT has the vanity before the list.
        (whole,) = _rlp_items(data[_VANITY_BYTES:])
        listed, *_ = _rlp_items(whole)
    addresses = _rlp_items(listed)
    if any(len(each) != _ADDRESS_BYTES for each in addresses):
        raise ValueError("not a list of addresses")
    return addresses


def _rlp_items(data: bytes) -> list[bytes]:
    """Return the content of each item in a sequence. Raises ValueError if the last is cut short.

    This is the recursive length prefix of Ethereum's yellow paper, appendix B.
    """
    items = []
    at = 0
    while at < len(data):
        prefix = data[at]
        start = at + 1
        size = prefix - (0xC0 if prefix >= 0xC0 else 0x80)
        if prefix < 0x80:
            # A small byte stands for itself.
            start, size = at, 1
        elif size > 55:
            # The size of a long item follows in 1 to 8 bytes.
            start += size - 55
            size = int.from_bytes(data[at + 1 : start])
        at = start + size
        if at > len(data):
            raise ValueError("an item is cut short")
        items.append(data[start:at])
    return items


DECODERS: dict[str, Callable[[Any], Objects]] = {
    each.__name__: each
    for each in (
        consumer_validators,
        created_validators,
        unstarted_validators,
        extra_data_validators,
        listed_addresses,
    )
}
CHANGES: dict[str, Callable[[Any], list[str]]] = {"validator_transitions": validator_transitions}
