"""Sign the code in a run with this user's secret key, to tell their runs from other people's.

A digest in the manifest cannot do that, because whoever changes a file can change its digest too.
The secret is 32 random bytes in the user's configuration folder. It is created for the first run.
If it cannot be created, runs stay unsigned.
"""

from __future__ import annotations

import hmac
import os
import secrets
import tempfile
from contextlib import suppress
from pathlib import Path

_SECRET_BYTES = 32
_DIGEST_BYTES = 32
"""A checkpoint begins with the SHA-256 of its content, which is checked when it is read."""


def _secret_file() -> Path:
    folder = os.environ.get("XDG_CONFIG_HOME") or os.environ.get("APPDATA")
    return Path(folder or os.path.expanduser("~/.config"), "creto-sim", "signing-key")


def _secret() -> bytes | None:
    """Read this user's HMAC key; None if it is missing, unreadable or of the wrong length."""
    with suppress(OSError):
        if len(secret := _secret_file().read_bytes()) == _SECRET_BYTES:
            return secret
    return None


def signature(message: bytes) -> str:
    """Return the HMAC of a message under this user's secret key, creating the key if needed.

    Return an empty string if the key file can be neither read nor created.
    """
    if _secret() is None and (file := _secret_file()).is_absolute():
        with suppress(OSError):
            file.parent.mkdir(parents=True, exist_ok=True)
            with tempfile.NamedTemporaryFile(dir=file.parent) as new:  # Only its owner can read it.
                new.write(secrets.token_bytes(_SECRET_BYTES))
                new.flush()
                os.link(new.name, file)  # Fails if another process has created the key.
    secret = _secret()
    return "" if secret is None else hmac.new(secret, message, "sha256").hexdigest()


def is_signed(message: bytes, stated: object) -> bool:
    """Return whether `stated` is this user's signature of a message. Writes nothing."""
    return _secret() is not None and stated == signature(message)


def _checkpoint_digest(file: Path) -> bytes:
    with file.open("rb") as opened:
        return opened.read(_DIGEST_BYTES)


def sign_checkpoint(file: Path) -> None:
    """Add the signature of a checkpoint to those of earlier ones, in a file beside it."""
    with file.with_suffix(".signature").open("a", encoding="ascii") as signatures:
        signatures.write(f"\n{signature(_checkpoint_digest(file))}")


def is_own_checkpoint(file: Path) -> bool:
    """Return whether this user wrote a checkpoint."""
    try:
        stated = file.with_suffix(".signature").read_text("ascii", "replace")
        digest = _checkpoint_digest(file)
        return any(is_signed(digest, each) for each in reversed(stated.split()))
    except OSError:
        return False
