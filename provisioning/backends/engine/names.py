"""Read a cluster's id from the name of a folder, label or key."""

from __future__ import annotations

from uuid import UUID


def parse_id(name: str) -> UUID | None:
    """Return the name as a UUID, or None if it is not one."""
    try:
        return UUID(name)
    except ValueError:
        return None
