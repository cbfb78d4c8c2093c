"""Deployed validators restart from their disks, bound their input, and leave records to compare.

The validators of these tests share one process. `tests/export/deploy` runs real processes.
"""

import asyncio
import json
import re
import shutil
import socket
import time
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import replace

import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.story.answer import answer
from sim.cli.main import app
from sim.engine.resolved import resolve
from sim.export.report.page import render
from sim.live import journal as journals
from sim.live.codec import MESSAGE
from sim.live.collect import collect
from sim.live.deployed import Address, addresses, deployable, network_id, number_of
from sim.live.framing import add_stamp
from sim.live.journal import Journal
from sim.live.node import LiveNode
from sim.live.plan import LiveError, signer_of
from sim.live.records import Records
from sim.live.service import ValidatorService
from sim.live.wire import dial
from sim.protocol.events import Started, TimerFired
from sim.scenario.loading.load import load_scenario
from sim.world.chance import Chance
from tests.support.programs import PATIENCE_S, free_ports, get

HOST = "127.0.0.1"
SCENARIO = """\
schema: creto-sim/1
duration: 10 min
validators: {count: 4, placement: [aws:us-gov-west-1]}
consensus: {timer_base: 500 ms, timer_max: 30 s, min_block_interval: 50 ms}
clients: {rate: 50 /s}
"""
EPOCHS = "consensus.epoch_blocks=6"
IDENTITY = {"validator": 0, "network": "a", "code": "b"}


def scenario_in(folder, *settings):
    (folder / "four.yaml").write_text(SCENARIO)
    return load_scenario(folder / "four.yaml", settings)


@pytest.fixture(autouse=True, scope="module")
def _instant_disk():
    """Skip the waits for the disk, but check that a validator syncs its log before it signs."""
    unsynced, append, sign = set(), Journal.append, LiveNode._sign

    def appended(journal, *entry):
        unsynced.add(journal)
        append(journal, *entry)

    def signed(node, message):
        assert node._service.journal not in unsynced
        return sign(node, message)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Journal, "append", appended)
        patch.setattr(Journal, "sync", lambda journal: unsynced.discard(journal))
        patch.setattr(LiveNode, "_sign", signed)
        yield


async def until(condition):
    async with asyncio.timeout(PATIENCE_S):
        while not condition():
            await asyncio.sleep(0.02)


class Network:
    """Validators that end as if killed: without a last write to their disks."""

    def __init__(self, scenario, folder):
        self.scenario, self.folder = scenario, folder
        ports = free_ports(2 * scenario.validators.count)
        self.peers = [Address("localhost", *ports[i : i + 2]) for i in range(0, len(ports), 2)]
        self.services, self.tasks = {}, {}

    def start(self, me):
        data = self.folder / str(me)
        journal = Journal(data, IDENTITY)
        resolved = resolve(self.scenario, Chance(self.scenario.seed, 0))
        records = Records(data, self.scenario.duration_ns)
        self.services[me] = service = ValidatorService(resolved, me, self.peers, journal, records)
        self.tasks[me] = asyncio.create_task(service.run(HOST))
        return service

    async def kill(self, me):
        service, task = self.services.pop(me), self.tasks.pop(me)
        task.cancel()
        with closing(service.journal), closing(service.records), suppress(asyncio.CancelledError):
            await task
        return service

    async def commit(self, blocks):
        """Wait until all running validators are `blocks` above the highest one's present height."""
        goal = max(each.state.height for each in self.services.values()) + blocks
        await until(
            lambda: (
                any(task.done() for task in self.tasks.values())
                or all(each.state.height >= goal for each in self.services.values())
            )
        )
        assert not [task.result() for task in self.tasks.values() if task.done()]


@asynccontextmanager
async def running(scenario, folder, count=4):
    network = Network(scenario, folder)
    try:
        for me in range(count):
            network.start(me)
        yield network
    finally:
        for me in list(network.tasks):
            await network.kill(me)


@pytest.mark.integration
@pytest.mark.parametrize("protocol", ["creto", "pbft", "own"])
def test_validators_restart_from_snapshot_and_log(protocol, tmp_path, monkeypatch):
    monkeypatch.setattr(journals, "LOG_BYTES", 10_000)
    if protocol == "own":
        CliRunner().invoke(app, ["new", "--protocol", str(tmp_path / "mine.py")])
    settings = {
        "creto": [EPOCHS],
        "pbft": ["protocol.kind=pbft"],
        # The template's timer never grows, so it must outlast a view on a busy machine.
        "own": [f"protocol.kind={tmp_path}/mine.py:MyProtocol", "protocol.settings={timeout: 2 s}"],
    }
    scenario = scenario_in(tmp_path, *settings[protocol])

    async def story():
        async with running(scenario, tmp_path / "data") as network:
            await network.commit(3)
            await until(lambda: not (tmp_path / "data/2/log-0").exists())
            before = (await network.kill(2)).state
            await network.commit(1)
            after = network.start(2).state
            assert (after.height, after.now_ns) == (before.height, before.now_ns)
            assert (after.core.view, after.persisted) == (before.core.view, before.persisted)
            await network.commit(2)
            for me in range(4):
                await network.kill(me)
            for me in range(4):
                network.start(me)
            await network.commit(3)

    asyncio.run(story())
    outcome = collect(scenario, tmp_path / "data", tmp_path / "results")
    assert outcome.verdict.outcome == "met", outcome.verdict.lines
    assert outcome.results[0].metrics["transactions_committed"] > 0


@pytest.mark.integration
def test_a_validator_that_has_lost_its_disk_rejoins_from_a_peers_snapshot(tmp_path, caplog):
    scenario = scenario_in(tmp_path, EPOCHS, "consensus.store_blocks=16")
    caplog.set_level("INFO", "creto-sim.validator")

    async def story():
        async with running(scenario, tmp_path / "data") as network:
            await network.commit(50)
            start_ns = (await network.kill(0)).journal.start_ns
            shutil.rmtree(tmp_path / "data/0")
            network.start(0)
            await network.commit(3)
            assert network.services[0].journal.start_ns == start_ns

    asyncio.run(story())
    assert "installed a peer's snapshot" in caplog.text


@pytest.fixture(scope="module")
def recorded(tmp_path_factory):
    folder = tmp_path_factory.mktemp("recorded")
    scenario = scenario_in(folder, "signatures={kind: ed25519}", "record.detail=blocks")

    async def story():
        async with running(scenario, folder / "data") as network:
            await network.commit(8)
            await until(lambda: network.services[0].now_ns() > 1_200_000_000)
            await network.commit(1)

    asyncio.run(story())
    return scenario, folder


@pytest.mark.integration
def test_collected_records_are_a_run_that_compares_with_the_simulation(recorded, tmp_path):
    scenario, folder = recorded
    settings = ["--set", "signatures={kind: ed25519}", "--set", "record.detail=blocks"]
    command = ["live", folder / "four.yaml", *settings, "--collect", folder, "--out", tmp_path]
    told = CliRunner().invoke(app, list(map(str, command)))
    assert told.exit_code == 0, told.output
    real = sim.open_run(tmp_path / "four-live/latest")
    blocks = real.table("blocks").filter(status="committed").collect()
    lines = [json.loads(each) for each in (folder / "data/0/records.jsonl").read_text().split()]
    committed = [line["block"] for line in lines if line["kind"] == "committed"]
    assert blocks.sort("height")["block"].to_list()[: len(committed)] == committed
    for hint in told.output.splitlines()[-2:]:
        told = CliRunner().invoke(app, hint.split()[1:])
        assert told.exit_code == 0, told.output
    rows = sim.compare(tmp_path / "four-simulated/latest", real.path)
    assert not [each for each in rows.caveats if "lengths" in each]
    names = {row.metric.name for row in (*rows.differences, *rows.unchanged)}
    assert {"blocks_committed", "block_latency_p50_ns", "commit_latency_p50_ns"} <= names
    assert "certificates_bytes" not in names  # It is not recorded, which is not the same as 0.
    with pytest.raises(LiveError, match=r"records.jsonl:1:1: .* a different scenario, seed"):
        collect(replace(scenario, seed=5), folder, tmp_path)


@pytest.fixture(scope="module")
def collected(recorded, tmp_path_factory):
    return str(collect(*recorded, tmp_path_factory.mktemp("collected")).path)


@pytest.mark.integration
def test_a_collected_run_claims_no_expectations(collected):
    told = CliRunner().invoke(app, ["show", collected])
    text = " ".join(told.output.split())
    assert told.exit_code == 0, told.output
    assert "none equivocated. Expectations were not checked" in text
    assert "met all" not in text


@pytest.mark.integration
def test_the_report_of_a_collected_run_does_not_offer_to_verify_it(collected):
    page = render(sim.open_run(collected))
    assert "cannot be reproduced by simulation" in page
    assert "real time (s)" in page
    assert "creto-sim verify" not in page


@pytest.mark.integration
@pytest.mark.parametrize(
    "words", ["verify", "replay", "replay --from 0s --to 1s", "metrics", "cost"]
)
def test_commands_that_need_a_simulation_refuse_a_collected_run(collected, words):
    told = CliRunner().invoke(app, [*words.split(), collected])
    assert (told.exit_code, "collected from real validators" in told.output) == (2, True)


@pytest.mark.integration
def test_a_record_that_ends_early_is_named(recorded, tmp_path, caplog):
    scenario, folder = recorded
    shutil.copytree(folder / "data", tmp_path / "data")
    late = {"kind": "second", "time_ns": scenario.duration_ns, "messages": 0, "bytes": 0}
    for me in (0, 1, 3):
        with (tmp_path / f"data/{me}/records.jsonl").open("a") as file:
            print(json.dumps(late), file=file)
    collect(scenario, tmp_path / "data", tmp_path)
    (warning,) = (each for each in caplog.messages if "counts as down" in each)
    assert re.match(r"the record of validator 2 ends at [\d.]+ s of 600.0 s", warning)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("kind", "key", "found"),
    [("signed", "digest", "validator 1 signed two different"), ("committed", "block", "height 1")],
)
def test_contradictions_and_conflicts_are_found(recorded, tmp_path, kind, key, found):
    scenario, folder = recorded
    file = shutil.copytree(folder / "data", tmp_path / "data") / "1/records.jsonl"
    line = next(each for each in map(json.loads, file.read_text().split()) if each["kind"] == kind)
    file.write_text(f'{file.read_text()}{{"torn\n{json.dumps({**line, key: "0" * 64})}\n')
    outcome = collect(scenario, tmp_path / "data", tmp_path)
    assert outcome.verdict.outcome == "violated"
    assert found in str(outcome.verdict.lines)
    assert found in " ".join(answer(sim.open_run(outcome.path)))
    file.write_text("[1]\n")
    with pytest.raises(LiveError, match=r"records.jsonl:1:1: not a validator's record"):
        collect(scenario, tmp_path / "data", tmp_path)
    file.unlink()
    with pytest.raises(LiveError, match="no record of validator 1"):
        collect(scenario, tmp_path / "data", tmp_path)


def test_bad_frames_and_requests_end_only_their_connection(tmp_path):
    scenario = scenario_in(tmp_path)
    frames = {
        "too_large": add_stamp(0, 100_000, b"\1" + bytes(99_999)),  # A vote.
        "unknown_kind": add_stamp(0, 1, b"\xff"),
        "clock_ahead": add_stamp(time.time_ns() * 2, 0, bytes(4)),
    }

    async def story():
        async with running(scenario, tmp_path, count=1) as network:
            service, own = network.services[0], network.peers[0]

            async def page(path):
                return await asyncio.to_thread(get, HOST, own.metrics_port, path)

            await until(lambda: service.ports)
            for reason, content in frames.items():
                ends = await asyncio.open_connection(HOST, own.port)
                await dial(*ends, network=service.network, me=1, to=0, signer=signer_of(scenario))
                with closing(ends[1]):
                    ends[1].write(content)
                    await until(lambda reason=reason: service.refused[0, 1, reason])
            assert (await page("/" + "a" * 20_000))[0] == 0
            assert (await page("/other"))[0] == 404
            assert await page("/healthz") == (200, "running\n")
            status, text = await page("/readyz")
            assert (status, "no heartbeat from validator 1, 2, 3" in text) == (503, True)
            text = (await page("/metrics"))[1]
            assert 'creto_frames_refused_total{reason="too_large"} 1\n' in text
            assert "creto_halting_coalition 2\n" in text  # Three of four are a quorum.

    asyncio.run(story())


@pytest.mark.integration
def test_a_validator_reports_missed_votes_and_burned_stake_under_a_fixed_quorum(tmp_path):
    settings = EPOCHS, "quorum.adaptive=false", "ledger.min_signed=50 %"
    leaders = "consensus.leader=reshuffled", "consensus.timer_base=200 ms"
    scenario = scenario_in(tmp_path, *settings, *leaders)

    async def story():
        async with running(scenario, tmp_path) as network:
            await network.commit(1)
            await network.kill(3)
            metrics = network.services[0].metrics
            await until(lambda: metrics.gauges.get("missed_weight", 0) > 200_000)
            await until(lambda: metrics.counts["stake_slashed", ""])
            text = metrics.exposition(0, {})
            assert "\ncreto_missed_weight_ratio 0.2" in text
            assert "\ncreto_proven_weight_ratio 0\n" in text
            assert metrics.counts["operations_refused", ""] == 0

    asyncio.run(story())


@pytest.mark.parametrize(("port", "key"), [("port", "validators"), ("metrics_port", "metrics")])
def test_a_busy_port_is_named_with_its_setting(port, key, tmp_path):
    network = Network(scenario_in(tmp_path), tmp_path)
    number = getattr(network.peers[0], port)

    async def story():
        network.start(0)
        await asyncio.wait(network.tasks.values())
        await network.kill(0)

    refused = pytest.raises(LiveError, match=rf"port {number} .* in use; .* clouds.ports.{key}")
    with socket.create_server((HOST, number)), refused:
        asyncio.run(story())


def test_a_file_is_refused_as_a_data_folder(tmp_path):
    (tmp_path / "file").touch()
    with pytest.raises(LiveError, match="file: this is a file; choose a writable folder"):
        Journal(tmp_path / "file", IDENTITY)


def logged(folder, identity=IDENTITY):
    with closing(Journal(folder, identity)) as journal:
        return list(journal.events(MESSAGE))


def test_a_torn_log_is_cut_and_a_damaged_or_foreign_one_is_refused(tmp_path):
    events = [(Started(), 0), (TimerFired((1, 2, "view")), 5), (TimerFired((1, 3, "view")), 9)]
    with closing(Journal(tmp_path, IDENTITY)) as journal:
        assert not list(journal.events(MESSAGE))
        journal.begin(1)
        for each in events:
            journal.append(*each)
        with pytest.raises(LiveError, match="another validator is using"):
            Journal(tmp_path, IDENTITY)
    file = tmp_path / "log-0"
    whole = file.read_bytes()
    for torn in (whole[:-1], whole[:-25], whole[:-6] + bytes(100)):
        file.write_bytes(torn)
        assert logged(tmp_path) == events[:2]
    file.write_bytes(whole)
    assert logged(tmp_path) == events
    with pytest.raises(LiveError, match="state of a network with different settings"):
        logged(tmp_path, {**IDENTITY, "network": "other"})
    for place in (5, 25, 45):
        file.write_bytes(whole[:place] + b"\xff" + whole[place + 1 :])
        with pytest.raises(LiveError, match="log-0 is damaged"):
            logged(tmp_path)
    file.unlink()
    with pytest.raises(LiveError, match="log-0 is damaged or missing"):
        logged(tmp_path)


def test_peers_are_read_with_all_errors_at_once(tmp_path):
    scenario, file = scenario_in(tmp_path), tmp_path / "peers"
    assert addresses(scenario)[3] == (HOST, 7003, 9467)
    file.write_text("# mine\r\nA.example\r\n\r\nb:7100 # two\r\n[::1]:9\r\nb", encoding="utf-16")
    peers = addresses(scenario, file)
    assert peers == [
        ("a.example", 7000, 9464),
        ("b", 7100, 9464),
        ("::1", 9, 9464),
        ("b", 7001, 9465),
    ]
    assert (number_of("A.example", peers), number_of("3", peers)) == (0, 3)
    for name in ("4", "b"):
        with pytest.raises(LiveError, match="a number from 0 to 3"):
            number_of(name, peers)
    file.write_text("a:1\n  a:1\nb c\nd:70000\n")
    with pytest.raises(LiveError, match=r"2:3: two validators.*\n.*3:1: expected.*\n.*4:1: "):
        addresses(scenario, file)
    file.write_text("a\n")
    with pytest.raises(LiveError, match="1 addresses for 4 validators"):
        addresses(scenario, file)


def test_a_network_is_the_same_without_what_is_only_simulated():
    whole = load_scenario("smoke")
    assert network_id(whole) == network_id(replace(deployable(whole), name="a", duration_ns=1))
    assert network_id(whole) != network_id(replace(whole, seed=2))


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("smoke --validator 0", "agents: can only be simulated"),
        ("live --validator 0 --listen everywhere", "expected an IP address"),
        ("live --validator 0 --links none", "--links: not allowed with --validator"),
        ("live --data here", "--data: only allowed with --validator"),
        ("live --collect .", "no *.jsonl files"),
    ],
)
def test_bad_command_lines_are_refused(words, error, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("signal.signal", lambda *_: None)
    told = CliRunner().invoke(app, ["live", *words.split()])
    assert (told.exit_code, error in told.output) == (2, True), told.output
    assert not list(tmp_path.iterdir())
