"""Unpacks the validators that a file does not list as objects, such as those of a genesis block."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from sim.readers.table.grid import refuse
from sim.readers.table.json import flat_cells
from sim.readers.table.json_lists import Objects, under, unwrapped

_ADDRESS_BYTES = 20
_VANITY_BYTES = 32
_SEAL_BYTES = 65
_CREATED = {"name": "description.moniker", "stake": "value.amount", "address": "validator_address"}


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
    transactions = under(genesis, "gen_txs") or under(genesis, "gentxs") or ()
    lists = (under(each, "messages") or under(each, "msg") or () for each in transactions)
    messages = [flat_cells(each) for listed in lists for each in listed if isinstance(each, dict)]
    validators = [
        {name: each.get(key) or each.get(f"value.{key}") for name, key in _CREATED.items()}
        for each in messages
        if _has_type(each, "MsgCreateValidator")
    ]
    if validators and under(genesis, "staking.delegations"):
        refuse(
            "`staking.delegations` of this genesis names stake that its transactions do not "
            "create; give the started chain's answer of `/validators` instead"
        )
    by_address = {each["address"]: each for each in validators}
    for message in (each for each in messages if _has_type(each, "MsgDelegate")):
        address = message.get("validator_address") or message.get("value.validator_address")
        amount = message.get("amount.amount") or message.get("value.amount.amount")
        if validator := by_address.get(address):
            validator["stake"] = str(_whole_amount(validator["stake"]) + _whole_amount(amount))
    return validators


def _has_type(message: dict[str, str], name: str) -> bool:
    return message.get("@type", message.get("type", "")).endswith(name)


def _whole_amount(text: str | None) -> int:
    if text is None or not re.fullmatch("[0-9]{1,78}", text):
        refuse("an amount in the transactions of this genesis is not a whole number")
    return int(text)


def listed_addresses(answer: Any) -> Objects:
    """Return the validators of a plain list of Ethereum addresses."""
    listed = unwrapped(answer)
    if not isinstance(listed, list) or not all(map(_is_address, listed)):
        return []
    return [{"address": each} for each in listed]


def _is_address(value: Any) -> bool:
    return isinstance(value, str) and re.fullmatch("(?:0x)?[0-9a-fA-F]{40}", value) is not None


def extra_data_validators(genesis: Any) -> Objects:
    """Return the validators in the `extraData` of an Ethereum genesis. Raises TextError."""
    config = under(genesis, "config")
    if not isinstance(config, dict):
        return []
    # Geth reads keys in any letter case, and its own guide writes `extradata`.
    written = [value for key, value in genesis.items() if key.lower() == "extradata"]
    if not written:
        return []
    is_clique = "clique" in config
    if not is_clique and config.keys().isdisjoint(("qbft", "ibft2", "ibft", "istanbul")):
        return []
    try:
        data = bytes.fromhex(str(written[0]).removeprefix("0x"))
        addresses = _signers(data) if is_clique else _bft_validators(data)
    except ValueError:
        refuse("`extraData` should hold the validators of this genesis, but it cannot be decoded")
    if not addresses:
        refuse(
            "`extraData` of this genesis has no validators, as when a contract selects them; give "
            "the answer of the RPC method `qbft_getValidatorsByBlockNumber` instead"
        )
    return [{"address": f"0x{each.hex()}"} for each in addresses]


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
    for each in (consumer_validators, created_validators, extra_data_validators, listed_addresses)
}
