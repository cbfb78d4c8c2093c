"""A scenario is read in whatever way its file was saved; what is no text is told why, and soon."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from sim.scenario.loading.load import ScenarioErrors, load_scenario
from sim.settings.document import MAX_CHARACTERS
from sim.text import TextError, decode_text

CODECS = ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be")


def _errors(path: Path) -> list[str]:
    with pytest.raises(ScenarioErrors) as caught:
        load_scenario(path)
    return [str(error).removeprefix(f"{path}:") for error in caught.value.errors]


@pytest.fixture
def saved(tmp_path: Path) -> Callable[[bytes], Path]:
    """Save bytes as `case.yaml`."""

    def save(content: bytes) -> Path:
        path = tmp_path / "case.yaml"
        path.write_bytes(content)
        return path

    return save


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"], ids=["LF", "CRLF", "CR"])
@pytest.mark.parametrize("codec", CODECS)
def test_encodings_and_line_ends_change_nothing(
    saved: Callable[[bytes], Path], minimal: str, codec: str, end: str
) -> None:
    digest = load_scenario(saved(minimal.encode())).digest
    for mark in ("\ufeff", ""):
        text = (mark + minimal).replace("\n", end)
        assert load_scenario(saved(text.encode(codec))).digest == digest
    # Errors stand where an editor shows them.
    text = (mark + "seed: é\n" + minimal + "sead: 1\n").replace("\n", end)
    assert [error.split(": ")[0] for error in _errors(saved(text.encode(codec)))] == ["1:7", "10:1"]


@pytest.mark.parametrize(
    "change",
    [
        lambda text: text.rstrip("\n"),
        lambda text: text + "\n\n",
        lambda text: text.replace("\n", " \t \n"),
        lambda text: text.replace("\n", "\r\n", 3),
    ],
    ids=["no last line end", "blank lines at the end", "trailing blanks", "mixed line ends"],
)
def test_ends_of_lines_and_files_change_nothing(
    saved: Callable[[bytes], Path], minimal: str, change: Callable[[str], str]
) -> None:
    digest = load_scenario(saved(minimal.encode())).digest
    assert load_scenario(saved(change(minimal).encode())).digest == digest


@pytest.mark.parametrize(("word", "codec"), [("Café", "cp1252"), ("Сеть", "cp1251")])
def test_code_pages_are_not_guessed(
    saved: Callable[[bytes], Path], minimal: str, word: str, codec: str
) -> None:
    text = minimal.replace("Four validators", f"Four {word}")
    assert load_scenario(saved(text.encode())).title == f"Four {word}"
    (error,) = _errors(saved(text.encode(codec)))
    column = 13 + next(rank for rank, letter in enumerate(word) if not letter.isascii())
    assert error.startswith(f"2:{column}: not UTF-8 text: byte ")
    assert error.endswith("save the file as text in UTF-8")


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"\x1f\x8b\x08\x00", "1:2: not UTF-8 text: byte 8B"),
        (b"title: a\nb\x00", "2:2: not UTF-8 text: byte 00"),
        (b"a: \0", "1:4: not UTF-8 text: byte 00"),
        ("a: b\nc".encode("utf-16")[:-1], "2:1: not UTF-16 text: byte 63"),
        (b"", "1:1: the file is empty"),
    ],
)
def test_a_file_that_is_not_text_is_refused(
    saved: Callable[[bytes], Path], content: bytes, message: str
) -> None:
    (error,) = _errors(saved(content))
    assert error.startswith(message)


@pytest.mark.parametrize("codec", ["utf-8", "utf-16"])
def test_a_file_past_the_limit_is_refused_unread(
    saved: Callable[[bytes], Path], codec: str
) -> None:
    path = saved(("# é\n" * (MAX_CHARACTERS // 4 + 1)).encode(codec))
    message = f"1:1: the file is longer than {MAX_CHARACTERS} characters"
    assert _errors(path) == [message]
    os.truncate(path, 1 << 40)  # A terabyte, which would not fit into memory.
    assert _errors(path) == [message]


@pytest.mark.integration
def test_folders_devices_and_pipes(tmp_path: Path, minimal: str) -> None:
    with pytest.raises(IsADirectoryError):
        load_scenario(tmp_path)
    assert _errors(Path("/dev/zero")) == ["1:1: is a device or a socket, not a file"]
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    assert _errors(pipe) == ["1:1: no process is writing to this pipe"]
    writer = threading.Thread(target=pipe.write_text, args=(minimal,), daemon=True)
    writer.start()
    assert load_scenario(pipe).title == "Four validators"
    writer.join(10)


def test_a_parent_that_is_not_text_is_refused(tmp_path: Path, minimal: str) -> None:
    child, parent = tmp_path / "child.yaml", tmp_path / "parent.yaml"
    child.write_text("schema: creto-sim/1\ntitle: a\nquestion: b?\nextends: parent.yaml\n")
    parent.write_text(minimal, encoding="utf-16")
    assert load_scenario(child).validators.count == 4
    parent.write_bytes(b"title: \xfc\n")
    with pytest.raises(ScenarioErrors, match=r"parent\.yaml:1:8: not UTF-8 text: byte FC"):
        load_scenario(child)


def test_text_that_ends_within_a_character_is_refused() -> None:
    with pytest.raises(TextError, match=r"^1:2: not UTF-8 text: byte C3"):
        decode_text("aé".encode()[:-1])
