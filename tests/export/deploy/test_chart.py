"""The chart carries the scenario's own network, and the plain manifests are what Helm renders."""

from __future__ import annotations

import json
import subprocess

import pytest
from ruamel.yaml import YAML
from typer.testing import CliRunner

from sim.cli.main import app
from sim.export.deploy.dashboards import dashboards
from sim.export.deploy.kubernetes import _files
from sim.export.deploy.plans import write
from sim.live.deployed import network_id, only_simulated
from sim.scenario.loading.library import FOLDER
from sim.scenario.loading.load import load_scenario
from tests.export.deploy.large_scenarios import with_table
from tests.support.programs import output_of, program

TWO_CLOUDS = "validators={count: 5, placement: {aws:us-gov-west-1: 2, az:usgovtexas: 3}}"
read = YAML(typ="safe")


def export(*words):
    return CliRunner().invoke(app, ["export", *map(str, words)])


def rendered(plans, *options):
    text = output_of(program("helm"), "template", plans / "helm/chart", *options, env={})
    return {item["kind"]: item for item in read.load_all(text)}


@pytest.mark.integration
def test_without_a_scenario_there_are_seven_validators(tmp_path):
    told = export("--out", tmp_path)
    assert told.exit_code == 0, told.output
    assert "faults: can only be simulated" in told.output
    assert "224" in told.output.split()  # vCPUs: seven machines with 32 each
    guide = (tmp_path / "README.md").read_text()
    assert "| 7 of m6i.8xlarge | 224 |" in guide
    assert "kubectl apply --server-side" in guide
    assert read.load(tmp_path / "helm/chart/values.yaml")["network"]["validators"] == 7


@pytest.mark.integration
def test_the_chart_has_the_scenarios_protocol_and_signatures(tmp_path):
    settings = ["--set", "protocol.kind=pbft", "--set", "signatures={kind: ed25519}"]
    assert export("live", *settings, "--out", tmp_path).exit_code == 0
    deployed = load_scenario(tmp_path / "helm/chart/files/scenario.yaml")
    assert (deployed.protocol.kind, deployed.signatures.kind) == ("pbft", "ed25519")
    assert "`pbft` and ed25519" in (tmp_path / "README.md").read_text()
    told = export("live", "--set", "signatures={kind: bls}", "--out", tmp_path / "bls")
    assert (told.exit_code, "real validators sign with" in told.output) == (2, True), told.output
    assert not (tmp_path / "bls").exists()


@pytest.fixture(scope="module")
def own(tmp_path_factory):
    """Plans for a user's protocol in two clouds."""
    folder = tmp_path_factory.mktemp("own")
    CliRunner().invoke(app, ["new", "--protocol", str(folder / "mine.py")])
    scenario = load_scenario(folder / "mine.yaml", [TWO_CLOUDS, "faults=[]"])
    write(scenario, folder / "plans")
    (folder / "mine.py").unlink()
    return scenario, folder / "plans"


def test_the_chart_carries_a_users_protocol(own):
    scenario, plans = own
    deployed = load_scenario(plans / "helm/chart/files/scenario.yaml")
    assert network_id(deployed) == network_id(scenario)


@pytest.mark.slow
@pytest.mark.parametrize("region", ["aws-us-gov-west-1", "az-usgovtexas"])
def test_manifests_are_what_helm_renders(own, region):
    plans = own[1]
    namespace, *items = read.load(plans / f"kubernetes/{region}.yaml")["items"]
    values = plans / f"helm/{region}.values.yaml"
    by_helm = rendered(plans, "--values", values, "--namespace", namespace["metadata"]["name"])
    for item in items:
        item["metadata"].pop("namespace", None)
    assert {item["kind"]: item for item in items} == by_helm
    peers = by_helm["ConfigMap"]["data"]["peers"].split()
    here = [number for number, host in enumerate(peers) if host.endswith(".validators")]
    assert here == ([0, 1] if "aws" in region else [2, 3, 4])
    assert by_helm["StatefulSet"]["spec"]["replicas"] == len(here)
    assert "own/mine.py" in json.dumps(by_helm["StatefulSet"])


def test_a_rebuilt_image_is_pulled(own):
    items = read.load(own[1] / "kubernetes/az-usgovtexas.yaml")["items"]
    (stateful_set,) = (item for item in items if item["kind"] == "StatefulSet")
    (container,) = stateful_set["spec"]["template"]["spec"]["containers"]
    assert container["imagePullPolicy"] == "Always"


@pytest.mark.integration
@pytest.mark.parametrize(
    ("size", "is_packed", "said"),
    [(510_000, False, "limit of 500,000"), (390_000, True, "Helm release limit")],
)
def test_files_that_kubernetes_would_refuse_are_not_exported(tmp_path, size, is_packed, said):
    with pytest.raises(ValueError, match=said):
        _files(with_table(tmp_path, size, is_packed=is_packed))


@pytest.mark.slow
def test_small_values_ask_for_no_machine_type_and_no_storage_class(own):
    plans = own[1]
    objects = rendered(plans, "--values", plans / "helm/small.values.yaml")
    spec = objects["StatefulSet"]["spec"]
    assert "StorageClass" not in objects
    assert spec["replicas"] == 5
    pod = spec["template"]["spec"]
    assert not pod["nodeSelector"]
    # A strict spread would count a tainted control plane, and allow only one pod per worker.
    assert {rule["whenUnsatisfiable"] for rule in pod["topologySpreadConstraints"]} == {
        "ScheduleAnyway"
    }
    assert spec["volumeClaimTemplates"][0]["spec"]["storageClassName"] is None


@pytest.mark.slow
@pytest.mark.parametrize("value", ["replicas=3", "allow.metricsFrom=[]"])
def test_helm_refuses_unknown_values_and_a_policy_that_admits_everybody(own, value):
    command = [program("helm"), "template", own[1] / "helm/chart", "--set-json", value]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, env={})
    assert (done.returncode, "schema" in done.stderr) == (1, True), done.stderr


def test_dashboards_of_different_scenarios_have_different_uids():
    scenarios = [load_scenario("smoke"), load_scenario("smoke", seed=9), load_scenario("live")]
    uids = [each["uid"] for scenario in scenarios for each in dashboards(scenario).values()]
    assert len(set(uids)) == len(uids) == 5
    assert max(map(len, uids)) <= 40  # Grafana's limit


@pytest.mark.slow
def test_what_is_deployable_of_every_shipped_scenario_loads(tmp_path):
    for file in sorted(FOLDER.rglob("*.yaml")):
        scenario = load_scenario(file, run_code=False)
        if scenario.signatures and scenario.signatures.kind not in ("ml-dsa-87", "ed25519"):
            continue
        for name, content in _files(scenario).items():
            (copy := tmp_path / file.stem / name).parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)
        deployed = load_scenario(tmp_path / file.stem / "files/scenario.yaml")
        assert not only_simulated(deployed), file
        assert network_id(deployed) == network_id(scenario), file
