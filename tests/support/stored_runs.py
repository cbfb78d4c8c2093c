"""Turn a new run into one that recorded less, or that has the first format."""

import json

import sim


def _with_manifest(path, **changes):
    file = path / "manifest.json"
    file.write_text(json.dumps(json.loads(file.read_bytes()) | changes), "utf-8")
    return sim.open_run(path)


def without_tables(path, *names):
    """Return the run in a folder, which from now on has never recorded some tables."""
    kept = [name for name in sim.open_run(path).tables() if name not in names]
    return _with_manifest(path, tables=kept)


def in_first_format(path):
    """Return the run in a folder, which from now on is migrated when it is opened."""
    versions = sim.open_run(path).manifest["versions"] | {"creto-sim": "0.7.0"}
    return _with_manifest(path, schema="creto-sim-run/1", versions=versions)
