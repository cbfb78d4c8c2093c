"""The views of a replicate: when each ran, who led it, and whether it timed out.

The viewer draws these views, and the account of a pause explains those that failed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from functools import partial
from typing import TypeAlias

import polars as pl

from sim.analysis.diagnosis.recorded import Recorded
from sim.engine.resolved import baseline_schedule
from sim.protocol.pacemaker import leader, shared_seed
from sim.protocol.types import EpochParameters, WeightTable
from sim.record.metrics.outcomes import few
from sim.world.chance import Chance

KEY = ("epoch", "view")
"""The columns that identify a view. Some baselines count heights in the first."""
PLACE = ("branch", *KEY)
"""The columns that identify a row of `views_of`."""
ViewKey: TypeAlias = tuple[int, int]
_Schedule: TypeAlias = Callable[[int, int], int]
_CHECKED_VIEWS = 200
"""A schedule is compared with about this many recorded proposers."""


def views_of(recorded: Recorded, entries: pl.DataFrame | None) -> pl.DataFrame:
    """Return each view in the order of time. It lasts until somebody enters the next one.

    The branches of a fork reuse view numbers, so each `branch` has its own rows. The main one is
    0, and has them all if there are no `entries`, as `entries_by_branch` returns them.
    `leader` is the only proposer of the view's `blocks`, and null if there is none or several.
    The times of the blocks are the earliest ones, and null for what never happened.
    """
    entered = _entered(recorded, entries)
    proposer = pl.col("proposer")
    times = ("proposed_ns", "certified_ns", "committed_ns")
    proposed = (
        blocks_in_views(recorded, entered)
        .group_by(PLACE)
        .agg(
            *(pl.col(name).filter(pl.col(name) >= 0).min() for name in times),
            blocks=pl.len(),
            leader=pl.when(proposer.n_unique() == 1, proposer.first() >= 0).then(proposer.first()),
        )
    )
    rows = proposed.join(entered.lazy(), on=PLACE, how="full", coalesce=True).collect()
    rows = rows.with_columns(from_ns=pl.min_horizontal("from_ns", "proposed_ns"))
    rows = rows.sort("from_ns", *PLACE)
    is_left = _ends_a_reign() if _spans_heights(rows) else _precedes_a_timeout()
    # A conflicting branch ends when its last validator leaves it.
    last_ns = pl.when(pl.col("branch") > 0).then("left_ns").fill_null(recorded.end_ns)
    to_ns = pl.col("from_ns").shift(-1).fill_null(last_ns)
    rows = pl.concat(
        each.with_columns(timed_out=is_left.fill_null(False), to_ns=to_ns)
        for each in rows.partition_by("branch") or [rows]
    )
    timeouts = recorded.table("certificates").filter(kind="timeout")
    ended = timeouts.group_by(KEY).agg(ended_ns=pl.min("time_ns")).collect()
    # Of a view that several branches had, only the first certificate is recorded.
    is_own = pl.struct(KEY).is_unique() | pl.col("ended_ns").is_between("from_ns", "to_ns")
    rows = rows.join(ended, on=KEY, how="left").sort("from_ns", *PLACE)
    has_certificate = pl.col("ended_ns").is_not_null() & is_own
    return rows.with_columns(pl.col("timed_out") | has_certificate).drop(
        "reason", "left_ns", "ended_ns"
    )


def blocks_in_views(recorded: Recorded, views: pl.DataFrame) -> pl.LazyFrame:
    """Return the table `blocks` with the `branch` of the view in which each was proposed.

    For a block that nobody committed, that is the view of its number which began closest to it.
    """
    blocks = recorded.table("blocks")
    if not views["branch"].max():
        return blocks.with_columns(branch=pl.lit(0, pl.Int64))
    starts = views.lazy().select(*KEY, "from_ns", nearest="branch").sort("from_ns", "nearest")
    blocks = blocks.join(recorded.rivals.lazy(), on="block", how="left").sort("proposed_ns")
    blocks = blocks.join_asof(
        starts,
        left_on="proposed_ns",
        right_on="from_ns",
        by=KEY,
        strategy="nearest",
        check_sortedness=False,
    )
    unless_committed = pl.when(pl.col("status") != "committed").then("nearest")
    branch = pl.coalesce("branch", unless_committed, 0)
    return blocks.with_columns(branch=branch).drop("from_ns", "nearest")


def _entered(recorded: Recorded, entries: pl.DataFrame | None) -> pl.DataFrame:
    """Return when and why each view was first entered on each branch, and by how many."""
    rounds = recorded.table("rounds").with_columns(
        branch=pl.lit(0, pl.Int64), left_ns=pl.lit(None, pl.Int64)
    )
    if entries is not None:
        rounds = entries.lazy().with_columns(validators=1, first_ns="time_ns", last_ns="time_ns")
    return few(
        rounds.sort("first_ns", "reason")
        .group_by(PLACE)
        .agg(
            pl.first("reason"),
            pl.max("left_ns"),
            from_ns=pl.first("first_ns"),
            entered=pl.sum("validators"),
            last_entered_ns=pl.max("last_ns"),
        )
    )


def entries_by_branch(recorded: Recorded) -> pl.DataFrame | None:
    """Return the table `views`, with the `branch` that the validator was on and when it left.

    A validator is on a conflicting branch if it last committed there, or will next. Its history
    begins anew when its view number falls, as after the loss of its data. The result is None
    if there is only one branch, or the run did not record that table.
    """
    if recorded.rivals.is_empty() or recorded.data.run.detail == "rounds":
        return None
    epoch = pl.col("epoch")
    view = pl.col("view")
    falls = (epoch < epoch.shift()) | ((epoch == epoch.shift()) & (view < view.shift()))
    entries = few(recorded.table("views").sort("time_ns", *KEY)).with_columns(
        life=falls.fill_null(False).cum_sum().over("node"),
        left_ns=pl.col("time_ns").shift(-1).over("node").fill_null(recorded.end_ns),
    )
    commits = recorded.table("commits").join(recorded.rivals.lazy(), on="block", how="left")
    latest = few(commits.group_by("node", "time_ns").agg(pl.max("branch").fill_null(0)))
    lives = entries.select("node", "time_ns", "life")
    latest = latest.sort("time_ns").join_asof(
        lives, on="time_ns", by="node", check_sortedness=False
    )
    for strategy in ("backward", "forward"):
        entries = entries.join_asof(
            latest.rename({"branch": strategy}),
            on="time_ns",
            by=("node", "life"),
            strategy=strategy,
            check_sortedness=False,
        )
    before = pl.when(pl.col("backward") > 0).then("backward")
    return entries.with_columns(branch=pl.coalesce(before, "forward", 0))


def _spans_heights(rows: pl.DataFrame) -> bool:
    """Return whether a view has a row for each of its heights, beside its own, as in PBFT."""
    is_entered = pl.col("entered").is_not_null()
    has_no_height = (pl.col("epoch").filter(is_entered) == 0).all()
    return bool(rows.select(has_no_height & (pl.col("epoch") > 0).any()).item())


def _precedes_a_timeout() -> pl.Expr:
    """Return whether the next view was entered by timeout."""
    is_next = pl.col("view").shift(-1) == pl.col("view") + 1
    # Alpenglow skips all slots of a silent leader at once, so only the first of them has a row.
    is_empty = pl.col("blocks").is_null()
    return ((is_next | is_empty) & (pl.col("reason") == "timeout").shift(-1)).over("epoch")


def _ends_a_reign() -> pl.Expr:
    """Return whether a row is the last of its view before a later view was entered by timeout."""
    entered = pl.when(pl.col("reason") == "timeout").then("view")
    is_current = pl.col("view") >= entered.forward_fill().fill_null(0)
    # A deposed leader's late block may lie between the row and the change of the view.
    next_change = pl.when(is_current).then(entered.fill_null(-1)).shift(-1).backward_fill()
    return is_current & (next_change > pl.col("view"))


def leaders_of(
    recorded: Recorded, views: pl.DataFrame, wanted: Collection[ViewKey]
) -> dict[ViewKey, int]:
    """Return the leaders of some views: as the run recorded them, or else as scheduled."""
    known = _recorded_leaders(recorded) if wanted else {}
    computed = scheduled_leaders(recorded, views, [key for key in wanted if key not in known])
    return {key: known[key] for key in wanted if key in known} | computed


def _recorded_leaders(recorded: Recorded) -> dict[ViewKey, int]:
    """Return the leaders in `failed_views`; none after a fork, whose branches may disagree."""
    if recorded.fork_ns:
        return {}
    table = recorded.table("failed_views").filter(pl.col("leader") >= 0)
    rows = few(table.select(*KEY, "leader", "next_leader")).rows()
    collectors = {(epoch, view + 1): who for epoch, view, _, who in rows if who >= 0}
    return collectors | {(epoch, view): proposer for epoch, view, proposer, _ in rows}


def scheduled_leaders(
    recorded: Recorded, views: pl.DataFrame, wanted: Collection[ViewKey]
) -> dict[ViewKey, int]:
    """Return whom the protocol's schedule names for some views, as far as that is known.

    It is unknown for a DAG, a user's protocol, a program and secret leaders. Leader reputation may
    have replaced a scheduled leader.
    """
    if not wanted or recorded.scenario.consensus.leader_seed == "hash_chain":
        return {}
    if not recorded.scenario.protocol.has_epochs:
        streams = Chance(recorded.scenario.seed, recorded.data.replicate)
        schedule = baseline_schedule(recorded.scenario, streams)
        if schedule is None or not _fits(recorded, schedule, views):
            return {}
        return {key: schedule(*key) for key in wanted}
    epochs = {epoch for epoch, _ in wanted}
    weights = _weights_of(recorded, [*epochs, *(epoch - 1 for epoch in epochs)])
    schedules = {}
    for epoch in epochs & weights.keys() & set(recorded.epochs["epoch"]):
        draw = _draw_of(recorded, epoch, weights)
        schedule = partial(_leader, draw, recorded.scenario.consensus.leader)
        if _fits(recorded, schedule, views.filter(epoch=epoch)):
            schedules[epoch] = schedule
    return {key: schedules[key[0]](*key) for key in wanted if key[0] in schedules}


def _leader(draw: EpochParameters, kind: str, _epoch: int, view: int) -> int:
    return leader(draw, view, kind)


def _fits(recorded: Recorded, schedule: _Schedule, views: pl.DataFrame) -> bool:
    """Return whether a schedule names the recorded proposers of some views.

    Another release, or another branch of a fork, may have had another schedule. Leader reputation
    replaces a few leaders.
    """
    known = views.drop_nulls("leader").select(*KEY, "leader")
    known = known.gather_every(known.height // _CHECKED_VIEWS + 1)
    others = sum(schedule(epoch, view) != who for epoch, view, who in known.iter_rows())
    has_substitutes = recorded.scenario.consensus.leader_reputation is not None
    return others <= (known.height // 3 if has_substitutes else 0)


def _weights_of(recorded: Recorded, epochs: list[int]) -> dict[int, WeightTable]:
    """Return the voting weights of those of some epochs that the run has."""
    accounts = recorded.table("validators").filter(pl.col("epoch").is_in(epochs)).sort("validator")
    rows = accounts.group_by("epoch").agg("weight").collect().iter_rows()
    return {epoch: WeightTable(tuple(weights), sum(weights)) for epoch, weights in rows}


def _draw_of(recorded: Recorded, epoch: int, weights: dict[int, WeightTable]) -> EpochParameters:
    """Return those parameters of an epoch that decide its leaders."""
    roots = dict(recorded.epochs.select("epoch", "root").iter_rows())
    seed = bytes.fromhex(roots[epoch])
    draw_weights = None
    # The genesis block seeds the first epoch itself.
    if recorded.scenario.consensus.leader_seed == "vrf" and epoch > min(roots):
        genesis = bytes.fromhex(roots[min(roots)])
        seed = shared_seed(genesis, epoch - 1)
        draw_weights = weights.get(epoch - 1)
    return EpochParameters(epoch, seed, 0, weights[epoch], 0, 0, 0, seed, draw_weights)
