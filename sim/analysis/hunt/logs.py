"""The logs that detectors read: what operators could collect, and tables derived from that.

This module is the detectors' only access to a run. It hides the scenario, the ground truth, and
every column that needs the simulator's global view.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import polars as pl
from polars import col

from sim.analysis.frames import table_frame
from sim.record.folder.errors import NotRecorded
from sim.record.folder.runs import Run
from sim.record.tables.definitions import table_of

VIEW: Final = ["epoch", "view"]
TURN: Final = [*VIEW, "validator"]
PLACE: Final = (col("epoch").cast(int) * 2**32 + col("view")).alias("place")
"""One number that orders the views of all epochs."""
MISSING_S: Final = 1e3
"""The delay that stands for a missing vote."""
_COLLECTED: Final = (
    *("validators", "votes", "evidence", "certificates", "failed_views", "ending", "blocks"),
    *("receipts", "peer_rejections", "views", "rejections"),
    *("batch_delays", "batch_waits", "omissions", "registry", "link_failures"),
)
_HIDDEN: Final = {
    "blocks": ("status", "committed_s", "quorum_committed_s"),
    "ending": ("signing_weight",),
}
"""The columns whose values depend on who is honest."""
_CUT_OFF_S: Final = 1.0
"""A running validator that the chain leaves behind in one view for this long was cut off."""


class Logs:
    """The operators' pooled logs of one replicate, as Polars frames by name."""

    def __init__(self, run: Run, point: int, replicate: int) -> None:
        self._run = run
        self._place = {"point": point, "replicate": replicate}
        self._frames: dict[str, pl.DataFrame] = {}

    def __getitem__(self, name: str) -> pl.DataFrame:
        """Return a table. Raises NotRecorded if the run lacks it, or a table that it comes from."""
        if name not in self._frames:
            self._frames[name] = _DERIVED[name](self) if name in _DERIVED else self._read_log(name)
        return self._frames[name]

    def __repr__(self) -> str:
        return f"Logs({', '.join((*_COLLECTED, *_DERIVED))})"

    def _read_log(self, name: str) -> pl.DataFrame:
        """Read a table without the columns hidden from operators, or raise if they lack it."""
        if name == "link_failures":
            # Operators see that running gateways failed to reach each other, but not why.
            traffic = table_frame(self._run, "traffic", **self._place)
            return traffic.filter(reason="link_blocked").select("second").unique()
        if name not in _COLLECTED:
            raise KeyError(f"operators have no table {name!r}; choose from {self!r}")
        rows = table_frame(self._run, name, **self._place)
        if not table_of(name).kept_at(self._run.detail):
            raise NotRecorded(f"table {name!r} was recorded only in a window of this run")
        return rows.drop(*self._place, *_HIDDEN.get(name, ()))


def outliers(
    rows: pl.DataFrame, lapses: pl.Expr, *, chances: pl.Expr | None = None, least: int = 3
) -> pl.DataFrame:
    """Return the validators whose lapse rate is far above that of the better half.

    `lapses` and `chances` count per row, and by default each row is one chance. An outlier exceeds
    its expected lapses by `least`, plus four standard deviations of a Poisson count.
    """
    counts = rows.group_by("validator").agg(
        lapses=lapses.sum(), chances=pl.len() if chances is None else chances.sum()
    )
    rate = col("lapses") / col("chances")
    is_usual = rate <= rate.median()
    usual_rate = col("lapses").filter(is_usual).sum() / col("chances").filter(is_usual).sum()
    expected = col("chances") * usual_rate
    found = counts.filter(col("chances") > 0)
    return found.filter(col("lapses") >= least + expected + 4 * expected.sqrt())


def received(logs: Logs, kind: str) -> pl.DataFrame:
    """Return each sender's signed messages of one kind, by view."""
    signed = logs["receipts"].filter(kind=kind).drop_nulls("view")
    return signed.group_by(*VIEW, validator="sender").agg(
        pl.min("second"),
        copies=pl.sum("count"),
        arrived_s=pl.min("first_s"),
        median_s=col("median_s").sort_by("count", "second").last(),
    )


def _entries(logs: Logs) -> pl.DataFrame:
    """Return when each validator last entered each view. Ignore replays after a disk loss."""
    place = pl.struct(VIEW).rank("dense")
    log = logs["views"].sort("time_s", *VIEW).filter((place == place.cum_max()).over("node"))
    return log.group_by(*VIEW, validator="node").agg(entered_s=pl.max("time_s"))


def _timeline(logs: Logs) -> pl.DataFrame:
    """Return the views in order, with their proposals.

    `slack_s` is the tolerance for delays: about one round trip to most validators.
    """
    proposals = received(logs, "proposal").sort("copies", "validator").group_by(VIEW).last()
    proposals = proposals.select(
        *VIEW, leader="validator", reach="copies", proposed_s="arrived_s", shown_s="median_s"
    )
    failed = logs["failed_views"].select(*VIEW, awaited="leader", has_failed=True)
    views = (
        logs["entries"]
        .group_by(VIEW)
        .agg(
            entrants=pl.len(), began_s=pl.median("entered_s"), most_s=pl.quantile("entered_s", 0.8)
        )
    )
    nearby = col("reach").rolling_median(5, min_samples=1)
    opened_s = pl.min_horizontal("began_s", "proposed_s")
    return (
        views.filter(col("entrants") > col("entrants").max() / 4)
        .join(proposals, VIEW, "left")
        .join(failed, VIEW, "left")
        .sort(VIEW)
        .with_columns(
            col("has_failed").fill_null(False),
            number=pl.int_range(pl.len()),
            leader=pl.coalesce("leader", "awaited"),
            ended_s=opened_s.shift(-1).fill_null(logs["ending"]["time_s"].item()),
            usual_reach=pl.min_horizontal(nearby, nearby.shift(-4)),
            slack_s=0.02 + 2 * (col("most_s") - col("proposed_s")).median().clip(0),
        )
    )


def _cuts(logs: Logs) -> pl.DataFrame:
    """Return each period in which a running validator was cut off from the chain.

    It was left behind at `cut_s`, and followed again at `back_s`. Retransmissions back off, so its
    other connections can stay silent for as long again, until `settled_s`. A restart is no cut,
    since it opens new connections at once. It shows as a second entry into a view.
    """
    stays = logs["views"].with_columns(PLACE).sort("time_s", "place")
    stays = stays.with_columns(
        back_s=col("time_s").shift(-1).over("node"),
        advances=(col("place").shift(-1) > col("place").cum_max()).over("node"),
    )
    later = logs["timeline"].select(PLACE, "began_s").sort("place")
    stays = stays.filter("advances").sort("place")
    stays = stays.join_asof(later, on="place", strategy="forward", allow_exact_matches=False)
    cut_s = pl.max_horizontal("time_s", "began_s")
    cuts = stays.drop_nulls("began_s").select("back_s", validator="node", cut_s=cut_s)
    length_s = col("back_s") - col("cut_s")
    cuts = cuts.filter(length_s > _CUT_OFF_S)
    return cuts.with_columns(settled_s=col("back_s") + length_s + _CUT_OFF_S)


def _unreachable(logs: Logs) -> pl.DataFrame:
    """Return for each view the validators to which some connections may still have been down."""
    views = logs["timeline"].select(*VIEW, "number", "began_s", "ended_s")
    during = views.join(logs["cuts"], how="cross").filter(
        col("ended_s") >= col("cut_s"), col("began_s") < col("settled_s")
    )
    return during.select(*VIEW, "number", "validator").unique()


def _waits(logs: Logs) -> pl.DataFrame:
    """Return each validator's longest wait for batches in each second or the next."""
    try:
        waits = logs["batch_waits"]
    except NotRecorded:  # The consensus detectors also work on the runs of version 0.7.
        return pl.DataFrame(schema={"validator": int, "second": int, "waited_s": float})
    both = pl.concat([waits, waits.with_columns(col("second") - 1)])
    return both.group_by("second", validator="node").agg(waited_s=pl.max("longest_s"))


def _duties(logs: Logs) -> pl.DataFrame:
    """Return one row per view and member, with its vote and its timeout.

    A vote is due if the validator entered the view in time, its log shows neither a reason to
    withhold the vote nor a long wait for batches, and the proposal reached all running validators,
    or as many as in the best views. A view with few votes does not count, since it points to its
    leader or its vote collector.
    """
    votes = received(logs, "vote").select(*TURN, "copies", voted_s="arrived_s")
    timeouts = received(logs, "timeout").select(*TURN, timed_out="second")
    is_excuse = (col("event") == "no_vote") | col("reason").is_in(["not_signed", "not_persisted"])
    excuses = logs["rejections"].filter(is_excuse).select("second", validator="node")
    turnout = col("voted_s").is_not_null().mean().over(VIEW)
    counts = (turnout >= 1 / 3) & (col("proposed_s") < col("ended_s").max() - 1)
    is_running = col("entered_s") < col("ended_s") + 1
    unreached = is_running.sum().over(VIEW) - 1 - col("reach")
    has_proposal = unreached <= unreached.quantile(0.25).clip(0)
    # Votes can overtake a large proposal, so their collector may certify it without voting.
    is_collector = col("validator") == col("leader").shift(-1).over("validator", order_by="number")
    is_overtaken = (is_collector & col("voted_s").is_null()).fill_null(False)
    seen_s = pl.max_horizontal("entered_s", "proposed_s")
    took_s = col("voted_s") - seen_s
    lacked_batches = col("waited_s").fill_null(0) > (col("ended_s") - seen_s).clip(0) / 2
    lacked_batches &= (col("entered_s") < col("ended_s")).fill_null(False)
    is_able = col("is_present") & has_proposal & ~is_overtaken & ~col("lacked_batches")
    return (
        logs["timeline"]
        .join(logs["validators"].filter(member=1).select("epoch", "validator"), "epoch")
        .join(logs["entries"], TURN, "left")
        .join(votes, TURN, "left")
        .join(timeouts, TURN, "left")
        .with_columns(second=seen_s.floor().cast(int), counts=counts)
        .join(excuses.unique().with_columns(is_excused=True), ["second", "validator"], "left")
        .join(_waits(logs), ["second", "validator"], "left")
        .with_columns(
            lacked_batches=lacked_batches,
            is_present=(col("entered_s") < col("ended_s")) & col("is_excused").is_null(),
            delay_s=took_s - took_s.median().over(VIEW),
        )
        .with_columns(is_due=col("counts") & is_able)
        .sort("number", "validator")
    )


def _turns(logs: Logs) -> pl.DataFrame:
    """Return each leader's turn, with the delay of its proposal and of its nearby votes."""
    timeline = logs["timeline"].select(
        "number",
        interval_s=col("shown_s").diff().quantile(0.25),
        parent_s=col("shown_s").shift(1),
        follows_failure=col("has_failed").shift(1, fill_value=False),
    )
    # A leader waits for one block interval after it has received the previous block.
    previous_s = pl.coalesce(col("entered_s").shift(1).over("validator"), "entered_s")
    paced_s = pl.max_horizontal("parent_s", "previous_s") + col("interval_s")
    wait_s = col("shown_s") - pl.max_horizontal("entered_s", paced_s)
    # A timeout certificate makes a proposal large, and a stuck view suggests a network outage.
    is_stuck = (col("ended_s") > col("timed_out") + 2).fill_null(False)
    wait_s = pl.when(~col("follows_failure"), ~is_stuck).then(wait_s)
    # A missing vote counts as a very late one.
    typical_s = col("delay_s").fill_null(MISSING_S).clip(0).rolling_median(5, min_samples=1)
    votes = (
        logs["duties"]
        .filter("counts")
        .select(
            "validator",
            "number",
            before_s=typical_s.over("validator"),
            after_s=typical_s.over("validator", order_by=-col("number")),
        )
    )
    nearest: dict[str, Any] = {"on": "number", "by": "validator", "allow_exact_matches": False}
    nearest["check_sortedness"] = False
    return (
        logs["duties"]
        .with_columns(previous_s=previous_s)
        .filter(col("validator") == col("leader"), "is_present")
        .join(timeline, "number", maintain_order="left")
        .with_columns(wait_s=wait_s - wait_s.median())
        .join_asof(votes.drop("after_s"), strategy="backward", **nearest)
        .join_asof(votes.drop("before_s"), strategy="forward", **nearest)
        .with_columns(vote_delay_s=pl.max_horizontal("before_s", "after_s"))
    )


def _links(logs: Logs) -> pl.DataFrame:
    """Return how late each validator's votes were in the seconds around each second.

    A view in which it could not vote counts as prompt if most validators soon had its timeout.
    A long wait for batches explains a late or missing vote, and says nothing about the link.
    """
    timeouts = logs["receipts"].filter(kind="timeout").group_by(*VIEW, validator="sender")
    heard = timeouts.agg(heard=col("count").filter(col("second") <= pl.min("second") + 1).sum())
    is_heard = col("heard") > pl.len().over(VIEW) * 2 / 3
    is_heard &= col("ended_s") < col("timed_out") + 2
    first, last = (col(name).floor().cast(int) for name in ("began_s", "ended_s"))
    views = logs["duties"].join(heard, TURN, "left").filter(col("counts") | col("has_failed"))
    delay_s = pl.coalesce(
        col("delay_s") - col("waited_s").fill_null(0) * col("lacked_batches"),
        pl.when(is_heard).then(0),
        pl.when(~col("lacked_batches")).then(MISSING_S),
    )
    nearby = views.select(
        "validator", second=pl.int_ranges(first - 1, last + 3), delay_s=delay_s.clip(0)
    )
    nearby = nearby.drop_nulls().explode("second")
    return nearby.group_by("validator", "second").agg(vote_delay_s=col("delay_s").quantile(0.75))


_DERIVED: Final[dict[str, Callable[[Logs], pl.DataFrame]]] = {
    "entries": _entries,
    "timeline": _timeline,
    "cuts": _cuts,
    "unreachable": _unreachable,
    "duties": _duties,
    "turns": _turns,
    "links": _links,
}
