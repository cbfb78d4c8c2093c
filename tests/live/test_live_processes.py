"""Real processes run every protocol, agree with the simulation, and leave nothing behind."""

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import replace

import psutil
import pytest
from typer.testing import CliRunner

import sim
from sim import load_scenario
from sim.cli.main import app
from sim.live.comparison import measured_costs, real
from sim.live.launch import run_live
from sim.live.plan import LiveError, LiveHost, read_machines
from sim.live.process import ProcessReport
from sim.protocol.rules import AuthorError
from sim.world.crypto.ed25519 import Ed25519Suite
from tests.live.agreement import FILE, plan
from tests.support.custom_rules import all_three

SECOND = 10**9
NEAR = "network.delays={kind: constant, delay: 20 ms}"


@pytest.fixture(autouse=True)
def _in_a_folder_of_its_own(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def live(*arguments):
    return CliRunner().invoke(app, ["live", *map(str, arguments)])


@pytest.mark.integration
def test_a_small_case_is_near_its_simulation_which_can_be_saved(tmp_path):
    far = ("--set", "consensus.timer_base=2s", "--set", "clients={rate: 100 /s}")
    told = live(FILE, "--set", "duration=3s", *far, "--save", tmp_path / "twin.yaml")
    assert told.exit_code == 0, told.output
    for figure in (
        "blocks per second",
        "block latency, p50",
        "messages per block",
        "bytes per block",
    ):
        (line,) = (each for each in told.output.splitlines() if figure in each)
        assert 0.3 < float(line.split()[-1]) < 3, told.output
    assert "commit latency, p50" in told.output
    assert load_scenario(tmp_path / "twin.yaml").validators.process.sign_ns > 10_000
    stored = sim.open(told.output.splitlines()[-1])
    assert (stored.kind, stored.exit_code, stored.conflict) == ("live", 0, None)
    assert stored.frame().filter(metric="blocks per second")["real"].item() > 0


def test_wrong_arguments_are_refused_together(tmp_path):
    told = live(FILE, "--links", "real", "--save", tmp_path)
    assert (told.exit_code, "--links real" in told.output, "--save" in told.output) == (
        2,
        True,
        True,
    )


@pytest.mark.slow
def test_the_start_of_an_own_protocol_runs_as_it_is_and_is_saved_anywhere(tmp_path, monkeypatch):
    monkeypatch.setattr("sim.live.comparison._busy_s", iter((0, 0, 10**6)).__next__)
    CliRunner().invoke(app, ["new", "--protocol", str(tmp_path / "mine.py")])
    (tmp_path / "far").mkdir()
    told = live(tmp_path / "mine.yaml", "--set", "duration=2s", "--save", tmp_path / "far/t.yaml")
    assert told.exit_code in (0, 3), told.output
    assert "too early for faults.0 (crash)" in told.output
    assert "other programs used" in told.output
    assert load_scenario(tmp_path / "far/t.yaml").validators.process.verify_ns


@pytest.mark.slow
def test_real_processes_run_custom_rules(tmp_path):
    scenario = sim.load_scenario({"duration": "3 s", "validators": {"count": 4}}, all_three())
    scenario = scenario.set({"signatures": {"kind": "ed25519"}})
    told = live(scenario.save(tmp_path / "sound.yaml"))
    assert told.exit_code in (0, 3), told.output
    assert "blocks per second" in told.output
    (tmp_path / "mine.py").write_text(
        "import sim\nclass Mine(sim.QuorumRule):\n    def next_level(self, signals): return 7\n"
    )
    broken = scenario.set({"quorum.rule": f"{tmp_path / 'mine.py'}:Mine"})
    told = live(broken.save(tmp_path / "broken.yaml"))
    assert told.exit_code == 2
    assert "mine.py:3:1: `next_level` returned 7" in told.output


def test_ed25519_signatures_hold_for_their_message_only():
    keys = (suite := Ed25519Suite()).keygen()
    signature = suite.sign(keys.secret, b"a")
    assert [suite.verify(keys.public, each, signature) for each in (b"a", b"b")] == [True, False]


OTHERS = ("hotstuff", "simplex", "streamlet", "tendermint")


@pytest.mark.integration
@pytest.mark.parametrize(
    "kind", ["creto", "pbft", *(pytest.param(each, marks=pytest.mark.slow) for each in OTHERS)]
)
def test_who_crashes_is_silent_and_then_catches_up(kind):
    crash = "faults=[{kind: crash, nodes: {ids: [2]}, at: 200 ms, until: 1 s}]"
    disk = ("validators.process={}", "validators.workers.consensus=1")
    asked = plan(4, 0, True, 5, NEAR, crash, *disk, f"protocol.kind={kind}")
    reports, cores = run_live(asked)
    commits = {each.me: each.commits for each in reports}
    assert not [at for at, _, _ in commits[2] if 0.7 * SECOND < at < SECOND]
    assert commits[2][-1][0] > SECOND
    assert all(a[1:] == b[1:] for a, b in zip(commits[2], commits[0], strict=False))
    assert not any(each.refused for each in reports)
    assert measured_costs(reports, cores).verify_ns > 10_000
    assert all(len(each.stored_ns) == each.counts["sign"] > 0 for each in reports)


@pytest.mark.slow
def test_an_own_protocol_runs_on_two_addresses_once_they_are_no_longer_cut(tmp_path):
    hosts = tmp_path / "hosts"
    shell = f"""sh -c 'echo Welcome; exec "$0" "$@"' {sys.executable}"""
    hosts.write_text(f"# two\r\n127.0.0.2\r\n\r\n127.0.0.3 {shell}\r\n", encoding="utf-16")
    CliRunner().invoke(app, ["new", "--protocol", str(tmp_path / "mine.py")])
    cut = "faults=[{kind: partition, groups: [{ids: [0, 2]}, {ids: [1, 3]}], at: 0 s, until: 1 s}]"
    asked = plan(4, 0, True, 5, NEAR, cut, f"protocol.kind={tmp_path}/mine.py:MyProtocol")
    (tmp_path / "mine.py").unlink()  # Other machines don't have it.
    seen = set()

    def look():
        hosts = [each for each in psutil.Process().children() if "sim.live.host" in words(each)]
        seen.update(at.ip for host in hosts for each in host.children() for at in listening(each))

    reports, _ = run_live(replace(asked, machines=read_machines(hosts)), look)
    assert seen == {"127.0.0.2", "127.0.0.3"}
    assert all(each.commits[0][0] > SECOND for each in reports)


@pytest.mark.integration
def test_an_error_in_an_own_protocol_is_reported_with_its_line(tmp_path):
    code = "from sim.protocol.rules import Rules\nclass P(Rules):\n  def upon(self):\n    1 / 0\n"
    code += "    self.commit(None)\n"
    (tmp_path / "p.py").write_text(code)
    with pytest.raises(AuthorError, match=r"p\.py:4:5: ZeroDivisionError"):
        run_live(plan(4, 0, True, 60, f"protocol.kind={tmp_path}/p.py:P"))


def test_latency_lasts_until_a_quorum_has_the_block_or_the_one_in_its_place():
    reports = [ProcessReport(i, commits=[(SECOND // 10 * (i + 5), b"b", 1)]) for i in range(4)]
    reports[0].epochs[0] = ((1, 1, 1, 1), 3, 0)
    reports[0].proposals = {b"orphan": (0, 0, 1, ()), b"b": (SECOND // 4, 0, 1, ())}
    found = list(real(plan(4, 0, True, 1).scenario, reports).values())
    assert found[:4] == [1, 450_000_000, 700_000_000, 500_000_000]


def test_what_cannot_run_is_refused_all_at_once(tmp_path):
    slow = "faults=[{kind: slow_node, nodes: {ids: [0]}, factor: 2, at: 0 s}]"
    told = live(FILE, "--set", slow, "--set", "duration=1h", "--set", "validators.count=65")
    keys = [line.split(": ")[1] for line in told.output.splitlines()]
    assert (told.exit_code, keys) == (2, ["faults.0", "validators.count", "duration"])
    (tmp_path / "hosts").write_text("127.0.0.1 'open\n  nowhere\n0.0.0.0\n")
    with pytest.raises(LiveError, match=r"hosts:1:1: .*\n.*hosts:2:3: .*\n.*hosts:3:1: "):
        read_machines(tmp_path / "hosts")
    with pytest.raises(LiveError, match="did not start"):
        run_live(replace(plan(4, 0, True, 1), machines=(LiveHost(command=("false",)),)))


def words(process):
    """Return the command of a process; nothing once it has ended."""
    with suppress(psutil.Error):
        return process.cmdline()
    return []


def listening(process):
    return [each.laddr for each in process.net_connections() if each.status == "LISTEN"]


def awaited(condition):
    end = time.monotonic() + 90
    while not (found := condition()):
        assert time.monotonic() < end
        time.sleep(0.02)
    return found


SPINNING = """
from sim.protocol.rules import Rules
class P(Rules):
    def upon(self):
        print("spinning", flush=True)
        while self.me == 0:
            self.commit(None)
"""
KILLS = [
    (state, whom, how)
    for state in ("starting", "connecting", "spinning")
    for whom in ("command", "host", "validator")[: 2 if state == "starting" else 3]
    for how in ("SIGKILL", "SIGINT", "SIGTERM", "SIGHUP")[: 4 if whom == "command" else 1]
]
QUICK = (("spinning", "command", "SIGKILL"), ("spinning", "host", "SIGKILL"), KILLS[1])


@pytest.mark.integration
@pytest.mark.parametrize(
    ("state", "whom", "how"),
    [pytest.param(*each, marks=[pytest.mark.slow] * (each not in QUICK)) for each in KILLS],
)
def test_killed_in_any_state_it_leaves_no_process_port_or_file(tmp_path, state, whom, how):
    (tmp_path / "p.py").write_text(SPINNING)
    (home := tmp_path / "home").mkdir()
    sets = (
        f"protocol.kind={tmp_path}/p.py:P",
        "validators.process={}",
        "validators.workers.consensus=1",
    )
    # A background job inherits an ignored SIGINT, and one under `nohup` an ignored SIGHUP.
    reset = "s.signal(s.SIGINT, s.default_int_handler); s.signal(s.SIGHUP, s.SIG_DFL)"
    start = f"import signal as s, sim.cli.main as m; {reset}; m.main()"
    command = [sys.executable, "-c", start, "live", FILE, *(f"--set={each}" for each in sets)]
    with (log := tmp_path / "log").open("w") as out:
        env = {**os.environ, "TMPDIR": str(home)}
        started = subprocess.Popen(command, cwd=home, env=env, stdout=out, stderr=out)
    try:
        parent = psutil.Process(started.pid)
        (host,) = awaited(lambda: [e for e in parent.children() if "sim.live.host" in words(e)])
        awaited(lambda: state == "starting" or host.children())
        awaited(lambda: state != "spinning" or "spinning" in log.read_text())
        victim = {"command": parent, "host": host}.get(whom) or host.children()[0]
        victim.send_signal(signal.Signals[how])
        expected = {"SIGINT": 130}.get(how, -signal.Signals[how]) if whom == "command" else 2
        assert started.wait(90) == expected, log.read_text()
    finally:
        started.kill()

    def is_left(process):
        with suppress(OSError):
            return os.getsid(process.pid) == host.pid and words(process)

    # Ports belong to processes, and end with them.
    awaited(lambda: not any(map(is_left, psutil.process_iter())))
    assert not list(home.iterdir())
    assert "Traceback" not in log.read_text()
