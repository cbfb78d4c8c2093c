"""Reads a file of validators: a table with one row for each, or a CometBFT genesis file.

The result keeps what the file says. `placing.py` turns its places into regions of the scenario.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import replace
from decimal import Context, Decimal
from typing import Any

from sim.scenario.files.roster import Roster, RosterEntry
from sim.settings.input_files import as_input, frame_input
from sim.settings.quantities import BANDWIDTH
from sim.settings.selection import MAX_VALIDATORS
from sim.settings.table_files import CellTable, TableFile, read_table, remembered
from sim.settings.table_numbers import NO_VALUE

ROLES = {
    "stake": (
        *("stake", "active_stake", "activated_stake", "voting_power", "power", "stake_weight"),
        *("total_stake", "staked", "bonded_tokens", "tokens", "effective_balance", "weight"),
    ),
    "name": (
        *("name", "moniker", "description.moniker", "validator", "validator_name", "id"),
        *("identity", "address", "operator_address", "node", "pubkey"),
    ),
    "region": ("region", "cloud_region", "place", "site"),
    "city": ("city", "town", "location"),
    "latitude": ("latitude", "lat"),
    "longitude": ("longitude", "lon", "lng", "long"),
    "coordinates": ("coordinates", "coords", "lat_lon", "lat_lng", "lat_long", "loc"),
    "bandwidth": ("bandwidth", "uplink", "link_speed"),
    "cores": ("cores", "cpu_cores", "cpus"),
    "machine": ("machine", "machine_type", "instance_type"),
}
"""The usual names of the column of each role, best first."""
_ALSO_LABELS = ("name", "region", "city", "machine")
MAX_TOTAL_STAKE = 10**18
"""The most stake units of all validators together, so that their sum fits the 64-bit tables."""
_MOST_DECIMALS = 9
"""Digits beyond this are the noise of floating point, as in 106.67999999999999."""
_EXACT = Context(prec=100)
_DEGREES = r"([-+]?[0-9]+(?:[.,][0-9]+)?)°?"
_PAIR = re.compile(rf"\(? ?{_DEGREES}(?: ?[,;/] ?| ){_DEGREES} ?\)?")
_MAX_CORES = 2_048
_SLOWEST, _FASTEST = BANDWIDTH.parse("1 Mbit/s"), BANDWIDTH.parse("1 Tbit/s")


@remembered
def read_roster(source: TableFile) -> Roster:
    """Return the validators of a file, without the rows that have no stake. Raises TableErrors."""
    table = read_table(_first_validators(source), ROLES, within=("validators",))
    found = {role: table.find(role) for role in ROLES}
    stakes, exponent = _stakes(table, found["stake"])
    kept = [row for row, stake in enumerate(stakes) if stake != 0]
    if not 0 < len(kept) <= MAX_VALIDATORS:
        table.fail(f"{len(kept):,} validators have stake; there may be 1 to {MAX_VALIDATORS:,}")
    nothing = [None] * len(table)
    region, city, machine = (
        nothing if (column := found[role]) is None else table.texts(column)
        for role in ("region", "city", "machine")
    )
    points = _points(table, found["latitude"], found["longitude"], found["coordinates"])
    bandwidth = nothing if found["bandwidth"] is None else _bandwidths(table, found["bandwidth"])
    cores = nothing if found["cores"] is None else _cores(table, found["cores"])
    columns = {role: column for role in _ALSO_LABELS if (column := found[role]) is not None}
    for header in table.others():
        columns[f"{header} (file)" if header in columns else header] = header
    texts = {label: table.texts(column) for label, column in columns.items()}
    empty = [] if found["stake"] is None else _empty(table, found["stake"])
    table.check()
    entries = (
        RosterEntry(
            row=row + 1,
            line=table.line(row),
            stake=stakes[row],
            region=region[row],
            city=city[row],
            point=points[row],
            bandwidth_bits_per_s=bandwidth[row],
            cores=cores[row],
            machine=machine[row],
        )
        for row in kept
    )
    return Roster(
        entries=tuple(entries),
        labels={label: tuple(cells[row] or "" for row in kept) for label, cells in texts.items()},
        stake_column=found["stake"],
        stake_exponent=exponent,
        without_stake=tuple(table.line(row) for row, stake in enumerate(stakes) if stake == 0),
        unknown_stake=tuple(table.line(row) for row, is_empty in enumerate(empty) if is_empty),
    )


def _first_validators(source: TableFile) -> TableFile:
    """Return the validators of a new Cosmos SDK chain as a table, and any other file as it is.

    The genesis file of such a chain lists no validators, but the transactions that create them.
    """
    content = as_input(source.file).content or b""
    if b'"gen_txs"' not in content or source.sheet:
        return source
    import polars as pl

    try:
        genesis: Any = json.loads(content)
        if genesis.get("validators") or genesis.get("consensus", {}).get("validators"):
            return source
        rows = [
            {
                "name": str(message["description"]["moniker"]),
                "stake": str(message["value"]["amount"]),
                "address": str(message["validator_address"]),
            }
            for transaction in genesis["app_state"]["genutil"]["gen_txs"]
            for message in transaction["body"]["messages"]
            if message["@type"].endswith(".MsgCreateValidator")
        ]
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return source  # The reader of tables says what is wrong with it.
    return replace(source, file=frame_input(pl.DataFrame(rows)) or source.file) if rows else source


def _stakes(table: CellTable, column: str | None) -> tuple[Sequence[int | None], int]:
    """Return each row's stake in whole stake units, and the power of ten by which it is scaled."""
    if column is None:
        return [None] * len(table), 0
    amounts = [amount or Decimal(0) for amount in table.decimals(column)]
    for row, amount in enumerate(amounts):
        if amount < 0:
            table.complain(row, column, f"a stake cannot be negative, but this one is {amount}")
            amounts[row] = Decimal(0)
    return whole_units(amounts)


def whole_units(amounts: Sequence[Decimal]) -> tuple[list[int], int]:
    """Scale amounts by a power of ten to whole numbers, and return them with that exponent.

    The exponent is the smallest that keeps nine decimals, or lower if the sum would then exceed
    `MAX_TOTAL_STAKE`. An amount above 0 stays above 0.
    """
    largest, total = max(amounts), sum(amounts, Decimal(0))
    exponent = _MOST_DECIMALS + max(0, -largest.adjusted() - 1) if largest else 0
    while total.scaleb(exponent) > MAX_TOTAL_STAKE:
        exponent -= 1
    units = [max(round(each.scaleb(exponent, _EXACT)), int(each > 0)) for each in amounts]
    while exponent > 0 and not any(each % 10 for each in units):
        units, exponent = [each // 10 for each in units], exponent - 1
    return units, exponent


def _points(
    table: CellTable, latitude: str | None, longitude: str | None, both: str | None
) -> list[tuple[int, int] | None]:
    """Return each row's latitude and longitude in microdegrees. `0, 0` stands for unknown."""
    pairs: Sequence[tuple[Decimal | None, Decimal | None]]
    if latitude or longitude:
        columns = table.need("latitude"), table.need("longitude")
        pairs = list(zip(*map(table.decimals, columns), strict=True))
    elif both:
        columns = both, both
        pairs = [_pair(table, row, both, cell) for row, cell in enumerate(table.texts(both))]
    else:
        return [None] * len(table)
    points: list[tuple[int, int] | None] = [None] * len(table)
    empty = [_empty(table, column) for column in columns]
    for row, (north, east) in enumerate(pairs):
        if not north and not east:
            continue
        if north is None or east is None:
            # The table has already noted a cell that holds something other than a number.
            if empty[east is None][row]:
                table.complain(row, columns[east is None], "only one of two coordinates is given")
        elif abs(north) > 90:
            table.complain(row, columns[0], f"the latitude {north} is not between -90 and 90")
        elif abs(east) > 180:
            table.complain(row, columns[1], f"the longitude {east} is not between -180 and 180")
        else:
            points[row] = round(north * 10**6), round(east * 10**6)
    return points


def _empty(table: CellTable, column: str) -> list[bool]:
    """Return whether each cell of a column has no value, which includes `n/a` and the like."""
    return [cell is None or cell.lower() in NO_VALUE for cell in table.texts(column)]


def _pair(
    table: CellTable, row: int, column: str, cell: str | None
) -> tuple[Decimal | None, Decimal | None]:
    """Return the two numbers of a cell such as `52.37,4.89`, `(52.37, 4.89)` or `52,37; 4,89`."""
    if cell is None or cell.lower() in NO_VALUE:
        return None, None
    found = _PAIR.fullmatch(cell.replace("\N{MINUS SIGN}", "-"))
    if found is None or re.fullmatch(r"[-+0-9]+,[0-9]+,[0-9]+", cell):
        table.complain(row, column, f"`{cell:.60}` is not `latitude,longitude`, as in `52.37,4.89`")
        return None, None
    return Decimal(found[1].replace(",", ".")), Decimal(found[2].replace(",", "."))


def _bandwidths(table: CellTable, column: str) -> list[int | None]:
    rates = table.quantities(column, BANDWIDTH)
    for row, rate in enumerate(rates):
        if rate is not None and not _SLOWEST <= rate <= _FASTEST:
            table.complain(row, column, "a bandwidth must be between 1 Mbit/s and 1 Tbit/s")
    return rates


def _cores(table: CellTable, column: str) -> list[int | None]:
    counts: list[int | None] = [None] * len(table)
    for row, count in enumerate(table.decimals(column)):
        if count is not None and 1 <= count <= _MAX_CORES and count == int(count):
            counts[row] = int(count)
        elif count is not None:
            table.complain(row, column, f"expected a whole number from 1 to {_MAX_CORES:,}")
    return counts
