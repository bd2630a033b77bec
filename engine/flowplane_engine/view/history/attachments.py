"""Keeps the list of attachments, without their content, and notes which instances have referred to them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.attachment_rows import REFERENCE_MARK
from flowplane_engine.support.references import find_references

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable

ENCODED_MARK: Final = REFERENCE_MARK.encode()
ADD_REFERENCES: Final = "INSERT OR IGNORE INTO attachment_references SELECT ?, value FROM json_each(?)"


def find_appliers(database: sqlite3.Connection) -> dict[type[e.Event], Callable[[Any], None]]:
    """Return the functions that apply events."""

    def add(event: e.AttachmentBegun) -> None:
        it = event.attachment
        row = it.key, it.id, it.size, it.created_at, it.expires_at or None, it.instance_key or None
        texts = it.process_id or None, it.file_name, it.content_type, it.content_hash, it.properties
        database.execute("INSERT OR IGNORE INTO attachments VALUES (?, ?, ?, ?, ?, ?, 0, ?, ?, ?, ?, ?)", row + texts)

    def delete(event: e.AttachmentDeleted) -> None:
        database.execute("DELETE FROM attachments WHERE key = ?", (event.key,))

    return {e.AttachmentBegun: add, e.AttachmentDeleted: delete}


def list_references(variables: bytes) -> str:
    """Return the ids of the references at any depth, as JSON."""
    return json.dumps(list(find_references(variables)))


def select_ids(instances: str) -> str:
    """Return a query for the ids that belong to some instances, by metadata or by a reference."""
    tables = "attachments", "attachment_references"
    return " UNION ".join(f"SELECT id FROM {it} WHERE instance IN ({instances})" for it in tables)
