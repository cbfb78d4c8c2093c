"""Renders the cloud template of one region: CloudFormation or ARM.

The templates beside this module are YAML with Jinja, in each provider's own notation. Every
inserted value is written as JSON, which is valid YAML, so text cannot change the structure.
"""

from __future__ import annotations

import json
import re
from typing import Any, TypeAlias

from jinja2 import Environment, PackageLoader, StrictUndefined
from ruamel.yaml import YAML
from ruamel.yaml.constructor import SafeConstructor
from ruamel.yaml.nodes import Node, ScalarNode

from sim.scenario.sizing import SYSTEM_DISK_GIB
from sim.world.cloud.deployment import CloudDeployment, Site, endpoints
from sim.world.cloud.zones import zone_ids

Template: TypeAlias = dict[str, Any]
MOST_RESOURCES = 500
"""The most resources in one template (AWS CloudFormation user guide, "Quotas")."""


def template(deployment: CloudDeployment, site: Site) -> Template:
    """Return the CloudFormation or ARM template of a region."""
    if site.provider == "az":
        return fill("azure", deployment, site)
    plan = fill("aws", deployment, site)
    count = len(plan["Resources"])
    if count > MOST_RESOURCES:
        raise ValueError(
            f"{site.region}: {count} resources for {site.validators} validators exceed the stack "
            f"limit of {MOST_RESOURCES}; use more regions or local keys"
        )
    _create_trail_last(plan["Resources"])
    return {key: part for key, part in plan.items() if part}


def _create_trail_last(resources: Template) -> None:
    """Make the trail wait for all other resources, except those that may not exist.

    Once CloudTrail has written to its locked bucket, the rollback of a failed creation could not
    delete the bucket, whose name would then block the next attempt.
    """
    implied = ("Trail", "TrailBucket", "Key")
    resources["Trail"]["DependsOn"] = [
        name for name, each in resources.items() if name not in implied and "Condition" not in each
    ]


def fill(name: str, deployment: CloudDeployment, site: Site) -> Template:
    """Render the template `aws` or `azure`, and return the parsed YAML."""
    text = TEMPLATES.get_template(f"{name}.yaml.j2").render(
        deployment=deployment,
        site=site,
        services=endpoints(site.custody),
        disk_gib=SYSTEM_DISK_GIB,
        zone_ids=zone_ids(site.region, site.machine),
        services_block=deployment.services_block(),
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
TEMPLATES.filters["logical"] = lambda name: re.sub(r"\W", "", name.title())
"""The name of a region or service as part of a CloudFormation resource's name."""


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
