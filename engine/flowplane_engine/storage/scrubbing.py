"""Overwrites the copies of rows that SQLite leaves behind when it moves them, even with `secure_delete`.

About one deleted row in ten thousand stays readable that way. `VACUUM` would need twice the file's space, and hold up a
node for ten times as long. The layout is that of "B-tree Pages" in SQLite's file format.
"""

from __future__ import annotations

import os
import struct
from functools import partial
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from pathlib import Path

BLOCK_BYTES: Final = 4096
# A block's type, its number of rows and where they begin. A pointer of two bytes for each row follows.
_HEADER: Final = struct.Struct(">BxxHHx")
_TABLE_LEAF: Final = 13
# Other blocks begin with the number of a block, which could look like that type from here on.
_MAX_BYTES: Final = (_TABLE_LEAF << 24) * BLOCK_BYTES


def scrub(path: Path) -> None:
    """Zero the unused middle of each block with rows. The journal must be empty, and nobody may write meanwhile."""
    with path.open("r+b", buffering=256 * BLOCK_BYTES) as file:
        assert path.stat().st_size < _MAX_BYTES
        for number, block in enumerate(iter(partial(file.read, BLOCK_BYTES), b"")):
            if block[0] == _TABLE_LEAF:
                _, rows, end = _HEADER.unpack_from(block)
                unused = block[(start := _HEADER.size + 2 * rows) : end]
                if unused != (zeros := bytes(len(unused))):
                    os.pwrite(file.fileno(), zeros, number * BLOCK_BYTES + start)
        os.fsync(file.fileno())
