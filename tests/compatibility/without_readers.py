"""Open results in a process that can import neither the scenario rules nor the file readers."""

import sys
from importlib.abc import MetaPathFinder

BLOCKED = ("sim.scenario.rules", "sim.readers", "openpyxl", "python_calamine")


class Blocker(MetaPathFinder):
    def find_spec(self, name, path, target=None):
        if name.startswith(BLOCKED):
            raise ImportError(f"{name} is blocked")


def opened(folder):
    """Return the rows of each table or frame of a result, and what `show` prints for it."""
    import sim
    from tests.compatibility.samples import printed

    found = sim.open(folder)
    rows = {}
    if isinstance(found, sim.Result):
        stored = {file.stem for file in found.path.glob("**/replicate=*/*.parquet")}
        is_whole = stored >= {name for (*_, name), each in found.digests().items() if each.rows}
        names = found.tables() if is_whole else ("runs", *stored)
        rows = {name: found.table(name).collect().height for name in names}
        if not is_whole:  # The notebooks shipped only the tables that they read.
            return {"rows": rows, "shown": ""}
    rows = {name: frame.height for name, frame in found.frames().items()} | rows
    return {"rows": rows, "shown": printed("show", "--all", folder)}


def block_readers():
    assert "sim" not in sys.modules
    sys.meta_path.insert(0, Blocker())
