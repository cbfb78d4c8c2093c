"""Refuses certificates for batches together with the features that do not carry them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.scenario.geography import peer_source
from sim.scenario.rules.rulebook import Finding, needs
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.protocols import Protocol
from sim.settings.errors import Path
from sim.world.crypto.schemes import figures_of


def certificate_keys(clients: Any, agents: Any) -> Iterator[Path]:
    """Yield the keys that turn certificates for batches on."""
    if agents is not None and agents.batch_certificates is not None:
        yield "agents", "batch_certificates"
    if clients is not None and clients.batches and clients.batches.certificates is not None:
        yield "clients", "batches", "certificates"


@needs("protocol", "consensus", "clients", "agents")
def _certificates_are_carried(
    protocol: Protocol, consensus: Consensus, clients: Any, agents: Any
) -> Iterator[Finding]:
    """Refuse batch certificates outside the main protocol, or over a peer graph."""
    for path in certificate_keys(clients, agents):
        advice = f"set `{'.'.join(map(str, path))}` to null"
        if not protocol.has_batch_certificates:
            yield path, f"only the main protocol supports batch certificates: {advice}"
        if peer_source(consensus.dissemination) is not None:
            yield path, f"batch certificates are not supported over a peer graph: {advice}"


@needs("signatures", "clients", "agents")
def _votes_can_certify(signatures: Any, clients: Any, agents: Any) -> Iterator[Finding]:
    """Refuse `in_votes` for clients' batches, with own signatures, or with aggregated votes."""
    for path in certificate_keys(clients, agents):
        stated = agents.batch_certificates if path[0] == "agents" else clients.batches.certificates
        if not stated.in_votes:
            continue
        where = (*path, "in_votes")
        scheme = figures_of(signatures)
        if path[0] == "clients":
            yield where, "votes can certify only the batches of `agents`: remove `in_votes`"
        elif stated.signatures is not None:
            yield (*path, "signatures"), "with `in_votes`, only votes are signed: remove this key"
        elif scheme is not None and scheme.aggregate_ns is not None:
            yield where, "votes that sign different batches cannot be aggregated: remove `in_votes`"


@needs("clients!")
def _batches_are_acknowledged_once(clients: Any) -> Iterator[Finding]:
    """Refuse `acknowledged` batches together with certificates, which include that."""
    batches = clients.batches
    if batches and batches.acknowledged and batches.certificates is not None:
        message = "`certificates` already include acknowledgements: remove `acknowledged`"
        yield ("clients", "batches", "acknowledged"), message
