"""Writes the Dockerfile, the Helm chart and the plain manifests of a scenario's validators.

The chart is the folder `chart` beside this module, with the scenario and values added. The plain
manifests are the same templates, which this module fills in as `helm template` does. The templates
therefore use only the two forms of `_PLACEHOLDER`.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import reduce
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from sim.export.deploy.files import PlanFile, yaml_text
from sim.export.deploy.monitoring import namespace_of
from sim.export.deploy.render import TEMPLATES
from sim.live.deployed import deployable
from sim.live.plan import LiveError
from sim.record.machine import own_version
from sim.scenario.loading.inputs import input_files
from sim.scenario.model import Scenario
from sim.scenario.sizing import volumes
from sim.settings.user_code.own import COPIES
from sim.world.cloud.deployment import CloudDeployment, Site
from sim.world.cloud.limits import Volumes
from sim.world.cloud.machine_types import machine_named, machine_types

_VERSION = own_version()
IMAGE = f"creto-sim-validator:{_VERSION}"
MOST_FILE_BYTES = 500_000
"""The files become one ConfigMap, which holds at most 1 MiB."""
MOST_PACKED_BYTES = 360_000
"""The limit of the files after base64 and gzip. Helm stores them so twice, in the chart and in the
manifests, and adds a third with another base64. The result must fit a Secret of 1 MiB."""
_HERE = Path(__file__).parent
_STORAGE = {
    "aws": ("ebs.csi.aws.com", {"type": "gp3", "encrypted": "true"}),
    "az": ("disk.csi.azure.com", {"skuName": "Premium_LRS"}),
}
"""Each provider's volume driver, and its parameters."""
_PLACEHOLDER = re.compile(r'\{\{ (?:toJson \.Values\.([\w.]+)|include "creto\.(\w+)" \.) \}\}')
_CONDITION = re.compile(r"^\{\{- .*\n", re.MULTILINE)


def _region_label(region: str) -> str:
    return region.partition("/")[0].replace(":", "-")


def _remote_hosts(scenario: Scenario) -> list[str]:
    """Return, for each validator, the DNS name that validators in other clusters use for it."""
    hosts = []
    pods = Counter[str]()
    for label in map(_region_label, scenario.validators.placement.each(scenario.validators.count)):
        hosts.append(f"validator-{pods[label]}.{label}.creto.internal")
        pods[label] += 1
    return hosts


def _parameters(site: Site, bought: Mapping[str, Volumes]) -> dict[str, str]:
    """Return the parameters of a site's storage class. A gp3 volume includes 125 MiB/s."""
    extra = bought[site.provider].extra_mib_per_s
    return _STORAGE[site.provider][1] | ({"throughput": str(125 + extra)} if extra else {})


def _values(scenario: Scenario, whole: CloudDeployment, site: Site | None) -> str:
    """Return the values for the cluster of `site`, or for one cluster with all validators."""
    here = site or whole.sites[0]
    types = machine_types(scenario.validators.machine_types)
    machine = machine_named(f"{here.provider}:{here.machine}", types)
    assert machine is not None
    memory_mib = whole.memory_gib << 10
    hosts = enumerate(_remote_hosts(scenario) if site else ())
    bought = volumes(scenario)
    # Helm merges maps, so a region of another provider must unset the default parameters.
    unset = dict.fromkeys(_parameters(whole.sites[0], bought))
    title = f"The validators of {site.region}." if site else "All validators in one cluster."
    text = TEMPLATES.get_template("values.yaml.j2").render(
        image=IMAGE,
        validators=scenario.validators.count,
        ports=whole.clouds.ports,
        remote={n: host for n, host in hosts if host.split(".")[1] != _region_label(here.region)},
        machine=machine.type,
        millicores=min(1000 * here.workers, 500 * machine.vcpus),
        memory_mib=min(memory_mib, (machine.memory_bytes or 0) >> 21 or memory_mib),
        volumes=bought[here.provider],
        provisioner=_STORAGE[here.provider][0],
        parameters=unset | _parameters(here, bought),
        sources=[each.block for each in whole.peers(site) if each != site] if site else [],
        targets=[each.block for each in whole.reached(site) if each != site] if site else [],
        monitors=whole.networks("metrics"),
    )
    return f"# {title}\n\n{text.rstrip()}\n"


def _files(scenario: Scenario) -> dict[str, bytes]:
    """Return the chart's copy of the scenario and of the files that it names, by path."""
    try:
        deployed = deployable(scenario)
    except LiveError as error:
        raise ValueError(str(error)) from None
    files = {f"files/{COPIES}/{name}": each[1] for name, each in input_files(deployed).items()}
    files["files/scenario.yaml"] = deployed.to_yaml().encode()
    if (size := sum(map(len, files.values()))) > MOST_FILE_BYTES:
        raise ValueError(
            f"the scenario and its files total {size:,} bytes, above the chart limit of "
            f"{MOST_FILE_BYTES:,}; export it without its largest table"
        )
    packed = len(gzip.compress(b"".join(map(base64.b64encode, files.values()))))
    if packed > MOST_PACKED_BYTES:
        raise ValueError(
            f"the scenario and its files compress to {packed:,} bytes, above the Helm release "
            f"limit of {MOST_PACKED_BYTES:,}; export it without its largest table"
        )
    return dict(sorted(files.items()))


def _definitions(
    namespace: str, values: Mapping[str, Any], files: Mapping[str, bytes]
) -> dict[str, Any]:
    """Return the results of the definitions in `_helpers.tpl`."""
    count = values["network"]["validators"]
    remote = values["network"]["remote"]
    pods = (f"validator-{pod}.validators" for pod in range(count))
    peers = "".join(f"{remote.get(str(number)) or next(pods)}\n" for number in range(count))
    keys = {path: hashlib.sha256(path.encode()).hexdigest()[:16] for path in files}
    data = {keys[path]: base64.b64encode(content).decode() for path, content in files.items()}
    both = json.dumps(peers) + json.dumps(data, sort_keys=True, separators=(",", ":"))
    paths = [{"key": key, "path": path.removeprefix("files/")} for path, key in keys.items()]
    storage = values["storage"]
    storage_class = f"{namespace}-validators"
    chains = [f"chain-{number}".removesuffix("-0") for number in range(storage["volumes"])]
    claim = {"accessModes": ["ReadWriteOnce"], "storageClassName": storage_class}
    size = {"resources": {"requests": {"storage": storage["size"]}}}
    return {
        "claims": [{"metadata": {"name": name}, "spec": claim | size} for name in chains],
        "mounts": [
            {"name": "settings", "mountPath": "/etc/validator", "readOnly": True},
            *({"name": n, "mountPath": n.replace("chain", "/var/lib/validator")} for n in chains),
            {"name": "temporary", "mountPath": "/tmp"},
        ],
        "replicas": count - len(remote),
        "peers": peers,
        "files": data,
        "paths": [{"key": "peers", "path": "peers"}, *paths],
        "storageClass": storage_class,
        "checksum": hashlib.sha256(both.encode()).hexdigest(),
    }


def _manifests(namespace: str, values_text: str, files: Mapping[str, bytes]) -> str:
    """Return the chart's objects in their namespace, as one list for `kubectl apply`."""
    reader = YAML(typ="safe")
    values = reader.load(values_text)
    storage = values["storage"]
    definitions = _definitions(namespace, values, files)
    storage["parameters"] = {key: each for key, each in storage["parameters"].items() if each}

    def substitute(found: re.Match[str]) -> str:
        if found[2]:
            return json.dumps(definitions[found[2]])
        return json.dumps(reduce(dict.__getitem__, found[1].split("."), values))

    items = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}]
    for file in sorted(_HERE.glob("chart/templates/*.yaml")):
        text = _CONDITION.sub("", file.read_text(encoding="utf-8"))
        for item in reader.load_all(_PLACEHOLDER.sub(substitute, text)):
            if item["kind"] != "StorageClass":
                item["metadata"]["namespace"] = namespace
            items.append(item)
    # A plain `kubectl apply` copies each object into an annotation of at most 256 KiB.
    advice = "# Apply this file with `kubectl apply --server-side`.\n"
    return advice + yaml_text({"apiVersion": "v1", "kind": "List", "items": items})


def kubernetes_plans(scenario: Scenario, whole: CloudDeployment) -> Iterator[PlanFile]:
    """Yield the files that run a scenario's validators. Raises ValueError."""
    files = _files(scenario)
    for name in ("Dockerfile", "Dockerfile.dockerignore"):
        yield PlanFile.of(name, "the validator's image", (_HERE / "templates" / name).read_bytes())
    chart = {
        "apiVersion": "v2",
        "name": "creto-validators",
        "description": f"Testbed validators for scenario {scenario.name}",
        "version": _VERSION,
        "appVersion": _VERSION,
    }
    yield PlanFile("helm/chart/Chart.yaml", "Helm", yaml_text(chart))
    yield PlanFile("helm/chart/values.yaml", "Helm", _values(scenario, whole, None))
    for file in sorted(filter(Path.is_file, _HERE.glob("chart/**/*"))):
        yield PlanFile.of(f"helm/{file.relative_to(_HERE).as_posix()}", "Helm", file.read_bytes())
    for path, content in files.items():
        yield PlanFile.of(f"helm/chart/{path}", "Helm", content)
    small = _HERE / "templates" / "small.values.yaml"
    yield PlanFile.of(f"helm/{small.name}", "Helm", small.read_bytes())
    for site in whole.sites:
        where = _region_label(site.region)
        values = _values(scenario, whole, site)
        yield PlanFile(f"helm/{where}.values.yaml", "Helm", values)
        manifests = _manifests(namespace_of(scenario), values, files)
        yield PlanFile(f"kubernetes/{where}.yaml", "Kubernetes", manifests)
