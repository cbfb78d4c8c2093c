"""Every built-in alert rule fires under every shipped design that has its subject.

Each rule has a trouble that must make it fire. A run ends as soon as all its rules have fired.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cache
from typing import Any

import pytest
from ruamel.yaml import YAML

from sim import load_scenario
from sim.attacks.base import ValidatorAttack
from sim.attacks.leading import with_blocks
from sim.engine.probe import Probe
from sim.export.deploy.dashboards import ONLY_SIMULATED, prometheus_rules
from sim.live.metrics import SERVED
from sim.protocol.types import Operation
from sim.scenario.sections.alerts import shipped_rules
from sim.settings.alerting import METRIC
from tests.attacks.effects import owned
from tests.attacks.test_threats import THREATS
from tests.engine.test_drills import DRILLS, ELSEWHERE, NEVER
from tests.engine.worlds import AGENTS, EAST, SECOND, WEST, crash
from tests.support.paths import REPAIRED
from tests.tiers import slow_after

SCENARIOS = THREATS.parent
DESIGNS = ("repaired", "as_coded", "lost_hoster", "erasure_codes")
WITH_THE_SAME_OPTIONS = {
    "lost_hoster": ("lost_regions",),
    "as_coded": ("as_coded_under_fire", "phase7_as_coded"),
    "repaired": ("recommended", "recommended_hour"),
}
CHAINS = ("pbft", "hotstuff", "tendermint", "streamlet", "simplex", "alpenglow", "autobahn")
DAGS = ("bullshark", "mysticeti", "tusk")
REGIONS = [{"regions": [WEST]}, {"regions": [EAST]}]
NETWORK: dict[str, Any] = {
    "duration": "30 s",
    "seed": 1,
    "network.bandwidth": "1 Gbit/s",
    "validators.count": 7,
    "validators.placement": [WEST, EAST],
    "consensus.timer_base": "400 ms",
    "consensus.leader": "reshuffled",
}


@dataclass(kw_only=True)
class ProposeIdleOperation(ValidatorAttack):
    """Attackers put an operation without effect into their blocks, which no honest leader does."""

    def edit(self, me: int, effects: list[Any], now_ns: int) -> list[Any]:
        idle = self.coalition.sign_operation(Operation("unjail", me, 0, 99))
        return with_blocks(effects, me, lambda block: replace(block, operations=(idle,)))


def fault(kind: str, *ids: int, **keys: Any) -> dict[str, Any]:
    target = {"nodes": {"ids": list(ids)}} if ids else {"between": REGIONS}
    return {"kind": kind, "at": "1 s", **target, **keys}


OF_ANY_PROTOCOL: dict[str, dict[str, Any]] = {
    "commits_stalled commits_slow validators_down weight_down": {
        "faults": [crash([0, 1, 2], "1 s", None)]
    },
    "view_timeouts view_timeout_storm timeouts_per_block timeouts_per_block_high": {
        "duration": "12 s",
        "validators.placement": [WEST],
        "consensus.timer_base": "100 ms",
        "adversaries": [owned("withhold", *range(6), what=["proposals"], start="1 s")],
    },
    "block_latency_high certificate_latency_high": {
        "network.connections.slow_start": None,  # It would turn the slow commits into stalls.
        "consensus.timer_base": "20 s",
        "consensus.min_block_interval": "500 ms",
        "faults": [fault("link_delay", amount="1600 ms")],
    },
    "partition_suspected messages_lost": {
        "network.connections.reconnect.give_up_after": "2 s",
        "faults": [{"kind": "partition", "groups": REGIONS[:1], "at": "1 s", "until": "9 s"}],
    },
    "validators_behind": {
        "duration": "60 s",
        "consensus.timer_base": "200 ms",
        "faults": [
            {"kind": "partition", "groups": [{"ids": [6]}], "at": "200 ms", "until": "59 s"}
        ],
    },
    "invalid_signatures": {"faults": [fault("link_corruption", probability="30 %")]},
    "uplink_saturated downlink_saturated": {
        "consensus.timer_base": "8 s",
        "network.bandwidth": "10 Mbit/s",
        "faults": [fault("throttle", 0, 1, 2, 3, 4, 5, 6, bandwidth_left="0.1 %")],
    },
    "cpu_saturated verification_backlog": {
        "validators.workers.consensus": 1,
        "faults": [fault("slow_node", 0, 1, factor=1000)],
    },
    "keys_out_of_reach": {"faults": [fault("kms_outage", 0)]},
    "signatures_slow": {
        "faults": [fault("kms_throttle", 0, 1, quota="1000 /s", burst=20, delay="120 ms")]
    },
    "fork_finality invariant_broken": {
        "validators.count": 4,
        "validators.placement": [WEST],
        "adversaries": [owned("twins", 0, 1, start="1 s", end="5 s")],
    },
    "halted_by_one": {
        "validators.count": 4,
        "validators.stake": {"kind": "listed", "amounts": [900_000, 100_000, 100_000, 100_000]},
    },
}
"""The troubles that any protocol can have, under the rules that they must make fire."""
OF_THE_MAIN_PROTOCOL: dict[str, dict[str, Any]] = {
    "votes_missed votes_missed_high": {
        "validators.count": 13,
        "adversaries": [owned("silent", 1, 2, 3, start="1 s")],
    },
    "offence_proved offence_punished stake_slashed byzantine_weight byzantine_weight_high "
    "quorum_raised quorum_raised_twice fork_by_equivocation": {
        "adversaries": [owned("equivocate", 3, 4, start="1 s")]
    },
    "members_lost": {
        "validators.stake": {"kind": "equal", "amount": 100_000},
        "adversaries": [owned("double_vote", 3, start="1 s")],
    },
    # Under a cap on weights, one validator halts the chain only at a higher quorum.
    "halted_by_one": {"validators.count": 4, "quorum.initial_level": 2},
    "operations_refused": {"adversaries": [owned(f"{__name__}:ProposeIdleOperation", 3)]},
    "proposals_refused": {
        "validators.count": 10,
        "consensus.epoch_blocks": 1000,
        "adversaries": [owned("silent", 2), owned("hide_certificate", 3, 4)],
    },
    "old_epoch_active": {
        "faults": [fault("link_delay", between=[{"ids": [6]}, {"ids": [*range(6)]}], amount="3 s")]
    },
    "reconciled": {
        **OF_ANY_PROTOCOL["fork_finality invariant_broken"],
        "consensus.on_safety_violation": "reconcile",
        "consensus.epoch_blocks": 1000,
    },
    "disks_struck": {"faults": [fault("full_disk", 0)]},
    "queue_overflow operations_evicted": {
        "consensus.mempool_operations": 8,
        "operations": [{"kind": "unbond", "validator": 1, "amount": 1, "at": "300 ms"}],
        "adversaries": [
            owned("tests.attacks.test_operations_pool:FillOperations", 4, settings={"count": 9})
        ],
    },
    "peer_shut_out": {
        "consensus.shut_out": "10 s",
        "adversaries": [owned("peer_flood", 3, what="forged_votes", every="10 ms")],
    },
    "peer_flooding": {
        "consensus.fair_queueing": {"members_first": True},
        "validators.workers.consensus": 1,
        "adversaries": [
            owned("peer_flood", 2, 3, what="valid_votes", every="300 us", victims={"ids": [0]})
        ],
    },
    "agent_over_quota": {
        "agents": AGENTS | {"admission": {"per_agent": {}}, "pull_after": "100 ms"},
        "adversaries": [
            {"kind": "agent_spam", "agents": {"ids": [7]}, "what": "transactions"}
            | {"rate": "100 /s", "size": "1 MiB"}
        ],
    },
}
"""The troubles that need a ledger, evidence, epochs, the main protocol's defences or its agents."""
_FAST = {"duration": "12 s", "consensus.timer_base": "100 ms"}
FOR_OTHER_PROTOCOLS: dict[str, dict[str, Any]] = {
    "view_timeouts view_timeout_storm": {**_FAST, "faults": [crash([1, 2], "1 s", None)]},
    "view_timeout_storm timeouts_per_block timeouts_per_block_high": {
        "consensus.timer_base": "100 ms",
        "faults": [fault("link_delay", amount="450 ms"), crash([1], "1 s", None)],
    },
    "timeouts_per_block timeouts_per_block_high": {
        "duration": "60 s",
        "consensus.timer_base": "8 s",
        "consensus.min_block_interval": "2 s",
        "faults": [crash([1, 2], "1 s", None)],
    },
    "downlink_saturated": {
        "network.bandwidth": "10 Mbit/s",
        "faults": [fault("throttle", 0, bandwidth_left="1 %")],
    },
    "block_latency_high": {"validators.count": 10, "faults": [crash([3, 6, 9], "1 s", None)]},
    "certificate_latency_high": {
        "network.connections.slow_start": None,
        "consensus.min_block_interval": "3 s",
        "consensus.timer_base": "20 s",
        "faults": [fault("link_delay", amount="1200 ms")],
    },
}
"""Second troubles, for the protocols that the first ones halt or do not slow down."""
_OWN = {rule for rules in OF_ANY_PROTOCOL | OF_THE_MAIN_PROTOCOL for rule in rules.split()}
_SHIPPED = {f"drills/{name}": rules for name, rules in DRILLS.items()} | ELSEWHERE
_SHIPPED |= {"compliance/revocation_race": ("access_denied",)}
IN_SHIPPED_SCENARIOS = {
    name: sorted(set(rules) - _OWN) for name, rules in _SHIPPED.items() if set(rules) - _OWN
}
"""The other rules, which watch agents, clouds and compliance, by the scenario that fires them."""
FIXED_QUORUM = {"quorum_raised", "quorum_raised_twice"}
WITHOUT_SUBJECT: dict[str, set[str]] = {
    "repaired": FIXED_QUORUM | {"payloads_missing"},
    "lost_hoster": FIXED_QUORUM,
    "bullshark": {"fork_finality"},
    "mysticeti": {"fork_finality", "certificate_latency_high"},
    "tusk": {"fork_finality", *(rule for rule in _OWN if "timeout" in rule)},
}
"""The rules whose subject a design lacks. The validators of a DAG do not notice that their orders
differ, Mysticeti has no certificates, and Tusk has no timeouts. The voters of `repaired` wait for
no batch, because its batches have certificates."""


@cache
def settings_of(design: str) -> dict[str, Any]:
    """Return the settings in which a design differs from the default one, by dotted key."""
    if design in CHAINS + DAGS:
        pace = {} if design == "streamlet" else {"consensus.min_block_interval": "50 ms"}
        return {"protocol.kind": design, **pace}
    file = REPAIRED if design == "repaired" else SCENARIOS / "designs" / f"{design}.yaml"
    stated = YAML(typ="safe").load(file)
    whole = ("weights", "quorum", "ledger", "signatures")
    found = {key: stated[key] for key in whole if key in stated}
    for section in ("consensus", "agents"):
        found |= {f"{section}.{key}": value for key, value in stated.get(section, {}).items()}
    if design == "repaired":
        # The troubles use small stakes, and runs of a few epochs.
        found["ledger"] = {"max_seats": stated["ledger"]["max_seats"]}
    if admission := found.pop("agents.admission", None):
        found |= {f"agents.admission.{key}": value for key, value in admission.items()}
    if "sweep" in stated:
        found["consensus.dissemination"] = stated["sweep"]["grid"]["consensus.dissemination"][-1]
    of_its_network = ("consensus.timer_base", "consensus.min_block_interval")
    return {key: value for key, value in found.items() if key not in of_its_network}


def silent_rules(scenario: Any, rules: Any) -> set[str]:
    """Return those of some rules that never fire in a run."""
    silent = set(rules)

    def all_have_fired(world: Any) -> bool:
        silent.difference_update(world.alerts.firing())
        return not silent

    Probe(scenario).run(all_have_fired, every_ns=SECOND)
    return silent


def troubled(design: str, trouble: dict[str, Any]) -> Any:
    settings = NETWORK | settings_of(design) | trouble
    if design in DESIGNS:
        settings = {
            "consensus.min_block_interval": "50 ms",
            "consensus.epoch_blocks": 10,
        } | settings
    if design == "streamlet" and "consensus.min_block_interval" in settings:
        # Its timer sets its pace, and with that the thresholds of the latencies.
        settings["consensus.timer_base"] = settings.pop("consensus.min_block_interval")
    if "agents" not in trouble:
        settings = {key: value for key, value in settings.items() if "agents." not in key}
    return load_scenario({}, settings)


def test_every_rule_has_a_trouble() -> None:
    others = {rule for rules in IN_SHIPPED_SCENARIOS.values() for rule in rules}
    assert _OWN | others == set(shipped_rules()) - NEVER
    files = {path.stem for path in (SCENARIOS / "designs").glob("*.yaml")}
    files.remove("phase7_overrun")  # It has the default design.
    assert files | {REPAIRED.stem} == set(DESIGNS).union(*WITH_THE_SAME_OPTIONS.values())


@pytest.mark.integration
@pytest.mark.parametrize(
    "design", [*slow_after(1, DESIGNS), *slow_after(1, CHAINS), *slow_after(1, DAGS)]
)
def test_the_rules_on_validators_fire(design: str) -> None:
    troubles = OF_ANY_PROTOCOL | (OF_THE_MAIN_PROTOCOL if design in DESIGNS else {})
    silent = set()
    for rules, trouble in troubles.items():
        if wanted := set(rules.split()) - WITHOUT_SUBJECT.get(design, set()):
            silent |= silent_rules(troubled(design, trouble), wanted)
    for rules, trouble in FOR_OTHER_PROTOCOLS.items():
        if wanted := silent & set(rules.split()):
            silent -= wanted - silent_rules(troubled(design, trouble), wanted)
    assert silent == set()


@pytest.mark.slow
@pytest.mark.parametrize("design", DESIGNS)
def test_the_rules_on_agents_clouds_and_compliance_fire(design: str) -> None:
    silent = set()
    for name, rules in IN_SHIPPED_SCENARIOS.items():
        path = SCENARIOS / f"{name}.yaml"
        has_agents = load_scenario(path).agents is not None
        own = {k: v for k, v in settings_of(design).items() if has_agents or "agents." not in k}
        unfired = set(rules)
        for point in load_scenario(path, own).points():
            unfired = unfired and silent_rules(point.scenario, unfired)
        silent |= unfired
    assert silent == WITHOUT_SUBJECT.get(design, set()) - _OWN


@pytest.mark.integration
def test_a_fixed_quorum_reports_the_weight_of_a_silent_validator() -> None:
    stakes = [100_000 * each for each in (14, 12, 11, 10, 9, 9, 8, 7, 6, 6, 5, 3)]
    silence = {
        "duration": "12 s",
        "validators.count": 12,
        "validators.stake": {"kind": "listed", "amounts": stakes},
        "adversaries": [owned("silent", 0, start="2 s")],
    }
    alerts = Probe(troubled("repaired", silence)).run().tables("alerts").collect()
    (worst_ppm,) = alerts.filter(rule="votes_missed")["worst"]
    assert worst_ppm == pytest.approx(140_000, rel=0.1)
    assert "votes_missed_high" not in alerts["rule"].to_list()


def test_stake_that_is_burned_for_downtime_is_reported() -> None:
    absent = {"faults": [crash([3], "1 s", None)], "ledger.min_signed": "50 %"}
    assert not silent_rules(troubled("repaired", absent), ["stake_slashed"])


@pytest.mark.integration
@pytest.mark.parametrize("design", slow_after(1, [*DESIGNS, *CHAINS, *DAGS]))
def test_a_healthy_network_of_any_design_is_silent(design: str) -> None:
    probe = Probe(troubled(design, {"duration": "6 s"})).run()
    assert probe.tables("alerts").collect()["rule"].to_list() == []


def test_an_exported_rule_has_a_live_metric_or_says_that_it_has_none() -> None:
    scenario = troubled("repaired", {})
    entries = [entry for group in prometheus_rules(scenario)["groups"] for entry in group["rules"]]
    noted = {e["alert"].lower() for e in entries if e["annotations"].get("note") == ONLY_SIMULATED}
    unserved = {name: rule for name, rule in shipped_rules().items() if rule.metric not in SERVED}
    assert noted == {name.replace("_", "") for name in unserved}
    # A validator cannot see the whole network, its links, or parts that are only simulated.
    assert {name for name, rule in unserved.items() if not METRIC[rule.metric].part} == {
        *("invariant_broken", "messages_lost", "uplink_saturated", "downlink_saturated"),
        *("batches_saturated", "verification_backlog", "keys_out_of_reach", "signatures_slow"),
        *("disks_struck", "replication_behind", "recovery_point_missed", "peer_flooding"),
    }
