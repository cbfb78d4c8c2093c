"""Regenerate the JSON Schema and the reference pages, and name the files that have changed."""

from __future__ import annotations

from typer.main import get_command

from notebooks.evidence.reference.pages import write_reference
from sim.cli.main import app

for file in write_reference(get_command(app)):
    print(f"wrote {file}")
