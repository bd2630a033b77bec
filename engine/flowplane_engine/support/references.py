"""Finds the references to documents in variables."""

import json
from contextlib import suppress
from typing import Any

from flowplane_engine.core.records.attachment_rows import REFERENCE_MARK


def find_references(variables: bytes) -> dict[str, str]:
    """Return the file names of the references at any depth, by their ids."""
    names = {}

    def note(members: dict[str, Any]) -> dict[str, Any] | None:
        if REFERENCE_MARK in members and isinstance(found := members.get("documentId"), str) and found.isprintable():
            name = metadata.get("fileName") if isinstance(metadata := members.get("metadata"), dict) else None
            names[found] = name if name and isinstance(name, str) else found
        return members if "fileName" in members else None

    with suppress(ValueError, RecursionError):
        json.loads(variables, object_hook=note, parse_int=float)
    return names
