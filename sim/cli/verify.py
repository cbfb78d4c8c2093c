"""The command `verify`: repeat a run in a fresh process and compare its digests."""

from __future__ import annotations

from functools import partial

import typer

import sim
from sim.cli.answers import answer
from sim.cli.consent import NoCode, Trust, with_consent
from sim.cli.exit_codes import INCONCLUSIVE, INTERNAL, print_error, with_exit_code
from sim.cli.options import Csv, Json, RunFolder

app = typer.Typer()


@app.command(epilog="Example: creto-sim verify results/smoke/latest")
@with_exit_code
def verify(
    run: RunFolder,
    trust: Trust = False,
    no_code: NoCode = False,
    csv: Csv = False,
    json: Json = False,
) -> int:
    """Repeat a completed run in a fresh process and compare every digest.

    Checks the files against the manifest, then reruns the scenario with a different PYTHONHASHSEED.
    Exits with 0 if all tables match; otherwise prints the first differing row and exits with 1.
    Exits with 3 if one of the scenario's Python files or the run's copy of an input file has
    changed since the run, or if the tables differ and the run used a different version of
    creto-sim, Python or a library.
    """
    from sim.study.verify import NotVerifiable, RepeatFailed

    try:
        return with_consent(partial(answer, sim.verify, run, csv=csv, json=json), trust, no_code)
    except (NotVerifiable, RepeatFailed) as error:
        print_error(str(error))
        return INCONCLUSIVE if isinstance(error, NotVerifiable) else INTERNAL
