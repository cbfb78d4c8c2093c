"""Derives the name of a scenario from the name of its file, in whatever script that is written.

A name has only lower-case letters, digits, `_` and `-`, so it is safe in paths, in any terminal and
in deployment plans.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata

LONGEST = 60
_MARK = 6


def own_name(stem: str) -> str:
    """Return the name of a scenario whose file is called `stem`.

    Other characters become `_`. If that loses letters of another script, or leaves nothing, a short
    hash of the stem is appended so that different files keep different names.
    """
    return disambiguate(stem, plain_name(stem))


def plain_name(stem: str) -> str:
    """Return `stem` reduced to the characters that a name may have. The result may be empty."""
    return re.sub(r"[^a-z0-9_-]+", "_", stem.lower()).strip("_-")[:LONGEST]


def disambiguate(text: str, plain: str) -> str:
    """Return `plain`, the reduced form of `text`, with a hash appended if too much was lost."""
    whole = unicodedata.normalize("NFC", text)
    left = plain.strip("_.-")
    if not any(map(_of_another_script, whole)) and (left or whole.isascii()):
        return plain if left else "scenario"
    mark = hashlib.sha256(whole.encode("utf-8", "surrogateescape")).hexdigest()[:_MARK]
    return f"{left[: LONGEST - _MARK - 1].strip('_.-') or 'scenario'}-{mark}"


def _of_another_script(character: str) -> bool:
    letter = character > "\xff" and character.isalpha()
    return letter and not unicodedata.name(character, "").startswith("LATIN")
