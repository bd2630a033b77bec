"""Pauses processes and adjusts limits. The first partition decides, and tells the others."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.core.records.events import ControlsChanged, LedgerReset, LogPurged
from flowplane_engine.core.state.formats import (
    CONTROLS_FORMAT,
    INBOX_FORMAT,
    OUTAGES_FORMAT,
    SETTINGS_FORMAT,
    require_format,
)
from flowplane_engine.core.waits.pauses import record_pauses
from flowplane_engine.core.waits.suspension_marks import drop_signals_with_variables

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import Controls


def change_controls(tokens: Tokens, controls: Controls, max_format: int) -> None:
    """Replace the cluster's controls. Raises `CommandRejected`."""
    state = tokens.state
    if controls != state.controls:
        require_format(tokens, CONTROLS_FORMAT, max_format)
        has_times = state.outboxes and tokens.can_use_format(OUTAGES_FORMAT)
        pauses = record_pauses(state.controls, controls.paused, state.now) if has_times else ()
        controls = replace(controls, pauses=pauses)
        adopt_controls(tokens, controls)
        tokens.send(ALL_OTHERS, controls)


def purge_log(tokens: Tokens, padding: bytes, max_format: int) -> None:
    """See `LogPurged`. Raises `CommandRejected`."""
    require_format(tokens, CONTROLS_FORMAT, max_format)
    # Their variables may be what was erased.
    drop_signals_with_variables(tokens)
    tokens.emit(LogPurged(padding))


def adopt_controls(tokens: Tokens, controls: Controls) -> None:
    """Replace this partition's controls."""
    if controls.unique_business_ids is None and tokens.state.controls.unique_business_ids is not None:
        # A salvage has discarded the switch, but messages may still wait for the ids that it has locked here.
        controls = replace(controls, unique_business_ids=False)
    if controls != tokens.state.controls:
        # The format tells a salvaged first partition that this one may have controls to take back.
        require_format(tokens, CONTROLS_FORMAT, CONTROLS_FORMAT)
        before, after = (it.current_import and it.current_import.id for it in (tokens.state.controls, controls))
        if before != after:
            require_format(tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
            tokens.emit(LedgerReset())
        if controls.time_zone or controls.job_type_lists:
            require_format(tokens, INBOX_FORMAT, INBOX_FORMAT)
        if controls.unique_business_ids is not None:
            require_format(tokens, SETTINGS_FORMAT, SETTINGS_FORMAT)
        tokens.emit(ControlsChanged(controls, tokens.state.now))
        tokens.budgets.read_limits()
