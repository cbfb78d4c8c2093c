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
from sim.record.metrics.outcomes import RequestCounts
from sim.record.metrics.recovery import recovery_time
from sim.scenario.sections.checks import HONEST, MetricTraits, traits_of
from sim.world.agents.kinds import GROUPS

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
    "messages": "that were dropped because the recipient stayed offline or the gateway holding "
    "them stayed down",
    "lookups": "whose sender went offline before the response arrived",
    "registrations": "whose sender went offline before the response, or no longer needed it",
}
"""What it means that a request of each group has expired. A transaction never expires."""


def _outcomes(group: str, what: str, served: str, *more: str) -> dict[str, Stated]:
    """Return the metrics of the outcomes that every group has, and of `more` outcomes."""
    meanings = {
        "offered": "that were offered, whatever their outcome",
        "served": served,
        "waiting": "that were still pending in the network when the run ended",
        "held": "that were held for offline agents when the run ended",
        "refused": "that a gateway refused, such as those over a limit or without a registration",
        "expired": _EXPIRED.get(group, ""),
        "failed": "that were lost and not retried",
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
        f"share of {what} that were refused",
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
_ADMITTED = "excluding refused requests and counting unanswered ones as late"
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
    **_latencies("lookup_latency", f"time from a lookup by id until its response, {_ADMITTED}"),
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
        "honest requests served within the deadline",
        "share of honest requests served within `request_deadline`",
        in_time(*GROUPS),
    ),
    **{
        f"{group}_served_in_time_ppm": (
            f"honest {group} served within the deadline",
            f"share of honest {group} served within `request_deadline`",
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
        epochs=("epochs", "epochs entered, including the first", distinct("epochs", ["epoch"])),
        **_OUTCOMES["transactions"],
        transactions_committed=(
            "transactions committed",
            "distinct transactions committed by at least one honest validator and not reverted by "
            "a fork; this can exceed `transactions_served`, which requires a quorum",
            transactions_committed,
        ),
        commit_share_ppm=(
            "share of transactions committed",
            "share of submitted transactions that were committed",
            ratio(transactions_committed, _TRANSACTIONS_OFFERED),
        ),
        transactions_pending=(
            "transactions pending",
            "transactions that were neither committed by a quorum nor abandoned when the run ended",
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
            "held messages that will expire before their recipients return, or whose gateway is "
            "down at the end of the run",
            None,
        ),
        messages_released=(
            "held messages forwarded",
            "held messages that were forwarded when their recipients returned",
            of_requests("messages", lambda requests: requests.released),
        ),
        messages_delivered=(
            "messages delivered",
            "direct messages delivered to agents",
            direct_messages("delivered"),
        ),
        delivery_share_ppm=(
            "share of messages delivered",
            "share of offered direct messages that were delivered",
            of_requests("messages", partial(RequestCounts.share_ppm, outcome="served")),
        ),
        messages_pending=(
            "messages pending",
            "direct messages still in the network or held for offline agents at the end of the run",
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
            "requests abandoned",
            "requests of all kinds that were refused, expired or failed",
            total("traffic", "messages", lane="agents", outcome="dropped"),
        ),
        retries=(
            "retries",
            "retries of agent requests of all kinds",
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
        signature_checks=(
            "signature checks",
            "signatures that validators verified in consensus messages; each verifies a "
            "certificate once, and an aggregate counts as one; not measured with "
            "`validators.process`",
            None,
        ),
        timeouts=(
            "view timeouts",
            "views that some validator entered because the previous view timed out",
            distinct("rounds", ["epoch", "view"], reason="timeout"),
        ),
        forks=(
            "forks seen",
            "blocks at which some validator saw the chain split into more than one branch",
            distinct("forks", ["parent"], event="forked"),
        ),
        offenders_accused=(
            "validators accused",
            "validators accused of an offence, with proof",
            distinct("evidence", ["offender"], event="accused"),
        ),
        offenders_punished=(
            "validators penalised",
            "validators slashed or jailed for an offence on the committed chain",
            distinct("evidence", ["offender"], event="punished"),
        ),
        stake_slashed=(
            "stake slashed",
            "stake burned for offences, correlation penalties and downtime",
            stake_slashed,
        ),
        level_ups=(
            "quorum increases",
            "number of times the quorum level rose",
            row_count("levels", _RISE > 0),
        ),
        level_downs=(
            "quorum decreases",
            "number of times the quorum level fell",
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
            "longest time without a commit, including both ends of the run but not idle periods",
            unfinished.longest_gap_ns,
        ),
        first_commit_after_gst_ns=(
            "time from GST to the first commit",
            "time from `partial_synchrony.gst` or `consensus.stable_from` until a quorum has "
            "committed the next block",
            None,
        ),
        halted_since_ns=(
            "start of the halt",
            "time of the last commit, if the chain has permanently lost its quorum",
            None,
        ),
        stalled_since_ns=(
            "start of the stall",
            "time of the last commit, if the chain is stalled at the end of the run but may resume",
            SharedFigure(lambda shared: shared.stalled_since_ns),
        ),
        machine_overloaded_since_ns=(
            "start of a machine's overload",
            "when demand first exceeded a machine's link, CPU, disk or connection capacity",
            None,
        ),
        signing_weight_ppm=(
            "voting weight able to sign",
            "maximum weight that can sign together at the end, or after a scheduled recovery",
            None,
        ),
        quorum_weight_ppm=(
            "minimum weight for a quorum",
            "smallest weight of any validator set that forms a quorum at the end, to within 0.001 "
            "%; with five equal validators and a 67 % or two-thirds quorum, it is 80 %",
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
            "voting weight of the targeted validators at the end of the run",
            None,
        ),
        victim_stake_slashed=(
            "victims' stake slashed",
            "stake that the targeted validators lost",
            None,
        ),
        victims_jailed=(
            "victims jailed",
            "targeted validators that are jailed at the end of the run",
            None,
        ),
        victim_blocks_behind=(
            "largest lag of a victim in blocks",
            "largest number of blocks by which a targeted validator lags at the end of the run",
            None,
        ),
        victim_operation_wait_ns=(
            "longest wait of a victim's operation",
            "longest wait of an operation submitted by a targeted validator",
            None,
        ),
        victim_transactions_committed=(
            "victims' transactions committed",
            "committed transactions from the agents and gateways that `censor` targets",
            None,
        ),
        victim_transaction_wait_ns=(
            "longest wait of a victim's transaction",
            "longest wait of a batched transaction from an agent or gateway that `censor` targets",
            None,
        ),
        victim_block_share_ppm=(
            "victims' share of the blocks",
            "share of committed blocks proposed by targeted validators",
            None,
        ),
        victim_requests=(
            "requests addressed to victims",
            "honest messages to, and lookups of, the agents that `eclipse` or `agent_spam` "
            "targets, excluding those that fail because an agent is offline or unregistered; with "
            "several attacks, it covers the one whose victims get the worst service",
            None,
        ),
        victim_served_in_time_ppm=(
            "share of requests to victims served within the deadline",
            "share of `victim_requests` served within `request_deadline`; this is a range if some "
            "are still pending within their deadline",
            None,
        ),
        mean_honest_wait_ns=(
            "mean wait at honest validators",
            "mean time to commit under `message_rules` for transactions submitted to honest "
            "validators; pending transactions count with their current age",
            None,
        ),
        overloaded_since_ns=(
            "start of the overload",
            "time from which more transactions were admitted than committed until the run ended",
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
            "message batches sent between gateways",
            total("batches", "batches"),
        ),
        batches_across=(
            "message batches between regions",
            "message batches sent between gateways in different regions",
            total("batches", "batches", _BETWEEN_REGIONS),
        ),
        batches_across_bytes=(
            "batch traffic between regions",
            "wire size of the cross-region batches",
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
            "cross-region routing messages sent for directory queries",
            total("lookups", "crossings"),
        ),
        lookup_timeouts=(
            "routing timeouts",
            "routing requests for directory queries that got no response in time",
            total("lookups", "timeouts"),
        ),
        lookups_poisoned=(
            "directory queries poisoned",
            "directory queries that ended at a malicious node",
            total("lookups", "lookups", outcome="poisoned"),
        ),
        lookup_success_ppm=(
            "success rate of directory queries",
            "share of directory queries that found their host or, without a DHT, got a response; "
            "failed queries are retried, so `lookups_served` shows what agents experience",
            lookup_success,
        ),
        **_latencies(
            "directory_latency",
            "time from a gateway's directory read or write until its response, counting failed "
            "DHT lookups as late",
        ),
        directory_region_latency_p99_ns=(
            "99th percentile directory latency within a region",
            "99th percentile latency of directory reads within one region",
            quantile(
                990_000,
                "lookup_latency",
                ~_BETWEEN_REGIONS,
                kind=["message", "lookup_id", "lookup_capability"],
            ),
        ),
        stale_answers_ppm=(
            "share of stale directory reads",
            "share of directory reads that did not return the latest version",
            share_of("registry", "count", pl.col("event") == "stale", pl.col("event") == "read"),
        ),
        registrations_limited=(
            "registration attempts over a limit",
            "registration attempts refused because they exceeded a limit",
            total("registry", "count", event="limited"),
        ),
        registrations_lost=(
            "confirmed registrations lost",
            "acknowledged registry writes that were lost with their host",
            total("registry", "count", event="lost_write"),
        ),
        agents_re_homed=(
            "agent moves to another gateway",
            "number of times an agent moved to another gateway",
            total("registry", "count", event="re_homed"),
        ),
        agents_failed_over=(
            "agent failovers",
            "agent failovers to a new gateway because their own did not serve them",
            total("registry", "count", event="failed_over"),
        ),
        **availability.MEASURES,
        shards_taken_over=(
            "directory shards taken over",
            "shards taken over by another host or handed back",
            total("registry", "count", event="taken_over"),
        ),
        records_moved_bytes=(
            "directory data moved",
            "bytes of the records that were moved when shards changed hosts or DHT nodes joined",
            total("registry", "bytes", event="moved_in"),
        ),
        routing_short_ppm=(
            "share of underfilled routing buckets",
            "share of visited DHT buckets with fewer than k contacts despite more eligible nodes",
            None,
        ),
        routing_stale_ppm=(
            "share of stale routing contacts",
            "share of the DHT contacts encountered that had already left",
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
            "99th percentile hop count of the directory queries that reached a replica",
            hops_quantile(_TAIL_PPM),
        ),
    ),
    *_metrics(
        "dht_records",
        records_unreachable=(
            "records that became unreachable",
            "number of times a DHT record became unreachable, checked once per second",
            total("dht_records", "became_unreachable"),
        ),
        longest_unreachable_ns=(
            "longest time that a record was unreachable",
            "longest time for which a record in the DHT was unreachable, in whole seconds",
            longest_unreachable,
        ),
        maintenance_bytes=(
            "DHT maintenance traffic",
            "bytes sent to refresh routing tables, and to copy, renew and hand over records",
            total("traffic", "bytes", kind="directory_maintenance"),
        ),
        replicas_bytes=(
            "DHT replica memory",
            "peak memory used by the replicas of all agent records",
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
        audit_records=("audit records", "records in the audit log", row_count("audit")),
        audit_acts=(
            "actions audited",
            "actions covered by the audit log",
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
            "actions allowed from the cache after the permission was revoked",
            total("access", "acts", decision="stale"),
        ),
        heads_cosigned=(
            "audit log co-signatures",
            "co-signatures on the audit log's tree heads",
            total("heads", "cosigned"),
        ),
        heads_refused=(
            "audit log co-signatures refused",
            "co-signatures that witnesses refused",
            total("heads", "refused"),
        ),
        insider_acts=(
            "insider actions",
            "actions taken by insiders",
            row_count("insiders", pl.col("outcome") != "nothing"),
        ),
        insider_found=(
            "insider actions detected",
            "insider actions that were detected",
            row_count("insiders", outcome="found"),
        ),
        insider_stopped=(
            "insider actions denied",
            "insider actions that were denied",
            row_count("insiders", outcome="stopped"),
        ),
        insider_undetectable=(
            "undetectable insider actions",
            "insider actions that cannot be detected; the `insiders` table gives the reason",
            row_count("insiders", outcome="undetectable"),
        ),
        requests_done=(
            "data subject requests served",
            "data subject requests that were served",
            row_count("requests", outcome="done"),
        ),
        requests_refused=(
            "data subject requests refused",
            "data subject requests that were refused",
            row_count("requests", outcome="refused"),
        ),
        requests_open=(
            "data subject requests still open",
            "data subject requests still open at the end of the run",
            row_count("requests", outcome="open"),
        ),
        erasures_done=(
            "erasures confirmed",
            "erasures that every replica confirmed",
            row_count("requests", kind="erasure", outcome="done"),
        ),
        erasures_incomplete=(
            "incomplete erasures",
            "confirmed erasures whose data can still be decrypted with some key, including backups",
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
            "reads of personal data after a consent withdrawal that had not reached the replica",
            total("processing", "reads", outcome="late"),
        ),
        reads_refused=(
            "reads of personal data refused",
            "reads refused for lack of consent or permission, a stale replica or an unwritable log",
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
            "permissions that were granted but never used",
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
            "longest time to apply a consent withdrawal",
            "longest time from a withdrawal of consent until it reached the last replica",
            longest_request("withdrawal"),
        ),
        reads_late_max_ns=(
            "longest use of data after a withdrawal",
            "longest time that data was still processed after consent was withdrawn",
            largest("processing", pl.col("lag_ns"), outcome="late"),
        ),
        acts_stale_max_ns=(
            "longest use of a revoked permission",
            "longest time that a permission was still used after its revocation",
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
            "records in the cloud providers' audit trails",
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
            "longest stretch of audit trail not yet fully exported when its region failed",
            largest("trail_losses", pl.col("time_ns") - pl.col("complete_ns")),
        ),
        trail_gap_acts=(
            "actions lost from the cloud audit trail",
            "actions whose records had not been exported when their region failed",
            total("trail_losses", "unseen"),
        ),
    ),
    *_metrics(
        "rejoins",
        rejoin_time_ns=(
            "longest time to rejoin",
            "longest time from restart to first vote for a validator that needed a snapshot or had "
            "to execute missed blocks, or to the end of the run if it never voted",
            rejoin_time,
        ),
        validators_rejoined=(
            "validators that rejoined",
            "number of times a validator rejoined after a snapshot or executing missed blocks",
            row_count("rejoins", outcome="rejoined"),
        ),
        validators_not_rejoined=(
            "validators that did not rejoin",
            "validators that were still catching up on state or execution when the run ended",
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
            "longest time from the outage of a region with a standby until a newly proposed block "
            "is committed and clients are served again (RTO), or until the end of the run if that "
            "never happens",
            SharedFigure(recovery_time),
        ),
        recovery_point_ns=(
            "recovery point (RPO)",
            "maximum age of the newest record at a standby site when its region failed (RPO)",
            largest("recovery", pl.col("value_ns"), step="lost"),
        ),
        replication_age_max_ns=(
            "longest replication lag",
            "maximum age of the newest record at a standby site, sampled at the end of each second",
            largest("replication", pl.col("age_ns")),
        ),
        validators_promoted=(
            "failovers to a standby site",
            "number of times a validator started at its region's standby site",
            row_count("recovery", step="promoted"),
        ),
        validators_moved_back=(
            "failbacks from a standby site",
            "number of times a validator failed back to its own region",
            row_count("recovery", step="moved_back"),
        ),
    ),
    *_metrics(
        "",
        violations=(
            "invariants violated",
            "number of distinct invariants that were violated",
            row_count("violations"),
        ),
    ),
)
