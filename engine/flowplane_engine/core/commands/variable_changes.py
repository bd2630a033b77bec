"""Notes a computed change of variables, so that its repeat does not compute from its own result."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import ChangeNoted
from flowplane_engine.core.state.formats import OUTAGES_FORMAT, require_format

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens

# Only the batch operations that still work on an instance can repeat their changes.
_NOTED_CHANGES: Final = 32


def note_change(tokens: Tokens, key: int, change_id: str, *, is_complete: bool) -> None:
    """Note a change at its process instance, unless that has ended. All nodes must read the data format."""
    if (instance := tokens.state.find_instance(key)) is not None:
        require_format(tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
        changes = [*(instance.noted_changes or {}).items(), (change_id, is_complete)]
        tokens.emit(ChangeNoted(key, dict(changes[-_NOTED_CHANGES:])))
