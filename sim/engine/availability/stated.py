"""Look up the settings and costs of batch certificates, for agents or for clients."""

from __future__ import annotations

from sim.scenario.model import Scenario
from sim.world.crypto.batch_certificates import BatchCertificates, CertificateCosts
from sim.world.crypto.costs import CostModel


def certificates_of(scenario: Scenario) -> BatchCertificates | None:
    """Return the settings of the certificates, or None if batches have none."""
    if scenario.agents is not None:
        return scenario.agents.batch_certificates
    batches = None if scenario.clients is None else scenario.clients.batches
    return None if batches is None else batches.certificates


def certificate_costs(scenario: Scenario, costs: CostModel) -> CertificateCosts:
    """Return what the certificate of one batch costs. `costs` are those of `crypto.costs`."""
    stated = certificates_of(scenario)
    return CertificateCosts.of(stated, scenario.signatures, costs, scenario.validators.count)
