"""Reads users' text files, and writes files that hold secrets."""

from __future__ import annotations

import contextlib
import json
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import TextIO

from flowplane_client.errors import InvalidRequest


def decode_text(content: bytes, name: str) -> str:
    """Decode UTF-8, or the UTF-16 that PowerShell writes."""
    try:
        return content.decode(json.detect_encoding(content))
    except UnicodeDecodeError:
        raise InvalidRequest(f"{name} is not UTF-8. Save it with that encoding.") from None


def read_text(path: str | Path) -> str:
    """Return a file's text."""
    try:
        return decode_text(Path(path).expanduser().read_bytes(), str(path))
    except OSError as error:
        raise InvalidRequest(f"Cannot read {path}: {error.strerror}.") from None


@contextlib.contextmanager
def replacing(path: Path) -> Iterator[TextIO]:
    """Yield a file with the mode 0600, which replaces `path` in one step if the block succeeds."""
    path = path.resolve()
    if path.exists() and not path.is_file():
        raise InvalidRequest(f"{path} is not a regular file.")
    try:
        descriptor, name = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    except OSError as error:
        raise InvalidRequest(f"Cannot write {path}: {error.strerror}.") from None
    try:
        with os.fdopen(descriptor, "w", encoding="utf-8", newline="") as file:
            yield file
            file.flush()
            os.fsync(descriptor)
        Path(name).replace(path)
    finally:
        Path(name).unlink(missing_ok=True)
