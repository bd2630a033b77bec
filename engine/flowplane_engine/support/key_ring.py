"""A node's sealing keys, of which those in a file may change while it runs."""

from __future__ import annotations

import logging
import os
from typing import TYPE_CHECKING

from flowplane_engine.support.encryption import Cipher

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

logger = logging.getLogger(__name__)


def split_keys(text: str) -> list[str]:
    """Return the keys in a text that separates them by commas or white space."""
    return text.replace(",", " ").split()


class KeyRing:
    """The file's keys come first, then the fixed ones, then the fallbacks.

    Attributes:
        cipher: has the keys that were read last.
        fallback_ids: the keys that nobody has configured as sealing keys, and that no rotation of those affects.
        is_file_unusable: the file is unreadable or empty. The keys that were read last then stay in use.
    """

    def __init__(self, file: Path | None, fixed: Sequence[str], fallbacks: Sequence[str]) -> None:
        self.file = file
        self._others = [*fixed, *fallbacks]
        self._from_file = self._read_file()
        self.is_file_unusable = file is not None and not self._from_file
        self.cipher = Cipher([*self._from_file, *self._others])
        self.fallback_ids = Cipher(fallbacks).key_ids

    def reload(self) -> bool:
        """Read the file again, and return whether its keys have changed."""
        if self.file is None:
            return False
        keys = self._read_file()
        if not keys and not self.is_file_unusable:
            logger.error("sealing_keys_unreadable")
        self.is_file_unusable = not keys
        if not keys or keys == self._from_file:
            return False
        self._from_file = keys
        self.cipher.replace_keys([*keys, *self._others])
        logger.info("sealing_keys_changed count=%d", len(keys))
        return True

    def _read_file(self) -> list[str]:
        if self.file is None:
            return []
        try:
            return split_keys(os.fsdecode(self.file.read_bytes()))
        except OSError:
            return []
