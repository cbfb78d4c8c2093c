"""The search for the cheapest attack: its limits, its goals, its files and its command."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.probe import Probe
from sim.scenario.sections.service import SAFETY_ALONE
from sim.scenario.stakes import genesis_stakes
from sim.search.worst import catalogue
from sim.search.worst.networks import BaselineNetwork, full_network, small_network, with_load_of
from sim.search.worst.plans import EVERYBODY, VICTIM, AttackSpace, alone, space_of
from sim.search.worst.prices.arithmetic import Market
from sim.search.worst.request import WorstRequest
from sim.search.worst.strategy import epochs_followed
from sim.search.worst.trial import Job, run_job
from sim.search.worst.words import how_it_works

WEST = "aws:us-gov-west-1"
QUICK = {"timer_base": "100 ms", "min_block_interval": "20 ms", "epoch_blocks": 6}
TINY = {"name": "tiny", "validators": {"count": 4, "placement": [WEST]}, "consensus": QUICK}
TEXTBOOK = {
    **TINY,
    "validators": {"count": 6, "placement": [WEST]},
    "ledger": {"min_stake": 1_000_000},
    "weights": {"cap": "100 %"},
    "quorum": {"adaptive": False},
}
"""Every identity needs the stake that each honest validator has, and the quorum stays at 67 %."""
ALONE = {"size/split": 1.0, "size/place": "spread", "second/turn": "at once", "second/by": "nobody"}
AIMS = {VICTIM: {"ids": [3]}, EVERYBODY: {"regions": [WEST]}}
DHT = {
    **TINY,
    "agents": {
        "count": 60,
        "placement": [WEST],
        "workload": {"lookups": {"by_id": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}},
        "directory": {
            "routing": {"kind": "kademlia", "nodes": {"kind": "routers"}, "k": 2},
            "replicas": 1,
        },
    },
}


"""The default budget is wall-clock time, so a busy machine would change a long search's answer."""


def search(scenario: Any, out: Path, goal: str = "halt", **more: Any) -> sim.Worst:
    """Search the shipped attacks. Those made of rules have tests of their own."""
    quiet = {"out": out, "workers": 0, "progress": False, "rules": 0}
    return sim.worst(scenario, goal, **quiet | more)


def space_for(network: BaselineNetwork, goal: str, *powers: str) -> AttackSpace:
    request = WorstRequest(
        goal=goal, stake_ppm=None, powers=powers, seed=1, trials=1, seeds=1, small=12
    )
    return space_of(network.baseline, request, 6)


def hear_only_members(monkeypatch: pytest.MonkeyPatch) -> None:
    floods = catalogue._floods
    monkeypatch.setattr(catalogue, "_floods", lambda *a: [e for e in floods(*a) if e.stake_ppm])


def shows(goal: str, scenario: Any) -> bool:
    """Return whether an ordinary run of a scenario reaches the goal."""
    probe = Probe(sim.load_scenario(scenario, {"waive": list(SAFETY_ALONE)})).run()
    if goal == "fork":
        return "agreement" in [violation.monitor for violation in probe.violations]
    return probe.verdict.outcome == "met"


@pytest.mark.parametrize("place", ["spread", "seats"])
def test_a_share_of_the_stake_buys_the_same_weight_on_the_small_network(place: str) -> None:
    full = full_network(sim.load_scenario("million_agents", {"ledger.max_seats": 300}))
    small = small_network(full, 30)
    assert (small.count, small.baseline.ledger.max_seats) == (30, 60)
    assert small.baseline.weights.cap_ppm == 5 * 150_000
    assert small.baseline.ledger.min_stake == full.baseline.ledger.min_stake
    totals = [sum(genesis_stakes(each.baseline.validators)) for each in (small, full)]
    assert 5 * totals[0] == pytest.approx(totals[1], rel=1e-5)
    counts = [each.identities({**ALONE, "size/place": place}, 89_000) for each in (small, full)]
    assert counts == {"spread": [33, 165], "seats": [15, 78]}[place]


def test_the_networks_keep_stated_values_that_are_defaults_elsewhere(tmp_path: Path) -> None:
    """Left out, these weights and this minimum would become those of a validator file."""
    rows = "".join(f"v{n},{WEST},{n}000000\n" for n in range(1, 9))
    (file := tmp_path / "validators.csv").write_text(f"name,region,stake\n{rows}")
    validators = {"file": str(file), "fsync": "7 ms"}
    stated = {"validators": validators, "weights": {}, "ledger": {"min_stake": 100_000}}
    scenario = sim.load_scenario(stated)
    full = full_network(scenario)
    assert (full.baseline.weights, full.baseline.ledger) == (scenario.weights, scenario.ledger)
    assert small_network(full, 4).baseline.validators.fsync_ns == 7_000_000
    unbatched = {"protocol": {"kind": "autobahn"}, "clients": {"rate": "9 /s", "batches": None}}
    scenario = sim.load_scenario({"validators": {"count": 4}, **unbatched})
    loaded = with_load_of(scenario, full_network(scenario).plain)
    assert sim.load_scenario(loaded).clients == scenario.clients


@pytest.mark.integration
@pytest.mark.parametrize(
    ("goal", "kind", "variant", "enough_ppm", "too_little_ppm"),
    [
        ("halt", "silent", 0, 410_000, 260_000),
        ("fork", "twins", 3, 410_000, 260_000),
        ("censor", "censor", 1, 410_000, 260_000),
        ("slow", "delay_proposals", 2, 410_000, None),
        ("isolate", "withhold", 3, None, 260_000),
    ],
)
def test_a_run_ends_at_its_goal_and_gives_a_scenario_that_proves_it(
    goal: str, kind: str, variant: int, enough_ppm: int | None, too_little_ppm: int | None
) -> None:
    network = full_network(sim.load_scenario(TEXTBOOK))
    plan = {**ALONE, "main": kind, f"main/{kind}": variant}
    calm = run_job(Job(scenario=network.baseline, goal="calm", blocks=18, epoch_blocks=6))
    for stake_ppm in filter(None, (enough_ppm, too_little_ppm)):
        attacked = network.under_attack(space_for(network, goal, "partition"), plan, stake_ppm, 1)
        limits = {"blocks": 18, "epoch_blocks": 6, "baseline_ns": calm.ended_ns}
        found = run_job(
            Job(scenario=attacked.scenario, goal=goal, victim=attacked.victim, **limits)
        )
        assert found.reached == (stake_ppm == enough_ppm)
        assert 0 < found.damage <= 1
        if found.reached:
            assert shows(goal, {**attacked.plain, **found.proof})


def test_an_attack_is_described_in_plain_sentences() -> None:
    space = space_for(full_network(sim.load_scenario(TINY)), "censor", "partition", "seats")
    plan = {**ALONE, "main": "silent", "main/silent": 0, "second/turn": "from level 2"}
    plan |= {"second/by": "a quarter", "second": "withhold", "second/withhold": 6}
    assert how_it_works(space.adversaries(plan, 50_000, 8, AIMS), 4) == (
        "The attacker registers 8 identities in addition to the 4 validators. With 2 of them, it "
        "withholds its votes and proposals. While the quorum level is at least 2, with 6 of them, "
        "it goes silent."
    )
    for kind, variants in space.moves.items():
        for number in range(len(variants)):
            plan = {**ALONE, "main": kind, f"main/{kind}": number}
            assert "runs `" not in how_it_works(space.adversaries(plan, 50_000, 8, AIMS), 4)


def test_every_kind_of_attack_by_validators_is_searched_or_built_from_others() -> None:
    network = full_network(sim.load_scenario(TINY))
    space = space_for(network, "censor", "partition", "seats", "corruption")
    # The first needs coded blocks, triggers compose the next two, and the last is for HotStuff.
    assert space.not_tried() == ["bad_chunks", "sleeper", "level_then_silence", "forking"]
    for kind, variants in space.moves.items():
        for number in range(len(variants)):
            plan = {**ALONE, **alone(kind, number), "second/corrupts": True}
            assert network.under_attack(space, plan, 100_000, 1) is not None, plan


@pytest.mark.slow
@pytest.mark.usefixtures("without_known_attacks", "without_floods")
def test_every_kind_is_tried_alone_before_any_is_tried_twice(tmp_path: Path) -> None:
    kinds = list(space_for(full_network(sim.load_scenario(TEXTBOOK)), "halt").moves)
    found = search(TEXTBOOK, tmp_path, stake="15 %", trials=len(kinds), seeds=1)
    tried = found.frame("tried")["kinds"].to_list()
    first = tried[: len(kinds)]
    assert sorted(first) == sorted(kinds) != first
    assert not found.errors


@pytest.mark.integration
@pytest.mark.usefixtures("without_halts")
def test_the_search_starts_from_the_attack_that_the_scenario_lists(tmp_path: Path) -> None:
    flood = {"kind": "invalid_signature_flood", "every": "10 ms", "signatures": 4}
    flood |= {"nodes": {"stake": "0.8 %", "identities": 3}, "victims": {"ids": [0, 1]}}
    scenario = {
        **TEXTBOOK,
        "validators": {"count": 4, "placement": [WEST], "workers": {"consensus": 1}},
        "signatures": {"kind": "custom", "size": "1 KiB", "sign": "100 us", "verify": "10 ms"},
        "ledger": {"min_stake": 10_700},
        "adversaries": [{**flood, "start": "2 s"}],
        "duration": "3 s",
    }
    found = search(scenario, tmp_path, "slow", trials=1, seeds=1)
    assert found.best.name == catalogue.OWN
    assert found.stake < 0.008
    assert shows("slow", found.scenario_file)


@pytest.mark.integration
def test_the_weight_cap_lowers_the_price_of_a_fork_and_is_named(tmp_path: Path) -> None:
    amounts = [100_000 * each for each in (90, 70, 50, 6, 5, 4, 4, 3, 3, 2, 2, 1)]
    stake = {"kind": "listed", "amounts": amounts}
    twins = {"kind": "twins", "nodes": {"stake": "18 %", "identities": 4}, "balanced": True}
    scenario = {
        **TEXTBOOK,
        "validators": {"count": 12, "placement": [WEST], "stake": stake},
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
        "ledger": {},
    }
    # Three validators keep 45 %. The attacker needs 34 of the other 55 %, against a stake of 3 M.
    needed = 3 * 34 / 21
    price = Market(sim.load_scenario(scenario)).price(0.34)
    assert price == pytest.approx(needed / (24 + needed), rel=1e-4)
    attacked = {**scenario, "adversaries": [twins], "duration": "6 s"}
    assert shows("fork", attacked)
    found = search(scenario, tmp_path, "fork", budget="0 s")
    cause = dict(found.scope)["weight cap"]
    assert "3 validators with 87.5 % of the stake to 45 % of the weight" in cause


@pytest.mark.integration
@pytest.mark.usefixtures("without_known_attacks")
def test_corruption_needs_no_stake_unless_it_is_slow(tmp_path: Path) -> None:
    found = search(TINY, tmp_path, grant="corruption", seeds=1)
    assert (found.stake, found.best.powers, found.is_complete) == (0, ("corruption",), True)
    assert found.answer().startswith("No stake is needed to halt the chain.")
    assert shows("halt", found.scenario_file)
    found = search(TINY, tmp_path, stake="1 %", grant="corruption=5s", trials=1, seeds=1)
    assert found.stake is None
    assert found.tried[0].adversaries[0]["delay"] == "5 s"
    assert found.tried[0].mean("weight") == 0


@pytest.mark.integration
@pytest.mark.usefixtures("without_known_attacks")
def test_dht_identities_hide_an_agent_without_stake(tmp_path: Path) -> None:
    found = search(DHT, tmp_path, "isolate", grant="dht=4", seeds=1)
    assert (found.stake, found.best.powers, found.best.agents) == (0, ("dht",), 60)
    fewer = [each for each in found.curve if each.identities < found.best.identities]
    assert not any(each.reached for each in fewer)
    assert found.best.mean("damage") >= 0.75
    assert shows("isolate", found.scenario_file)
    assert found.plot().axes[0].get_xlabel() == "attacker's DHT identities"


@pytest.mark.parametrize(
    ("goal", "grant", "message"),
    [
        ("isolate", "dht", "the scenario has no DHT"),
        ("halt", "dht", "requires the goal isolate"),
        ("isolate", "dht=0", "expected between 1 and"),
        ("halt", "corruption=2", "expected a time of at most a day"),
        ("halt", "outage=moon", "outage=moon: choose one of aws:us-gov-west-1"),
        ("halt", "outage=", "expected the name of a region"),
        ("halt", "seats=3", "seats=3: expected no value"),
    ],
)
def test_a_power_that_cannot_be_used_is_refused(
    goal: str, grant: str, message: str, tmp_path: Path
) -> None:
    with pytest.raises(ValueError, match=message):
        search(TINY, tmp_path, goal, grant=grant)


@pytest.mark.integration
def test_framing_by_downtime_counts_as_isolation() -> None:
    scenario = sim.load_scenario("threats/framing_by_downtime")
    found = run_job(Job(scenario=scenario, goal="isolate", blocks=200, epoch_blocks=14))
    assert found.proof["expect"] == [{"metric": "victims_jailed", "at_least": 1}]
    assert found.burned == 0


@pytest.mark.slow
@pytest.mark.parametrize(("goal", "limit"), [("halt", 0.33), ("fork", 0.34)])
def test_equal_validators_and_a_fixed_quorum_give_the_textbook_limits(
    goal: str, limit: float, tmp_path: Path
) -> None:
    found = search(TEXTBOOK, tmp_path, goal, grant="partition" if goal == "fork" else (), trials=48)
    # If a fork comes late, the attacker's weight has grown on the side that went ahead.
    assert limit < min(each.weight for each in found.best.outcomes) < limit + 0.02
    assert limit < found.stake < limit + 0.03  # Newcomers weigh a little less than their stake.
    assert found.best.powers == (("partition",) if goal == "fork" else ())
    assert shows(goal, found.scenario_file)


@pytest.mark.slow
@pytest.mark.usefixtures("without_replays")
def test_a_search_is_confirmed_at_full_size_and_resumes_from_its_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scenario = {**TINY, "validators": {"count": 8, "placement": [WEST]}}
    options = {"small": 4, "trials": 8, "seeds": 2}
    stopped = search(scenario, tmp_path, budget="0 s", **options)
    assert (stopped.is_complete, stopped.stake) == (False, None)
    found = search(scenario, tmp_path, **options)
    assert (found.best.validators, found.candidate.validators) == (8, 4)
    assert found.is_complete
    assert shows("halt", found.scenario_file)
    stake = sim.open(found.path).values()["stake"]
    again = search(scenario, tmp_path / "again", budget="0 s", stake=stake, **options)
    assert again.request.stake_ppm == round(found.stake * 10**6)
    assert found.frame()["validators"].unique().sort().to_list() == [4, 8]
    assert found.plot().axes[0].get_xlabel() == "attacker's share of total stake (%)"
    (runs,) = tmp_path.glob("*/*.jsonl")
    runs.write_text(runs.read_text() + '\n["half a li')
    monkeypatch.setattr("sim.search.worst.runs.run_job", None)
    said: list[str] = []
    told = {"progress": said.append, "status": said.append}
    assert repr(search(scenario, tmp_path, budget="0 s", **options, **told)) == repr(found)
    assert said[0].startswith(f"reusing {len(runs.read_text().splitlines()) - 2} runs")
    assert {"tried 0 of 8 single attacks", "confirming on 8 validators"} <= {*said}


@pytest.mark.slow
def test_the_answer_does_not_depend_on_the_workers(tmp_path: Path) -> None:
    found = [search(TINY, tmp_path / str(n), trials=8, workers=n) for n in (0, 2)]
    assert found[0].frame().equals(found[1].frame())


@pytest.mark.slow
def test_a_given_stake_gets_the_most_damage(tmp_path: Path) -> None:
    found = search(TEXTBOOK, tmp_path, "slow", stake="20 %", trials=8, seeds=1)
    assert found.best.stake == 0.2
    within = [each.mean("damage") for each in found.tried if each.stake <= 0.2]
    assert found.best.mean("damage") >= max(within) > 0


@pytest.mark.slow
def test_attacks_and_protocols_of_users_take_part(tmp_path: Path) -> None:
    found = search("own/disorder", tmp_path, "slow", stake="30 %", trials=16, seeds=1)
    assert any("disorder.py:LateFinalize" in kinds for kinds in found.frame("tried")["kinds"])
    assert not found.errors


@pytest.mark.integration
@pytest.mark.usefixtures("without_replays")
def test_the_command_says_what_was_tried_and_never_that_a_design_is_safe(tmp_path: Path) -> None:
    file = sim.load_scenario(TEXTBOOK).save(tmp_path / "net.yaml")
    words = ["worst", str(file), "--goal=fork", "--trials=4", "--workers=0", f"--out={tmp_path}"]
    result = CliRunner().invoke(app, words)
    said = " ".join(result.output.split())
    assert result.exit_code == 0, said
    most = sim.open(next(tmp_path.glob("*/worst-*/"))).frame("tried")["stake_percent"].max()
    assert f"Found no way to fork the chain with up to {most:.3g} % of the stake" in said
    assert "of them at that stake" in said
    assert "network partition: not granted" in said
    assert "attacks on 6 validators" in said
    assert "safe" not in said.replace(str(tmp_path), "")


def test_all_wrong_arguments_are_reported_and_nothing_is_written(tmp_path: Path) -> None:
    words = ["worst", "smoke", "--goal=hlat", "--grant=magic", "--stake=lots", "--small=2"]
    result = CliRunner().invoke(app, [*words, f"--out={tmp_path}"])
    assert result.exit_code == 2
    for part in (
        "--goal hlat: choose one of halt",
        "--grant magic",
        "--stake lots",
        "--small must",
    ):
        assert part in " ".join(result.output.split())
    assert not list(tmp_path.iterdir())


def test_a_missing_extra_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "optuna", None)
    with pytest.raises(ModuleNotFoundError, match=r"needs optuna: .*pip install"):
        search(TINY, tmp_path)


@pytest.mark.slow
@pytest.mark.usefixtures("without_known_attacks")
def test_a_flood_halts_the_specified_design_with_three_identities(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # This is the price if validators listen only to members.
    hear_only_members(monkeypatch)
    found = search(sim.load_scenario("million_agents", {"adversaries": []}), tmp_path, seeds=1)
    assert (found.stake, found.best.identities, found.is_complete) == (0.00177, 3, True)


@pytest.mark.slow
@pytest.mark.usefixtures("without_known_attacks")
def test_a_flood_is_found_unless_peers_are_served_by_stake(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scenario = {
        **TINY,
        "validators": {"count": 16, "workers": {"consensus": 1}, "placement": [WEST]},
        "signatures": {"kind": "custom", "size": "1 KiB", "sign": "100 us", "verify": "2 ms"},
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
        "quorum": {"adaptive": False},
        "ledger": {"min_stake": 10_000},
        "consensus": {**QUICK, "timer_base": "200 ms"},
    }
    found = search(scenario, tmp_path, trials=1, seeds=1, small=4)
    assert "Using 3 identities without stake, the attack succeeded" in found.answer()
    assert shows("halt", found.scenario_file)
    # The same flood by members is found if validators are taken to listen to no others.
    hear_only_members(monkeypatch)
    found = search(scenario, tmp_path, trials=1, seeds=1, small=4)
    assert found.best.adversaries[0]["what"] == "forged_votes"
    assert found.stake <= 0.005
    assert "floods upcoming leaders with forged votes" in " ".join(repr(found).split())
    assert found.best in found.front()
    assert found.is_complete
    assert all(each.validators == 16 for each in found.tried)
    assert found.frame("history")["stake_percent"][0] == 0.188  # 30,000 of 16,030,000
    scenario["consensus"] |= {"fair_queueing": {}}
    network = full_network(sim.load_scenario(scenario))
    attacked = network.under(found.best.adversaries, 1)
    assert not run_job(
        Job(scenario=attacked.scenario, goal="halt", blocks=18, epoch_blocks=6)
    ).reached


@pytest.mark.slow
@pytest.mark.usefixtures("without_halts")
def test_spam_denies_service_without_stake_unless_agents_have_quotas(tmp_path: Path) -> None:
    load = {"transactions": {"arrivals": {"kind": "poisson", "rate": "0.3 /s"}}}
    agents = {"count": 100, "placement": [WEST], "workload": load}
    scenario = {**TINY, "network": {"bandwidth": "40 Mbit/s"}, "request_deadline": "1 s"}
    scenario["validators"] = {"count": 4, "placement": [WEST]}
    agents["gateways"] = {"ids": [0]}
    found = search({**scenario, "agents": agents}, tmp_path, "deny", seeds=1)
    assert found.best.price == (0, 0, 1, pytest.approx(10 * 8 * 2**20 / 1e9))
    assert found.answer().startswith("No stake is needed to deny service to honest agents.")
    assert shows("deny", found.scenario_file)
    # The default spare bucket admits 4.9 MB at once, which fills a link of 40 Mbit/s for a second.
    agents["admission"] = {"per_agent": {"spare": 2}}
    found = search({**scenario, "agents": agents}, tmp_path, "deny", seeds=1)
    assert found.stake == 0.25  # The attacker now has to buy the only gateway.
    spam = [each for each in found.tried if each.spammers and not each.stake]
    assert max(each.mean("damage") for each in spam) < 0.5
    with pytest.raises(ValueError, match="requires agents or clients"):
        search(TINY, tmp_path, "deny")


def served_by(gateways: list[int], **more: Any) -> dict[str, Any]:
    """Return a network in which validator 0 has a tenth of the stake."""
    load = {"transactions": {"arrivals": {"kind": "poisson", "rate": "0.3 /s"}}}
    agents = {"count": 24, "placement": [WEST], "workload": load, "gateways": {"ids": gateways}}
    stake = {"kind": "listed", "amounts": [10**6] + [2_250_000] * 4}
    return {
        **TINY,
        "validators": {"count": 5, "placement": [WEST], "stake": stake},
        "request_deadline": "1 s",
        "agents": {**agents, "admission": {"per_agent": {}}, **more},
    }


@pytest.mark.integration
@pytest.mark.usefixtures("without_halts")
def test_service_that_is_late_anyway_has_no_price_and_no_damage(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    on_service = catalogue._on_service
    monkeypatch.setattr(catalogue, "_on_service", lambda design: list(on_service(design))[:1])
    load = {"transactions": {"arrivals": {"kind": "poisson", "rate": "200 /s"}}}
    scenario = served_by([0, 1], workload=load) | {"request_deadline": "100 ms"}
    found = search(scenario, tmp_path, "deny", seeds=1)
    assert (found.tried, found.exit_code) == ((), 3)
    assert found.answer().startswith("The result is inconclusive")
    assert "reached even without an attack" in found.errors[0]


def test_a_flood_is_priced_at_no_more_than_its_uplink_carries() -> None:
    flood = {"kind": "peer_flood", "nodes": {"ids": [3]}, "what": "valid_votes", "every": "5 ms"}
    network = {"bandwidth": "20 Mbit/s", "consensus_share": "50 %", "lanes": "isolated"}
    scenario = {**TINY, "validators": {"count": 4, "placement": [WEST]}, "network": network}
    attacked = sim.load_scenario(scenario | {"adversaries": [flood]})
    outcome = run_job(Job(scenario=attacked, goal="halt", blocks=6, epoch_blocks=6))
    assert outcome.bits_per_s == pytest.approx(10**7, rel=0.02)


@pytest.mark.integration
@pytest.mark.parametrize("asked", [{}, {"quick": True}, {"trials": 0, "rules": 1}])
def test_the_cap_is_named_if_it_binds_once_an_identity_has_joined(tmp_path: Path, asked) -> None:
    def scope(count: int) -> dict[str, str]:
        scenario = {**TINY, "validators": {"count": count, "placement": [WEST]}}
        scenario["weights"] = {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"}
        return dict(search(scenario, tmp_path / str(count), budget="0 s", **asked).scope)

    assert "6 validators with 98.4 % of the stake to 90 % of the weight" in scope(6)["weight cap"]
    assert "weight cap" not in scope(7)


def test_a_window_stated_as_a_time_lengthens_the_runs() -> None:
    timed = {**TINY, "ledger": {"block_time": "1 s"}, "quorum": {"window": "30 s"}}
    # Five epochs of six blocks fill the window.
    assert epochs_followed(full_network(sim.load_scenario(timed))) == 4 + 5


def test_downtime_that_is_judged_over_many_epochs_lengthens_the_runs() -> None:
    def followed(**ledger: object) -> int:
        return epochs_followed(full_network(sim.load_scenario({**TINY, "ledger": ledger})))

    assert followed(min_signed="50 %", downtime_epochs=20) == followed(min_signed="50 %") + 19
    assert followed(downtime_epochs=20) == followed(min_signed="50 %")
