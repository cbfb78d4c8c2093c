"""Escapes users' text for each kind of output, so that it stays text and never acts as syntax.

HTML pages are escaped by their template engine, and deployment templates receive values as JSON.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable

_UNPRINTABLE = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")
_REGEX_SYNTAX = re.compile(r"[\\.+*?()|\[\]{}^$]")


def printable(text: str) -> str:
    r"""Return text for a terminal or a figure, with control characters spelled out, as in `\x1b`.

    Line feeds and tabs stay. The Unicode controls that reverse the direction of text do not.
    """
    return _UNPRINTABLE.sub(lambda found: ascii(found[0])[1:-1], text)


def command_line(*words: object) -> str:
    """Return a command of this program, quoted for a shell."""
    return shlex.join(["creto-sim", *map(str, words)])


def label_value(text: str) -> str:
    """Return a label value as a quoted string, for OpenMetrics and for PromQL."""
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n") + '"'


def promql_any_of(values: Iterable[str]) -> str:
    """Return a quoted regular expression for PromQL's `=~` that matches exactly these values."""
    return label_value("|".join(_REGEX_SYNTAX.sub(r"\\\g<0>", value) for value in values))


def prometheus_template(text: str) -> str:
    """Return a Go template that expands to `text`. Prometheus expands the annotations of rules."""
    return text.replace("{{", '{{"{{"}}')
