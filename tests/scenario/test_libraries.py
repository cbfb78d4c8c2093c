"""A missing library is reported before any work starts, and pqcrypto signs as installed."""

import sys
from collections import Counter
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.probe import Probe
from sim.extras import MissingLibrary
from sim.world.crypto.suites import PqcryptoSuite, available_suites, suite


@pytest.mark.parametrize("command", ["check", "run", "run --replicates 2", "capacity"])
def test_a_command_names_every_missing_library_and_writes_nothing(command, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    for module in ("cedarpy", "rocksdict"):
        monkeypatch.setitem(sys.modules, module, None)
    ended = CliRunner().invoke(app, [*command.split(), "phase7", "--set", "storage=rocksdb"])
    assert ended.exit_code == 2
    assert "install 'cedarpy>=" in ended.stderr
    assert "'rocksdict>=" in ended.stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("schemes", [{}, {"ml_dsa_87": SimpleNamespace(generate_keypair=None)}])
def test_pqcrypto_0_4_counts_as_absent(schemes, monkeypatch, tmp_path):
    monkeypatch.setitem(sys.modules, "pqcrypto.sign", SimpleNamespace(**schemes))
    assert list(available_suites()) == ["pycryptodome"]
    with pytest.raises(MissingLibrary, match="install 'pqcrypto>=1"):
        suite("pqcrypto")
    with pytest.raises(MissingLibrary, match="install 'pqcrypto>=1"):
        sim.run("real_signatures", tmp_path)


def test_pqcrypto_signs_and_verifies_in_a_shipped_scenario(monkeypatch):
    calls = Counter()

    def count(name):
        method = getattr(PqcryptoSuite, name)
        monkeypatch.setattr(PqcryptoSuite, name, lambda *a: calls.update([name]) or method(*a))

    scenario = sim.load_scenario("real_signatures", ["duration=400ms"])
    real = Probe(scenario)  # This checks the library against test vectors, which do not count.
    count("sign")
    count("verify")
    blocks = real.run().metrics["blocks_committed"]
    assert min(calls["sign"], calls["verify"]) >= 4 * blocks > 0
    modelled = sim.load_scenario(
        "real_signatures", ["duration=400ms", "crypto.signatures=modelled"]
    )
    assert Probe(modelled).run().table_digests == real.table_digests
