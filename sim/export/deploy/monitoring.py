"""Writes the monitoring of a deployment: Prometheus's configuration and rules, and dashboards."""

from __future__ import annotations

import json
from collections.abc import Iterator

from sim.export.deploy.dashboards import dashboards, prometheus_rules
from sim.export.deploy.files import PlanFile, yaml_text
from sim.scenario.geography import placed_regions
from sim.scenario.model import Scenario
from sim.world.cloud.settings import Clouds

JOB = "creto-validators"
_UNREACHABLE = {
    "alert": "ValidatorUnreachable",
    "expr": f'up{{job="{JOB}"}} == 0',
    "for": "5s",
    "labels": {"severity": "warning"},
    "annotations": {
        "summary": "a validator that cannot be scraped raises none of the other alerts",
        "runbook": "check its pod, and that the network policy admits Prometheus",
    },
}


def namespace_of(scenario: Scenario) -> str:
    """Return the Kubernetes namespace of a scenario's validators."""
    return scenario.name.replace("_", "-").rstrip("-")


def _configuration(scenario: Scenario, pods: int) -> str:
    """Return the configuration of a Prometheus in a cluster with `pods` validators."""
    port = (scenario.clouds or Clouds()).ports.metrics
    domain = f"validators.{namespace_of(scenario)}.svc"
    targets = [f"validator-{pod}.{domain}:{port}" for pod in range(pods)]
    return yaml_text(
        {
            # The windows of the rules last only seconds.
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": ["rules.yaml", "scrape-rules.yaml"],
            "scrape_configs": [{"job_name": JOB, "static_configs": [{"targets": targets}]}],
        }
    )


def monitoring(scenario: Scenario) -> Iterator[PlanFile]:
    """Yield the alert rules, Prometheus's configuration for each cluster, and the dashboards."""
    scrape_rules = {"groups": [{"name": f"{scenario.name}-scrapes", "rules": [_UNREACHABLE]}]}
    yield PlanFile("prometheus/rules.yaml", "Prometheus", yaml_text(prometheus_rules(scenario)))
    yield PlanFile("prometheus/scrape-rules.yaml", "Prometheus", yaml_text(scrape_rules))
    clusters = {"prometheus": scenario.validators.count}
    if len(regions := placed_regions(scenario.validators)) > 1:
        clusters |= {region.replace(":", "-"): count for region, count in regions.items()}
    for name, pods in clusters.items():
        yield PlanFile(f"prometheus/{name}.yaml", "Prometheus", _configuration(scenario, pods))
    for name, dashboard in dashboards(scenario).items():
        yield PlanFile(f"grafana/{name}.json", "Grafana", json.dumps(dashboard, indent=2) + "\n")
