"""The answer of a search of an external program."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card
from sim.analysis.formatting import UNRECORDED, plural, time_text
from sim.answers.answer import FAILED, INCONCLUSIVE, MET, Answer
from sim.answers.edits import write_editable
from sim.answers.progress_file import INTERRUPTED
from sim.escapes import printable
from sim.paths import user_path
from sim.plots.simple import bars
from sim.scenario.loading.own import seen_from
from sim.scenario.model import FORMAT
from sim.search.explore.programs.account import Line
from sim.search.explore.programs.nemesis import Depth
from sim.search.explore.programs.tactics import TACTICS
from sim.search.explore.programs.trials import ERROR, ProgramFinding, ProgramUnderTest
from sim.search.text import scenario_text

if TYPE_CHECKING:
    from matplotlib.figure import Figure

STORMS = "storms"
"""The key that counts the runs that were given up. They are in no other count."""
_FILE = "counterexample.yaml"
_FINDINGS = {"agreement": "a fork", "liveness": "a stall", ERROR: "a program failure"}
_FAULTS = {
    "partition": "partitions",
    "crash": "restarts",
    "twins": "runs with twins",
    "link_loss": "broken links",
    "link_delay": "delays",
    "link_reordering": "runs with reordering",
    "link_duplication": "runs with duplicates",
}


@dataclass(frozen=True, repr=False)
class ProgramExplored(Answer):
    """What a search of a program has tried, and its finding with a scenario and an account."""

    tested: ProgramUnderTest
    seed: int
    counts: Mapping[str, int]
    errors: tuple[str, ...]
    path: Path | None
    depth: Depth | None = None
    """How far the runs without a finding have come; None if some did not record that."""
    found: ProgramFinding | None = None
    scenario: Mapping[str, Any] | None = None
    account: tuple[Line, ...] = ()
    interrupted: bool = False
    shrinking_cpu_s: float = 0.0
    """The CPU time for shrinking and repeating a finding, which comes on top of the budget."""
    kind = "explore"

    @property
    def runs(self) -> int:
        """The number of runs, without those for shrinking."""
        return self.counts.get("runs", 0)

    @property
    def sizes(self) -> list[int]:
        """The numbers of validators that these runs had."""
        return [size for size in sorted({*self.tested.sizes}) if self._runs_among(size)]

    def _runs_among(self, size: int) -> int:
        return self.counts.get(f"among {size}", 0)

    @property
    def storms(self) -> int:
        """The number of further runs that were given up, because their messages multiplied."""
        return self.counts.get(STORMS, 0)

    @property
    def cpu_s(self) -> float:
        """The CPU time of the search, including the program's and its runs without faults."""
        return self.counts.get("cpu_ns", 0) / 1e9

    @property
    def finding(self) -> str:
        """What was found, such as "a fork"; empty if nothing was."""
        return "" if self.found is None else _FINDINGS.get(self.found.monitor, self.found.monitor)

    @property
    def exit_code(self) -> int:
        """1 with a finding, 130 after Ctrl-C, and 3 if nothing ran or a run gave no result."""
        if self.found is not None or self.interrupted:
            return FAILED if self.found is not None else INTERRUPTED
        return INCONCLUSIVE if self.errors or self.storms or not self.runs else MET

    def values(self) -> dict[str, Any]:
        """Return the finding, the effort, and the scenario of a finding as YAML."""
        text = self.scenario and scenario_text(self.scenario)
        effort = {"runs": self.runs, "cpu_s": self.cpu_s, "shrinking_cpu_s": self.shrinking_cpu_s}
        return {"finding": self.finding, **effort, "scenario": text}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the counts of what was `tried`, and the `account` of a finding."""
        tried = pl.DataFrame(
            list(self._totals().items()), {"what": str, "count": int}, orient="row"
        )
        account = pl.DataFrame(self.account, {"time_ns": int, "event": str}, orient="row")
        return {"tried": tried, "account": account}

    def _totals(self) -> dict[str, int]:
        faults = {text: self.counts.get(kind, 0) for kind, text in _FAULTS.items()}
        labels = {key: count for key, count in self.counts.items() if key.startswith("after ")}
        tactics = {f"runs by {name}": count for name, count in self._tactics().items()}
        return {"runs": self.runs, **faults, **dict(sorted(labels.items())), **tactics}

    def _tactics(self) -> dict[str, int]:
        return {each.name: self.counts.get(f"by {each.name}", 0) for each in TACTICS}

    def plot(self) -> Figure:
        """Draw how many runs and faults were tried."""
        return bars(self.card().title, "count", self._totals())

    def _account(self) -> list[str]:
        return [f"{time_ns / 1e9:.4f} s  {text}" for time_ns, text in self.account]

    def _warnings(self) -> list[tuple[str, str]]:
        found = [("no result", error) for error in self.errors]
        if self.storms:
            text = (
                f"{plural(self.storms, 'run')} aborted by a message storm; the program may "
                "amplify late or duplicate messages"
            )
            found.append(("no result", text))
        found += [("not tried", why) for why in self.tested.left_out]
        own = self.tested.sizes[0]
        if self.scenario is not None and "settings" in self.tested.protocol:
            size = self.scenario["validators"]["count"]
            text = (
                f"found with {size} validators; if `protocol.settings` only suit the scenario's "
                f"{own} (a fixed quorum, for example), search with --nodes {own}"
            )
            found += [("other size", text)] if size != own else []
        return found

    def _coverage(self) -> list[tuple[str, str]]:
        """Return the lines that say what the runs had."""
        tried = self._totals()
        *smaller, largest = map(str, self.sizes or self.tested.sizes[:1])
        sizes = " or ".join(filter(None, [", ".join(smaller), largest]))
        faults = _listing({text: tried[text] for text in _FAULTS.values()})
        by_size = _listing({f"{size} validators": self._runs_among(size) for size in self.sizes})
        after = [key for key, count in tried.items() if key.startswith("after ") and count]
        runs = f"{plural(self.runs, 'run')} with {sizes} equally weighted validators"
        lines = [
            ("tried", f"{runs} ({faults or 'no faults'})"),
            ("runs by size", by_size if smaller else ""),
            ("runs by tactic", _listing(self._tactics())),
            ("faults after", ", ".join(k.removeprefix("after ") for k in after) or "random times"),
        ]
        return [(label, text) for label, text in lines if text]

    def _gaps(self) -> str:
        """Return the gaps in the coverage of a search without a finding."""
        sizes = sorted({*self.tested.sizes} - {*self.sizes})
        missing = {
            "sizes": [f"{size} validators" for size in sizes],
            "tactics": [name for name, count in self._tactics().items() if not count],
            "faults": [kind for kind in _FAULTS if not self.counts.get(kind)],
        }
        lines = [f"Unused {what}: {', '.join(names)}." for what, names in missing.items() if names]
        lines += [self._depth()] if self.runs else []
        lines.append("The search was not exhaustive for any number of faults.")
        lines.append("Code coverage is not available for external programs.")
        return "\n".join(lines)

    def _depth(self) -> str:
        if self.depth is None:
            return f"The duration and maximum height of earlier runs were {UNRECORDED}."
        length = f"No run lasted longer than {time_text(self.depth.time_ns)} of simulated time"
        return f"{length}, and none committed beyond height {self.depth.height:,}."

    def _effort(self) -> str:
        search = f"{self.cpu_s:,.1f} s of CPU time, including the program's"
        if not self.shrinking_cpu_s:
            return search
        return f"{search}, plus {self.shrinking_cpu_s:,.1f} s to shrink and reproduce the finding"

    def card(self) -> Card:
        """Return the finding and its account, or what was tried in vain."""
        lines = self._coverage()
        if self.found is None:
            lines.append(("not covered", self._gaps()))
        lines.append(("effort", self._effort()))
        answer = "No counterexample found. The runs are a random sample, so this is not a proof."
        if not self.runs:
            answer = "No run finished. Repeat the command with a larger budget to continue."
        if self.found is not None:
            answer = f"Found {self.finding}. Numbers in the trace are validator IDs."
            lines[:0] = [("trace", "\n".join(self._account())), ("finding", self.found.text)]
        return Card(
            title=printable(f"explore `{shlex.join(self.tested.protocol['command'])}`"),
            verdict={MET: "met", FAILED: "violated"}.get(self.exit_code, "inconclusive"),
            answer=answer if self.found or not (self.errors or self.storms) else "",
            warnings=self._warnings(),
            lines=lines,
            footer=f"creto-sim run {shlex.quote(str(self.path / _FILE))}"
            if self.found and self.path
            else "",
        )

    def save(self, folder: str | Path) -> Path:
        """Write the scenario of the finding into a folder, and return its file."""
        if self.scenario is None:
            raise ValueError("there is no counterexample to save")
        (folder := user_path(folder)).mkdir(parents=True, exist_ok=True)
        plain = {key: value for key, value in self.scenario.items() if value != []}
        heading = {"schema": FORMAT, "title": f"Found by explore: {self.finding}"}
        comments = [
            f"creto-sim explore, seed {self.seed}",
            *"\n".join(self._account()).splitlines(),
        ]
        text = scenario_text(heading | seen_from(folder, plain), comments)
        write_editable(file := folder / _FILE, text.encode(errors="replace").decode())
        return file


def _listing(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{name}: {count:,}" for name, count in counts.items() if count)
