"""A program gets its events, is charged what it declares, and cannot harm the simulator."""

import json
import os
import signal
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path
from typing import Any

import psutil
import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.cli.program_starters import STARTERS
from sim.engine.probe import Probe
from sim.engine.programs import loops
from sim.engine.programs.process import ProgramFault
from sim.engine.programs.wire import NotRepeatable
from sim.protocol.rules import AuthorError
from sim.scenario.loading.load import from_values
from sim.scenario.model import Scenario
from sim.scenario.notes.fault_model import excuse
from sim.search.explore.programs.trials import run_trial
from sim.settings.errors import ScenarioErrors
from sim.settings.fields import to_plain
from tests.support.simple import simple

WIRE = STARTERS["python"].texts(Path("any"))[Path("wire.py")]
MS = 1_000_000
PYTHON = {"command": ["python", "-S", "node.py"], "files": ["node.py", "wire.py"]}


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "temporary").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "temporary"))


def scenario(handle: str, protocol: dict[str, Any] | None = None, **more: Any) -> Scenario:
    """Return four validators 10 ms apart, which run `handle` with the event `e` of kind `on`."""
    head = "import os, subprocess, sys, time\nfrom wire import emit, serve\nclass Node:\n"
    head += " def __init__(self, start): self.me, self.n = start['id'], 0\n"
    head += " def handle(self, e):\n  on, me = e['event'], self.me\n"
    body = textwrap.indent(textwrap.dedent(handle), "  ")
    Path("node.py").write_text(f"{head}{body}\nserve(Node)\n")
    Path("wire.py").write_text(WIRE)
    program = {"kind": "program", **PYTHON, "run_twice": False}
    values = {
        "name": "toy",
        "duration": "1 s",
        "protocol": program | (protocol or {}),
        "validators": {"count": 4},
        "network": {"delays": {"kind": "constant", "delay": "10 ms"}, "loss": "0 %"},
        "expect": [{"safety": "held"}],
    }
    return from_values(simple(values | more))


def events_of(asked: Scenario) -> list[dict[str, Any]]:
    probe, seen = Probe(asked), []
    probe.world.resolved.program.listener = lambda _, e, __: seen.append(json.loads(json.dumps(e)))
    probe.run().end()
    return seen


def assert_nothing_is_left() -> None:
    """The killed descendants of a program may take a moment to go."""
    here = str(Path.cwd() / "temporary")
    left = [p for p in psutil.process_iter(["cwd"]) if (p.info["cwd"] or "").startswith(here)]
    alive = psutil.wait_procs(left, timeout=10)[1]
    assert [each for each in alive if each.status() != psutil.STATUS_ZOMBIE] == []
    assert not list(Path(here).glob("creto-sim-program-*"))


@pytest.mark.integration
def test_a_message_costs_its_declared_size_and_signatures() -> None:
    sender = """
        if on == "start" and me == 0:
            emit("send", to=1, data="x", size=1000, signatures=3, kind="BigVote")
            emit("send", to=2, data="four")
    """
    scheme = {"kind": "custom", "size": "100 B", "sign": "5 ms", "verify": "7 ms"}
    validators = {"count": 4, "workers": {"consensus": 1}}
    asked = scenario(sender, signatures=scheme, validators=validators)
    sent = Probe(asked).run().tables("traffic").filter(outcome="offered").collect()
    assert dict(sent.select("kind", "bytes").rows()) == {"big_vote": 1316, "unlabelled": 20}
    arrived = {e["node"]: e["now"] // MS for e in events_of(asked) if e["event"] == "message"}
    assert arrived[1] == 5 + 10 + 3 * 7


@pytest.mark.integration
def test_a_transaction_counts_once_when_a_quorum_has_committed_it() -> None:
    """Validator 0 passes its transactions on twice, and the others lose theirs."""
    repeater = """
        for _ in range(2 * (on == "submit" and me == 0)):
            emit("broadcast", data=e["data"])
        if on == "message":
            self.n += 1
            emit("commit", height=self.n, data="", transactions=[e["data"]])
    """
    metrics = Probe(scenario(repeater, clients={"rate": "40 /s"})).run().metrics
    assert (metrics["transactions_offered"], metrics["blocks_committed"]) == (40, 20)
    assert metrics["transactions_committed"] == metrics["transactions_served"] == 10
    assert metrics["transactions_waiting"] == 30
    assert metrics["block_latency_p50_ns"] is metrics["timeouts"] is None


@pytest.mark.integration
def test_a_validator_gets_the_batches_that_it_missed_when_it_restarts() -> None:
    """Its batch is due at 250 ms, and no other is due between its restart and the end."""
    crash = {"kind": "crash", "nodes": {"ids": [0]}, "at": "100 ms", "until": "800 ms"}
    events = events_of(scenario("pass", clients={"rate": "4 /s"}, faults=[crash]))
    told = [(e["event"], e["now"] // MS) for e in events if e["node"] == 0]
    assert told == [("start", 0), ("start", 800), ("submit", 800)]


def test_the_latency_of_a_transaction_is_that_of_the_links() -> None:
    relay = """
        if on == "submit":
            emit("broadcast", data=e["data"])
        if on in ("submit", "message"):
            self.n += 1
            emit("commit", height=self.n, data="", transactions=[e["data"]])
    """
    metrics = Probe(scenario(relay, clients={"rate": "9.5 /s"})).run().metrics
    assert metrics["commit_latency_p50_ns"] == pytest.approx(10 * MS, rel=0.04)


@pytest.mark.parametrize("ordered", [True, False])
def test_only_ordered_links_keep_the_order(ordered: bool) -> None:
    burst = """
        for number in range(50 * (on == "start" and me == 0)):
            emit("send", to=1, data=str(number), signatures=number % 3)
    """
    network = {"delays": {"kind": "normal", "mean": "10 ms", "deviation": "2 ms"}}
    events = events_of(scenario(burst, {"ordered": ordered}, network=network))
    numbers = [int(e["data"]) for e in events if e["event"] == "message"]
    assert sorted(numbers) == list(range(50))
    assert (numbers == sorted(numbers)) == ordered


def test_a_duplicate_overtakes_nothing_on_an_ordered_link() -> None:
    burst = """
        for number in range(50 * (on == "start" and me == 0)):
            emit("send", to=1, data=str(number))
    """
    twice = {"kind": "duplicate", "probability": "100 %", "from": {"ids": [0]}}
    network = {"delays": {"kind": "normal", "mean": "50 ms", "deviation": "10 ms"}}
    events = events_of(scenario(burst, {"ordered": True}, network=network | {"rules": [twice]}))
    numbers = [int(e["data"]) for e in events if e["event"] == "message"]
    assert (len(numbers), list(dict.fromkeys(numbers))) == (100, list(range(50)))


@pytest.mark.parametrize(("at", "kept"), [("500 us", ["early"]), ("2 ms", ["early", "late"])])
def test_a_crash_can_lose_only_a_write_that_follows_the_messages(at: str, kept: list[str]) -> None:
    writer = """
        if on == "start" and not e["now"]:
            emit("persist", name="early", data="")
            emit("send", to=1, data="")
            emit("persist", name="late", data="")
    """
    crash = {"kind": "crash", "nodes": {"ids": [0]}, "at": at, "until": "50 ms"}
    events = events_of(scenario(writer, faults=[crash]))
    assert [list(e["disk"]) for e in events if e["event"] == "start" and e["now"]] == [kept]


@pytest.mark.parametrize("send", ['"send", to=1', '"broadcast"'])
def test_the_messages_after_a_write_wait_for_the_disk(send: str) -> None:
    writer = f"""
        if on == "start" and me == 0:
            emit({send}, data="before")
            emit("persist", name="state", data="")
            emit("timer", name="soon", after=1_000_000)
        if on == "timer":
            emit({send}, data="after")
    """
    events = events_of(scenario(writer, validators={"count": 4, "fsync": "5 ms"}))
    heard = {e["data"]: e["now"] // MS for e in events if e["event"] == "message"}
    assert heard == {"before": 10, "after": 15}


@pytest.mark.integration
def test_a_twin_runs_with_its_own_command_and_settings() -> None:
    teller = """
        if on == "start" and me == 0:
            emit("broadcast", data=f"{sys.argv[1:]} {e['settings']}")
    """
    twin = {"command": ["python", "node.py", "patched"], "settings": {"a": 2}}
    attack = {"kind": "twins", "nodes": {"ids": [0]}, "sides": [{"ids": [1, 2]}, {"ids": [3]}]}
    asked = scenario(teller, {"settings": {"a": 1, "b": 1}, "twin": twin}, adversaries=[attack])
    heard = {e["node"]: e["data"] for e in events_of(asked) if e["event"] == "message"}
    honest = "[] {'a': 1, 'b': 1}"
    assert heard == {1: honest, 2: honest, 3: "['patched'] {'a': 2, 'b': 1}"}


@pytest.mark.integration
def test_every_reply_enters_the_digest() -> None:
    digests = {
        Probe(scenario(f"emit('persist', name='a', data='{x}')")).run().digest for x in "aab"
    }
    assert len(digests) == 2


@pytest.mark.integration
def test_different_replies_to_the_same_events_are_reported() -> None:
    leaky = """
        if on == "start" and me == 2:
            emit("timer", name="once", after=300_000_000)
        if on == "timer":
            emit("persist", name="pid", data=str(os.getpid()))
    """
    with pytest.raises(NotRepeatable, match="validator 2 at 300 ms") as caught:
        sim.run(scenario(leaky, {"run_twice": True}), progress=False)
    one, other = (line.partition(": ")[2] for line in str(caught.value).splitlines()[2:4])
    assert one != other
    assert json.loads(one)["step"] == json.loads(other)["step"] == 5
    assert_nothing_is_left()


@pytest.mark.integration
@pytest.mark.parametrize(
    ("handle", "error"),
    [
        ("subprocess.Popen(['sleep', '600']); time.sleep(600)", "did not reply .* within 2 s"),
        ("while True: sys.stderr.write('last words\\n' * 999)", "did not reply .* within 2 s"),
        ("subprocess.Popen(['sleep', '600']); sys.exit(7)", "exited with code 7"),
        ("os.kill(os.getpid(), 9)", "was killed by signal 9"),
        ("while True: sys.stdout.write('x' * 99999)", "wrote more than 16 MiB"),
        ("print('hello')", "not JSON .*: hello"),
        ("print('[' * 99999)", "not JSON"),
        ('print(\'{"step": 9, "effects": []}\')', 'must reply to this event with .*"step": 1'),
        ("emit('commit', height=2, data='')", "committed height 2, but the next height is 1"),
        ("emit('commit', height=1, data='', transactions=['x'])", "no client has submitted"),
        ("emit('send', to=4, data='')", "validator 4, which does not exist"),
        ("emit('send', to=True, data='')", "`to` must be an integer"),
        ("emit('send', data='')", "`to` is missing"),
        ("emit('broadcast', data='', signature=1)", "did you mean `signatures`"),
        ("emit('broadcast', data='', kind='a b')", "`kind` must be a letter"),
        ("emit('timer', name='', after=-1)", "`after` must be from 0"),
        ("emit('sleep')", "`do` must be one of"),
    ],
)
def test_a_broken_program_gives_one_error_and_leaves_nothing(handle: str, error: str) -> None:
    waits = "sleep" in handle or "stderr" in handle
    noisy = f"print('last words', file=sys.stderr, flush=True)\n{handle}"
    probe = Probe(scenario(noisy, {"reply_within": "2 s"} if waits else {}))
    with pytest.raises(AuthorError, match=error) as caught:
        probe.run()
    assert "validator 0 at 0 ns" in str(caught.value)
    assert "    last words" in str(caught.value)
    assert len(str(caught.value)) < 2_000
    assert_nothing_is_left()


@pytest.mark.parametrize(
    ("handle", "cause"),
    [
        ("emit('timer', name='again', after=0)", "after 0 ns with the timer `again`"),
        ("emit('timer', name='tick', after=500)", "after 500 ns .* is in nanoseconds"),
        ("self.n += 1; emit('timer', name=str(self.n), after=1)", "with the timer"),
        ("emit('send', to=me, data='')", "with a message to itself"),
    ],
)
def test_an_endless_loop_is_an_error_after_as_many_events_among_any_number_of_validators(
    handle: str, cause: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(loops, "_MOST_WAKEUPS", 200)
    probe = Probe(scenario(handle, validators={"count": 10}))
    events = []
    probe.world.resolved.program.listener = lambda _, event, __: events.append(event)
    with pytest.raises(AuthorError, match=f"loops: .*{cause}"):
        probe.run()
    assert len(events) < 200 + 10 * 12


def test_regular_ticks_and_timers_that_messages_cause_are_no_loop(monkeypatch) -> None:
    monkeypatch.setattr(loops, "_MOST_WAKEUPS", 20)
    busy = """
        if on == "start":
            for _ in range(30):
                emit("broadcast", data="")
        if on == "message":
            emit("timer", name=str(e["step"]), after=0)
        elif on == "start" or (e["name"] == "tick" and e["now"] < 5_000_000):
            emit("timer", name="tick", after=100_000)
    """
    timers = [e for e in events_of(scenario(busy)) if e["event"] == "timer"]
    assert len(timers) == 4 * (3 * 30 + 50)


def test_messages_that_go_back_and_forth_in_no_time_are_a_loop(monkeypatch) -> None:
    monkeypatch.setattr(loops, "_MOST_EVENTS", 10)
    watch = loops.LoopWatch()
    for now in range(9):
        watch.count({"event": "message", "from": 1, "node": 0, "now": now}, 0)
    with pytest.raises(ProgramFault, match="10 events in a millisecond"):
        watch.count({"event": "message", "from": 1, "node": 0, "now": 9}, 0)


def at_its_end(statement: str) -> str:
    return f"if on == 'start' and me == 0: import atexit; atexit.register(lambda: {statement})"


@pytest.mark.integration
@pytest.mark.parametrize("ending", ["well", "with an error", "in a search"])
def test_a_program_sees_the_end_of_its_input_and_may_exit_by_itself(ending: str, caplog) -> None:
    """It first writes more than a pipe holds."""
    log = Path("log").absolute()
    noise = "print('x' * 300_000), print('x' * 300_000, file=sys.stderr)"
    handle = at_its_end(f"({noise}, open({str(log)!r}, 'a', 1).write('done\\n'))")
    if ending == "well":
        Probe(scenario(handle, {"run_twice": True})).run().end()
    elif ending == "in a search":
        assert run_trial(to_plain(scenario(handle))) is None
    else:
        with pytest.raises(AuthorError, match="`do` must be"):
            Probe(scenario(f"{handle}\nemit('sleep')")).run()
    assert log.read_text() == "done\n" * (2 if ending == "well" else 1)
    assert not caplog.records
    assert_nothing_is_left()


@pytest.mark.integration
@pytest.mark.parametrize(
    ("statement", "trouble"),
    [("time.sleep(600)", "did not exit within 200 ms"), ("os._exit(66)", "exited with code 66")],
)
def test_a_bad_end_gives_one_warning(statement: str, trouble: str, monkeypatch, caplog) -> None:
    if "sleep" in statement:
        monkeypatch.setattr("sim.engine.programs.process._EXIT_WITHIN_NS", 200 * MS)
    asked = scenario(at_its_end(statement))
    for _ in range(2):
        assert not Probe(asked).run().end()
    (warning,) = caplog.messages
    assert f"at the end of its input, `python -S node.py` {trouble}" in warning
    assert_nothing_is_left()


def test_a_message_without_a_size_costs_the_bytes_of_its_data() -> None:
    sender = r"if on == 'start' and me == 0: emit('send', to=1, data='a\xe9\u6728\U0001f600\ud800')"
    sent = Probe(scenario(sender)).run().tables("traffic").filter(outcome="offered").collect()
    assert sent["bytes"].sum() == 16 + 1 + 2 + 3 + 4 + 3


@pytest.mark.parametrize(
    ("encoding", "cause"),
    [
        ("utf-8-sig", ""),
        ("utf-16", "writes UTF-16-LE; set the encoding"),
        ("utf-16-be", "writes UTF-16-BE"),
        ("utf-32", "writes UTF-32-LE"),
        ("cp1252", r"not UTF-8 \(byte \d+ is 0xE9\)"),
    ],
)
def test_a_byte_order_mark_is_skipped_and_another_encoding_named(encoding: str, cause: str) -> None:
    asked = scenario("emit('broadcast', data='\\xe9') if on == 'start' else None")
    raw = f"import json, sys\nsys.stdout.reconfigure(encoding={encoding!r})\n"
    raw += "json.dumps = json.JSONEncoder(ensure_ascii=False).encode\n"
    Path("node.py").write_text(raw + Path("node.py").read_text())
    asked = from_values(to_plain(asked) | {"protocol": {"kind": "program", **PYTHON}})
    if cause:
        with pytest.raises(AuthorError, match=cause):
            events_of(asked)
    else:
        assert {e["data"] for e in events_of(asked) if e["event"] == "message"} == {"\xe9"}


@pytest.mark.parametrize(
    ("command", "error"),
    [(["echo", '{"version": 2}'], "must first print"), (["no-such-program"], "cannot be started")],
)
def test_a_command_that_is_no_program_is_an_error(command: list[str], error: str) -> None:
    with pytest.raises(AuthorError, match=error):
        Probe(scenario("", {"command": command})).run()
    assert_nothing_is_left()


@pytest.mark.integration
def test_a_hung_program_does_not_outlive_a_killed_simulator() -> None:
    hung = ["sh", "-c", "echo $$; sleep 600"]
    script = (
        "from sim.engine.programs.process import ProgramProcess\n"
        f"process = ProgramProcess({hung}, [], 10**12)\n"
        "print(process.read().decode(), flush=True)\nprocess.read()"
    )
    environment = os.environ | {"TMPDIR": tempfile.gettempdir()}
    with subprocess.Popen([sys.executable, "-c", script], stdout=-1, env=environment) as simulator:
        assert psutil.pid_exists(int(simulator.stdout.readline()))
        simulator.send_signal(signal.SIGKILL)
    assert_nothing_is_left()


@pytest.mark.integration
def test_only_a_run_starts_the_command_and_a_stored_run_needs_consent() -> None:
    mark = Path("started").absolute()
    Path("toy.yaml").write_text(scenario(f"open({str(mark)!r}, 'w').close()").to_yaml())
    checked = CliRunner().invoke(app, ["check", "toy.yaml"])
    assert (checked.exit_code, mark.exists()) == (0, False)
    assert "`python -S node.py` was not started" in checked.output
    path = str(sim.run("toy.yaml", progress=False).path)
    assert_nothing_is_left()
    mark.unlink()
    refused = CliRunner().invoke(app, ["verify", "--no-code", path])
    assert (refused.exit_code, mark.exists()) == (2, False)
    assert "run the command `python -S node.py`" in refused.output


def test_what_cannot_work_with_a_program_is_refused_at_once() -> None:
    with pytest.raises(ScenarioErrors) as caught:
        scenario(
            "",
            {"command": ["./node"], "files": ["absent"]},
            consensus={"min_block_interval": "100 ms"},
            clients={"rate": "1 /s", "mempool": 5},
            adversaries=[{"kind": "equivocate", "nodes": {"ids": [0]}}],
            expect=[{"metric": "block_latency_p50", "at_most": "1 s"}],
        )
    said = [str(each) for each in caught.value.errors]
    keys = "protocol.command.0 protocol.files.0 consensus.min_block_interval clients.mempool"
    for key in (*keys.split(), "adversaries.0.kind", "expect.0.metric"):
        assert sum(key in each for each in said) == 1, key


def test_faults_that_a_program_does_not_claim_to_survive_are_excused() -> None:
    crash = [{"kind": "crash", "nodes": {"ids": [0]}, "at": "100 ms", "until": "200 ms"}]
    assert not excuse(scenario("", faults=crash), 10**9)
    assert "restarts: false" in excuse(scenario("", {"restarts": False}, faults=crash), 10**9)
    twins = [{"kind": "twins", "nodes": {"ids": [0]}}]
    assert "only crashes" in excuse(scenario("", {"resilience": 2}, adversaries=twins), 10**9)


@pytest.mark.integration
@pytest.mark.interpreted
def test_a_program_gets_a_batch_only_when_it_has_crossed_the_link() -> None:
    """Each validator's clients send 200 x 12.5 kB per second to a link that carries 100."""
    network = {"bandwidth": "10 Mbit/s", "delays": {"kind": "constant", "delay": "10 ms"}}
    clients = {"rate": "800 /s", "size": "12500 B"}
    probe = Probe(scenario("pass", duration="2 s", network=network, clients=clients))
    handed = []
    handle = probe.world.driver.handle

    def listen(node: Any, event: Any) -> None:
        handed.append(node.id)
        handle(node, event)

    probe.run(to_ns=1)
    probe.world.driver.payload._handle = listen
    probe.run().end()
    assert handed.count(0) == pytest.approx(210, abs=12)
