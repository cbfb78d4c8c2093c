"""The metrics of a deployed validator, and the HTTP server for them and for its health checks.

The metrics have the names that alert rules use. A simulation measures each over the whole network,
whereas a validator reports what it has seen itself.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Mapping
from contextlib import suppress
from http import HTTPStatus
from typing import Any

from sim.engine.recording.rejections import alert_metric_of
from sim.escapes import label_value
from sim.live.line import hang_up
from sim.monitor.alerts import exported_name, exported_value
from sim.protocol.effects import (
    Accused,
    Certified,
    Dropped,
    Forked,
    NoVote,
    Reconciled,
    Rejected,
    ViewChanged,
)
from sim.protocol.ledger import Ledger
from sim.protocol.peer_defences import PEER_METRICS
from sim.protocol.types import Block, EpochParameters
from sim.protocol.units import PPM
from sim.protocol.words import Certificate
from sim.settings.alerting import METRIC

SERVED = {
    "blocks_committed": "blocks that this validator has committed",
    "transactions_committed": "transactions in those blocks",
    "certificates": "quorum certificates that this validator has formed",
    "view_timeouts": "views that this validator has left after a timeout",
    "forks": "forks that this validator has observed",
    "reconciliations": "reconciliations after a finality fork",
    "offences_proved": "offences for which this validator has found or received evidence",
    "offences_punished": "offences penalised in the blocks that this validator has committed",
    "stake_slashed": "all stake units burned in those blocks",
    "operations_refused": "validator operations in those blocks that had no effect",
    "invalid_messages": "messages rejected for an invalid signature",
    "peers_shut_out": "times that this validator blocked a peer",
    "operations_evicted": "stake operations that a full pool evicted, by their signer",
    "proposals_refused": "proposals refused for breaking a rule",
    "old_epoch_timeouts": "timeouts received for an epoch that has ended",
    "votes_withheld": "times that this validator declined to vote for a block",
    "queue_overflows": "entries dropped by a full queue, not counting late votes",
    "consensus_messages": "messages that this validator has sent",
    "consensus_bytes": "bytes of those messages",
    "commit_age": "time since this process last committed a block, or else since it started",
    "block_latency_p99": "99th percentile of the time from seeing a proposal to committing it",
    "certificate_latency_p99": "99th percentile of the time from a proposal to its certificate",
    "quorum_level": "quorum level of this validator's epoch, from 0",
    "quorum_rise": "levels by which the quorum is above that of the first epoch",
    "members_lost": "validators that have lost their voting weight",
    "proven_weight": "weight of the validators against which this validator has seen proof",
    "missed_weight": "weight that missed its votes in the last complete epoch",
    "halting_coalition": "fewest validators whose silence halts the chain",
    "validators_down": "members from which this validator has had no heartbeat for 3 s",
    "weight_down": "weight of those members",
    "validators_behind": "members that are more than one epoch of blocks behind the others",
    "silent_region_pairs": "other regions from which this validator has had no heartbeat for 3 s",
    "cpu_utilisation": "share of the last second in which this validator's thread was busy",
}
"""The metrics that a validator serves, with their meaning there. Only simulations have the rest."""
_REQUESTS = 32
_REQUEST_S = 5
_REQUEST_BYTES = 8_192


class ValidatorMetrics:
    """Counters since the start of the process, and gauges that the validator sets."""

    def __init__(self) -> None:
        self.counts = Counter[tuple[str, str]]()
        """Counters by metric and label value."""
        self.gauges: dict[str, int] = {}
        self._accused = set[int]()
        self._proven_peak_ppm = 0
        """The peak in this second, as an offender may be excluded before the next scrape."""
        for name in SERVED:
            if METRIC[name].counter and not METRIC[name].label:
                self.counts[name, ""] = 0
        self.counts["forks", "finality"] = 0

    def observe(self, seen: Any, epoch: EpochParameters) -> None:
        """Count an observation of the protocol, as the alert rules of a simulation do."""
        counts = self.counts
        match seen:
            case Certified() | Certificate():
                counts["certificates", ""] += 1
            case ViewChanged(reason="timeout"):
                counts["view_timeouts", ""] += 1
            case Forked():
                counts["forks", seen.kind] += 1
            case Reconciled():
                counts["reconciliations", ""] += 1
            case Accused():
                counts["offences_proved", seen.evidence.kind] += 1
                self._accused.add(seen.evidence.offender)
                self._proven_peak_ppm = max(self._proven_peak_ppm, self._proven_ppm(epoch))
            case NoVote():
                self._count_rejection("no_vote", "proposal", seen.reason)
            case Dropped():
                self._count_rejection("dropped", seen.queue, seen.reason, seen.dropped)
            case Rejected() if seen.reason in PEER_METRICS:
                counts[PEER_METRICS[seen.reason], str(seen.sender)] += 1
            case Rejected():
                self._count_rejection("rejected", seen.what, seen.reason)

    def _count_rejection(self, event: str, what: str, reason: str, count: int = 1) -> None:
        if (series := alert_metric_of(event, what, reason)) is not None:
            self.counts[series] += count

    def applied(self, block: Block, ledger: Ledger) -> None:
        """Count what a block that has just been committed did to the stakes."""
        self.counts.update(("offences_punished", each.kind) for each in block.evidence)
        if not ledger.knows(block.parent) or not ledger.knows(block.id):
            return
        before = ledger.state(block.parent).books
        after = ledger.state(block.id).books
        self.counts["stake_slashed", ""] += after.stake.burned - before.stake.burned
        effective = sum(after.nonces) - sum(before.nonces)
        self.counts["operations_refused", ""] += len(block.operations) - effective

    def weigh(self, epoch: EpochParameters, ledger: Ledger) -> None:
        """Set the gauges `proven_weight` and `missed_weight` at the end of a second."""
        self.gauges["proven_weight"] = max(self._proven_peak_ppm, self._proven_ppm(epoch))
        self.gauges["missed_weight"] = ledger.missed_ppm(epoch.root)
        self._proven_peak_ppm = 0

    def _proven_ppm(self, epoch: EpochParameters) -> int:
        """Return the share of an epoch's weight whose offences this validator has seen proved."""
        weights = enumerate(epoch.weights.weights)
        guilty = sum(weight for who, weight in weights if who in self._accused)
        return guilty * PPM // epoch.weights.total

    def exposition(self, height: int, refused: Mapping[str, int]) -> str:
        """Return Prometheus's text format, with the height and the refused frames by reason."""
        values = {**self.counts, **{(name, ""): value for name, value in self.gauges.items()}}
        lines = []
        for name, meaning in SERVED.items():
            metric = METRIC[name]
            exported = exported_name(name)
            lines += _head(exported, meaning)
            for (of, series), value in sorted(values.items()):
                if of == name:
                    label = f"{{{metric.label}={label_value(series)}}}" if metric.label else ""
                    lines.append(f"{exported}{label} {exported_value(metric.dimension, value)}")
        lines += _head("creto_height", "height of the last block that this validator committed")
        lines.append(f"creto_height {height}")
        name = "creto_frames_refused_total"
        lines += _head(name, "connections that were lost or refused, and frames that were not sent")
        lines += [f"{name}{{reason={label_value(why)}}} {count}" for why, count in refused.items()]
        return "\n".join([*lines, ""])


def _head(name: str, meaning: str) -> list[str]:
    """Return the HELP and TYPE lines of a Prometheus metric."""
    kind = "counter" if name.endswith("_total") else "gauge"
    return [f"# HELP {name} {meaning}", f"# TYPE {name} {kind}"]


class StatusServer:
    """Answers GET requests on the validator's event loop, so a stuck validator answers none.

    `pages` maps a path to a function that returns whether all is well, and a text.
    """

    def __init__(self, pages: Mapping[str, Callable[[], tuple[bool, str]]]) -> None:
        self._pages = pages
        self._open = 0

    async def listen(self, host: str, port: int) -> asyncio.Server:
        return await asyncio.start_server(self._answer, host, port, limit=_REQUEST_BYTES)

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Answer one HTTP request, unless it is too slow or too many are open."""
        self._open += 1
        try:
            with suppress(OSError, EOFError, asyncio.LimitOverrunError, asyncio.CancelledError):
                async with asyncio.timeout(_REQUEST_S if self._open <= _REQUESTS else 0):
                    writer.write(self._response(await reader.readuntil(b"\r\n\r\n")))
                    writer.close()
                    await writer.wait_closed()
        finally:
            self._open -= 1
            await hang_up(writer)

    def _response(self, request: bytes) -> bytes:
        """Return the HTTP response to a request for one of the pages."""
        method, target, *_ = [*request.decode("latin-1").split(" ", 2), ""]
        page = self._pages.get(target.partition("?")[0]) if method == "GET" else None
        status = HTTPStatus.NOT_FOUND
        text = f"GET one of {', '.join(self._pages)}"
        if page is not None:
            is_well, text = page()
            status = HTTPStatus.OK if is_well else HTTPStatus.SERVICE_UNAVAILABLE
        body = f"{text.rstrip()}\n".encode()
        head = (
            f"HTTP/1.1 {status.value} {status.phrase}\r\nConnection: close\r\n"
            "Content-Type: text/plain; version=0.0.4; charset=utf-8\r\n"
            f"Content-Length: {len(body)}\r\n\r\n"
        )
        return head.encode() + body
