"""The command `verify`: repeat a run in a fresh process and compare its digests."""

from __future__ import annotations

import typer

from sim.cli import options
from sim.cli.consent import NoCode, ask_for_consent
from sim.cli.exit_codes import FAILED, INCONCLUSIVE, INTERNAL, MET, print_error, with_exit_code
from sim.escapes import printable

app = typer.Typer()


@app.command(epilog="Example: creto-sim verify results/smoke/latest")
@with_exit_code
def verify(run: options.RunFolder, no_code: NoCode = False) -> int:
    """Repeat a complete run in a fresh process and compare every digest.

    The files are first checked against the manifest. The scenario then runs again with a different
    PYTHONHASHSEED. The exit code is 0 if all tables are equal, and 1 if they are not, in which case
    the first row that differs is printed. It is 3 if a Python file that the scenario names, or the
    run's copy of an input file, has changed since the run. It is also 3 if the tables differ and
    the run was made with other versions of creto-sim, Python or a library.
    """
    from sim.record.folder.runs import open_run
    from sim.study import verify as study

    first = open_run(run)

    def files_checked(so_far: study.Verification) -> None:
        ask_for_consent(first.path, no_code)
        for name, (then, now) in so_far.other_versions.items():
            _print(f"made with other versions: {name} {then[:16]}, here {now[:16]}")
        rows = [digest.rows for digest in first.digests().values()]
        _print(f"{len(rows)} tables, {sum(rows):,} rows: the files match the manifest")

    try:
        found = study.verify(first, files_checked)
    except (study.NotVerifiable, study.RepeatFailed) as error:
        print_error(str(error))
        return INCONCLUSIVE if isinstance(error, study.NotVerifiable) else INTERNAL
    for difference in found.damaged:
        _print(f"file and manifest differ: {difference}")
    for difference in found.different:
        _print(f"runs differ: {difference}")
    if found.different and found.other_versions:
        _print("only equal versions are sure to give equal digests: see sim/docs/upgrading.md")
        return INCONCLUSIVE
    if found.damaged or found.different:
        return FAILED
    _print(f"repeated in a fresh process: every digest equal, {first.digest}")
    return MET


def _print(line: str) -> None:
    """Print a line that may quote a manifest or a table from somebody else."""
    print(printable(line))
