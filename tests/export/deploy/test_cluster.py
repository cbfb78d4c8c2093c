"""The exported plans, judged by real programs: Helm, Kubernetes, pip, validators and Prometheus.

`.ci/run kubernetes` runs these tests. All servers listen on loopback only.
"""

from __future__ import annotations

import json
import re
import signal
from collections import Counter
from pathlib import Path
from urllib.parse import urlencode

import pytest

from sim.export.deploy.dashboards import ONLY_ONCE_SEEN, ONLY_SIMULATED
from sim.export.deploy.plans import deployment, write
from sim.live.collect import collect
from sim.scenario.loading.load import load_scenario
from sim.world.cloud.machine_types import machine_types
from tests.export.deploy.containers import Pods, build_image
from tests.export.deploy.control_plane import ControlPlane, node
from tests.export.deploy.large_scenarios import with_table
from tests.support.paths import ROOT
from tests.support.programs import Processes, free_ports, get, output_of, program

pytestmark = pytest.mark.slow
SEVEN = (
    "duration=1h",
    "validators.machine=aws:m6i.large",
    "consensus.timer_base=2s",
    "consensus.timer_max=60s",
    "consensus.min_block_interval=400ms",
    "clients={rate: 20 /s}",
)
"""Seven validators on machines with two CPUs, at a pace that one busy core can keep."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Processes(tmp_path_factory.mktemp("cluster")) as processes:
        yield ControlPlane(processes)


@pytest.fixture(scope="module")
def seven(tmp_path_factory):
    scenario, plans = load_scenario("seven_nodes", SEVEN), tmp_path_factory.mktemp("plans")
    write(scenario, plans)
    return scenario, plans


def scheduled(cluster, namespace, machine, count):
    """Add nodes for a namespace's validators, and return its pods once all are scheduled."""
    names = [f"{namespace}-{number}" for number in range(count)]
    cluster.create(
        node(f"other-{namespace}", machine_types()["aws:i4i.4xlarge"], "a"),
        *(node(name, machine, "abc"[number % 3]) for number, name in enumerate(names)),
    )

    def placed():
        cluster.provision(namespace)
        pods = [pod for pod in cluster.get("pods", namespace) if "nodeName" in pod["spec"]]
        return len(pods) == count and pods

    pods = cluster.processes.until("all pods are scheduled", placed)
    assert Counter(pod["spec"]["nodeName"] for pod in pods) == Counter(names)
    return pods


@pytest.fixture(scope="module")
def installed(cluster, seven):
    """The chart's pods, in a namespace that enforces the strictest Pod Security Standard."""
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    cluster.create({"kind": "Namespace", "metadata": {"name": "seven-nodes", "labels": labels}})
    cluster.run("helm", "lint", "--strict", seven[1] / "helm/chart")
    cluster.run("helm", "install", "validators", seven[1] / "helm/chart", "-n", "seven-nodes")
    return scheduled(cluster, "seven-nodes", machine_types()["aws:m6i.large"], 7)


def test_helm_installs_seven_validators_on_a_node_each(cluster, installed):
    assert len(installed) == 7
    (budget,) = cluster.get("poddisruptionbudgets", "seven-nodes")
    assert budget["spec"]["maxUnavailable"] == 1
    (policy,) = cluster.get("networkpolicies", "seven-nodes")
    (scrapes,) = (rule for rule in policy["spec"]["ingress"] if rule["ports"][0]["port"] == 9464)
    assert "monitoring" in scrapes["from"][0]["namespaceSelector"]["matchLabels"].values()
    assert not cluster.processes.addresses_beyond_loopback()


def test_the_manifests_of_a_region_of_the_main_scenario_are_scheduled(cluster, tmp_path):
    scenario = load_scenario("million_agents")
    write(scenario, tmp_path)
    site = deployment(scenario).sites[0]
    manifests = tmp_path / "kubernetes/aws-us-gov-west-1.yaml"
    cluster.run("kubectl", "apply", "--server-side", "-f", manifests)
    machine = machine_types()[f"aws:{site.machine}"]
    assert len(scheduled(cluster, "million-agents", machine, site.validators)) == 20


@pytest.mark.parametrize(("size", "is_packed"), [(495_000, False), (350_000, True)])
def test_the_largest_exports_are_applied_and_installed_in_two_more_namespaces(
    cluster, tmp_path, size, is_packed
):
    plans = tmp_path / "plans"
    write(with_table(tmp_path, size, is_packed=is_packed), plans)
    manifests = min(plans.glob("kubernetes/*.yaml"))
    cluster.run("kubectl", "apply", "--server-side", "-f", manifests)
    namespaces = [f"first-{size}", f"second-{size}"]
    for name in namespaces:
        cluster.run("helm", "install", "v", plans / "helm/chart", "-n", name, "--create-namespace")
    classes = [each["metadata"]["name"] for each in cluster.get("storageclasses", "large")]
    for name in ("large", *namespaces):
        maps = {each["metadata"]["name"]: each for each in cluster.get("configmaps", name)}
        assert sum(map(len, maps["settings"]["binaryData"].values())) > 1.3 * size
        (claim,) = cluster.get("statefulsets", name)[0]["spec"]["volumeClaimTemplates"]
        assert claim["spec"]["storageClassName"] == f"{name}-validators"
        assert f"{name}-validators" in classes


class Prometheus:
    """A Prometheus with the exported configuration, in which addresses replace the pods' names."""

    def __init__(self, pods: Pods, plans: Path) -> None:
        self.processes, (self._port,) = pods.processes, free_ports(1)
        text = (plans / "prometheus/prometheus.yaml").read_text()
        named = r"(validator-\d)\.validators\.seven-nodes\.svc"
        text, count = re.subn(named, lambda found: pods.addresses[found[1]], text)
        assert count == 7 == text.count(":9464")
        (file := plans / "prometheus/loopback.yaml").write_text(text)
        options = [f"--config.file={file}", f"--web.listen-address=127.0.0.1:{self._port}"]
        options += ["--storage.tsdb.path=series", "--web.external-url=http://127.0.0.1/"]
        self.processes.start("prometheus", [program("prometheus"), *options])

    def query(self, expression: str) -> list[dict]:
        status, text = get(
            "127.0.0.1", self._port, f"/api/v1/query?{urlencode({'query': expression})}"
        )
        assert status in (0, 200, 503), text
        return json.loads(text)["data"]["result"] if status == 200 else []

    def until(self, expression: str) -> None:
        self.processes.until(expression, lambda: self.query(expression))


def check_dashboards(prometheus: Prometheus, plans: Path) -> None:
    filled = 0
    for file in plans.glob("grafana/*.json"):
        for panel in json.loads(file.read_text())["panels"]:
            expression = panel["targets"][0]["expr"]
            if ONLY_SIMULATED in panel["description"]:
                assert not prometheus.query(expression)
            elif not prometheus.query(expression) and ONLY_ONCE_SEEN in panel["description"]:
                continue
            else:
                prometheus.until(expression)
                filled += 1
    assert filled >= 20


def test_the_charts_processes_commit_survive_a_kill_and_raise_the_right_alert(
    cluster, installed, seven, tmp_path
):
    scenario, plans = seven
    output_of(program("promtool"), "check", "config", plans / "prometheus/prometheus.yaml")
    entry = build_image(plans / "Dockerfile", ROOT, tmp_path / "image")
    maps = {each["metadata"]["name"]: each for each in cluster.get("configmaps", "seven-nodes")}
    with Processes(tmp_path) as processes:
        pods = Pods(processes, installed, maps["settings"], entry)
        for name in pods.addresses:
            pods.start(name)
        prometheus = Prometheus(pods, plans)
        for name in pods.addresses:
            processes.until(f"{name} is ready", lambda n=name: pods.probe(n, "readinessProbe"))
            processes.until(f"{name} is alive", lambda n=name: pods.probe(n, "livenessProbe"))
        prometheus.until("count(creto_height > 10) == 7")
        down = 'ALERTS{alertname=~"ValidatorsDown|ValidatorUnreachable", alertstate="firing"}'
        prometheus.until(f"absent({down})")

        victim = f'instance="{pods.addresses["validator-3"]}:9464"'
        assert processes.end("validator-3", signal.SIGKILL) == -signal.SIGKILL
        prometheus.until(
            f'ALERTS{{alertname="ValidatorUnreachable", alertstate="firing", {victim}}}'
        )
        prometheus.until('count(ALERTS{alertname="ValidatorsDown", alertstate="firing"}) == 6')
        (record,) = tmp_path.glob("validator-3/**/records.jsonl")
        signed = record.read_text().count('"Vote"')
        pods.start("validator-3")
        processes.until("it votes again", lambda: record.read_text().count('"Vote"') > signed + 3)
        processes.until("it is ready again", lambda: pods.probe("validator-3", "readinessProbe"))
        prometheus.until(f"absent({down})")
        assert re.search("restarting at height [1-9]", processes.log("validator-3"))

        check_dashboards(prometheus, plans)
        wrong = "Fork.*|Offence.*|InvalidSignatures|ProposalsRefused"
        assert not prometheus.query(f'count_over_time(ALERTS{{alertname=~"{wrong}"}}[1h])')
        assert not processes.addresses_beyond_loopback()
        assert [processes.end(name, signal.SIGTERM) for name in pods.addresses] == [0] * 7
        assert "only as a testbed" in processes.log("validator-0")
    (tmp_path / "records").mkdir()
    for name in pods.addresses:
        (record,) = tmp_path.glob(f"{name}/**/records.jsonl")
        record.rename(tmp_path / "records" / f"{name}.jsonl")
    outcome = collect(scenario, tmp_path / "records", tmp_path / "results")
    assert outcome.verdict.outcome == "met", outcome.verdict.lines
    assert outcome.results[0].metrics["transactions_committed"] > 0
