"""The list of the metrics of a replicate: name, title, unit, meaning and measure.

`expect:`, frames and stored results use the names, and whatever people read uses the titles. The
reference has the metrics in this order.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import TypeAlias

import polars as pl

from sim.record.metrics import availability, unfinished
from sim.record.metrics.measures import (
    Measure,
    SharedFigure,
    TableFigure,
    acts_unrecorded,
    containment_time,
    direct_messages,
    distinct,
    honest_only,
    hops_quantile,
    in_time,
    largest,
    latency_measure,
    longest_request,
    longest_unreachable,
    lookup_success,
    of_requests,
    pending,
    quantile,
    ratio,
    rejoin_time,
    replicas_bytes,
    row_count,
    share_of,
    stake_slashed,
    total,
    transactions_committed,
)
from sim.record.metrics.outcomes import GROUPS, RequestCounts
from sim.record.metrics.recovery import recovery_time
from sim.scenario.sections.checks import HONEST, MetricTraits, traits_of

Stated: TypeAlias = tuple[str, str, Measure | None]
"""The title, meaning and measure of a metric. Without a measure, the engine supplies the value."""
OF_HONEST_USERS = " (honest users)"
"""The ending of the title of a metric that leaves out the attackers' requests."""
_TAIL_PPM = 990_000
_OUTCOME_TITLES = {
    ("transactions", "served"): "confirmed",
    ("lookups", "served"): "answered",
    ("registrations", "served"): "confirmed",
    ("messages", "held"): "held for offline agents",
}
"""The outcomes of a group of requests that have a better word than their own name."""


@dataclass(frozen=True, slots=True)
class RunMetric:
    """One metric of a replicate."""

    name: str
    unit: str
    meaning: str
    measure: Measure | None
    needs: str = ""
    """The metric is measured only if this table has rows, which shows that its feature was used."""
    title: str = ""
    """What people call the metric, written as it would stand inside a sentence."""
    traits: MetricTraits = field(default_factory=MetricTraits)
    repeats_another: bool = False
    """It equals a metric of all requests, unless an attack has sent requests too."""


_EXPIRED = {
    "messages": "that were dropped because their receiver stayed offline, or the gateway that held "
    "them stayed down",
    "lookups": "whose sender went offline before the answer came",
    "registrations": "whose sender went offline before the answer came, or no longer needed it",
}
"""What it means that a request of each group has expired. A transaction never expires."""


def _outcomes(group: str, what: str, served: str, *more: str) -> dict[str, Stated]:
    """Return the metrics of the outcomes that every group has, and of `more` outcomes."""
    meanings = {
        "offered": "that were offered, whatever their outcome",
        "served": served,
        "waiting": "that still waited in the network when the run ended",
        "held": "that were held for offline agents when the run ended",
        "refused": "that a gateway refused, for example over a limit or without a registration",
        "expired": _EXPIRED.get(group, ""),
        "failed": "that were lost and not tried again",
    }
    stated: dict[str, Stated] = {
        f"{group}_{outcome}": (
            f"{group} {_OUTCOME_TITLES.get((group, outcome), outcome)}",
            f"{what} {meaning}",
            of_requests(group, partial(RequestCounts.count, outcome=outcome)),
        )
        for outcome, meaning in meanings.items()
        if outcome in more or outcome not in ("held", "expired")
    }
    share = of_requests(group, partial(RequestCounts.share_ppm, outcome="refused"))
    stated[f"{group}_refused_share_ppm"] = (
        f"share of {group} refused",
        f"share of the {what} that was refused",
        share,
    )
    return stated


def _latencies(name: str, meaning: str) -> dict[str, Stated]:
    """Return the p50 and p99 metrics of a latency."""
    title = name.replace("_", " ")
    return {
        f"{name}_p50_ns": (
            f"median {title}",
            f"median of the {meaning}",
            latency_measure(name, 500_000),
        ),
        f"{name}_p99_ns": (
            f"99th percentile {title}",
            f"99th percentile of the {meaning}",
            latency_measure(name, _TAIL_PPM),
        ),
    }


def _metrics(needs: str, **stated: Stated) -> Iterator[RunMetric]:
    """Yield metrics from their titles, meanings and measures.

    The suffix of a name (`_ns`, `_ppm`, `_bytes`) gives the unit. Other metrics are counts, unless
    `_UNITS` lists them.
    """
    for name, (title, meaning, measure) in stated.items():
        stem, _, last = name.rpartition("_")
        unit = last if last in ("ns", "ppm", "bytes") else _UNITS.get(name, "count")
        traits = traits_of(stem if unit in ("ns", "ppm") else name)
        yield RunMetric(name, unit, meaning, measure, needs, title, traits, name in _HONEST_COPIES)


_TRANSACTIONS_OFFERED = total(
    "traffic", "messages", lane="agents", kind="transaction", outcome="offered"
)
_ADMITTED = "where refused requests are left out and unanswered ones count as late"
_SLASHED = ("stake_slashed", "attacker_stake_slashed", "victim_stake_slashed")
_UNITS = {**dict.fromkeys(_SLASHED, "stake units"), "level_max": "level", "level_last": "level"}
_BETWEEN_REGIONS = pl.col("source_region") != pl.col("destination_region")
_BETWEEN_VALIDATORS = pl.col("lane") != "agents"
_RECEIVED = (pl.col("outcome") == "delivered") | (pl.col("reason") == "duplicate")
"""A receiver drops the surplus copies of gossip and coded blocks, but they have used its link."""
_RISE = pl.col("new_level") - pl.col("old_level")
_SEEN = pl.col("visible_ns") >= 0
_TRAIL_DELAY = (pl.col("visible_ns") - pl.col("time_ns")).filter(_SEEN)
_OUTCOMES = {
    "transactions": _outcomes("transactions", "transactions", "that a quorum has committed"),
    "messages": _outcomes("messages", "direct messages", "that were delivered", "held", "expired"),
    "lookups": _outcomes("lookups", "lookups by agents", "that were answered", "expired"),
    "registrations": _outcomes(
        "registrations", "registrations and renewals", "that were confirmed", "expired"
    ),
}
_LATENCIES = {
    **_latencies(
        "commit_latency",
        f"time from a transaction's submission until a quorum has committed it, {_ADMITTED}",
    ),
    **_latencies(
        "delivery_latency", f"time from sending a direct message until its delivery, {_ADMITTED}"
    ),
    **_latencies("lookup_latency", f"time from a lookup by id until its answer, {_ADMITTED}"),
    **_latencies(
        "registration_latency",
        f"time from a registration or renewal until its confirmation, {_ADMITTED}",
    ),
}
_HONEST_COPIES: dict[str, Stated] = {
    HONEST + name: (
        title + OF_HONEST_USERS,
        f"for honest users only: {meaning}",
        honest_only(measure),
    )
    for stated in (*_OUTCOMES.values(), _LATENCIES)
    for name, (title, meaning, measure) in stated.items()
}
_OF_HONEST_USERS: dict[str, Stated] = {
    "served_in_time_ppm": (
        "honest requests served in time",
        "share of the honest users' requests that was served within `request_deadline`",
        in_time(*GROUPS),
    ),
    **{
        f"{group}_served_in_time_ppm": (
            f"honest {group} served in time",
            f"share of the honest users' {group} that was served within `request_deadline`",
            in_time(group),
        )
        for group in GROUPS
    },
    **_HONEST_COPIES,
}

METRICS: tuple[RunMetric, ...] = (
    *_metrics(
        "",
        blocks_committed=(
            "blocks committed",
            "blocks committed",
            row_count("blocks", status="committed"),
        ),
        blocks_discarded=(
            "blocks discarded",
            "blocks that were orphaned, or discarded as the tail of an epoch",
            row_count("blocks", status=["orphaned", "tail"]),
        ),
        epochs=("epochs", "epochs entered, the first included", distinct("epochs", ["epoch"])),
        **_OUTCOMES["transactions"],
        transactions_committed=(
            "transactions committed",
            "transactions that at least one honest validator has committed and that no fork has "
            "undone, each counted once; this can exceed `transactions_served`, which needs a "
            "quorum",
            transactions_committed,
        ),
        commit_share_ppm=(
            "share of transactions committed",
            "share of the submitted transactions that was committed",
            ratio(transactions_committed, _TRANSACTIONS_OFFERED),
        ),
        transactions_pending=(
            "transactions pending",
            "transactions that were neither committed by a quorum nor given up when the run ended",
            of_requests("transactions", pending),
        ),
        operations_committed=(
            "validator operations applied",
            "validator operations that took effect",
            row_count("operations", event="applied"),
        ),
        **_OUTCOMES["messages"],
        messages_expiring=(
            "held messages that will expire",
            "held messages that will expire before their receivers come back, or whose gateway "
            "is down at the end",
            None,
        ),
        messages_released=(
            "held messages sent on",
            "held messages that were sent on because their receivers came back",
            of_requests("messages", lambda requests: requests.released),
        ),
        messages_delivered=(
            "messages delivered",
            "direct messages delivered to agents",
            direct_messages("delivered"),
        ),
        delivery_share_ppm=(
            "share of messages delivered",
            "share of the direct messages offered that was delivered",
            of_requests("messages", partial(RequestCounts.share_ppm, outcome="served")),
        ),
        messages_pending=(
            "messages pending",
            "direct messages waiting in the network or held for offline agents at the end",
            of_requests("messages", pending),
        ),
        messages_stored=(
            "messages stored for offline agents",
            "direct messages that were stored because their receiver was offline",
            direct_messages("stored"),
        ),
        **_OUTCOMES["lookups"],
        **_OUTCOMES["registrations"],
        messages_dropped=(
            "requests given up",
            "requests of all kinds that were refused, expired or failed",
            total("traffic", "messages", lane="agents", outcome="dropped"),
        ),
        retries=(
            "retries",
            "retries of agents' requests of all kinds",
            total("traffic", "messages", lane="agents", outcome="retried"),
        ),
        lost_messages=(
            "messages unaccounted for",
            "requests that vanished without an outcome, which only a bug in the simulator can "
            "cause; `messages_failed` counts the messages that the network lost",
            None,
        ),
        consensus_messages=(
            "consensus messages",
            "consensus messages that validators received from each other, duplicates included",
            total("traffic", "messages", _RECEIVED, lane="consensus"),
        ),
        consensus_bytes=(
            "consensus traffic",
            "bytes of `consensus_messages`; `network_bytes` also counts those that were lost",
            total("traffic", "bytes", _RECEIVED, lane="consensus"),
        ),
        network_bytes=(
            "traffic between validators",
            "all bytes that validators sent each other: consensus, batches and agents' messages",
            total("traffic", "bytes", _BETWEEN_VALIDATORS, outcome="offered"),
        ),
        cross_region_bytes=(
            "traffic between regions",
            "the part of `network_bytes` that went from one region to another",
            total("traffic", "bytes", _BETWEEN_VALIDATORS, _BETWEEN_REGIONS, outcome="offered"),
        ),
        certificates_bytes=(
            "total size of certificates",
            "bytes of all certificates that were formed, each counted once",
            total("certificates", "size_bytes"),
        ),
        timeouts=(
            "view timeouts",
            "views that some validator entered because the previous view timed out",
            distinct("rounds", ["epoch", "view"], reason="timeout"),
        ),
        forks=(
            "forks seen",
            "blocks that a validator saw extended by more than one branch",
            distinct("forks", ["parent"], event="forked"),
        ),
        offenders_accused=(
            "validators accused",
            "validators accused with proof",
            distinct("evidence", ["offender"], event="accused"),
        ),
        offenders_punished=(
            "validators punished",
            "validators punished on the committed chain",
            distinct("evidence", ["offender"], event="punished"),
        ),
        stake_slashed=(
            "stake slashed",
            "stake burned for offences, for many simultaneous offenders and for downtime",
            stake_slashed,
        ),
        level_ups=(
            "increases of the quorum",
            "increases of the quorum level",
            row_count("levels", _RISE > 0),
        ),
        level_downs=(
            "decreases of the quorum",
            "decreases of the quorum level",
            row_count("levels", _RISE < 0),
        ),
        level_max=(
            "highest quorum level",
            "highest quorum level of any epoch",
            largest("epochs", pl.col("level")),
        ),
        level_last=(
            "final quorum level",
            "quorum level of the last epoch",
            TableFigure("epochs", pl.col("level").sort_by("epoch").last()),
        ),
        longest_commit_gap_ns=(
            "longest time without a commit",
            "longest time without a commit, from the start to the end of the run, unless idle",
            unfinished.longest_gap_ns,
        ),
        halted_since_ns=(
            "start of the halt",
            "time of the last commit, if the chain has lost its quorum for good",
            None,
        ),
        stalled_since_ns=(
            "start of the stall",
            "time of the last commit, if commits have stopped at the end but may resume",
            SharedFigure(lambda shared: shared.stalled_since_ns),
        ),
        machine_overloaded_since_ns=(
            "start of a machine's overload",
            "when a machine's link, cores, disk or connections were first asked for too much",
            None,
        ),
        signing_weight_ppm=(
            "voting weight able to sign",
            "most voting weight that can sign together at the end, or after a scheduled recovery",
            None,
        ),
        quorum_weight_ppm=(
            "least weight that reaches the quorum",
            "least voting weight with which whole validators reach the quorum at the end, to "
            "within 0.001 %: for 67 %, or more than two thirds, four of five equal ones have 80 %",
            None,
        ),
        attacker_weight_ppm=(
            "attackers' voting weight",
            "voting weight of all attacking validators at the end",
            None,
        ),
        attacker_stake_slashed=(
            "attackers' stake slashed",
            "stake that the attacking validators lost",
            None,
        ),
        victim_weight_ppm=(
            "victims' voting weight",
            "voting weight of the validators that attacks aim at, at the end",
            None,
        ),
        victim_stake_slashed=(
            "victims' stake slashed",
            "stake that the validators that attacks aim at lost",
            None,
        ),
        victims_jailed=(
            "victims jailed",
            "validators that attacks aim at and that are in jail at the end",
            None,
        ),
        victim_blocks_behind=(
            "largest lag of a victim in blocks",
            "most blocks that a validator that attacks aim at has yet to commit at the end",
            None,
        ),
        victim_operation_wait_ns=(
            "longest wait of a victim's operation",
            "longest wait of an operation of a validator that attacks aim at",
            None,
        ),
        victim_transactions_committed=(
            "victims' transactions committed",
            "committed transactions of the agents and gateways that `censor` names",
            None,
        ),
        victim_transaction_wait_ns=(
            "longest wait of a victim's transaction",
            "longest wait of a batched transaction of an agent or gateway that `censor` names",
            None,
        ),
        victim_block_share_ppm=(
            "victims' share of the blocks",
            "share of the committed blocks whose proposer is a validator that attacks aim at",
            None,
        ),
        victim_requests=(
            "requests addressed to victims",
            "honest messages to the agents that `eclipse` or `agent_spam` aims at, and honest "
            "lookups of them, except those that fail because an agent is offline or unregistered; "
            "of several attacks, the one whose victims are served worst counts",
            None,
        ),
        victim_served_in_time_ppm=(
            "share of the requests to victims served in time",
            "share of `victim_requests` that was served within `request_deadline`; it is a range "
            "if some still wait, and their deadline has not passed",
            None,
        ),
        mean_honest_wait_ns=(
            "mean wait at honest validators",
            "mean time for which the transactions that enter at honest validators wait for their "
            "commit under `message_rules`; those that still wait count with their age",
            None,
        ),
        overloaded_since_ns=(
            "start of the overload",
            "time from which more transactions were admitted than committed, until the end",
            of_requests("transactions", lambda requests: requests.overloaded_since_ns),
        ),
        **_latencies(
            "block_latency",
            "time from a block's proposal until a quorum has committed it or its replacement",
        ),
        **_LATENCIES,
        **_OF_HONEST_USERS,
    ),
    *_metrics(
        "batches",
        batches_sent=(
            "message batches sent",
            "batches of messages between gateways",
            total("batches", "batches"),
        ),
        batches_across=(
            "message batches between regions",
            "batches of messages between gateways in different regions",
            total("batches", "batches", _BETWEEN_REGIONS),
        ),
        batches_across_bytes=(
            "batch traffic between regions",
            "bytes on the wire of the batches between regions",
            total("batches", "bytes", _BETWEEN_REGIONS),
        ),
    ),
    *_metrics(
        "",
        lookups=(
            "directory queries",
            "queries that gateways sent to the directory, including retries and those made to "
            "deliver messages; `lookups_offered` counts the agents' own lookups",
            total("lookups", "lookups"),
        ),
        lookup_crossings=(
            "routing messages between regions",
            "routing messages of directory queries that went between regions",
            total("lookups", "crossings"),
        ),
        lookup_timeouts=(
            "routing timeouts",
            "routing requests of directory queries that got no answer",
            total("lookups", "timeouts"),
        ),
        lookups_poisoned=(
            "directory queries poisoned",
            "directory queries that ended at a malicious node",
            total("lookups", "lookups", outcome="poisoned"),
        ),
        lookup_success_ppm=(
            "success rate of directory queries",
            "share of the directory queries that found their host or, without a DHT, got an "
            "answer; failed queries are retried, so `lookups_served` says what agents get",
            lookup_success,
        ),
        **_latencies(
            "directory_latency",
            "time from a gateway's directory read or write until its answer",
        ),
        directory_region_latency_p99_ns=(
            "99th percentile directory latency within a region",
            "99th percentile of the directory latency of reads within one region",
            quantile(
                990_000,
                "lookup_latency",
                ~_BETWEEN_REGIONS,
                kind=["message", "lookup_id", "lookup_capability"],
            ),
        ),
        stale_answers_ppm=(
            "share of stale directory answers",
            "share of the reads that were answered without the newest version",
            share_of("registry", "count", pl.col("event") == "stale", pl.col("event") == "read"),
        ),
        registrations_limited=(
            "registration attempts over a limit",
            "registration attempts that a limit refused",
            total("registry", "count", event="limited"),
        ),
        registrations_lost=(
            "confirmed registrations lost",
            "acknowledged registry writes that were lost with their host",
            total("registry", "count", event="lost_write"),
        ),
        agents_re_homed=(
            "moves of agents to another gateway",
            "moves of agents to another gateway",
            total("registry", "count", event="re_homed"),
        ),
        agents_failed_over=(
            "moves of agents in a failover",
            "moves of agents to a new gateway because their own did not serve them",
            total("registry", "count", event="failed_over"),
        ),
        **availability.MEASURES,
        shards_taken_over=(
            "directory shards taken over",
            "shards that another host took over, or got back",
            total("registry", "count", event="taken_over"),
        ),
        records_moved_bytes=(
            "directory data moved",
            "bytes of the records that were moved when shards changed hosts or DHT nodes joined",
            total("registry", "bytes", event="moved_in"),
        ),
        routing_short_ppm=(
            "share of underfilled routing buckets",
            "share of the visited DHT buckets with fewer than k contacts though more nodes fit",
            None,
        ),
        routing_stale_ppm=(
            "share of stale routing contacts",
            "share of the encountered DHT contacts that had left",
            None,
        ),
    ),
    *_metrics(
        "lookup_hops",
        lookup_hops_p50=(
            "median hops of a DHT lookup",
            "median hop count of the directory queries that reached a replica",
            hops_quantile(500_000),
        ),
        lookup_hops_p99=(
            "99th percentile hops of a DHT lookup",
            "99th percentile of that hop count",
            hops_quantile(_TAIL_PPM),
        ),
    ),
    *_metrics(
        "dht_records",
        records_unreachable=(
            "records that became unreachable",
            "times that a record became unreachable in the DHT, as checked once per second",
            total("dht_records", "became_unreachable"),
        ),
        longest_unreachable_ns=(
            "longest time that a record was unreachable",
            "longest time for which a record in the DHT was unreachable, in whole seconds",
            longest_unreachable,
        ),
        replicas_bytes=(
            "memory of the DHT's replicas",
            "most memory that the replicas of all agents' records took at once",
            replicas_bytes,
        ),
    ),
    *_metrics(
        "rollouts",
        rollouts_aborted=(
            "rollouts aborted",
            "rollouts that were aborted",
            row_count("rollouts", outcome="aborted"),
        ),
        validators_reached=(
            "validators reached by a rollout",
            "validators that ran a new version or were restarting into it",
            total("rollouts", "reached"),
        ),
        time_to_abort_ns=(
            "time to abort a rollout",
            "longest time from the first start of a new version until its rollout was aborted",
            largest(
                "rollouts",
                pl.col("aborted_ns") - pl.col("new_ns"),
                pl.col("new_ns") >= 0,
                outcome="aborted",
            ),
        ),
    ),
    *_metrics(
        "audit",
        audit_records=("audit records", "records of the audit log", row_count("audit")),
        audit_acts=(
            "actions audited",
            "actions that the audit log's records cover",
            total("audit", "acts"),
        ),
        audit_denials=(
            "denials audited",
            "actions that the audit log records as denied",
            total("audit", "acts", outcome="denied"),
        ),
        acts_unrecorded=(
            "actions missing from the audit log",
            "actions that were refused or not recorded because the log could not be written",
            acts_unrecorded,
        ),
        acts_stale=(
            "actions allowed after revocation",
            "actions that were allowed from the cache although the right was revoked",
            total("access", "acts", decision="stale"),
        ),
        heads_cosigned=(
            "audit log co-signatures",
            "co-signatures on heads of the audit log",
            total("heads", "cosigned"),
        ),
        heads_refused=(
            "audit log co-signatures refused",
            "co-signatures that witnesses refused",
            total("heads", "refused"),
        ),
        insider_acts=(
            "insider actions",
            "actions of insiders",
            row_count("insiders", pl.col("outcome") != "nothing"),
        ),
        insider_found=(
            "insider actions detected",
            "insiders' actions that were detected",
            row_count("insiders", outcome="found"),
        ),
        insider_stopped=(
            "insider actions denied",
            "insiders' actions that were denied",
            row_count("insiders", outcome="stopped"),
        ),
        insider_undetectable=(
            "undetectable insider actions",
            "insiders' actions that nobody can detect; the table `insiders` says why",
            row_count("insiders", outcome="undetectable"),
        ),
        requests_done=(
            "data subject requests served",
            "requests of data subjects served",
            row_count("requests", outcome="done"),
        ),
        requests_refused=(
            "data subject requests refused",
            "requests of data subjects refused",
            row_count("requests", outcome="refused"),
        ),
        requests_open=(
            "data subject requests still open",
            "requests of data subjects open at the end",
            row_count("requests", outcome="open"),
        ),
        erasures_done=(
            "erasures confirmed",
            "erasures that every replica confirmed",
            row_count("requests", kind="erasure", outcome="done"),
        ),
        erasures_incomplete=(
            "incomplete erasures",
            "confirmed erasures whose data some key, even a backed-up one, can still decrypt",
            row_count("requests", pl.col("left") > 0, kind="erasure", outcome="done"),
        ),
        rows_left=(
            "erased rows still readable",
            "rows of erased subjects that some key can still decrypt at the end",
            total("requests", "left", kind="erasure"),
        ),
        reads_processed=(
            "reads of personal data",
            "reads of personal data by services",
            total("processing", "reads", outcome=["processed", "late"]),
        ),
        reads_late=(
            "reads after consent was withdrawn",
            "reads of personal data after a withdrawal that had not reached the replica",
            total("processing", "reads", outcome="late"),
        ),
        reads_refused=(
            "reads of personal data refused",
            "reads refused for lack of consent, of a current replica, of a right or of a record",
            total("processing", "reads", outcome=["no_consent", "stale", "denied", "refused"]),
        ),
        breaches_late=(
            "breaches reported late",
            "breaches that were reported to the authority late, or are overdue",
            row_count("breaches", notified=["late", "overdue"]),
        ),
        incidents_opened=(
            "security incidents detected",
            "incidents that were detected",
            row_count("incidents", step="detect"),
        ),
        incidents_closed=(
            "security incidents closed",
            "incidents whose playbook was completed",
            row_count("incidents", step="close", outcome="done"),
        ),
        privileges_unused=(
            "unused privileges",
            "rights granted and never used",
            row_count("privileges"),
        ),
        insider_found_max_ns=(
            "longest time to detect an insider",
            "longest time from an insider's action until its detection",
            unfinished.longest_wait_ns(
                "insiders",
                pl.col("delay_ns").filter(outcome="found"),
                pl.col("time_ns").filter(outcome="open"),
            ),
        ),
        erasure_max_ns=(
            "longest time to erase",
            "longest time from an erasure request until the last replica confirmed it",
            longest_request("erasure"),
        ),
        request_max_ns=(
            "longest time to serve a data subject",
            "longest time taken to serve a request for access or export",
            longest_request("access", "export"),
        ),
        withdrawal_max_ns=(
            "longest time to apply a withdrawal of consent",
            "longest time from a withdrawal of consent until it reached the last replica",
            longest_request("withdrawal"),
        ),
        reads_late_max_ns=(
            "longest use of data after a withdrawal",
            "longest time after a withdrawal at which data was still processed",
            largest("processing", pl.col("lag_ns"), outcome="late"),
        ),
        acts_stale_max_ns=(
            "longest use of a revoked right",
            "longest time after a revocation at which the right was still used",
            largest("access", pl.col("lag_ns"), decision="stale"),
        ),
        containment_max_ns=(
            "longest time to contain an incident",
            "longest time from the detection of an incident to its containment",
            containment_time,
        ),
    ),
    *_metrics(
        "signatures",
        signatures_asked=(
            "signatures requested from key services",
            "signatures requested from key services",
            total("signatures", "asked"),
        ),
        signature_mean_ns=(
            "mean signing time of key services",
            "mean time that a key service took to sign",
            TableFigure("signatures", pl.col("took_ns").sum() // pl.col("asked").sum()),
        ),
        signature_max_ns=(
            "longest signing time of key services",
            "longest time that a key service took to sign",
            largest("signatures", pl.col("longest_ns")),
        ),
    ),
    *_metrics(
        "trail",
        trail_records=(
            "cloud audit records",
            "records of the cloud providers' audit trails",
            row_count("trail"),
        ),
        trail_unseen=(
            "actions not yet in the cloud audit trail",
            "actions whose records had not left their region when the run ended",
            total("trail", "acts", ~_SEEN),
        ),
        trail_delay_p50_ns=(
            "median delay of the cloud audit trail",
            "median time from an action until its record was readable outside its region",
            TableFigure("trail", _TRAIL_DELAY.quantile(0.5, "nearest")),
        ),
        trail_delay_max_ns=(
            "longest delay of the cloud audit trail",
            "longest time from an action until its record was readable outside its region",
            unfinished.longest_wait_ns("trail", _TRAIL_DELAY, pl.col("time_ns").filter(~_SEEN)),
        ),
        trail_gap_ns=(
            "longest gap in the cloud audit trail",
            "longest period whose audit trail had not completely left a region when it was lost",
            largest("trail_losses", pl.col("time_ns") - pl.col("complete_ns")),
        ),
        trail_gap_acts=(
            "actions lost from the cloud audit trail",
            "actions whose records had not left their region when it was lost",
            total("trail_losses", "unseen"),
        ),
    ),
    *_metrics(
        "rejoins",
        rejoin_time_ns=(
            "longest time to rejoin",
            "longest time from the restart of a validator that needed a snapshot to its first "
            "vote; without that vote, the time until the run ended",
            rejoin_time,
        ),
        validators_rejoined=(
            "validators that rejoined",
            "times that a validator took part again after it had needed a snapshot",
            row_count("rejoins", outcome="rejoined"),
        ),
        validators_not_rejoined=(
            "validators that did not rejoin",
            "validators that needed a snapshot and had not rejoined when the run ended",
            row_count("rejoins", outcome="behind"),
        ),
        snapshots_bytes=(
            "total size of snapshots",
            "bytes of all installed snapshots",
            total("rejoins", "size_bytes"),
        ),
    ),
    *_metrics(
        "replication",
        recovery_time_ns=(
            "recovery time (RTO)",
            "longest time from the loss of a region with a standby until a block proposed after it "
            "is committed and the clients are served again (RTO); if that never happens, "
            "the time until the run ended",
            SharedFigure(recovery_time),
        ),
        recovery_point_ns=(
            "recovery point (RPO)",
            "greatest age of the newest record at a standby site when its region was lost (RPO)",
            largest("recovery", pl.col("value_ns"), step="lost"),
        ),
        replication_age_max_ns=(
            "longest replication lag",
            "greatest age of the newest record at a standby site at the end of any second",
            largest("replication", pl.col("age_ns")),
        ),
        validators_promoted=(
            "failovers to a standby site",
            "times that a validator started at its region's standby site",
            row_count("recovery", step="promoted"),
        ),
        validators_moved_back=(
            "returns from a standby site",
            "times that a validator moved back to its own region",
            row_count("recovery", step="moved_back"),
        ),
    ),
    *_metrics(
        "",
        violations=(
            "invariants violated",
            "kinds of invariants that were violated",
            row_count("violations"),
        ),
    ),
)
