"""Lists of settings with secrets. Nothing could rebuild them, so each has a file outside the view's folder."""

from __future__ import annotations

import logging
import os
from typing import TYPE_CHECKING, TypeVar

import msgspec

from flowplane_engine.files import rename_durably, sync

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

logger = logging.getLogger(__name__)

_Entry = TypeVar("_Entry", bound=msgspec.Struct)


def read_entries(file: Path, kind: type[_Entry], *, logged_as: str = "") -> list[_Entry]:
    """Return a file's entries. A missing or damaged file has none. The log names it, unless `logged_as` is given."""
    try:
        return [msgspec.convert(entry, kind) for entry in msgspec.json.decode(file.read_bytes(), type=list)]
    except FileNotFoundError:
        return []
    except (msgspec.MsgspecError, UnicodeError):
        logger.error("%s_lost reason=file_damaged", logged_as or file.stem)
        return []


def write_entries(file: Path, entries: Sequence[msgspec.Struct]) -> None:
    """Replace the file, which only this user may read. Without entries there is none. Raises `OSError`."""
    if not entries:
        file.unlink(missing_ok=True)
        sync(file.parent)
        return
    unfinished = file.with_suffix(".new")
    with open(unfinished, "wb", opener=lambda path, flags: os.open(path, flags, 0o600)) as output:
        output.write(msgspec.json.encode(entries))
    sync(unfinished)
    rename_durably(unfinished, file)
