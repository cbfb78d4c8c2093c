"""A run as OpenMetrics: it has what rules and panels ask for, and they say what the run said."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime
from itertools import accumulate
from pathlib import Path
from typing import Any

import pytest

from sim import load_scenario, open_run, run
from sim.cli.main import app
from sim.export.deploy.dashboards import dashboards, prometheus_rules
from sim.export.openmetrics import Figures, exposition, figures, metrics_of
from sim.monitor.alerts import PREFIX, exported
from sim.record.folder.runs import Run, RunError
from sim.scenario.model import Scenario
from sim.settings.alerting import METRICS
from tests.engine.compliance.worlds import AUDIT, DATA, PEOPLE, SERVICE, world
from tests.engine.worlds import EAST, SECOND, WEST, on_disk
from tests.support.paths import ROOT
from tests.support.programs import output_of, program

pytestmark = pytest.mark.integration

SCENARIOS = ROOT / "scenarios"
BEGUN = datetime(2026, 3, 1, tzinfo=UTC)
BEGUN_S = int(BEGUN.timestamp())

RECORDED = (
    ("smoke", 0),
    ("faults/key_service", 2),
    ("threats/equivocation", 4),
    ("threats/registration_flood", 1),
    ("compliance/revocation_race", 1),
    ("clouds/kms_throttled_at_peak", 1),
)
"""Scenarios, and how many rules at least fire in each."""


def names_in(expression: str) -> tuple[str, ...]:
    """Return the metrics that a query names, in order, each once."""
    return tuple(dict.fromkeys(re.findall(rf"\b{PREFIX}[a-z0-9_]+", expression)))


def parsed(text: str) -> list[Any]:
    parser = pytest.importorskip("prometheus_client.openmetrics.parser", reason="extra: cloud")
    return list(parser.text_string_to_metric_families(text))


@pytest.fixture(scope="module", params=RECORDED, ids=lambda param: param[0])
def recorded(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> tuple[Scenario, Run, Figures, int]:
    name, fires = request.param
    asked = load_scenario(SCENARIOS / f"{name}.yaml", ["replicates=1"])
    done = open_run(run(asked, tmp_path_factory.mktemp("metrics")).path)
    return asked, done, figures(done), fires


@pytest.mark.slow
def test_the_text_is_openmetrics(recorded: tuple[Scenario, Run, Figures, int]) -> None:
    asked, _, found, _ = recorded
    families = parsed(exposition(found, BEGUN))
    assert len(families) == len(metrics_of(asked))
    for family in families:
        assert family.documentation
        stamps = {float(sample.timestamp) for sample in family.samples}
        assert stamps <= {BEGUN_S + s for s in range(1, len(found.ends_ns) + 1)}
    assert found.ends_ns[-1] == asked.duration_ns // 10**9 * 10**9


def test_everything_that_rules_and_panels_ask_for_is_there(
    recorded: tuple[Scenario, Run, Figures, int],
) -> None:
    """Or the text says that there was nothing of it, or the scenario has no such part."""
    asked, _, found, _ = recorded
    families = parsed(exposition(found, BEGUN))
    there = {sample.name for family in families for sample in family.samples}
    entries = [e["expr"] for group in prometheus_rules(asked)["groups"] for e in group["rules"]]
    panels = [
        target["expr"]
        for dashboard in dashboards(asked).values()
        for panel in dashboard["panels"]
        for target in panel["targets"]
    ]
    said = {family.name for family in families if "no samples" in family.documentation}
    absent = {metric.name for metric in METRICS if metric not in metrics_of(asked)}
    for name in (name for each in (*entries, *panels) for name in names_in(each)):
        plain = name.removesuffix("_total")
        if name not in there and plain not in said:
            part = plain.removeprefix("creto_").removesuffix("_seconds").removesuffix("_ratio")
            assert part in absent, name
    for each in panels:
        assert all(
            name in there or name.removesuffix("_total") in said for name in names_in(each)
        ), each


def check_alerts(
    folder: Path, scenario: Scenario, series: dict[str, str], firing: dict[int, list[str]]
) -> None:
    """Let Prometheus evaluate the exported rules, and check the alerts that fire in each second.

    `series` has one value per second from 0 on. An alert is its name, and its label's value.
    """
    promtool = program("promtool")
    (folder / "rules.yaml").write_text(json.dumps(prometheus_rules(scenario)))
    labels = ", ".join(f'"{name}"' for name in sorted({m.label for m in METRICS if m.label}))
    alerts = f'label_join(ALERTS{{alertstate="firing"}}, "alert", "", "alertname", {labels})'
    checks = [
        {
            "expr": f"count by (alert) ({alerts})",
            "eval_time": f"{second}s",
            "exp_samples": [{"labels": f'{{alert="{name}"}}', "value": 1} for name in names],
        }
        for second, names in firing.items()
    ]
    inputs = [{"series": name, "values": values} for name, values in series.items()]
    test = {"interval": "1s", "input_series": inputs, "promql_expr_test": checks}
    whole = {"rule_files": ["rules.yaml"], "evaluation_interval": "1s", "tests": [test]}
    (folder / "test.yaml").write_text(json.dumps(whole))
    assert "SUCCESS" in output_of(promtool, "test", "rules", folder / "test.yaml")


@pytest.mark.slow
def test_exported_rules_fire_when_they_fired_in_the_run(
    recorded: tuple[Scenario, Run, Figures, int], tmp_path: Path
) -> None:
    asked, done, found, fires = recorded
    series: dict[str, str] = {}
    for line in exposition(found, BEGUN).splitlines():
        if not line.startswith("#"):
            name, value, _ = line.rsplit(" ", 2)
            series[name] = f"{series.get(name, '_')} {value}"
    names = {rule.name: exported(rule)["alert"] for rule in asked.alert_rules()}
    rows = done.table("alerts", point=0, replicate=0).collect().to_dicts()
    firing = {
        end_ns // SECOND: [
            names[row["rule"]] + row["series"]
            for row in rows
            if row["fired_ns"] <= end_ns and not 0 <= row["resolved_ns"] <= end_ns
        ]
        for end_ns in found.ends_ns
    }
    assert len({row["rule"] for row in rows}) >= fires
    check_alerts(tmp_path, asked, series, firing)


FORKS, BLOCKS = 'creto_forks_total{kind="finality"}', "creto_blocks_committed_total"
TIMEOUTS = "creto_view_timeouts_total"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("series", "alert", "seconds"),
    [
        pytest.param({FORKS: "1+0x20 0 1+0x9"}, "ForkFinalityfinality", range(22, 27), id="fork"),
        pytest.param({BLOCKS: "0+6x20 6+6x10"}, "", (), id="restart"),
        pytest.param({BLOCKS: "0+6x15 stale _x6 0+6x9"}, "", (), id="long restart"),
        pytest.param({FORKS: "1+0x15 stale _x6 1+0x9"}, "", (), id="failed scrapes"),
        pytest.param({BLOCKS: "0+6x20 0+0x10"}, "CommitsSlow", range(25, 31), id="stall"),
        # `increase` would extrapolate two timeouts to more than two.
        pytest.param({BLOCKS: "0+6x30", TIMEOUTS: "0+0x20 1 2+0x9"}, "", (), id="two timeouts"),
        pytest.param(
            {BLOCKS: "0+6x30", TIMEOUTS: "0+0x20 1 2 1+0x8"},
            "ViewTimeouts",
            range(23, 26),
            id="three timeouts around a restart",
        ),
    ],
)
def test_rules_survive_restarts(
    series: dict[str, str], alert: str, seconds: range, tmp_path: Path
) -> None:
    firing = {second: [alert] * (second in seconds) for second in range(10, 31)}
    check_alerts(tmp_path, load_scenario("seven_nodes"), series, firing)


@pytest.mark.slow
def test_compliance_is_reported_second_by_second(tmp_path: Path) -> None:
    """An erasure that a region in an outage holds up, a breach told after 4 s, a log that cannot be
    written for a while: each shows while it lasts."""
    done = world(
        tmp_path,
        duration="12 s",
        compliance={
            "audit": AUDIT,
            "people": PEOPLE,
            "services": [SERVICE],
            "data": {**DATA, "retry": "100 ms"},
            "events": [
                {"kind": "erasure", "at": "2500 ms", "first": 1},
                {"kind": "breach", "at": "500 ms", "subjects": 3, "authority_after": "4 s"},
                {"kind": "log_fault", "at": "8200 ms", "until": "8900 ms"},
            ],
        },
        faults=[{"kind": "region_outage", "regions": [EAST], "at": "2 s", "until": "6 s"}],
        quorum={"cooldown_epochs": 1000, "missed": ["90 %", "95 %"]},
    )
    found = {(each.metric.name, each.series): each.values for each in figures(done.run).series}
    assert found["requests_open", "erasure"] == (0, 0, 1, 1, 1, 1, *[0] * 6)
    ages = found["erasure_age", ""]
    assert [age for age in ages if age is not None] == [s * SECOND + SECOND // 2 for s in range(4)]
    clock = [value for value in found["breach_clock", ""] if value is not None]
    assert clock == sorted(clock)
    assert max(clock) <= 4 * SECOND
    assert sum(found["breaches_untold", ""]) == len(clock) >= 3
    unrecorded = found["acts_unrecorded", ""]
    assert unrecorded[7] == 0 < unrecorded[8]
    assert max(found["tree_head_age", ""]) < 12 * SECOND
    # The log's rows are saved as a second ends, after rules have been shown it.
    saved = [row for row in done.rows("audit", outcome="denied") if row["time_ns"] <= 11 * SECOND]
    assert found["audit_records", "denied"][-1] == len(saved) > 0
    decided = sum(row["acts"] for row in done.rows("access", decision="refused"))
    assert found["access_decisions", "refused"][-1] == decided > 0
    reads = sum(row["reads"] for row in done.rows("processing", outcome="processed"))
    assert found["personal_reads", "processed"][-1] == reads


def test_services_of_the_clouds_are_reported_region_by_region(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path,
        duration="6 s",
        validators={"count": 4, "placement": {WEST: 2, EAST: 2}},
        clouds={
            "custody": {WEST: {"kind": "service"}},
            "audit": {"delivery": {"aws": {"kind": "fixed", "value": "3 s"}}},
        },
    )
    found = {(each.metric.name, each.series): each.values for each in figures(done.run).series}
    asked = [row["asked"] for row in done.rows("signatures", region=WEST)]
    assert found["signatures", WEST] == tuple(accumulate(asked))
    assert ("signatures", EAST) not in found
    # Keys are used all the time, so the oldest unseen use is as old as its record needs to get out.
    assert found["trail_lag", WEST] == (0, SECOND, *[2 * SECOND] * 4)
    assert found["trail_lag", EAST] == (0,) * 6


def test_a_second_export_is_the_same(tmp_path: Path) -> None:
    done = on_disk(tmp_path, duration="3 s").run
    first, second = (exposition(figures(done), BEGUN) for _ in range(2))
    assert first == second
    assert first.endswith("# EOF\n")


def test_a_run_that_comes_out_otherwise_is_refused(tmp_path: Path) -> None:
    done = on_disk(tmp_path, duration="2 s").run
    file = done.path / "manifest.json"
    blocks = done.digests()[0, 0, "blocks"].digest
    file.write_text(file.read_text().replace(blocks, "0" * 64))
    with pytest.raises(RunError, match=r"gave different results \(blocks\)"):
        figures(open_run(done.path))


def test_a_run_without_rules_is_refused(tmp_path: Path) -> None:
    done = on_disk(tmp_path, duration="1 s", alerts={"enabled": False}).run
    with pytest.raises(RunError, match="require alert rules"):
        figures(done)
    other = on_disk(tmp_path / "other", duration="1 s").run
    with pytest.raises(RunError, match="no replicate 3"):
        figures(other, number=3)


def test_the_command_writes_into_the_run(tmp_path: Path) -> None:
    from typer.testing import CliRunner

    done = on_disk(tmp_path, duration="2 s").run
    answer = CliRunner().invoke(app, ["metrics", str(done.path)])
    assert answer.exit_code == 0, answer.output
    text = (done.path / "metrics.txt").read_text(encoding="utf-8")
    started = datetime.strptime(done.manifest["started_utc"], "%Y-%m-%dT%H:%M:%SZ")
    begun_s = int(started.replace(tzinfo=UTC).timestamp())
    assert "creto_commit_age_seconds" in text
    assert f" {begun_s + 2}\n" in text
    assert "wrote" in answer.output
