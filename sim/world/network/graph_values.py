"""Read delays, bandwidths, losses and stakes from the tables of a graph's nodes and edges."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from decimal import Decimal
from fractions import Fraction
from typing import TypeAlias

import numpy as np

from sim.inputs.glued_words import separate_words
from sim.inputs.units import notation, size_of, title_notation
from sim.readers.graph.files import GraphTables
from sim.readers.graph.records import DRAWN_LABEL
from sim.readers.table import numbers
from sim.readers.table.files import CellTable, Roles, choose
from sim.readers.table.headers import spellings_of
from sim.readers.table.rows import flow_text
from sim.settings.quantities import BANDWIDTH, DURATION, Dimension
from sim.settings.spellings import folded
from sim.world.network.graph_content import STAKE_UNITS
from sim.world.network.graph_marks import holds_flags
from sim.world.network.graph_settings import GraphFile, Underlay
from sim.world.network.latencies import LOSS
from sim.world.network.latency_reading import PLACE_ROLES, ROLES, measures_in

Values: TypeAlias = list[int | None]
"""A value for each row of a table, or None where it has none."""

LONGEST_DELAY_NS = 300 * 10**9
_MOST_STAKE = 10**15
_RANGES = {
    DURATION: (0, LONGEST_DELAY_NS, "a delay from 0 to 5 min"),
    BANDWIDTH: (10**3, 10**15, "a bandwidth from 1 kbit/s to 1000 Tbit/s"),
    LOSS: (0, 5 * 10**8, "a probability from 0 to 0.5"),
}
_TYPICAL = ("", "avg", "average", "mean", "median", "p50")
_DELAYS = (
    *("latency", "delay", "one way", "one way latency", "one way delay"),
    *("rtt", "ping", "round trip", "round trip time", "round trip latency"),
)
_LOSSES = ROLES["loss"]
_LENGTHS = ("length", "distance", "dist", "link length")
_LENGTH_UNITS = ("", "km", "m", "mi", "miles")
_EDGE_ROLES = {
    "delay": tuple(
        dict.fromkeys(
            name.strip()
            for word in _TYPICAL
            for of in _DELAYS
            for name in (f"{word} {of}", f"{of} {word}")
        )
    ),
    "bandwidth": ("bandwidth", "bw", "capacity"),
    "length": (*(f"{of} {unit}".strip() for of in _LENGTHS for unit in _LENGTH_UNITS), "km"),
    "directed": ("directed", "is directed", "unidirectional", "is one way"),
    "bidirectional": ("bidirectional", "is bidirectional", "undirected", "two way", "both ways"),
    "status": ("status",),
}
_NODE_ROLES = {
    "name": ("label", "name", DRAWN_LABEL),
    "latitude": PLACE_ROLES["latitude"],
    "longitude": PLACE_ROLES["longitude"],
}
_HOST_ROLES = {
    "host_bandwidth": tuple(
        f"{host}bandwidth{way}" for host in ("host ", "") for way in ("", " up", " down")
    ),
    "host_loss": _LOSSES,
}
_SUBJECTS = {
    DURATION: "latency|latencies|delays?|rtts?|pings?|time",
    BANDWIDTH: "bandwidths?|bw|capacity|capacities",
    LOSS: "(?:packet)?loss",
}
"""The words by which a comment or an attribute of the graph says whose unit it gives."""
_MAY_BE_ROUND_TRIP = r"(?<!p)ping|rt[td]|roundtrip|twoway|echo|rt[mun]s$|(?<![a-z])rt(?![a-z])"
"""Letters that suggest a round trip in a name whose words are not all known."""
_OPPOSITE = "rev|reverse|return|back|backward"


def roles_of(source: GraphFile) -> tuple[Roles, Roles]:
    """Return the node and edge attributes recognised for this kind of graph, with their aliases."""
    if isinstance(source, Underlay):
        return _NODE_ROLES | _HOST_ROLES, _EDGE_ROLES | {"loss": _LOSSES}
    return _NODE_ROLES | {"stake": ("stake",)}, _EDGE_ROLES


class GraphValues:
    """The values of the nodes and of the edges, by the names that they have in a `LinkGraph`."""

    def __init__(self, tables: GraphTables, source: GraphFile) -> None:
        self._source = source
        self._own = tables.properties.own
        self._bare: set[str] = set()
        """The keys, `unit` and `bandwidth_unit`, for which some column has no unit of its own."""
        self._contradicted: dict[str, tuple[CellTable, str]] = {}
        edges = tables.edges
        self.of_edges = {
            "delay_ns": self._delays_ns(edges),
            "bits_per_s": self._read_role(edges, "bandwidth", BANDWIDTH),
        }
        self.of_nodes: dict[str, Values] = {}
        _check_no_opposite(edges, "delay", DURATION)
        _check_no_opposite(edges, "bandwidth", BANDWIDTH)
        if isinstance(source, Underlay):
            self.of_edges["loss_ppb"] = self._read_role(edges, "loss", LOSS)
        if tables.nodes is not None and isinstance(source, Underlay):
            self.of_nodes["host_bits_per_s"] = self._host_bandwidths(tables.nodes)
            self.of_nodes["host_loss_ppb"] = self._read_role(tables.nodes, "host_loss", LOSS)
        elif tables.nodes is not None:
            self.of_nodes["stake"] = _stakes(tables.nodes)
        for key, (table, column) in self._contradicted.items():
            if key not in self._bare:
                unit = getattr(source, key)
                table.complain_of_file(
                    f"`{key}: {unit}` contradicts the name `{column}`; remove the key, or write "
                    f"`units: {{{flow_text(column)}: {unit}}}` if the name is wrong"
                )

    def _delays_ns(self, edges: CellTable) -> Values:
        """Return one-way delays."""
        found = {}
        is_stated = "delay" in (edges.source.columns or {})
        for column in edges.find_all("delay"):
            if holds_flags(edges, column):
                edges.complain_of_file(
                    f"`{column}` contains no delays; if it marks one-way edges, add `columns: "
                    f"{{directed: {flow_text(column)}}}`, or else {choose('delay')}"
                )
            elif is_stated or edges.heading(column).statistic in ("", "p50", "mean"):
                trips = 2 if self._is_round_trip(edges, column) else 1
                values = self._amounts(edges, "delay", column, DURATION)
                found[column] = [each and each // trips for each in values]
        if not found and not is_stated and self._source.derive is None:
            _suspect_delays(edges)
        if not found and self._source.measures is not None:
            edges.complain_of_file("no attribute is a latency, so `measures` has no effect")
        return _merge_columns(edges, "delay", found)

    def _is_round_trip(self, edges: CellTable, column: str) -> bool:
        """Return whether a delay column holds RTTs, and record an error if that is ambiguous."""
        text = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", separate_words(column)).lower()
        stated = measures_in(re.sub(r"(?<![a-z])ping", "rtt", text))
        measures = self._source.measures or stated
        captions = (edges.title, *(f"{name} {it}" for name, it in self._own.items()))
        advice = "add `measures: round_trip` or `measures: one_way`"
        if measures is None and re.search(_MAY_BE_ROUND_TRIP, text):
            edges.complain_of_file(f"`{column}` may contain round-trip times; {advice}")
        elif measures is None and "round_trip" in map(measures_in, captions):
            edges.complain_of_file(
                "the graph's title, comments or attributes mention round trips, but the name "
                f"`{column}` does not; {advice}"
            )
        if stated not in (None, measures):
            edges.remarks.append(f"the stated `{measures}` overrides the name `{column}`")
        if measures == "round_trip":
            edges.remarks.append(f"`{column}` contains round-trip times, which are halved")
        elif measures is None and "delay" in (edges.source.columns or {}):
            edges.remarks.append(f"`{column}` is read as one-way; see `measures: round_trip`")
        return measures == "round_trip"

    def _host_bandwidths(self, nodes: CellTable) -> Values:
        """Return the lower of uplink and downlink, because a validator has one bandwidth."""
        role = "host_bandwidth"
        found = [self._amounts(nodes, role, each, BANDWIDTH) for each in nodes.find_all(role)]
        rows = zip(*found, strict=True) if found else [()] * len(nodes)
        return [min(filter(None, row), default=None) for row in rows]

    def _read_role(self, table: CellTable, role: str, dimension: Dimension) -> Values:
        found = {each: self._amounts(table, role, each, dimension) for each in table.find_all(role)}
        return _merge_columns(table, role, found)

    def _amounts(self, table: CellTable, role: str, column: str, dimension: Dimension) -> Values:
        """Parse a column into integers of the base unit, and report values out of range."""
        table.take(role, column)
        declared = self._declared_unit(table, column, dimension)
        if dimension is LOSS:
            values = table.amounts(column, LOSS, default=f"({declared or 'fraction'})")
        else:
            key = "unit" if dimension is DURATION else "bandwidth_unit"
            unit = self._unit_for(table, column, dimension, key, declared)
            # A comment may say anything, so it counts only if it names a unit that fits.
            title = table.title if title_notation(table.title).scale(dimension) else None
            default = f"({declared})" if declared else title
            advice = ""
            if column.startswith("column "):
                example = dimension.example.partition(" ")[2]
                advice = f"add `{key}: {example}` or the actual unit, or else "
                advice += f"`columns: {{{role}: none}}`"
            values = table.amounts(column, dimension, unit, key, advice, default=default)
        low, high, what = _RANGES[dimension]
        is_outside = (values < low) | (values > high)
        table.complain_all(column, is_outside, f"is not {what}")
        # With 15 digits, a product of floats rounds as the exact product would.
        return [
            None if each != each else round(float(f"{each:.15g}"))
            for each in np.where(is_outside, np.nan, values).tolist()
        ]

    def _declared_unit(self, table: CellTable, column: str, dimension: Dimension) -> str | None:
        """Return the unit that an attribute of the graph or a comment gives a column, if any."""
        subjects = f"{_SUBJECTS[dimension]}|{re.escape(folded(column))}"
        name = f"(?:{subjects})units?|units?(?:of)?(?:{subjects})"
        units = [it for key, it in self._own.items() if re.fullmatch(name, folded(key))]
        if dimension is not LOSS:
            units += [it for key, it in self._own.items() if folded(key) in ("unit", "units")]
        sentence = rf"(?i)\b(?:{subjects}|units?)(?:[\W_]+(?:units?|is|are|in)\b)*\W+([\w/%]+)"
        units += re.findall(sentence, table.title)
        return next((unit for unit in units if notation(unit).scale(dimension)), None)

    def _unit_for(
        self, table: CellTable, column: str, dimension: Dimension, key: str, declared: str | None
    ) -> str | None:
        """Return the unit that the scenario's `key` sets, or None if the column states its own."""
        unit: str | None = getattr(self._source, key)
        scale = notation(unit or "").scale(dimension)
        own = table.heading(column).scale(dimension)
        if own is None:
            self._bare.add(key)
            if unit and declared and notation(declared).scale(dimension) != scale:
                _complain_of_unit(table, column, key, unit, declared)
            return unit
        if unit and own != scale and not table.stated_unit(column):
            self._contradicted[key] = table, column
        return None


def _complain_of_unit(table: CellTable, column: str, key: str, unit: str, declared: str) -> None:
    """Record an error because the scenario's unit contradicts the one that the file declares."""
    table.complain_of_file(
        f"`{key}: {unit}` contradicts the file, which gives the unit `{declared}`; remove the key, "
        f"or write `units: {{{flow_text(column)}: {unit}}}` if the file is wrong"
    )


def _check_no_opposite(edges: CellTable, role: str, dimension: Dimension) -> None:
    """Note an error if an unused column, such as `reverse_latency`, is about the way back."""
    if role in (edges.source.columns or {}):
        return
    subjects = _SUBJECTS[dimension]
    name = f"(?:{_OPPOSITE})(?:{subjects})|(?:{subjects})(?:{_OPPOSITE})"
    for column in edges.others():
        if any(re.fullmatch(name, each) for each in spellings_of(column)):
            edges.complain_of_file(
                f"`{column}` seems to be the {role} of the reverse direction, which needs a "
                f"separate edge; to use one {role} for both directions, {choose(role)}"
            )


def _merge_columns(table: CellTable, role: str, found: Mapping[str, Values]) -> Values:
    """Return the values of the columns of one role, which must agree where a row has several."""
    merged: Values = [None] * len(table)
    for column, values in found.items():
        for row, value in enumerate(values):
            if merged[row] is None:
                merged[row] = value
            elif value not in (None, merged[row]):
                first = next(name for name in found if found[name][row] is not None)
                table.complain(row, column, f"contradicts `{first}`; {choose(role, first)}")
                break
    return merged


def _suspect_delays(edges: CellTable) -> None:
    """Note an error if an attribute that is not used seems to be the latency."""
    edges.suspect("delay", r"laten[cz]|delay|(?<![a-z])(?:rt[td]|ping|owd|[mu]s)(?![a-z])")
    for column in edges.others():
        if _are_durations(filter(None, edges.texts(column))):
            advice = f"{choose('delay', column)}, or add `columns: {{delay: none}}`"
            edges.complain_of_file(f"`{column}` may be the delay; {advice}")


def _are_durations(cells: Iterable[str]) -> bool:
    texts = set(cells)
    return bool(texts) and all(numbers.is_number(it) and it.endswith(("ms", "us")) for it in texts)


def _stakes(nodes: CellTable) -> Values:
    """Return stakes in billionths. They may be shares."""
    column = nodes.find("stake")
    stakes: Values = [None] * len(nodes)
    if column is None:
        return stakes
    is_bad = np.zeros(len(nodes), np.bool_)
    for row, cell in enumerate(nodes.written(column, lambda stated: False)):
        number, stated = cell or (Decimal(0), notation(""))
        is_plain = not (stated.per or stated.nouns or stated.unclear or stated.currency)
        is_plain &= all(kind == "share" for kind, _ in stated.of)
        is_bad[row] = not (is_plain and 0 <= number <= _MOST_STAKE)
        if cell and not is_bad[row]:
            stakes[row] = round(Fraction(number) * size_of(stated.of) * STAKE_UNITS)
    nodes.complain_all(column, is_bad, "is not a stake from 0 to 10^15")
    return stakes
