"""The validators of a table, from its extract or its file."""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace

from sim.inputs.cache import remembered
from sim.inputs.extracts import ExtractForm, Reading, extract_account, is_extract
from sim.inputs.source import TableFile
from sim.scenario.files.roster import Roster
from sim.settings.input_files import as_input

_EXTRACT = ExtractForm("validators", Roster)


@remembered
def read_roster(source: TableFile) -> Roster:
    """Return the validators of an extract or of a file. Raises TableErrors."""
    if (stored := _EXTRACT.stored(source)) is not None:
        labels = {label: tuple(cells) for label, cells in stored.labels.items()}
        return replace(stored, labels=labels, account=extract_account(source))
    from sim.scenario.files.validator_file import parse_roster

    return parse_roster(source)


def roster_reading(source: TableFile, used: Set[str]) -> Reading:
    """Return what a result keeps of a file of validators, of whose labels only some are used."""
    roster = read_roster(source)
    path = as_input(source.file)
    if path.is_copy and not is_extract(path.content or b""):
        # A run that keeps a whole file has recorded all its labels, and so must a repetition.
        roster = replace(roster, used_labels=tuple(roster.labels))
        used = roster.labels.keys()

    def with_only(kept: Set[str]) -> Roster:
        labels = {label: cells for label, cells in roster.labels.items() if label in kept}
        return replace(roster, labels=labels, account=(), is_whole=False)

    is_whole = roster.is_whole and used >= roster.labels.keys()
    return _EXTRACT.reading(source, with_only, is_whole=is_whole, items=used)
