"""The file `search.json`, which says what a search or an experiment was asked and what it found.

`sim/docs/reference/answers.md` describes its format.
"""

from __future__ import annotations

import hashlib
import json
from base64 import b64encode
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.answers.answer import INCONCLUSIVE, Answer
from sim.escapes import command_line
from sim.record.folder.runs import RunError
from sim.record.migrations.searches import search_without_file
from sim.settings.quantities import Share

if TYPE_CHECKING:
    from matplotlib.figure import Figure

NAME = "search.json"
FORMAT = "creto-sim-search/1"


def read_search(folder: Path) -> dict[str, Any] | None:
    """Return the content of a folder's `search.json`, or None if it has none. Raises RunError."""
    if not (folder / NAME).is_file():
        return None
    try:
        stored: dict[str, Any] = json.loads((folder / NAME).read_bytes())
        if stored["format"] == FORMAT:
            if not (stored["kind"].isalpha() and stored["state"] and stored["request"]):
                raise ValueError("it has no kind, state or request")
            return stored
    except (AttributeError, ValueError, KeyError, TypeError) as error:
        raise RunError(f"{folder / NAME}: this file is corrupt: {error}") from None
    raise RunError(f"{folder / NAME}: this version of creto-sim can read only format {FORMAT}")


def frame_digests(files: Iterable[Path]) -> dict[str, str]:
    """Return the SHA-256 digests of some files by name."""
    return {file.name: hashlib.sha256(file.read_bytes()).hexdigest() for file in files}


def check_frames(folder: Path, stored: Mapping[str, Any]) -> None:
    """Raise RunError if a Parquet file of a search has been replaced or damaged."""
    stated = stored.get("digests", {})
    files = (folder / Path(name).name for name in stated)
    for name, digest in frame_digests(filter(Path.is_file, files)).items():
        if digest != stated.get(name):
            raise RunError(f"{folder / name}: this file is corrupt or belongs to another search")


def newest_request(folder: Path) -> Path:
    """Return the subfolder whose answer was last copied to `folder`, or else `folder` itself."""
    name = Path(str((read_search(folder) or {}).get("folder", ""))).name
    return folder / name if (folder / name / NAME).is_file() else folder


@dataclass(frozen=True, repr=False)
class StoredAnswer(Answer):
    """A result loaded from its folder. Its `values` are also available as attributes."""

    path: Path
    kind: str
    is_complete: bool
    """False if the search was stopped or ran out of time. `sim.resume` then continues it."""
    _card: Card
    _exit_code: int
    _values: Mapping[str, Any]
    _files: tuple[Path, ...]

    @property
    def exit_code(self) -> int:
        """The exit code of the original command."""
        return self._exit_code

    def card(self) -> Card:
        """Return the summary that the command printed."""
        return self._card

    def values(self) -> dict[str, Any]:
        """Return the main findings by name."""
        return dict(self._values)

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the stored frames by name, with the main frame first."""
        frames: dict[str, pl.DataFrame] = {}
        for file in self._files:
            if file.suffix in (".parquet", ".csv") and file.stem not in frames:
                read = pl.read_parquet if file.suffix == ".parquet" else pl.read_csv
                try:
                    frames[file.stem] = read(file, glob=False)
                except (OSError, pl.exceptions.PolarsError) as error:
                    raise RunError(f"{file}: this file is missing or corrupt: {error}") from None
        return frames

    def plot(self) -> Figure:
        """Return the stored image as a figure."""
        from sim.plots.simple import note, picture

        file = self._picture_file(".png")
        return note("No figure is stored with this result.") if file is None else picture(file)

    def _figure_html(self) -> str:
        """Return the stored PNG as an inline `img` element, or "" if there is none."""
        if (file := self._picture_file(".png")) is None:
            return ""
        data = b64encode(file.read_bytes()).decode()
        return f'<img alt="figure" style="max-width:100%" src="data:image/png;base64,{data}">'

    def _picture_file(self, suffix: str) -> Path | None:
        return next((e for e in self._files if e.suffix == suffix and e.is_file()), None)

    def __getattr__(self, name: str) -> Any:
        if name in (values := vars(self).get("_values", {})):
            return values[name]
        why = "" if vars(self).get("is_complete") else "; its search has not finished"
        raise AttributeError(f"this stored result has no `{name}`{why}")


def has_work_left(found: Answer, budget: str | None) -> bool:
    """Return whether resuming a search, with a new budget or with none, runs anything."""
    if not isinstance(found, StoredAnswer):
        return False
    if not found.is_complete:
        return True
    return budget is not None and bool((read_search(found.path) or {}).get("can_go_on"))


def open_stored(folder: Path) -> StoredAnswer | None:
    """Return the answer in the folder of a search or an experiment, or None for another folder."""
    if (stored := read_search(folder) or search_without_file(folder)) is None:
        return None
    kind = stored["kind"]
    is_complete = stored["state"] == "complete"
    if "card" not in stored:
        resume = command_line("resume", folder)
        text = f"The search is running or was stopped. Resume it with `{resume}`."
        lines = [("best so far", str(best)) for best in stored.get("best_so_far", ())]
        title = f"{kind}: {'partial result' if lines else 'no result yet'}"
        card = Card(title=title, warnings=[("unfinished", text)], lines=lines)
        return StoredAnswer(folder, kind, False, card, INCONCLUSIVE, {}, ())
    try:
        fields = dict(stored["card"])
        tables = [TextTable(**each) for each in fields.pop("tables")]
        # The footer may name a file, and the folder may have been moved.
        fields["footer"] = fields["footer"].replace(stored["path"], str(folder))
        card = Card(**fields, more_tables=tables)
        files = tuple(folder / Path(name).name for name in stored["files"])
        values = stored["values"]
        values |= {key: Share(values[key]) for key in stored.get("shares", ())}
        return StoredAnswer(folder, kind, is_complete, card, stored["exit_code"], values, files)
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise RunError(f"{folder / NAME}: this file is corrupt: {error}") from None
