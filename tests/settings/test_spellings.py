"""People write one thing in many ways: each is read where it has one meaning, else refused."""

from __future__ import annotations

import typing
from collections.abc import Callable, Sequence
from typing import Any

import pytest

from sim.scenario.model import Scenario
from sim.scenario.schema import classes_in
from sim.settings.fields import members_of, without_none
from sim.settings.spellings import fold_word

Load = Callable[..., Scenario]
Errors = Callable[..., list[str]]


def _wide(text: str) -> str:
    """Return ASCII in full-width letters, as Japanese and Chinese keyboards have them."""
    return "".join(chr(ord(letter) + 0xFEE0) for letter in text)


SAME: dict[str, Sequence[str]] = {
    "quorum: {liveness_guard: true}": [
        *(f"quorum: {{liveness_guard: {word}}}" for word in ("Yes", "TRUE", "on", '"true"', "Y")),
        "Quorum: {Liveness-Guard: true}",
        "QUORUM: {livenessGuard: true}",
    ],
    "quorum: {initial_level: 1}": [
        *(f"quorum: {{initial_level: {text}}}" for text in ('"1"', "1.0", "+1", "1e0", _wide("1"))),
        "quorum: {initial level: 1}",
    ],
    "seed: 1500000": [
        *("seed: 1,500,000", "seed: 1_500_000", "seed: 1 500 000", "seed: 1.500.000"),
        *("seed: 1.5e6", "seed: 1'500'000", "seed: 1\u202f500\u202f000", 'seed: "1500000"'),
        *("seed: \u200b1500000", "seed: “1500000”", "Seed: 1500000.0", "seed:\u00a01500000"),
    ],
    "duration: 10 s": [
        *("duration: 10s", "duration: 10 sec", "duration: 10 Seconds", "duration: 10 S"),
        *("duration: 00:00:10", 'duration: "0:00:10"', "duration: 10\u00a0s", "duration: 10,0 s"),
        *(
            "duration: 1e1 s",
            "duration: 10\u2009s",
            "duration: “10 s”",
            f"duration: {_wide('10')} {_wide('s')}",
        ),
    ],
    "duration: 5 min": ["duration: 5 minutes", "duration: 5 Min", "duration: 0:05:00"],
    "weights: {cap: 15 %}": [
        *("weights: {cap: 15%}", "weights: {cap: 15 percent}", "weights: {cap: '15,0 %'}"),
        *(f"weights: {{cap: 15 {_wide('%')}}}", "weights: {cap: 15. %}"),
    ],
    "weights: {combine: stake_multiplied}": [
        *(f"weights: {{combine: {word}}}" for word in ("Stake-Multiplied", "STAKE_MULTIPLIED")),
        *(f"weights: {{combine: {word}}}" for word in ("stake multiplied", "“stake_multiplied”")),
    ],
    "consensus: {timer_base: 500 ms, dissemination: {kind: tree, fanout: 2}}": [
        "consensus: {Timer-Base: 500 ms, dissemination: {KIND: Tree, Fanout: '2'}}"
    ],
    "consensus: {timer_base: 500 ms, timer_backoff: 2.5}": [
        *(
            f"consensus: {{timer_base: 500 ms, timer_backoff: {text}}}"
            for text in ('"2.5"', "25e-1")
        ),
        "consensus:\n  timer_base: 500 ms\n  timer_backoff: 2,5",
    ],
    "adversaries: [{kind: silent, nodes: {region: aws:us-gov-west-1}}]": [
        "adversaries: [{kind: Silent, nodes: {Region: AWS:US-GOV-WEST-1}}]"
    ],
    "adversaries: [{kind: silent, nodes: {zone: aws:us-gov-west-1/1}}]": [
        "adversaries: [{kind: silent, nodes: {zone: AWS:us-gov-west-1/1}}]"
    ],
    "adversaries: [{kind: silent, nodes: {provider: aws}}]": [
        "adversaries: [{kind: silent, nodes: {provider: AWS}}]"
    ],
    "validators: {count: 4, placement: {aws:us-gov-west-1: 4}}": [
        "validators: {count: 4, placement: {AWS:US-GOV-WEST-1: '4'}}"
    ],
    "expect: [{metric: block_latency_p99, at_most: 3 s}]": [
        "expect: [{Metric: Block-Latency-P99, At-Most: 3 sec}]"
    ],
    "operations: [{kind: top_up, validator: 1, amount: 5, at: 1 s}]": [
        "operations: [{kind: Top-Up, validator: 1, amount: 5.0, at: 1 second}]"
    ],
    "sweep: {grid: {quorum.initial_level: [0, 1], quorum.liveness_guard: [true, false]}}": [
        "sweep: {Grid: {Quorum.Initial-Level: ['0', 1], quorum.liveness_guard: [Yes, no]}}"
    ],
    "sweep: {sobol: {consensus.timer_base: [100 ms, 2 s]}, base: 2}": [
        "sweep: {Sobol: {consensus.Timer-Base: [100 msec, 2 sec]}, base: 2}"
    ],
}


def _with(minimal: str, line: str) -> str:
    """Return the minimal scenario with a section, in its first line, instead of its own."""
    return f"{line}\n" + "".join(_without(minimal, line.split(":")[0].lower()))


def _without(text: str, key: str) -> list[str]:
    lines, inside = [], False
    for line in text.splitlines(keepends=True):
        inside = line.startswith(f"{key}:") or (inside and line.startswith(" "))
        lines += [] if inside else [line]
    return lines


@pytest.mark.integration
@pytest.mark.parametrize(
    ("clean", "typed"), [(clean, typed) for clean, variants in SAME.items() for typed in variants]
)
def test_what_has_one_meaning_gives_the_same_digest(
    loaded: Load, minimal: str, clean: str, typed: str
) -> None:
    expected = loaded(_with(minimal, clean))
    scenario = loaded(_with(minimal, typed))
    assert scenario.digest == expected.digest
    assert scenario.to_yaml() == expected.to_yaml()


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("seed: 1,500", "1:7: seed: `1,500` could be `1.5` or `1500`; write one of these"),
        ("seed: 1.500", "1:7: seed: `1.500` could be `1.5` or `1500`; write one of these"),
        ("seed: 0123", "1:7: `0123` has a leading zero, which means octal in YAML 1.1"),
        ("seed: {a: 1,000}", "1:13: `000`: a comma ends a value inside braces"),
        ("seed: 12,5", "1:7: seed: expected a whole number"),
        ("duration: 1,500 s", "1:11: duration: `1,500` could be `1.5` or `1500`"),
        ("duration: 10", "1:11: duration: 10 has no unit; a duration needs one"),
        ("duration: '10'", "1:11: duration: 10 has no unit; a duration needs one"),
        ("duration: 10:30", "1:11: duration: `10:30` could be `630 min` or `630 s`"),
        ("duration: 10 m", "1:11: duration: `m` is ambiguous: use `min` for minutes or `ms`"),
        ("duration: 10 M", "1:11: duration: `M` is ambiguous: use `min` for minutes or `ms`"),
        (
            "duration: 10 MS",
            "1:11: duration: `MS` is not a unit; did you mean `ms`?",
        ),
        ("network: {bandwidth: 1 GB/s}", "1:22: network.bandwidth: `GB/s` is not a unit"),
        ("network: {bandwidth: 1 gbps}", "1:22: network.bandwidth: `gbps` is not a unit"),
        ("title: 1e3", "1:8: `1e3` has an exponent"),
        ("title: True", "1:8: `True` must be written as `true` or `false`"),
        ("quorum: {liveness_guard: 1}", "1:26: quorum.liveness_guard: expected `true` or"),
        ("expect: [{safety: held.}]", "1:19: expect.0.safety: `held.` is not one of: held or"),
        (
            "seed: 1\nSeed: 1",
            "2:1: `Seed` is another spelling of `seed`, which already appears at line 1",
        ),
        (
            "validators: {count: 4, placement: {aws:us-gov-west-1: 2, AWS:US-GOV-WEST-1: 2}}",
            "1:58: `AWS:US-GOV-WEST-1` is another spelling of `aws:us-gov-west-1`, which already",
        ),
        ("quorum: {unknown: on}", "1:19: `on` is a boolean in YAML 1.1 and text in YAML 1.2"),
    ],
)
def test_what_could_mean_two_things_is_refused(
    errors_of: Errors, minimal: str, line: str, found: str
) -> None:
    errors = errors_of(_with(minimal, line))
    assert any(error.startswith(found) for error in errors), errors


def test_size_units_say_whether_a_thousand_is_1024(errors_of: Errors, minimal: str) -> None:
    check = "expect: [{{metric: certificates_bytes, at_most: 3 {}}}]"
    for unit, words in (
        ("KB", "use `kB` for 1000 bytes or `KiB` for 1024"),
        ("gb", "did you mean `GB`"),
    ):
        (error,) = errors_of(_with(minimal, check.format(unit)))
        assert words in error


@pytest.mark.parametrize("word", ["No", "on", "12:30", "2026-11-22"])
def test_text_stays_text(loaded: Load, minimal: str, word: str) -> None:
    assert loaded(_with(minimal, f"title: {word}")).title == word
    line = f"network: {{bandwidth: 1 Gbit/s, regions: {{{word}: {{latitude: 1, longitude: 1}}}}}}"
    assert list(loaded(_with(minimal, line)).network.regions) == [word]


def test_regions_of_the_scenarios_own_keep_their_letters(loaded: Load, minimal: str) -> None:
    text = _with(minimal, "validators: {count: 4, placement: {AZ: 4}}")
    own = "{AZ: {latitude: 1, longitude: 1}}"
    text = _with(text, f"network: {{bandwidth: 1 Gbit/s, regions: {own}}}")
    assert loaded(text).validators.placement.regions == ("AZ",)


def test_overrides_are_read_alike(loaded: Load, minimal: str) -> None:
    typed = ["Quorum.Initial-Level=1.0", "SEED=1e6", "expect.0.Safety=VIOLATED", "duration=10 sec"]
    clean = ["quorum.initial_level=1", "seed=1000000", "expect.0.safety=violated", "duration=10 s"]
    assert loaded(minimal, typed).digest == loaded(minimal, clean).digest


def test_parents_are_read_alike(loaded: Load, minimal: str, tmp_path: Any) -> None:
    child = "schema: creto-sim/1\ntitle: a\nquestion: b?\n{}: parent.yaml\n{}: {{{}: 9 s}}\n"
    parent = tmp_path / "parent.yaml"
    parent.write_text(minimal)
    expected = loaded(child.format("extends", "consensus", "timer_max"))
    parent.write_text(
        minimal.replace("consensus: {timer_base: 500 ms", "Consensus: {TimerBase: .5 s")
    )
    assert loaded(child.format("Extends", "CONSENSUS", "Timer-Max")).digest == expected.digest


def _nbsp(text: str) -> str:
    return text.replace(" ", "\u00a0")


PASTED: dict[str, Callable[[str], str]] = {
    "no-break spaces": _nbsp,
    "no-break spaces that indent": lambda text: text.replace("\n  ", "\n\u00a0\u00a0"),
    "a no-break space after a dash": lambda text: text.replace("- ", "-\u00a0"),
    "a no-break space after a key": lambda text: text.replace("count: ", "count:\u00a0"),
    "zero-width characters before lines": lambda text: text.replace("\n", "\n\u200b"),
    "zero-width characters after lines": lambda text: text.replace("\n", "\u200b\n"),
    "a fence of Markdown": lambda text: f"```yaml\n{text}```\n",
    "typographic quotes": lambda text: text.replace("held", "„held“"),
    "tabs after keys and lines": lambda text: text.replace(": ", ":\t").replace("\n", "\t\n"),
}


@pytest.mark.parametrize("how", PASTED)
def test_what_is_pasted_from_the_web_changes_nothing(loaded: Load, minimal: str, how: str) -> None:
    assert loaded(PASTED[how](minimal)).digest == loaded(minimal).digest


def test_errors_in_pasted_text_stand_where_an_editor_shows_them(
    errors_of: Errors, minimal: str
) -> None:
    pasted = (
        "\u200b\u200b" + _nbsp(minimal).replace("count", "\u200bco\u2060unt") + "seed:\u00a0-1\n"
    )
    assert errors_of(pasted) == ["9:7: seed: -1 is below the minimum, 0"]
    pasted = pasted.replace("4", "four").replace("seed:\u00a0-1", "seed: 1")
    assert [error.split(": ")[0] for error in errors_of(pasted)] == ["5:23"]


def test_text_that_loads_as_it_stands_is_taken_as_it_stands(loaded: Load, minimal: str) -> None:
    title = "“Vier\u00a0Knoten”"
    assert loaded(_with(minimal, f"title: {title}")).title == title


def test_no_two_keys_or_words_are_spelled_alike() -> None:
    for kind in classes_in(Scenario):
        keys = [fold_word(key) for key in members_of(kind)]
        assert len(set(keys)) == len(keys), kind
        for annotation in members_of(kind).values():
            annotation = without_none(annotation)
            if typing.get_origin(annotation) is typing.Literal:
                words = [fold_word(word) for word in typing.get_args(annotation)]
                assert len(set(words)) == len(words), kind
