"""Store the audit log, stakes and reputations of a run in RocksDB, for a later run to start from.

The store has the column families `audit`, `reputation` and `stake`. It needs `rocksdict`, which is
an extra.

Keys are big-endian, so that they sort numerically. In `audit`, the key is a sequence number (8
bytes) and the value is the record's leaf. In the others, the key is an epoch (8 bytes) and a
validator (4 bytes), and the value is a score, or the bonded and the unbonding stake (8 bytes each).
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path
from struct import Struct
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple, TypeAlias

from sim.extras import missing_library
from sim.record.folder.runs import RunError

FOLDER = "store"
FAMILIES = ("audit", "reputation", "stake")
_PLACE = Struct(">Q")
_ACCOUNT = Struct(">QI")
_SCORE = Struct(">Q")
_STAKE = Struct(">QQ")

Contents: TypeAlias = dict[str, list[tuple[bytes, bytes]]]
"""The (key, value) pairs of each column family."""


class StoreError(RunError):
    """A store is missing, has another layout, or is corrupt. The message says where."""


class StoredAccount(NamedTuple):
    """A validator's account in the last epoch that was written."""

    stake: int
    unbonding: int
    reputation: int


class RocksStore:
    """A RocksDB store. `create` makes a new one for writing, and `read` opens an existing one."""

    def __init__(
        self, database: Any, path: Path, batches: Any, copy: TemporaryDirectory[str] | None = None
    ) -> None:
        self._copy = copy
        self._database = database
        self._path = path
        self._batches = batches
        self._families = {name: database.get_column_family(name) for name in FAMILIES}

    @staticmethod
    def create(path: Path) -> RocksStore:
        """Create an empty store in a new folder. Raises ModuleNotFoundError without rocksdict."""
        library = _library()
        options = library.Options(raw_mode=True)
        options.create_if_missing(True)
        options.create_missing_column_families(True)
        families = {name: library.Options(raw_mode=True) for name in FAMILIES}
        database = library.Rdict(str(path), options, column_families=families)
        return RocksStore(database, path, library.WriteBatch)

    @staticmethod
    def read(path: Path) -> RocksStore:
        """Open a store for reading. Raises StoreError if it is missing or cannot be opened.

        rocksdict writes into a store even when it only reads. This therefore opens a temporary
        copy, so that the store may be read-only, and many workers can read it at once.
        """
        library = _library()
        families = {name: library.Options(raw_mode=True) for name in FAMILIES}
        if not (path / "CURRENT").is_file():
            raise StoreError(
                f"{path.parent.name}: no store; run its scenario with `storage: rocksdb`"
            )
        copy = TemporaryDirectory(prefix="creto-sim-store-")
        try:
            for file in path.iterdir():
                shutil.copyfile(file, Path(copy.name, file.name))
            database = library.Rdict(
                copy.name,
                library.Options(raw_mode=True),
                column_families=families,
                access_type=library.AccessType.read_only(),
            )
        # rocksdict raises plain exceptions that carry RocksDB's message.
        except Exception as error:
            copy.cleanup()
            raise StoreError(f"{path.parent.name}/{path.name}: cannot be opened: {error}") from None
        return RocksStore(database, path, library.WriteBatch, copy)

    # Writing

    def write_records(self, first: int, leaves: Sequence[bytes]) -> None:
        """Atomically write records of the audit log, starting at the sequence number `first`."""
        rows = [(_PLACE.pack(first + i), leaf) for i, leaf in enumerate(leaves)]
        self._write("audit", rows)

    def write_account(self, epoch: int, validator: int, account: StoredAccount) -> None:
        """Write a validator's stake and reputation in an epoch."""
        key = _ACCOUNT.pack(epoch, validator)
        self._write("reputation", [(key, _SCORE.pack(account.reputation))])
        self._write("stake", [(key, _STAKE.pack(account.stake, account.unbonding))])

    def write_head(self, size: int, root: bytes) -> None:
        """Write the Merkle root that the audit log had at a given size."""
        self._database.put(b"head" + _PLACE.pack(size), root)

    def load(self, contents: Contents) -> None:
        """Write what `contents` has returned for another store."""
        for family, rows in contents.items():
            self._write(family, rows)

    def _write(self, family: str, rows: list[tuple[bytes, bytes]]) -> None:
        """Write (key, value) pairs to a column family in one atomic batch."""
        batch = self._batches(raw_mode=True)
        handle = self._database.get_column_family_handle(family)
        for key, value in rows:
            batch.put(key, value, handle)
        self._database.write(batch)

    def close(self) -> None:
        """Close the store, and delete RocksDB's own log, which contains paths of this machine."""
        for family in self._families.values():
            family.close()
        self._database.close()
        if self._copy is not None:
            self._copy.cleanup()
            return
        for path in self._path.glob("LOG*"):
            path.unlink()

    # Reading

    def contents(self) -> Contents:
        """Return everything in the store, for a checkpoint."""
        families = {"default": self._database, **self._families}
        return {name: list(family.items()) for name, family in families.items()}

    def records(self) -> Iterator[tuple[int, bytes]]:
        """Yield (sequence, leaf) in order. Raises StoreError if a record is missing."""
        for expected, (key, leaf) in enumerate(self._families["audit"].items()):
            (sequence,) = _PLACE.unpack(key)
            if sequence != expected:
                raise StoreError(f"{self._path.parent.name}: audit record {expected} is missing")
            yield sequence, bytes(leaf)

    def heads(self) -> list[tuple[int, bytes]]:
        """Return (size, root) of the audit log, by size."""
        rows = [(key, root) for key, root in self._database.items() if key.startswith(b"head")]
        return [(_PLACE.unpack(key[4:])[0], bytes(root)) for key, root in rows]

    def accounts(self) -> list[StoredAccount]:
        """Return the accounts of the last epoch, by validator."""
        scores = dict(self._families["reputation"].items())
        stakes = dict(self._families["stake"].items())
        if not stakes:
            raise StoreError(f"{self._path.parent.name}: its store has no epoch")
        if scores.keys() != stakes.keys():
            raise StoreError(f"{self._path.parent.name}: stakes and reputations do not match")
        last = max(_ACCOUNT.unpack(key)[0] for key in stakes)
        keys = sorted(key for key in stakes if _ACCOUNT.unpack(key)[0] == last)
        return [
            StoredAccount(*_STAKE.unpack(stakes[key]), _SCORE.unpack(scores[key])[0])  # type: ignore[call-arg]
            for key in keys
        ]


def _library() -> Any:
    """Import and return `rocksdict`, or raise an error that names the settings needing it."""
    try:
        import rocksdict
    except ModuleNotFoundError as error:
        raise missing_library("`storage: rocksdb` or `start_from`", "rocksdict") from error
    return rocksdict
