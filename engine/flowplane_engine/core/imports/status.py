"""Fences the commands of an import by its id and its phase."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.rejections import CommandRejected, RejectionCode

if TYPE_CHECKING:
    from flowplane_engine.core.records.import_rows import ImportPhase, ImportStatus
    from flowplane_engine.core.state.state import State


def require_phase(state: State, import_id: str, *phases: ImportPhase) -> ImportStatus:
    """Return the import's status if it is in one of these phases. Raises `CommandRejected`."""
    status = state.controls.current_import
    if status is None or status.id != import_id:
        raise CommandRejected(RejectionCode.INVALID_STATE, "This import has ended, or has never begun.")
    if status.phase not in phases:
        reason = f"The import is {status.phase}, and this works only while it is {' or '.join(phases)}."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    return status
