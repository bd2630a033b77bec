"""Counts where secrets were masked, so that a team can see it even if a model keeps only a part of a result."""

from __future__ import annotations

import logging
import sqlite3
from typing import TYPE_CHECKING, Final

from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.support.times import DAY
from flowplane_engine.view.history.tables.rows import read_rows

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.view.connectors.schemas import SecretMasking
    from flowplane_engine.view.connectors.vault import MaskedPart

logger = logging.getLogger(__name__)

_KEPT_MS: Final = 30 * DAY
_MAX_ROWS: Final = 1000
_TABLE: Final = """
CREATE TABLE IF NOT EXISTS maskings (id INTEGER PRIMARY KEY, secret TEXT, process_id TEXT, element_id TEXT, part TEXT,
    count INT, last_at INT, UNIQUE (secret, process_id, element_id, part))"""
_COUNT: Final = """
INSERT INTO maskings VALUES (NULL, ?, ?, ?, ?, 1, ?)
ON CONFLICT (secret, process_id, element_id, part) DO UPDATE SET count = count + 1, last_at = excluded.last_at"""
_TRIM: Final = "DELETE FROM maskings WHERE id IN (SELECT id FROM maskings ORDER BY last_at DESC LIMIT -1 OFFSET ?)"
_LIST: Final = """
SELECT process_id, element_id, part, count, last_at FROM maskings WHERE secret = ? AND last_at > ?
ORDER BY last_at DESC"""


class Maskings:
    """The table is replicated. It has only names from models, so an erasure has nothing to find in it."""

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        database.execute(_TABLE)

    def record(self, process_id: str, element_id: str, parts: Iterable[MaskedPart], now: int) -> None:
        """Count one call or one inbound request."""
        try:
            for secret, part in parts:
                self._database.execute(_COUNT, (secret, process_id, element_id, part, now))
                self._database.execute(_TRIM, (_MAX_ROWS,))
        except sqlite3.Error as error:
            # The call has been made, so a full disk must not cost its result.
            logger.warning("masking_not_recorded reason=%s", describe_failure(error))

    def list_recent(self, secret: str, now: int) -> list[SecretMasking]:
        """Return where a secret was masked, the latest place first."""
        return read_rows(self._database, _LIST, (secret, now - _KEPT_MS))
