"""The settings that change how a cluster runs its models. Each is a field of `Controls`, so every partition has it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from msgspec.structs import replace

from flowplane_engine.core.commands.controls import change_controls
from flowplane_engine.core.state.formats import SETTINGS_FORMAT, check_format

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import Controls

# What people see of each setting until they change it.
_DEFAULTS: Final[dict[str, Any]] = {"unique_business_ids": False}


def read_settings(controls: Controls) -> dict[str, Any]:
    """Return all settings by their names."""
    return {name: getattr(controls, name) or default for name, default in _DEFAULTS.items()}


def change_settings(tokens: Tokens, settings: Mapping[str, Any], max_format: int) -> None:
    """Change some settings. Raises `CommandRejected`."""
    controls = tokens.state.controls
    present = read_settings(controls)
    changed = {name: value for name, value in settings.items() if value != present[name]}
    if changed:
        check_format(tokens.state, SETTINGS_FORMAT, max_format, "Engine settings")
        change_controls(tokens, replace(controls, **changed), max_format)
