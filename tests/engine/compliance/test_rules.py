"""Bad input to compliance: refused with its place, in the domain's words; nothing leaks."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from sim.scenario.loading.load import load_scenario
from sim.settings.errors import ScenarioErrors
from sim.world.compliance.access_controller import POLICIES
from tests.engine.compliance.worlds import DATA, PEOPLE, PLACES, SERVICE
from tests.engine.worlds import EAST, scenario_text, written

CASES: dict[str, tuple[dict[str, Any], str]] = {
    "keeper": ({"audit": {"keeper": 6}}, "no genesis validator 6: expected 0 to 5"),
    "witnesses": (
        {"audit": {"witnesses": {"random": 6}}},
        "6 validators are too few for the keeper and 6 witnesses: use at most 5",
    ),
    "rotate_at": ({"audit": {"rotate_at": "50 %"}}, "requires `capacity`"),
    "archived": (
        {"audit": {"retention": "1 s"}, "insiders": [{"kind": "edit", "at": "1 s"}]},
        "cannot rebuild the Merkle tree over archived records",
    ),
    "conflict": (
        {"people": [*PEOPLE, {"name": "bad", "roles": ["auditor", "operator"]}]},
        "cannot be both auditor and operator (separation of duties)",
    ),
    "nobody": (
        {"people": [{"name": "ada", "roles": ["operator"]}], "data": DATA},
        "the role data_officer, which handles data subject requests",
    ),
    "twice": (
        {"people": [PEOPLE[2], PEOPLE[2]]},
        "`uma` is already the name of another person or service",
    ),
    "no duty": (
        {"people": [*PEOPLE, {"name": "lea", "roles": ["legal"], "rate": "1 /s"}]},
        "only operators and auditors have routine duties",
    ),
    "purpose": (
        {"data": DATA, "services": [{**SERVICE, "purpose": "ads"}]},
        "purpose `ads` is not one of billing",
    ),
    "replica": (
        {"data": {**DATA, "regions": ["az:usgovtexas"]}},
        "no genesis validators in `az:usgovtexas`",
    ),
    "no data": ({"services": [SERVICE]}, "services process personal data: add `data`"),
    "withdrawn purpose": (
        {
            "data": DATA,
            "events": [{"kind": "withdrawal", "at": "1 s", "purpose": "ads"}],
        },
        "events.0.purpose: purpose `ads` is not one of billing",
    ),
    "unknown subject": (
        {"data": DATA, "events": [{"kind": "export", "at": "1 s", "first": 39, "subjects": 2}]},
        "no subject 40: expected 0 to 39",
    ),
    "told for nothing": (
        {"data": DATA, "events": [{"kind": "breach", "at": "1 s", "subjects_after": "1 s"}]},
        "notified only of high-risk breaches (GDPR article 34)",
    ),
    "too late": (
        {"insiders": [{"kind": "delete", "at": "5 s"}]},
        "5 s is not before the end of the run (5 s), so it would never happen",
    ),
    "stranger": (
        {"insiders": [{"kind": "privilege_escalation", "at": "1 s", "person": "mallory"}]},
        "person `mallory` is not one of",
    ),
    "evasion": (
        {"insiders": [{"kind": "erasure_evasion", "at": "1 s", "region": EAST}]},
        "requires personal data: add `data`",
    ),
    "backups": (
        {"data": {**DATA, "backups": {"every": "1 s", "kept": "1 h"}}},
        "3,600 backups; the limit is 1,000",
    ),
    "unknown key": ({"audit": {"keepr": 1}}, "did you mean `keeper`?"),
    "no policies": ({"access": {"policies": "nowhere.cedar"}}, "`nowhere.cedar`: No such file"),
}


def refused(folder: Path, compliance: dict[str, Any], **sections: Any) -> str:
    path = written(folder, scenario_text(**PLACES, **sections, compliance=compliance))
    with pytest.raises(ScenarioErrors) as caught:
        load_scenario(path)
    return "\n".join(str(error) for error in caught.value.errors)


@pytest.mark.parametrize("case", CASES)
def test_what_cannot_be_is_refused_with_its_place(tmp_path: Path, case: str) -> None:
    compliance, said = CASES[case]
    text = refused(tmp_path, compliance)
    assert said in text
    assert "case.yaml:" in text
    assert ": compliance." in text


def test_all_errors_are_reported_at_once(tmp_path: Path) -> None:
    text = refused(tmp_path, {"services": [SERVICE], "audit": {"rotate_at": "50 %", "keeper": 9}})
    assert len(text.splitlines()) == 3


def test_a_policy_that_does_not_type_check_is_refused_with_its_id(tmp_path: Path) -> None:
    policies = tmp_path / "mine.cedar"
    built_in = (POLICIES / "access.cedar").read_text(encoding="utf-8")
    policies.write_text(built_in.replace("resource.held", "resource.hold"), encoding="utf-8")
    text = refused(tmp_path, {"access": {"policies": str(policies)}})
    assert "compliance.access.policies: policies do not fit the schema" in text
    assert "held-data-stays" in text
    assert "`hold`" in text


def test_a_metric_of_compliance_needs_the_section(tmp_path: Path) -> None:
    path = written(tmp_path, scenario_text(expect=[{"metric": "erasure_max", "at_most": "1 s"}]))
    with pytest.raises(ScenarioErrors, match="`erasure_max` requires a `compliance` section"):
        load_scenario(path)


def test_baselines_have_no_epochs_to_sign_heads_at(tmp_path: Path) -> None:
    text = refused(tmp_path, {}, protocol={"kind": "pbft"})
    assert "`pbft` has no epochs" in text
