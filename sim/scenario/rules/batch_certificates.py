"""Refuses certificates for batches together with the features that do not carry them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from sim.scenario.geography import peer_source
from sim.scenario.rules.rulebook import Finding, needs
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.protocols import Creto, Protocol
from sim.settings.errors import Path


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
    for path in certificate_keys(clients, agents):
        advice = f"set `{'.'.join(map(str, path))}` to null"
        if not isinstance(protocol, Creto):
            yield path, f"only the main protocol supports batch certificates: {advice}"
        if peer_source(consensus.dissemination) is not None:
            yield path, f"batch certificates are not supported over a peer graph: {advice}"


@needs("clients!")
def _batches_are_acknowledged_once(clients: Any) -> Iterator[Finding]:
    batches = clients.batches
    if batches and batches.acknowledged and batches.certificates is not None:
        message = "`certificates` already include acknowledgements: remove `acknowledged`"
        yield ("clients", "batches", "acknowledged"), message
