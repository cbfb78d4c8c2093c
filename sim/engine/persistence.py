"""Write a run's accounts to its store, and start a run from the store of an earlier one.

A stored audit log is accepted only if it hashes to its tree heads.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from sim.record.folder.runs import replicate_folder
from sim.record.rocks import FOLDER, RocksStore, StoredAccount, StoreError
from sim.scenario.model import Scenario
from sim.settings.input_files import as_input
from sim.world.compliance.merkle import MerkleTree


class EarlierRun(NamedTuple):
    """The final state of an earlier run: its accounts, and the size and root of its audit log."""

    accounts: list[StoredAccount]
    size: int
    root: bytes


def store_account(store: RocksStore, row: Mapping[str, Any]) -> None:
    """Write the stake and reputation in a row of the table `validators` to the store."""
    account = StoredAccount(row["stake"], row["unbonding"], row["reputation"])
    store.write_account(row["epoch"], row["validator"], account)


@contextmanager
def open_store(scenario: Scenario, folder: Path) -> Iterator[RocksStore | None]:
    """Create a replicate's store beside its tables, and close it at the end.

    Yields None unless the scenario has `storage: rocksdb`.
    """
    if scenario.storage != "rocksdb":
        yield None
        return
    with closing(RocksStore.create(folder / FOLDER)) as store:
        yield store


def read_earlier_run(scenario: Scenario, replicate: int) -> EarlierRun | None:
    """Read the run that the scenario starts from, or return None if it has no `start_from`.

    This reads the same replicate of that run, or else its first. Raises StoreError if there is no
    store, if its accounts do not match the validators, or if its audit log is corrupt.
    """
    if scenario.start_from is None:
        return None
    run = as_input(scenario.start_from).origin
    folders = [run / replicate_folder(None, number) / FOLDER for number in (replicate, 0)]
    store = RocksStore.read(next((path for path in folders if path.is_dir()), folders[0]))
    with closing(store):
        accounts = store.accounts()
        candidates = scenario.validators.candidates
        more = 0 if candidates is None else sum(candidates.placement.amounts or ())
        if len(accounts) != scenario.validators.count + more:
            raise StoreError(
                f"{scenario.start_from}: has accounts for {len(accounts)} validators, but the "
                f"scenario has {scenario.validators.count + more}"
            )
        return EarlierRun(accounts, *verify_log(store, scenario.start_from))


def verify_log(store: RocksStore, name: str) -> tuple[int, bytes]:
    """Check a stored audit log against its tree heads, and return its size and root."""
    tree = MerkleTree()
    for _, leaf in store.records():
        tree.append(leaf)
    good = 0
    for size, root in store.heads():
        if size > len(tree):
            raise StoreError(f"{name}: audit record {len(tree)} is missing ({size} were signed)")
        if tree.root(size) != root:
            raise StoreError(
                f"{name}: audit records {good} to {size - 1} do not match their tree head"
            )
        good = size
    if good < len(tree):
        raise StoreError(f"{name}: no tree head covers the audit records from {good} onwards")
    return len(tree), tree.root()
