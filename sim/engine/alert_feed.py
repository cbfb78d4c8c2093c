"""Compute every metric that alert rules can refer to, second by second.

The metrics come from the rows of the run, so that the rules see what the tables hold, and from the
state of the validators.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import numpy as np

from sim.engine.events.row_stream import RowStream
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.recording.rejections import alert_metric_of
from sim.engine.stations.servers import Servers
from sim.engine.transport.node import Node
from sim.engine.validators.impairment import ImpairedValidator
from sim.monitor.alerts import GRID_NS, AlertEvaluator, Sample
from sim.monitor.monitors import Monitors
from sim.protocol.chain import Chain
from sim.protocol.types import Block
from sim.protocol.units import PPM
from sim.record.metrics.histogram import LatencyHistogram, edges_of
from sim.scenario.model import Scenario
from sim.scenario.sections.alerts import block_interval_ns
from sim.scenario.sections.protocols import may_idle
from sim.settings.alerting import METRIC, AlertRule
from sim.world.agents.kinds import KINDS, REASONS, STATION_CLASSES
from sim.world.recent import Recent

if TYPE_CHECKING:
    from sim.world.agents.model import AgentModel

_P50_PPM = 500_000
_P99_PPM = 990_000
_MIN_SENT_FOR_SILENCE = 3
"""A region counts as silent only if at least this many messages were sent to it in a second."""
_NOTHING = (0, 0)
_VIEWS_KEPT = 4_096
"""The number of timed-out views that are remembered, so that each counts once."""
_AGENT_SIDE_DROPS = (
    "not_registered",
    "unknown_target",
    "sender_offline",
    "requester_offline",
    "expired",
    "rate_limited",
    "gateway_registrations",
    "all_registrations",
)
"""The reasons for drops that the agents or a limit cause, rather than the network."""
_SOURCE_LOSSES = ("link_rule", "sender_down")

# The codes of outcomes in the agent model's rows of `traffic`.
_OFFERED = 0
_RETRIED = 3
_DROPPED = 4


def _applicable_rules(scenario: Scenario) -> tuple[AlertRule, ...]:
    """Return the rules to evaluate. Without empty blocks, few commits only mean a light load."""
    rules = scenario.alert_rules()
    if may_idle(scenario.protocol):
        return tuple(rule for rule in rules if rule.metric != "blocks_committed")
    return rules


class AlertFeed:
    """Count the rows of a run, and evaluate the alert rules each whole second."""

    def __init__(self, rows: RowStream, scenario: Scenario, chain_rows: ChainRows) -> None:
        self._chain_rows = chain_rows
        self._sums: dict[str, dict[str, int]] = {}
        self._gauges: dict[str, dict[str, int]] = {}
        self.rules = AlertEvaluator(_applicable_rules(scenario), partial(rows.append_row, "alerts"))
        self.on_sample: Callable[[int, Sample], None] = lambda now_ns, sample: None
        """Called with every sample that the rules were evaluated on. It may keep the sample."""
        self._epoch: Mapping[str, Any] = {"epoch": -1, "total_weight": 1}
        """The newest row of the table `epochs`."""
        self._weights: dict[int, int] = {}
        self._weights_before: dict[int, int] = {}
        """The validators' weights in the current epoch, and in the previous one."""
        self._missed_ppm = self._most_members = 0
        self._unbonded: set[int] = set()
        """Validators that have unbonded stake since their last row in the table `validators`."""
        self._first_level = scenario.quorum.initial_level
        self._accused: dict[int, None] = {}
        self._proven_peak_ppm = 0
        """The peak since the last sample, as an offender may be excluded before the next one."""
        self._block_ns: list[int] = []
        self._certified_ns: list[int] = []
        self._interval_ns = block_interval_ns(scenario.consensus, scenario.protocol)
        self._latest: dict[str, tuple[int, int]] = {}
        """By latency metric: when it was last measured, and its value."""
        self._pair_traffic: dict[tuple[str, str], list[int]] = {}
        self._previous_pair_traffic: dict[tuple[str, str], list[int]] = {}
        """By pair of regions: messages sent and arrived, in this second and the one before."""
        self._signed = _NOTHING
        """The number of signatures that key services have granted, and their total duration."""
        self._seen_ns = 0
        self._servers = Servers(scenario)
        self._max_lag = scenario.consensus.epoch_blocks * chain_rows.blocks_per_round
        self._has_ledger = scenario.protocol.has_ledger
        self._timed_out = Recent(_VIEWS_KEPT)
        self._transactions = 0
        """The committed transactions that have been counted."""
        chain_rows.first_commits.append(self._count_commit)
        for name in ("blocks_committed", "transactions_committed", "view_timeouts"):
            self.count(name, 0)
        self._subscribe(rows)

    def _subscribe(self, rows: RowStream) -> None:
        """Listen to the tables from which the metrics of alerts come."""
        for table, on_row in {
            "certificates": self._count_certificate,
            "forks": self._count_fork,
            "evidence": self._count_offence,
            "slashes": self._count_slash,
            "epochs": self._on_epoch_row,
            "validators": self._track_validator_weight,
            "operations": self._on_operation_row,
            "replication": lambda row: self.gauge(
                "replication_age", row["age_ns"], row["source_region"]
            ),
            "signatures": lambda row: self.count("signatures", row["asked"], row["region"]),
            "access": lambda row: self.count(
                "access_decisions", row["acts"], row["decision"] or "allowed"
            ),
            "processing": lambda row: self.count("personal_reads", row["reads"], row["outcome"]),
        }.items():
            rows.on_row[table].append(on_row)
        for table, on_columns in {
            "traffic": self._count_agent_traffic,
            "blame": self._count_wrong_refusals,
            "latency": self._update_request_latency_gauges,
            "stations": self._update_gateway_utilisation,
            "lookups": self._count_lookups,
            "registry": self._count_registry_events,
            "audit": self._count_audit_records,
        }.items():
            rows.on_columns[table].append(on_columns)
        if not self._has_ledger:
            rows.on_rows["rounds"].append(self._count_view_timeouts)
        rows.on_rows["rejections"].append(self._count_rejections)
        rows.on_rows["traffic"].append(self._count_consensus_traffic)
        rows.on_rows["stations"].append(self._update_validator_utilisation)

    # -- sums and gauges ---------------------------------------------------------------------

    def count(self, metric: str, by: int = 1, series: str = "") -> None:
        """Add to a counter."""
        sums = self._sums.setdefault(metric, {})
        sums[series] = sums.get(series, 0) + by

    def gauge(self, metric: str, value: int, series: str = "") -> None:
        """Set a gauge for the current second. It is cleared when the second ends."""
        self._gauges.setdefault(metric, {})[series] = value

    def set_metrics(self, figures: Iterable[tuple[str, str, int]]) -> None:
        """Set (metric, series, value) from other components. Counters are totals so far."""
        for metric, series, value in figures:
            if METRIC[metric].counter:
                self._sums.setdefault(metric, {})[series] = value
            else:
                self.gauge(metric, value, series)

    def count_buffered(self, pairs: Iterable[tuple[str, str]]) -> None:
        """Count one message as sent for each pair of regions, although TCP still buffers it."""
        for source, target in pairs:
            if source != target:
                self._pair_traffic.setdefault((source, target), [0, 0])[0] += 1

    def _set_gauge_to_max(self, metric: str, value: int, series: str = "") -> None:
        before = self._gauges.setdefault(metric, {}).get(series, value)
        self._gauges[metric][series] = max(before, value)

    def close_second(
        self,
        now_ns: int,
        nodes: Sequence[Node],
        chains: Sequence[Chain],
        monitors: Monitors,
        agent_model: AgentModel | None,
    ) -> None:
        """Evaluate the rules on the second that ends now, if it is a whole second.

        `chains` are indexed by validator, and are empty unless the validators run the main
        protocol.
        """
        if now_ns % GRID_NS or now_ns <= self._seen_ns:
            return
        self._seen_ns = now_ns
        self.gauge("commit_age", self._chain_rows.waited_ns(now_ns))
        self._update_p99("block_latency_p99", self._block_ns, now_ns)
        self._update_p99("certificate_latency_p99", self._certified_ns, now_ns)
        self._update_weight_gauges()
        self._update_validator_gauges(nodes, chains)
        self._update_impairment_gauges(nodes)
        self.set_metrics(
            (*key, count) for key, count in self._chain_rows.rejections.suspects.items()
        )
        self.gauge("silent_region_pairs", self._count_silent_pairs())
        for monitor in monitors.active:
            broken = monitor.violation
            if broken is not None:
                self._sums.setdefault("violations", {})[monitor.name] = broken.count
        if agent_model is not None:
            down = sum(not nodes[gateway].up for gateway in agent_model.parameters.gateways)
            self.gauge("gateways_down", down)
            self.gauge("unaccounted_messages", abs(monitors.messages.lost or 0))
        sample = {**self._sums, **self._gauges}
        self.rules.observe(now_ns, sample)
        self.on_sample(now_ns, sample)
        self._gauges.clear()

    def firing(self) -> list[str]:
        """Return the names of the rules that fire now."""
        return [rule for rule, _ in self.rules.firing()]

    def _update_p99(self, metric: str, took_ns: list[int], now_ns: int) -> None:
        """Set the p99 latency of the last second's blocks, and hold it for two block intervals.

        With a long block interval, some seconds have no block. Each would otherwise restart a
        rule's waiting period, so that the rule could never fire. Other protocols than the main one
        may commit in waves, one latency apart, so their value is held for that long too.
        """
        if took_ns:
            rank = -(-len(took_ns) * _P99_PPM // PPM)
            self._latest[metric] = (now_ns, sorted(took_ns)[rank - 1])
            took_ns.clear()
        if metric in self._latest:
            measured_ns, value = self._latest[metric]
            held_ns = max(2 * self._interval_ns, 0 if self._has_ledger else value)
            if now_ns - measured_ns <= held_ns:
                self.gauge(metric, value)

    def _count_silent_pairs(self) -> int:
        """Count the region pairs with enough traffic a second ago, but no arrivals since."""
        now = self._pair_traffic
        before = self._previous_pair_traffic
        self._pair_traffic = {}
        self._previous_pair_traffic = now
        return sum(
            sent >= _MIN_SENT_FOR_SILENCE and not got and not now.get(pair, _NOTHING)[1]
            for pair, (sent, got) in before.items()
        )

    def _accused_weight_ppm(self) -> int:
        guilty = sum(self._weights.get(who, 0) for who in self._accused)
        return int(guilty * PPM // self._epoch["total_weight"])

    def _update_weight_gauges(self) -> None:
        """Set the gauges derived from the epoch's weights and quorum."""
        epoch = self._epoch
        weights = self._weights
        if self._has_ledger:
            self.gauge("proven_weight", max(self._accused_weight_ppm(), self._proven_peak_ppm))
            self._proven_peak_ppm = 0
            self.gauge("missed_weight", self._missed_ppm)
            self.gauge("quorum_level", epoch["level"])
            self.gauge("quorum_rise", max(0, epoch["level"] - self._first_level))
            self.gauge("members_lost", self._most_members - epoch["members"])
        left = epoch["total_weight"]
        silent = 0
        for weight in sorted(weights.values(), reverse=True):
            if left < epoch["quorum"]:
                break
            left -= weight
            silent += 1
        self.gauge("halting_coalition", silent)

    def _update_validator_gauges(self, nodes: Sequence[Node], chains: Sequence[Chain]) -> None:
        """Set the gauges of the members that are down, their weight, and the members that lag."""
        # Candidates without voting weight are free to be offline.
        members = [node for node in nodes if self._weights.get(node.id, 0)]
        down = [node.id for node in members if not node.is_running]
        weight = sum(self._weights[node] for node in down)
        self.gauge("validators_down", len(down))
        self.gauge("weight_down", weight * PPM // self._epoch["total_weight"])
        running = [node.id for node in members if node.is_running]
        if chains:
            heights = [chains[node].tree.final.height for node in running]
        else:
            heights = [self._chain_rows.heights[node] for node in running]
        front = max(heights, default=0)
        self.gauge("validators_behind", sum(h + self._max_lag < front for h in heights))

    def _update_impairment_gauges(self, nodes: Sequence[Node]) -> None:
        """Set the metrics of impaired disks, unreachable key services and signing delays."""
        impaired = [n.validator for n in nodes if isinstance(n.validator, ImpairedValidator)]
        self.gauge("disks_struck", sum(not each.disk.sound for each in impaired))
        self.gauge("keys_out_of_reach", sum(each.unsigned > 0 for each in impaired))
        before = self._signed
        took_ns = sum(each.signing_ns for each in impaired)
        self._signed = (sum(each.signed for each in impaired), took_ns)
        fresh = self._signed[0] - before[0]
        self.gauge("signature_wait", (took_ns - before[1]) // max(1, fresh))

    # -- validators' rows --------------------------------------------------------------------

    def _count_commit(self, block: Block, now_ns: int) -> None:
        """Count a block that a quorum has committed, with its transactions and latency."""
        self._block_ns.append(now_ns - self._chain_rows.blocks.proposed_ns(block.id))
        self.count("blocks_committed")
        before = self._transactions
        self._transactions = self._chain_rows.transactions_committed
        self.count("transactions_committed", self._transactions - before)

    def _count_certificate(self, row: Mapping[str, Any]) -> None:
        """Count a TC as a view timeout, or a QC together with its delay since the proposal."""
        if row["kind"] == "timeout":
            self.count("view_timeouts")
            return
        self.count("certificates")
        proposed_ns = self._chain_rows.blocks.proposed_ns(bytes.fromhex(row["block"]))
        if proposed_ns >= 0:
            self._certified_ns.append(row["time_ns"] - proposed_ns)

    def _count_view_timeouts(self, rows: Sequence[Sequence[Any]]) -> None:
        """Count the views that timed out, for protocols that report no timeout certificates."""
        for epoch, view, reason, *_ in rows:
            if reason == "timeout" and self._timed_out.add((epoch, view)):
                self.count("view_timeouts")

    def _count_fork(self, row: Mapping[str, Any]) -> None:
        """Count a row of `forks` as a fork or as a reconciliation."""
        if row["event"] == "forked":
            self.count("forks", series=row["kind"])
        else:
            self.count("reconciliations")

    def _count_offence(self, row: Mapping[str, Any]) -> None:
        """Count an accusation or a penalty, and track the accused weight and the slashed stake."""
        if row["event"] == "accused":
            self._accused[row["offender"]] = None
            self._proven_peak_ppm = max(self._proven_peak_ppm, self._accused_weight_ppm())
            self.count("offences_proved", series=row["kind"])
        else:
            self.count("offences_punished", series=row["kind"])
            if row["offender"] in self._accused:
                self.count("stake_slashed", row["slashed"])

    def _count_slash(self, row: Mapping[str, Any]) -> None:
        """Count stake that is burned without an accusation, as for downtime."""
        if row["validator"] not in self._accused:
            self.count("stake_slashed", row["burned"])

    def _on_epoch_row(self, row: Mapping[str, Any]) -> None:
        """Make the row's epoch the current one, and reset the voting weights for it."""
        self._missed_ppm = self._chain_rows.epoch_rows.missed_ppm(bytes.fromhex(row["root"]))
        self._most_members = max(self._most_members, row["members"])
        self._weights_before = self._weights
        self._epoch = {**row, "total_weight": max(1, row["total_weight"])}
        self._weights = {}
        if not self._has_ledger:
            # Such a protocol writes no table `validators`, from which the weights would come.
            pinned = next(e for e in self._chain_rows.epochs() if e.epoch == row["epoch"])
            self._weights = dict(enumerate(pinned.weights.weights))

    def _track_validator_weight(self, row: Mapping[str, Any]) -> None:
        """Note a row of `validators`: its weight, and whether it has left by choice."""
        if row["epoch"] != self._epoch["epoch"]:
            return
        who = row["validator"]
        self._weights[who] = row["weight"]
        has_left = self._weights_before.get(who) and not row["weight"]
        if has_left and who in self._unbonded and not row["jailed"]:
            # A validator that withdraws its stake leaves by choice: that is no lost member.
            self._most_members = max(self._most_members - 1, self._epoch["members"])
        self._unbonded.discard(who)

    def _on_operation_row(self, row: Mapping[str, Any]) -> None:
        """Count a refused stake operation, or remember a validator that has unbonded."""
        if row["event"] == "refused":
            self.count("operations_refused")
        elif row["event"] == "applied" and row["kind"] == "unbond":
            self._unbonded.add(row["validator"])

    def _count_rejections(self, rows: Sequence[Sequence[Any]]) -> None:
        """Add rows of `rejections` to the alert metrics that they map to, if any."""
        for _, _, event, what, reason, count in rows:
            if (counted := alert_metric_of(event, what, reason)) is not None:
                self.count(counted[0], count, counted[1])

    def _count_consensus_traffic(self, rows: Sequence[Sequence[Any]]) -> None:
        """Count the consensus lane's sent and lost messages, and its traffic per region pair."""
        sent = sent_bytes = lost = 0
        heard = self._pair_traffic
        for _, lane, _, source, target, outcome, reason, messages, size in rows:
            if lane != "consensus":
                continue
            if outcome == "dropped":
                lost += messages * (reason in _SOURCE_LOSSES)
                continue
            offered = outcome == "offered"
            if offered:
                sent += messages
                sent_bytes += size
            if source != target:
                pair = heard.get((source, target))
                if pair is None:
                    pair = heard[source, target] = [0, 0]
                pair[not offered] += messages
        self.count("consensus_messages", sent)
        self.count("consensus_bytes", sent_bytes)
        if lost:
            self.count("consensus_lost", lost)

    def _update_validator_utilisation(self, rows: Sequence[Sequence[Any]]) -> None:
        """Raise the utilisation and verification-wait gauges to the maximum over these rows."""
        busiest: dict[tuple[str, str], int] = {}
        longest_ns = 0
        for _, kind, lane, node, served, busy_ns, waited_ns, _, _ in rows:
            share = busy_ns * PPM // (self._servers.at(kind, lane, node) * GRID_NS)
            if share > busiest.get((kind, lane), -1):
                busiest[kind, lane] = share
            if kind == "cpu" and served:
                longest_ns = max(longest_ns, waited_ns // served)
        for (kind, lane), share in busiest.items():
            if lane == "consensus":
                self._set_gauge_to_max(f"{kind}_utilisation", share)
            else:
                self._set_gauge_to_max("batch_utilisation", share, kind)
        self._set_gauge_to_max("verification_wait", longest_ns)

    # -- agents' rows ------------------------------------------------------------------------

    def _count_agent_traffic(self, columns: Mapping[str, Any]) -> None:
        """Count the agents' messages, registrations, retries and drops in rows of `traffic`."""
        if columns["lane"] != "agents":
            return
        outcome = columns["outcome"]
        messages = columns["messages"]
        kinds = columns["kind"]
        offered = outcome == _OFFERED
        self.count("agent_messages", int(messages[offered].sum()))
        registered = messages[offered & (kinds == KINDS.index("registration"))]
        self.count("registrations", int(registered.sum()))
        self.count("agent_retries", int(messages[outcome == _RETRIED].sum()))
        dropped = outcome == _DROPPED
        lost = dropped | (outcome == _RETRIED)
        tries = _sum_by_code(columns["reason"][lost] - 1, messages[lost], REASONS)
        for reason, count in tries.items():
            self.count("agent_tries_lost", count, reason)
        by_reason = _sum_by_code(columns["reason"][dropped] - 1, messages[dropped], REASONS)
        for reason, count in by_reason.items():
            self.count("agent_drops", count, reason)
            if reason not in _AGENT_SIDE_DROPS:
                self.count("agent_dropped", count)

    def _count_wrong_refusals(self, columns: Mapping[str, Any]) -> None:
        """Count the drops that the network caused, although their reason points to an agent."""
        if refused := int(columns["wrongly_refused"].sum()):
            self.count("agent_dropped", refused)

    def _update_request_latency_gauges(self, columns: Mapping[str, Any]) -> None:
        """Set the p50 and p99 latency gauges of each request kind from histogram rows."""
        kinds = columns["kind"]
        buckets = columns["bucket"]
        counts = columns["count"]
        for code in np.flatnonzero(np.bincount(kinds)):
            mine = kinds == code
            sums = np.bincount(buckets[mine], counts[mine]).astype(np.int64)
            used = np.flatnonzero(sums)
            least_ns, most_ns = edges_of(used)
            latencies = LatencyHistogram(least_ns, most_ns, sums[used])
            for name, ppm in (("p50", _P50_PPM), ("p99", _P99_PPM)):
                latency_ns = int(latencies.quantile_ns(ppm) or 0)
                self.gauge(f"request_latency_{name}", latency_ns, KINDS[int(code)])

    def _update_gateway_utilisation(self, columns: Mapping[str, Any]) -> None:
        """Raise the utilisation and queue gauges to those of each class's busiest station."""
        classes = columns["class"]
        for code in np.unique(classes):
            name = STATION_CLASSES[int(code)]
            mine = classes == code
            nodes = columns["station"][mine].tolist()
            busy = columns["busy_ns"][mine].tolist()
            servers = (self._servers.at(name, columns["lane"], node) for node in nodes)
            shares = (ns * PPM // (n * GRID_NS) for ns, n in zip(busy, servers, strict=True))
            # A service is booked to the second in which it begins, and may outlast it.
            share = min(PPM, max(shares))
            if columns["lane"] == "batches" or name == "cpu":
                self._set_gauge_to_max("batch_utilisation", share, name)
            else:
                self._set_gauge_to_max("station_utilisation", share, name)
                self._set_gauge_to_max("station_queue", int(columns["queue_max"][mine].max()), name)

    def _count_lookups(self, columns: Mapping[str, Any]) -> None:
        """Count directory lookups, their RPCs and timeouts, and their failures by outcome."""
        from sim.world.agents.tables import LOOKUP_OUTCOMES

        self.count("lookups", int(columns["lookups"].sum()))
        self.count("lookup_rpcs", int(columns["rpcs"].sum()))
        self.count("lookup_timeouts", int(columns["timeouts"].sum()))
        found = _sum_by_code(columns["outcome"], columns["lookups"], LOOKUP_OUTCOMES)
        for outcome, count in found.items():
            if outcome != "found":
                self.count("lookups_failed", count, outcome)

    def _count_registry_events(self, columns: Mapping[str, Any]) -> None:
        """Add the counts of registry events to the alert metrics that they map to, if any."""
        from sim.world.agents.tables import REGISTRY_EVENTS

        found = _sum_by_code(columns["event"], columns["count"], REGISTRY_EVENTS)
        for event, count in found.items():
            metric = _REGISTRY_METRICS.get(event)
            if metric is not None:
                self.count(metric, count)

    def _count_audit_records(self, columns: Mapping[str, Any]) -> None:
        for outcome in columns["outcome"]:
            self.count("audit_records", series=outcome)


_REGISTRY_METRICS = {
    "read": "registry_reads",
    "stale": "registry_stale",
    "no_quorum": "registry_no_quorum",
    "limited": "registrations_limited",
    "lost_write": "registrations_lost",
    "taken_over": "shards_taken_over",
    "re_homed": "agents_re_homed",
}


def _sum_by_code(codes: Any, counts: Any, names: Sequence[str]) -> dict[str, int]:
    """Sum `counts` by their `codes`, and return the nonzero sums under the names in `names`."""
    totals = np.zeros(len(names), dtype=np.int64)
    np.add.at(totals, codes, counts)
    found = [int(code) for code in np.flatnonzero(totals)]
    return {names[code]: int(totals[code]) for code in found}
