"""Parse a user's table of machine types."""

from __future__ import annotations

import re
from decimal import Decimal

from sim.readers.table.files import CellTable, read_table
from sim.readers.table.numbers import NO_VALUE, is_word
from sim.settings.quantities import BANDWIDTH, SIZE
from sim.settings.spellings import folded
from sim.world.cloud.machines import THREADS_PER_CORE, Machine, MachineTable, OwnTypes, provider_in

_PROCESSOR = re.compile(r"(?:(physical|cores?)|(v|vcpus?|vcores?|threads?|virtual|logical)|cpus?)")
_BURST = re.compile(r"(?i)up to ")
_NO_FIGURE = re.compile(r"(?i)ebs(?:[ -]?only)?|(?:very )?low(?: to moderate)?|moderate|high")
_SEVERAL = re.compile(r"^([0-9]{1,3}) ?[x\u00d7*] ?([0-9]+(?:\.[0-9]+)?)(?![0-9,.])")
_REMARKS = re.compile(r"(?i) ?\([0-9]+ ?[x\u00d7*].*\)| (?:nvme|ssds?|hdds?)\b")
_ROLES = {
    "name": ("name", "type", "machine", "machine_type", "instance_type", "api_name", "size"),
    "provider": ("provider", "cloud"),
    "vcpus": ("vcpus", "vcpu", "cpus", "cpu", "threads"),
    "cores": ("cores", "physical_cores", "cpu_cores"),
    "memory": ("memory", "memory_gib", "memory_gb", "ram", "instance_memory"),
    "bandwidth": (
        "bandwidth",
        "sustained_bandwidth",
        "baseline_bandwidth",
        "network",
        "network_bandwidth",
        "network_performance",
    ),
    "disk": ("disk", "local_disk", "instance_storage"),
    "source": ("source",),
    "date": ("date",),
}


def parse_types(source: MachineTable) -> OwnTypes:
    """Return the machine types in a file. Raises TableErrors."""
    table = read_table(source, _ROLES)
    name_column = type_column(table, "name") or table.need("name")
    counts = processors(table, 100_000)
    if not any(cores for _, cores in counts) and not table.find("cores"):
        table.need("vcpus")
    memory = _amounts(table, "memory")
    disk = _amounts(table, "disk")
    is_burst = list(map(_BURST.match, _texts(table, "bandwidth")))
    bandwidth = _amounts(table, "bandwidth")
    providers, sources, dates = (_texts(table, role) for role in ("provider", "source", "date"))
    table.suspect(
        "bandwidth", "^(?!.*(?:ebs|disk|storage|memory)).*(?:bandwidth|[kmgt](?:bps|bit))"
    )
    table.suspect("memory", r"^(?!.*(?:gpu|bandwidth|per|/)).*(?:mem|\bram\b)")
    found: dict[str, Machine] = {}
    stated = [_texts(table, role) for role in ("vcpus", "cores")]
    for row, name in enumerate(table.texts(name_column)):
        if name is None:
            table.complain(row, name_column, "a machine type needs a name")
            continue
        bare = name.rpartition(":")[2]
        provider = provider_in(name) or provider_in(f"{providers[row]}:{bare}")
        name = f"{provider}:{bare}" if provider else bare
        threads, cores = counts[row]
        if threads is None or cores is None:
            if not any((cells[row] or "").lower() not in NO_VALUE for cells in stated):
                table.complain(row, name_column, f"`{name}` has no core or vCPU count")
            continue
        sustained, burst = (None, bandwidth[row]) if is_burst[row] else (bandwidth[row], None)
        figures = (threads, cores, memory[row], sustained, disk[row] or 0)
        machine = Machine(name, *figures, sources[row], dates[row], burst)
        # A price list repeats a type for each region and operating system.
        if found.setdefault(name, machine) != machine:
            table.complain(row, name_column, f"`{name}` is listed twice; choose rows with `where`")
    table.check()
    return OwnTypes(found, table.account(*table.unused()), table.is_whole())


def type_column(table: CellTable, role: str) -> str | None:
    """Return the column of machine types. Beside `API Name`, a column `Name` has descriptions."""
    exact = [
        each for each in table.headers if folded(each) in ("apiname", "instancetype", "armskuname")
    ]
    is_stated = role in (table.source.columns or {})
    return table.take(role, exact[0]) if exact and not is_stated else table.find(role)


def _texts(table: CellTable, role: str) -> list[str]:
    column = table.find(role)
    return [text or "" for text in table.texts(column)] if column else [""] * len(table)


def processors(
    table: CellTable, most: int, *, is_whole: bool = False
) -> list[tuple[int | None, int | None]]:
    """Return the virtual CPUs and the physical cores of each row, from whatever columns it has.

    A share of one processor counts as one, unless `is_whole` refuses it.
    """
    named = {
        folded(it.replace("/", "per")).replace("coresper", "coreper"): it for it in table.headers
    }
    sockets = named.get("sockets")
    of_socket = named.get("corepersocket")
    columns = {role: table.find(role) for role in ("vcpus", "cores")}
    factors = [Decimal(1)] * len(table)
    is_stated = "cores" in (table.source.columns or {})
    is_open = not is_stated and folded(columns["cores"] or "") in ("", "cpus")
    if of_socket and sockets and (is_open or columns["cores"] == of_socket):
        columns["cores"] = table.take("cores", of_socket)
        factors = [each or Decimal(1) for each in table.decimals(table.take("sockets", sockets))]
    elif of_socket and (columns["cores"] == of_socket or (is_open and not columns["vcpus"])):
        advice = "add a `sockets` column, or select the total with `columns: {cores: HEADER}`"
        table.fail(f"`{of_socket}` counts the cores of one socket only; {advice}")
    threads = named.get("threadspercore")
    ratios = table.decimals(table.take("threads", threads)) if threads else [None] * len(table)
    counts: list[dict[str, int]] = [{} for _ in range(len(table))]
    for role, column in ((role, column) for role, column in columns.items() if column):
        is_virtual = role == "vcpus" or (threads and folded(column) == "cpus")
        in_header = table.heading(column).nouns
        for row, cell in enumerate(table.written(column, lambda unit: False)):
            if cell is None:
                continue
            count = cell[0] * (factors[row] if role == "cores" else 1)
            unit = cell[1]
            is_count = all(map(_PROCESSOR.fullmatch, unit.nouns)) and not unit.unclear
            is_count &= all(kind == "time" for kind, _ in unit.of) and (
                not unit.per or column == of_socket
            )
            if not is_count or not 0 < count <= most or (is_whole and count % 1):
                table.complain(row, column, f"expected a whole number from 1 to {most:,}")
                continue
            words = [
                w for w in map(_PROCESSOR.fullmatch, unit.nouns or in_header) if w and w.lastindex
            ]
            is_thread = any(word[2] for word in words) if words else is_virtual
            counts[row]["vcpus" if is_thread else "cores"] = max(1, int(count))
    found: list[tuple[int | None, int | None]] = []
    for each, ratio in zip(counts, ratios, strict=True):
        virtual = each.get("vcpus") or each.get("cores")
        usual = virtual and max(1, virtual // max(1, int(ratio or THREADS_PER_CORE)))
        found.append((virtual, each.get("cores") or usual))
    if known := [cores for _, cores in found if cores]:
        column = columns["cores"] or columns["vcpus"] or ""
        span = " to ".join(dict.fromkeys(f"{end(known):,}" for end in (min, max)))
        table.describe(column, f"{span} physical cores")
    return found


def _amounts(table: CellTable, role: str) -> list[int | None]:
    """Return a column of sizes or of bandwidths."""
    column = table.find(role)
    if column is None:
        return [None] * len(table)
    table.rewrite(column, _plain_amount)
    if any(
        is_word(c or "") and re.match(r"(?i)[a-z]|\d+ ?x", c or "") for c in table.texts(column)
    ):
        advice = f"write one value in each cell, or add `columns: {{{role}: none}}`"
        table.complain_of_file(f"some cells of `{column}` are not a valid {role}; {advice}")
        return [None] * len(table)
    values = table.quantities(column, BANDWIDTH if role == "bandwidth" else SIZE)
    for row, value in enumerate(values):
        if role == "bandwidth" and value is not None and not 10**6 <= value <= 10**12:
            table.complain(row, column, "expected a bandwidth from 1 Mbit/s to 1 Tbit/s")
    return values


def _plain_amount(cell: str) -> str:
    """Return the amount in a catalogue's wording, such as `EBS only` or `2 x 950 GB NVMe SSD`."""
    cell = "" if _NO_FIGURE.fullmatch(cell) else _REMARKS.sub("", _BURST.sub("", cell))
    return _SEVERAL.sub(lambda it: str(int(it[1]) * Decimal(it[2])), cell)
