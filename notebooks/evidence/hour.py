"""A million agents for one simulated hour on the recommended design, with a region outage."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from pathlib import Path

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import IMAGES, Measurement, save_picture
from notebooks.evidence.targets import RECOMMENDED
from sim.plots.style import DESIGN_COLOURS, PALETTE, new_figure, style
from sim.protocol.units import SECOND_NS

SCENARIO = f"{RECOMMENDED}_hour"
_MINUTE_S = 60
_COLOUR = DESIGN_COLOURS["recommended"]
_MISSED = ("failed", "late", "late_at_departure")
_METRICS = (
    "longest_commit_gap_ns",
    "agent_recovery_time_ns",
    "rejoin_time_ns",
    "messages_offered",
    "messages_expired",
    "messages_expiring",
    "messages_refused",
    "transactions_refused_share_ppm",
)


def timeline(folder: Path) -> pl.DataFrame:
    """Return a row for each minute of a run. Each row also has the figures of the whole run."""
    run = sim.open(folder)
    minute = (pl.col("second") // _MINUTE_S).alias("minute")
    offered_in = (pl.col("offered_s") // _MINUTE_S).cast(pl.Int64).alias("minute")
    requests = run.frame("traffic").filter(lane="agents", outcome="offered")
    missed = run.frame("setbacks").filter(pl.col("outcome").is_in(_MISSED))
    kinds = (
        requests.group_by(minute, "kind")
        .agg(offered=pl.sum("messages"))
        .join(missed.group_by(offered_in, "kind").agg(pl.sum("count")), ["minute", "kind"], "left")
        .with_columns(missed=pl.col("count").fill_null(0) / pl.col("offered"))
    )
    rows = kinds.group_by("minute").agg(
        requests_per_s=pl.sum("offered") // _MINUTE_S,
        missed=(pl.sum("count") / pl.sum("offered")).round_sig_figs(3),
        missed_of_worst_kind=pl.max("missed").round_sig_figs(3),
    )
    committed_in = (pl.col("committed_s") // _MINUTE_S).cast(pl.Int64).alias("minute")
    blocks = run.frame("blocks").filter(status="committed").group_by(committed_in).len("blocks")
    rows = rows.join(blocks, "minute", "left").with_columns(pl.col("blocks").fill_null(0))
    for kind in ("transaction", "lookup_id"):
        counts = run.frame("latency").filter(kind=kind).sort("latency_to_s")
        is_slow = pl.col("count").cum_sum() >= 0.99 * pl.sum("count")
        p99 = pl.col("latency_to_s").filter(is_slow).first().round_sig_figs(3)
        rows = rows.join(counts.group_by(minute).agg(p99.alias(f"{kind}_p99_s")), "minute", "left")
    stored = sim.open_run(folder)
    metrics = stored.results[0].metrics
    whole = {name: None if metrics[name] is None else int(metrics[name]) for name in _METRICS}
    whole |= {name: stored.manifest[name] for name in ("peak_memory_bytes", "wall_ns", "verdict")}
    minutes = run.scenario.duration_ns // SECOND_NS // _MINUTE_S
    rows = rows.filter(pl.col("minute") < minutes).sort("minute")
    return rows.with_columns(**{name: pl.lit(value) for name, value in whole.items()})


def outage_minutes() -> range:
    (outage,) = sim.load_scenario(SCENARIO).faults
    return range(*(each // SECOND_NS // _MINUTE_S for each in (outage.at_ns, outage.until_ns)))


def outside_the_outage(rows: pl.DataFrame) -> pl.DataFrame:
    return rows.remove(pl.col("minute").is_in(outage_minutes()))


@style()
def draw(rows: pl.DataFrame) -> None:
    outage = outage_minutes()
    figure, panels = new_figure("", rows=4, size=(7.0, 5.2), sharex=True)
    curves = {
        "Blocks per second": rows["blocks"] / _MINUTE_S,
        "Requests that fail or miss their deadline (%)": 100 * rows["missed"],
        "Transaction latency, p99 (s)": rows["transaction_p99_s"],
        "Lookup latency at the agent, p99 (ms)": 1_000 * rows["lookup_id_p99_s"],
    }
    for axes, (title, values) in zip(panels, curves.items(), strict=True):
        axes.axvspan(outage.start, outage.stop, color=PALETTE["fault"], alpha=0.15, linewidth=0)
        axes.stairs(values, range(rows.height + 1), baseline=None, color=_COLOUR, linewidth=1.5)
        axes.set(title=title, xlim=(0, rows.height), ylim=(0, 1.15 * values.max()))
    middle = (outage.start + outage.stop) / 2
    panels[0].text(middle, 0.4, "region outage", ha="center", color=PALETTE["fault"])
    panels[-1].set(xlabel="Simulated time (minutes)")
    save_picture(figure, IMAGES / "hour.png", dpi=130, facecolor="white")


def _rows() -> pl.DataFrame:
    """Run the command in a process of its own, so that the peak memory is the run's."""
    with tempfile.TemporaryDirectory() as out:
        subprocess.run([sys.executable, "-m", "sim", "run", SCENARIO, "--out", out], check=False)
        rows = timeline(Path(out, sim.load_scenario(SCENARIO).name, "latest"))
    draw(rows)
    return rows


def _fingerprint() -> Fingerprint:
    settings = fingerprints.of_settings(sim.load_scenario(SCENARIO))
    return fingerprints.of(settings, runs=fingerprints.of_designs(RECOMMENDED))


MEASUREMENTS = (Measurement("hour", _rows, _fingerprint, "about an hour"),)
