"""Reads a file of validators: a table with one row for each, or the export of a chain.

The result keeps what the file says. `placing.py` turns its places into regions of the scenario.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from decimal import Decimal

from sim.inputs.source import TableFile
from sim.readers.table.files import CellTable, read_table
from sim.readers.table.json_lists import PLUS
from sim.readers.table.numbers import NO_VALUE
from sim.readers.table.rows import flow_text
from sim.readers.validators.exports import ChainExport, chain_exports, recognise
from sim.scenario.files.active_set import penalty_remarks, status_columns
from sim.scenario.files.active_stakes import active_stakes
from sim.scenario.files.roster import Roster, RosterEntry
from sim.scenario.files.stake_columns import stake_columns
from sim.scenario.files.stake_units import whole_units
from sim.settings.quantities import BANDWIDTH
from sim.settings.selection import MAX_VALIDATORS
from sim.settings.spellings import YES, folded
from sim.world.cloud.machine_reading import processors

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
    "bandwidth": ("bandwidth", "uplink", "link_speed", "network_bandwidth", "network_speed"),
    "cores": ("cores", "cpu_cores", "physical_cores", "cpus"),
    "vcpus": ("vcpus", "vcpu", "virtual_cpus"),
    "machine": ("machine", "machine_type", "instance_type"),
    "status": (),
}
"""The usual names of the column of each role, best first."""
_ALSO_LABELS = ("name", "region", "city", "machine")
_DEGREES = r"([-+]?[0-9]+(?:[.,][0-9]+)?)°?"
_PAIR = re.compile(rf"\(? ?{_DEGREES}(?: ?[,;/] ?| ){_DEGREES} ?\)?")
_MAX_CORES = 2_048
_SLOWEST = BANDWIDTH.parse("1 Mbit/s")
_FASTEST = BANDWIDTH.parse("1 Tbit/s")


def parse_roster(source: TableFile) -> Roster:
    """Return the active validators of a file that have stake. Raises TableErrors."""
    table = read_table(source, ROLES, within=("validators",), recognise=recognise, with_totals=True)
    export = chain_exports().get(table.format)
    parts = stake_columns(table, export)
    found = {role: table.find(role) for role in ROLES if role not in ("stake", "vcpus", "status")}
    free = table.others()
    active = active_stakes(table, export, parts, found["name"])
    stakes, exponent = whole_units(active.amounts)
    if len(table) > MAX_VALIDATORS:
        table.fail(f"{len(table):,} validators have stake; expected 1 to {MAX_VALIDATORS:,}")
    nothing = [None] * len(table)
    region, city, machine = (
        nothing if (column := found[role]) is None else table.texts(column)
        for role in ("region", "city", "machine")
    )
    points = _points(table, found["latitude"], found["longitude"], found["coordinates"])
    bandwidth = nothing if found["bandwidth"] is None else _bandwidths(table, found["bandwidth"])
    cores = _cores(table)
    table.suspect("bandwidth", "bandwidth|uplink|[kmgt](?:bps|bit)")
    columns = {role: column for role in _ALSO_LABELS if (column := found[role]) is not None}
    for header in free:
        columns[f"{header} (file)" if header in columns else header] = header
    texts = {label: table.texts(column) for label, column in columns.items()}
    table.check()
    unused = {*table.others()} - {*table.filtered, *status_columns(table, free)}
    entries = (
        RosterEntry(
            row=table.rank(row),
            line=table.line(row),
            stake=stakes[row] if parts else None,
            region=region[row],
            city=city[row],
            point=points[row],
            bandwidth_bits_per_s=bandwidth[row],
            cores=cores[row],
            machine=machine[row],
        )
        for row in range(len(table))
    )
    return Roster(
        entries=tuple(entries),
        labels={label: tuple(cell or "" for cell in cells) for label, cells in texts.items()},
        stake_column=PLUS.join(parts) or None,
        stake_exponent=exponent,
        account=(
            *_format_notes(table, export, parts),
            *table.account(*_delinquent(table, free), *penalty_remarks(table, free)),
        ),
        doubts=active.doubts,
        has_equal_votes=export is not None and not export.weight,
        used_labels=tuple(label for label, column in columns.items() if column not in unused),
        is_whole=table.is_whole(*free),
    )


def _format_notes(
    table: CellTable, export: ChainExport | None, parts: Sequence[str]
) -> Iterator[str]:
    """Name the format that was recognised."""
    if export is not None:
        votes = "" if export.weight or parts else "each validator has one vote"
        phrases = filter(None, (export.name, votes, export.remark))
        yield f"{table.source.short_name} is recognised as {'; '.join(phrases)}"


def _delinquent(table: CellTable, free: Sequence[str]) -> Iterator[str]:
    """Say that delinquent validators are kept: on Solana, their stake counts for the quorum."""
    for column in (each for each in free if folded(each).removeprefix("is") == "delinquent"):
        cells = [cell for cell in table.texts(column) if cell and cell.lower() in YES]
        if cells and column not in table.filtered:
            yield (
                f"{len(cells):,} delinquent validators are kept, because their stake counts "
                "towards the quorum (exclude them with "
                f"`where: {{{flow_text(column)}: not {cells[0]}}}`)"
            )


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
    empty = [table.missing(column) for column in columns]
    for row, (north, east) in enumerate(pairs):
        if not north and not east:
            continue
        if north is None or east is None:
            # The table has already noted a cell that holds something other than a number.
            if empty[east is None][row]:
                table.complain(row, columns[east is None], "the latitude or longitude is missing")
        elif abs(north) > 90:
            table.complain(row, columns[0], f"the latitude {north} is not between -90 and 90")
        elif abs(east) > 180:
            table.complain(row, columns[1], f"the longitude {east} is not between -180 and 180")
        else:
            points[row] = round(north * 10**6), round(east * 10**6)
    return points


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
            table.complain(row, column, "the bandwidth must be between 1 Mbit/s and 1 Tbit/s")
    return rates


def _cores(table: CellTable) -> list[int | None]:
    cores = [count for _, count in processors(table, _MAX_CORES, is_whole=True)]
    if not any(cores):
        table.suspect("cores", r"^(?!.*(?:%|usage|util|load|hz)).*(?<![a-z])(?:cores|v?cpus?)\b")
    return cores
