"""Strict YAML 1.2: what YAML versions read differently is refused, at its place."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from sim.settings import document
from sim.settings.document import (
    MAX_CHARACTERS,
    MAX_DEPTH,
    MAX_NODES,
    read_document,
    reads_as_text,
    refuse_unsettled,
)
from sim.settings.errors import ScenarioError


def _read(text: str) -> tuple[Any, list[str]]:
    errors: list[ScenarioError] = []
    root = read_document(text, "f", errors)
    if root is not None:
        refuse_unsettled(root, errors)
    return (None if root is None else root.plain()), [str(error) for error in sorted(errors)]


def test_scalars_are_exact() -> None:
    plain, errors = _read('a: 1\nb: -2.50\nc: true\nd: text here\ne: "1"\nf: 80 ms\ng: [x, 0.1]\n')
    assert errors == []
    assert plain == {
        "a": 1,
        "b": Decimal("-2.50"),
        "c": True,
        "d": "text here",
        "e": "1",
        "f": "80 ms",
        "g": ["x", Decimal("0.1")],
    }


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("on", "`true` or `false`"),
        ("yes", "`true` or `false`"),
        ("No", "`true` or `false`"),
        ("n", "`true` or `false`"),
        ("True", "must be written as `true` or `false`"),
        ("1e3", "exponent"),
        ("1.5E-3", "exponent"),
        ("0123", "leading zero"),
        ("00", "leading zero"),
        ("0x1F", "not decimal"),
        ("0o17", "not decimal"),
        ("1_000", "underscores"),
        ("12:30", "base-60"),
        ("1:30:00", "base-60"),
        (".5", "abbreviated"),
        ("5.", "abbreviated"),
        ("+5", "abbreviated"),
        (".inf", "not a finite number"),
        (".nan", "not a finite number"),
        ("2026-11-22", "a date"),
        ("~", "not allowed"),
        ("null", "not allowed"),
    ],
)
def test_traps_that_no_field_settles_are_refused_unless_quoted(text: str, words: str) -> None:
    _, errors = _read(f"key: {text}\n")
    assert len(errors) == 1
    assert errors[0].startswith("f:1:6: ")
    assert words in errors[0]
    assert _read(f'key: "{text}"\n') == ({"key": text}, [])
    # A key falls into the same traps.
    if text not in ("null", "~"):
        assert words in _read(f"{text}: 1\n")[1][0]


def test_the_places_of_all_traps_are_given_at_once() -> None:
    _, errors = _read("a: on\nb:\n  - 1e3\n  - {c: 0123}\nd:\n")
    assert [error.split(": ")[0] for error in errors] == ["f:1:4", "f:3:5", "f:4:9", "f:5:1"]


def test_duplicate_keys_are_refused_at_every_depth() -> None:
    _, errors = _read("a: {b: 1, b: 2}\nc: 1\nc: 2\n")
    assert errors == [
        "f:1:11: duplicate key `b`, first seen at line 1",
        "f:3:1: duplicate key `c`, first seen at line 2",
    ]


@pytest.mark.parametrize(
    ("text", "place", "words"),
    [
        ("a: &x [*x]\n", "f:1:8", "anchor &x is not defined"),
        ("a: *x\n", "f:1:4", "alias *x"),
        ("a: !!python/name:os.system x\n", "f:1:4", "is not supported"),
        ("a: !mine 3\n", "f:1:4", "tag !mine"),
        ("<<: 1\n", "f:1:5", "merge key"),
        ("a: 1\n---\nb: 2\n", "f:2:1", "second YAML document"),
        ("%TAG ! x\n---\na: 1\n", "f:1:1", "directive"),
        ('a: "\\UFFFFFFFF"', "f:1:1", "not valid YAML"),
        ("a: 1\n\tb: 2\n", "f:2:1", "with a tab"),
        ("a:\n  \t- b\n", "f:2:3", "with a tab"),
        ("a: [1, 2\n", "f:2:1", "not valid YAML"),
        ("a: b: c\n", "f:1:5", "not valid YAML"),
        ("", "f:1:1", "empty"),
        ("# only a comment\n", "f:1:1", "empty"),
        ("a: \x07\n", "f:1:4", "control character U+0007"),
        ("\ufeffa: 1\n", "f:1:1", "control character U+FEFF"),
        ("1: a\n", "f:1:1", "must be text"),
        ("[a]: b\n", "f:1:1", "must be text"),
    ],
)
def test_syntax_is_refused_at_its_place(text: str, place: str, words: str) -> None:
    _, errors = _read(text)
    assert any(error.startswith(f"{place}: ") and words in error for error in errors), errors


@pytest.mark.integration
def test_bombs_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    # Nine levels of nine aliases each would be 9**9 values.
    lines = ["a: &a [x, x, x, x, x, x, x, x, x]"]
    lines += [
        f"{name}: &{name} [{', '.join([f'*{before}'] * 9)}]"
        for before, name in zip("abcdefgh", "bcdefghi", strict=True)
    ]
    plain, errors = _read("\n".join(lines) + "\n")
    assert (plain, errors) == (None, ["f:5:28: more than 50000 values, with aliases expanded"])
    assert "characters, with aliases" in _read(f"a: &a {'x' * 4000}\nb: [{'*a, ' * 300}]")[1][0]
    assert "levels deep" in _read(f"a: &a {'[' * 20}{']' * 20}\nb: {'[' * 20}*a{']' * 20}")[1][0]
    assert _read(f"a: {'9' * 5000}")[1] == ["f:1:4: this value is longer than 4096 characters"]
    assert "levels deep" in _read("[" * (MAX_DEPTH + 1))[1][0]
    assert MAX_NODES <= 50_000
    monkeypatch.setattr(document, "MAX_NODES", 1000)
    assert _read("[" + "1," * 999 + "]")[1] == []
    assert "1000 values" in _read("[" + "1," * 1001 + "]")[1][0]
    assert "longer than" in _read("#" * (MAX_CHARACTERS + 1))[1][0]


@pytest.mark.integration
@given(st.text(max_size=60))
def test_no_text_breaks_the_reader(text: str) -> None:
    plain, errors = _read(text)
    assert plain is not None or errors


@given(st.text(st.characters(codec="ascii", exclude_categories=["Cc"]), min_size=1, max_size=12))
def test_what_reads_as_text_plain_is_that_text(text: str) -> None:
    plain, errors = _read(f"key: {text}\n")
    if plain == {"key": text} and not errors:
        assert reads_as_text(text)
