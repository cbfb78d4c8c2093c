"""Run detectors on a replicate's logs, and score their findings against the ground truth."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Final, TypeAlias

import polars as pl
from polars import col

from sim.analysis.frames import check_place, table_frame
from sim.analysis.hunt import consensus, service
from sim.analysis.hunt.logs import Logs
from sim.analysis.hunt.proof import double_signers
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import Run

Detector: TypeAlias = Callable[[Logs], pl.DataFrame]
"""Returns a frame whose column `validator` lists the suspects."""

DETECTORS: Final[tuple[Detector, ...]] = (
    double_signers,
    *(consensus.invalid_senders, consensus.forgers, consensus.flooders),
    *(consensus.missing_votes, consensus.missing_timeouts, consensus.silent_in_a_halt),
    *(consensus.early_timeouts, consensus.stale_timeouts),
    *(consensus.late_leaders, consensus.mute_leaders, consensus.lazy_voters),
    *(consensus.partial_proposers, consensus.vote_droppers, consensus.block_skippers),
    *(service.slow_relays, service.slow_gateways, service.censors, service.lying_hosts),
)
_FINDINGS: Final = {"validator": pl.Int64, "level": pl.String, "detector": pl.String}


@dataclass(frozen=True, repr=False, eq=False)
class Hunt:
    """The validators that detectors flag in a run. `sim.hunt` returns it.

    Attributes:
        findings: One row per `validator` and `detector`. Its `level` is `proven` for conflicting
            signatures that no restart explains, and otherwise `suspected`. Only proof justifies
            slashing, because a faulty link or a framing attack can cause a suspicion.
        logs: The tables that the detectors read, such as `logs["receipts"]`.
        skipped: The detectors that need a table which the run lacks, each with the reason.
    """

    findings: pl.DataFrame
    logs: Logs
    skipped: Mapping[str, str]
    _truth: pl.DataFrame

    def verdicts(self) -> pl.DataFrame:
        """Return one row per flagged validator, with its highest `level` and its `detectors`."""
        detectors = col("detector").sort().str.join(", ")
        rows = self.findings.group_by("validator").agg(pl.min("level"), detectors=detectors)
        return rows.sort("level", "validator")

    def score(self) -> pl.DataFrame:
        """Return every validator's verdict next to the ground truth in the `faults` table.

        `attack` is the kind of the first attack that began on the validator, and `index` its
        position in `adversaries`. Honest validators, including faulty ones, have the attack `none`.
        """
        scores = self._truth.join(self.verdicts(), "validator", "left", maintain_order="left")
        return scores.with_columns(col("level").fill_null("not flagged"))

    def __repr__(self) -> str:
        lines = [f"validator {who}: {level} ({by})" for who, level, by in self.verdicts().rows()]
        skipped = [f"{name} was skipped: {reason}" for name, reason in self.skipped.items()]
        return "\n".join([*(lines or ["No validator is flagged."]), *skipped])


def hunt_in(
    run: Run, validators: Iterable[int], detectors: Iterable[Detector], point: int, replicate: int
) -> Hunt:
    """Return the findings of some detectors. Only `double_signers` can prove an attack."""
    check_place(run, point, replicate)
    logs = Logs(run, point, replicate)
    rows: set[tuple[int, str, str]] = set()
    skipped = {}
    for detector in detectors:
        name = getattr(detector, "__name__", type(detector).__name__)
        try:
            found = detector(logs)
        except NotRecorded as error:
            skipped[name] = str(error)
            continue
        proven = set(found.filter("is_proven")["validator"] if detector is double_signers else ())
        for who in found["validator"].drop_nulls():
            rows.add((who, "proven" if who in proven else "suspected", name))
    findings = pl.DataFrame(sorted(rows), _FINDINGS, orient="row")
    return Hunt(findings, logs, skipped, _ground_truth(run, validators, point, replicate))


def _ground_truth(run: Run, validators: Iterable[int], point: int, replicate: int) -> pl.DataFrame:
    """Return a row per validator with its first attack's kind (or "none") and adversary index."""
    rows = table_frame(run, "faults", point=point, replicate=replicate).filter(source="adversary")
    attacks = rows.sort("time_s", "index").group_by(validator="node")
    first = attacks.agg(attack=col("kind").cast(pl.String).first(), index=pl.first("index"))
    everybody = pl.DataFrame({"validator": list(validators)})
    truth = everybody.join(first, "validator", "left", maintain_order="left")
    return truth.with_columns(col("attack").fill_null("none"))
