"""Sign the code in a run with this user's secret key, to tell their runs from other people's.

A digest in the manifest cannot do that, because whoever changes a file can change its digest too.
The secret is 32 random bytes in the user's configuration folder. It is created for the first run.
If it cannot be stored there, it lasts only as long as the process.
"""

from __future__ import annotations

import hmac
import logging
import os
import secrets
import tempfile
from contextlib import suppress
from pathlib import Path

log = logging.getLogger("creto-sim")

_CREATED: dict[Path, bytes] = {}
"""The keys that this process has created, by the file that should hold them."""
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
    return _CREATED.get(_secret_file())


def _create_secret() -> None:
    """Create this user's key, and tell them how to resume a result if the key will be gone."""
    secret = _CREATED[file := _secret_file()] = secrets.token_bytes(_SECRET_BYTES)
    if file.is_absolute():
        with suppress(OSError):
            file.parent.mkdir(parents=True, exist_ok=True)
            with tempfile.NamedTemporaryFile(dir=file.parent) as new:  # Only its owner can read it.
                new.write(secret)
                new.flush()
                os.link(new.name, file)  # Fails if another process has created the key.
    log.warning(
        "%s %s, the key that marks results as yours. Without it, as in a new container, `resume` "
        "needs --trust; to keep a key, set XDG_CONFIG_HOME to a persistent, writable folder.",
        "created" if os.path.isfile(file) and file.stat().st_size == len(secret) else "cannot save",
        file,
    )


def _hmac(message: bytes) -> str | None:
    secret = _secret()
    return None if secret is None else hmac.new(secret, message, "sha256").hexdigest()


def signature(message: bytes) -> str:
    """Return the HMAC of a message under this user's secret key, creating the key if needed."""
    if _secret() is None:
        _create_secret()
    return _hmac(message) or ""


def is_signed(message: bytes, stated: object) -> bool:
    """Return whether `stated` is this user's signature of a message. Writes nothing."""
    return stated is not None and stated == _hmac(message)


def is_key_kept_with(folder: Path) -> bool:
    """Return whether the key can be expected to last as long as a folder.

    That is doubtful if this process had to create it, or if it is on another file system: a
    container loses its home folder and keeps its volumes.
    """
    with suppress(OSError):
        file = _secret_file()
        return file not in _CREATED and file.stat().st_dev == folder.stat().st_dev
    return False


def _checkpoint_digest(file: Path) -> bytes:
    with file.open("rb") as opened:
        return opened.read(_DIGEST_BYTES)


def sign_checkpoint(file: Path) -> None:
    """Add the signature of a checkpoint to those of earlier ones, in a file beside it."""
    with file.with_suffix(".signature").open("a", encoding="ascii") as signatures:
        signatures.write(f"\n{_hmac(_checkpoint_digest(file)) or ''}")


def is_own_checkpoint(file: Path) -> bool:
    """Return whether this user wrote a checkpoint."""
    try:
        stated = file.with_suffix(".signature").read_text("ascii", "replace")
        digest = _checkpoint_digest(file)
        return any(is_signed(digest, each) for each in reversed(stated.split()))
    except OSError:
        return False
