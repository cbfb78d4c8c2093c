"""Renders the deployment plans of one region: CloudFormation or ARM, Kubernetes, and Helm values.

The templates beside this module are YAML with Jinja, in each provider's own notation. Every
inserted value is written as JSON, which is valid YAML, so text cannot change the structure.
"""

from __future__ import annotations

import json
from typing import Any, TypeAlias

from jinja2 import Environment, PackageLoader, StrictUndefined
from ruamel.yaml import YAML
from ruamel.yaml.constructor import SafeConstructor
from ruamel.yaml.nodes import Node, ScalarNode

from sim.world.cloud.deployment import CloudDeployment, Site

Template: TypeAlias = dict[str, Any]
MACHINES = {
    "aws": (
        "m6i",
        {
            2: "m6i.large",
            4: "m6i.xlarge",
            **{processors: f"m6i.{processors // 4}xlarge" for processors in (8, 16, 32, 64, 128)},
        },
    ),
    "az": ("Dsv5", {size: f"Standard_D{size}s_v5" for size in (2, 4, 8, 16, 32, 48, 64, 96)}),
}
"""For each provider, a family of machines and its members by number of virtual processors."""
MOST_RESOURCES = 500
"""The most resources in one template (AWS CloudFormation user guide, "Quotas")."""
FIGURES = {
    "kubernetes_version": "1.33",
    # Disk of a validator's machine: chain, ledger and audit segments of some months (assumption).
    "disk_gib": 200,
    # A validator's volume claim. The machine's disk also holds images and logs.
    "chain_gib": 100,
    # These images are placeholders, which the operator must provide.
    "images": {
        "validator": "creto/validator:phase7",
        "metrics": "creto/validator-metrics:phase7",
        "audit": "creto/audit-shipper:phase7",
    },
}
"""Values that several templates use."""


def machine(provider: str, workers: int) -> str:
    """Return the smallest machine that has one virtual processor per worker."""
    family, sizes = MACHINES[provider]
    largest = max(sizes)
    if workers > largest:
        raise ValueError(
            f"{workers} workers; the largest machine of the {family} family has {largest}"
        )
    return sizes[min(size for size in sizes if size >= workers)]


def template(deployment: CloudDeployment, site: Site) -> Template:
    """Return the CloudFormation or ARM template of a region."""
    size = machine(site.provider, deployment.workers)
    if site.provider == "az":
        return fill("azure", deployment, site, machine=size)
    plan = fill("aws", deployment, site, machine=size)
    count = len(plan["Resources"])
    if count > MOST_RESOURCES:
        raise ValueError(
            f"{site.region}: {count} resources for {site.validators} validators; a stack holds "
            f"{MOST_RESOURCES}: spread them over more regions, or let them hold their keys"
        )
    return {key: part for key, part in plan.items() if part}


def fill(name: str, deployment: CloudDeployment, site: Site, **more: str) -> Template:
    """Render a template, such as `kubernetes` or `helm`, and return the parsed YAML."""
    text = TEMPLATES.get_template(f"{name}.yaml.j2").render(
        deployment=deployment, site=site, **FIGURES, **more
    )
    reader = YAML(typ="safe", pure=True)
    reader.Constructor = Intrinsics
    filled: Template = reader.load(text)
    return filled


TEMPLATES = Environment(
    loader=PackageLoader("sim.export.deploy"),
    finalize=json.dumps,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)
TEMPLATES.filters["logical"] = lambda name: name.replace(":", "-").title().replace("-", "")
"""The name of a region or partition as part of a CloudFormation resource's name."""


class Intrinsics(SafeConstructor):
    """Parses the short forms of CloudFormation's functions: `!Ref Vpc` is `{"Ref": "Vpc"}`."""

    def read(self, name: str, node: Node) -> dict[str, Any]:
        """Return the long form of a function."""
        if isinstance(node, ScalarNode):
            value = self.construct_scalar(node)
        else:
            value = self.construct_sequence(node, deep=True)
        if name == "GetAtt":
            value = value.split(".")
        return {name if name == "Ref" else f"Fn::{name}": value}


Intrinsics.add_multi_constructor("!", Intrinsics.read)
