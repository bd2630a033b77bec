"""All commands by their names on the wire. Each module of `node.gateway.calls` declares its own."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any

from flowplane_engine.node.gateway.declaration import DECLARED
from flowplane_engine.node.gateway.limited_callers import make_checked
from flowplane_engine.support.packages import import_modules

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.node.gateway.declaration import Command


@cache
def load_commands() -> Mapping[str, Command[Any, Any]]:
    """Return the commands of all modules."""
    import_modules("flowplane_engine.node.gateway.calls")
    checked = filter(None, map(make_checked, DECLARED.values()))
    return DECLARED | {command.name: command for command in checked}
