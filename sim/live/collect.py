"""Turn the records of deployed validators into a run, which `compare` sets beside a simulation.

The records are read as JSON, and nothing in them is executed.
"""

from __future__ import annotations

import json
import logging
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from sim.engine.ending import recording_of
from sim.engine.events.row_stream import RowStream
from sim.engine.run import RunOutcome, identity, new_directory
from sim.live.comparison import commit_transactions, live_metrics, real_blocks
from sim.live.deployed import deployable, network_id
from sim.live.plan import LiveError
from sim.live.process import ProcessReport
from sim.live.records import FILE, SCHEMA
from sim.monitor.verdict import Verdict, VerdictLine
from sim.protocol.types import PayloadRef
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import ReplicateResult, write_result
from sim.record.metrics.summary import metrics_of
from sim.record.tables.definitions import table_of
from sim.record.tables.recorder import Recorder
from sim.scenario.model import Scenario
from sim.scenario.sections.protocols import is_chained
from sim.settings.quantities import plural

log = logging.getLogger("creto-sim")

_SHORTEST_NS = 100_000_000
_EARLY_NS = 3 * SECOND_NS
"""A record that ends this long before the longest one gets a warning."""


@dataclass(slots=True)
class _Network:
    """What the records of all validators say."""

    network: str
    reports: dict[int, ProcessReport] = field(default_factory=dict)
    proposals: dict[bytes, dict[str, Any]] = field(default_factory=dict)
    commits: list[dict[str, Any]] = field(default_factory=list)
    signed: dict[tuple[Any, ...], str] = field(default_factory=dict)
    contradictions: list[str] = field(default_factory=list)
    timeouts: dict[tuple[int, int], int] = field(default_factory=dict)
    sent: Counter[str] = field(default_factory=Counter)
    start_ns: int = 0
    ends_ns: dict[int, int] = field(default_factory=dict)
    """The time of each validator's last line."""

    @property
    def end_ns(self) -> int:
        return max(self.ends_ns.values(), default=0)

    def read(self, file: Path) -> None:
        """Add one validator's record. Raises LiveError."""
        report = None
        torn = 0
        with file.open("rb") as lines:
            for number, text in enumerate(lines, 1):
                try:
                    line = json.loads(text)
                except ValueError:
                    torn += bool(text.strip())
                    continue
                try:
                    report = self._check_identity(line, report)
                    self._add_line(report, line.pop("kind"), int(line.pop("time_ns")), line)
                except LiveError as error:
                    raise LiveError(f"{file}:{number}:1: {error}") from None
                except (KeyError, TypeError, ValueError, AttributeError, IndexError):
                    raise LiveError(f"{file}:{number}:1: not a validator's record") from None
        if torn:
            log.warning("%s: skipped %s", file, plural(torn, "unreadable line"))

    def _check_identity(self, line: dict[str, Any], report: ProcessReport | None) -> ProcessReport:
        """Return the report that a line belongs to, after checking any identity that it states."""
        if report is not None and line["kind"] != "identity":
            return report
        if line["schema"] != SCHEMA:
            raise LiveError(f"unsupported record format {line['schema']}; expected {SCHEMA}")
        if line["network"] != self.network:
            raise LiveError("this validator ran a different scenario, seed or --set")
        self.start_ns = self.start_ns or line["start_ns"]
        if line["start_ns"] != self.start_ns:
            raise LiveError("this record is from a different launch of the network")
        me = int(line["validator"])
        if report is None and me in self.reports:
            raise LiveError(f"another file also contains the record of validator {me}")
        return self.reports.setdefault(me, ProcessReport(me))

    def _add_line(
        self, report: ProcessReport, kind: str, time_ns: int, line: dict[str, Any]
    ) -> None:
        """Add one line of a validator's records to its report and to the network's totals."""
        self.ends_ns[report.me] = max(self.ends_ns.get(report.me, 0), time_ns)
        if kind == "committed":
            report.commits.append((time_ns, bytes.fromhex(line["block"]), int(line["height"])))
            self.commits.append({**line, "time_ns": time_ns, "node": report.me})
        elif kind == "proposed" and line["proposer"] == report.me:
            block = bytes.fromhex(line["block"])
            refs = line.pop("payload")
            payload = tuple(PayloadRef(*ref) for ref in refs)
            report.proposals.setdefault(block, (time_ns, line["epoch"], line["height"], payload))
            self.proposals.setdefault(block, line)
        elif kind == "signed":
            phase, _, view = line["slot"]
            if self.signed.setdefault((report.me, *line["slot"]), line["digest"]) != line["digest"]:
                self.contradictions.append(
                    f"validator {report.me} signed two different {phase} messages in view {view}"
                )
        elif kind == "epoch":
            pinned = (tuple(line["weights"]), line["quorum"], line["root_height"])
            report.epochs[line["epoch"]] = pinned
        elif kind == "timeout":
            self.timeouts.setdefault((line["epoch"], line["view"]), time_ns)
        elif kind == "second":
            self.sent.update(consensus_messages=line["messages"], consensus_bytes=line["bytes"])


def _read_records(scenario: Scenario, folder: Path) -> _Network:
    """Read all validators' records below `folder`. Raises LiveError with every problem."""
    found = _Network(network_id(scenario).hex())
    errors = []
    files = sorted(folder.rglob("*.jsonl"))
    if not files:
        raise LiveError(f"{folder}: no *.jsonl files found; copy each validator's {FILE} into it")
    for file in files:
        try:
            found.read(file)
        except LiveError as error:
            errors.append(str(error))
    missing = [str(me) for me in range(scenario.validators.count) if me not in found.reports]
    if missing and not errors:
        errors.append(f"{folder}: no record of validator {', '.join(missing)}")
    if not errors and found.end_ns < _SHORTEST_NS:
        errors.append(f"{folder}: the records cover less than 100 ms")
    if errors:
        raise LiveError("\n".join(errors))
    for me, end_ns in sorted(found.ends_ns.items()):
        if end_ns + _EARLY_NS < found.end_ns:
            log.warning(
                "the record of validator %d ends at %.1f s of %.1f s, so it counts as down from "
                "then on; if it was running, copy its record again",
                *(me, end_ns / SECOND_NS, found.end_ns / SECOND_NS),
            )
    return found


def _verdict(found: _Network) -> Verdict:
    """Judge whether the validators' records agree and are consistent."""
    first: dict[int, str] = {}
    differ = [
        row["height"]
        for row in found.commits
        if first.setdefault(row["height"], row["block"]) != row["block"]
    ]
    agreement = ("met", f"{plural(len(first), 'height')} compared")
    if differ:
        agreement = ("violated", f"they differ at height {min(differ)}")
    elif not first:
        agreement = ("inconclusive", "they committed nothing")
    consistency = ("met", f"{plural(len(found.signed), 'signed message')} compared")
    if found.contradictions:
        consistency = ("violated", found.contradictions[0])
    lines = (
        VerdictLine("real validators commit the same blocks", *agreement),
        VerdictLine("no real validator equivocates", *consistency),
    )
    return Verdict("violated" if found.contradictions else agreement[0], lines)


def _block_rows(found: _Network, scenario: Scenario, rows: RowStream) -> Iterator[dict[str, Any]]:
    """Yield the rows of `blocks`, and write those of the clients' transactions to `rows`."""
    blocks = real_blocks(list(found.reports.values()), scenario.duration_ns)
    commit_transactions(scenario, blocks.values(), rows)
    top = max((row["height"] for row in blocks.values() if row["status"] == "committed"), default=0)
    never = dict.fromkeys(("certified_ns", "committed_ns", "quorum_committed_ns"), -1)
    for block, row in blocks.items():
        refs = row.pop("payload")
        if row["status"] == "pending" and row["height"] <= top and is_chained(scenario.protocol):
            row["status"] = "orphaned"
        yield {
            **never,
            **found.proposals[block],
            **row,
            "transactions": sum(ref.tx_count for ref in refs),
            "batches": len(refs),
            "payload_bytes": sum(ref.size_bytes for ref in refs),
        }


def _write_replicate(
    found: _Network, scenario: Scenario, folder: Path, verdict: Verdict
) -> ReplicateResult:
    """Write the tables and the result of a replicate from the validators' records."""
    end_ns = scenario.duration_ns
    with Recorder(folder, **recording_of(scenario)) as recorder:
        for row in _block_rows(found, scenario, RowStream(recorder)):
            recorder.append_row("blocks", **row)
        for row in found.commits if recorder.keeps("commits") else ():
            recorder.append_row("commits", **row)
        height = max((row["height"] for row in found.commits), default=0)
        ending = dict.fromkeys(table_of("ending").names, 0) | {"epoch": -1, "view": -1}
        recorder.append_row("ending", **ending | {"time_ns": end_ns, "height": height})
        tables = recorder.close()
    # A table that validators do not record is empty, which must not be read as a count of 0.
    known = {each.name for each in live_metrics(scenario)}
    measured = metrics_of(recorder.tables)
    metrics = {name: value if name in known else None for name, value in measured.items()}
    epochs = {epoch for report in found.reports.values() for epoch in report.epochs}
    metrics |= {**found.sent, "timeouts": len(found.timeouts), "epochs": len(epochs)}
    evidence = verdict.evidence
    result = ReplicateResult(0, 0, "complete", verdict.outcome, end_ns, tables, metrics, evidence)
    write_result(folder, result, verdict.lines, identity(scenario, 0))
    return result


def collect(
    scenario: Scenario, folder: str | Path, out: str | Path = "results", command: Sequence[str] = ()
) -> RunOutcome:
    """Write a run below `out` from the records in `folder` and its subfolders.

    The run is named after the scenario, with `-live` added, and lasts as long as the records. Its
    verdict says whether the validators agree and whether one has contradicted itself. Raises
    LiveError unless every validator of the scenario has one record.
    """
    found = _read_records(scenario, Path(folder))
    verdict = _verdict(found)
    measured = replace(
        deployable(scenario), name=f"{scenario.name[:55]}-live", duration_ns=found.end_ns, expect=()
    )
    writer = new_directory(measured, Path(out), command)
    writer.mark_collected()
    try:
        result = _write_replicate(found, measured, writer.replicate_path(0, 0), verdict)
    except BaseException as error:
        writer.finish("failed", error=error)
        raise
    writer.add(result)
    summary = {"title": scenario.title, **verdict.summary}
    digest = writer.finish("complete", verdict=verdict.outcome, summary=summary)
    return RunOutcome(writer.path, "complete", verdict, digest, (result,))
