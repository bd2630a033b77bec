"""Holds downloads back until the view has erased again what a restore has brought back."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.node.gateway.calls.attachments import find_attachment, follow_attachment_link
from flowplane_engine.node.rest.request import read_view_response
from flowplane_engine.protocol.messages import ClientRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.rest.request import AskView


def hold_downloads(commands: Commands, view: AskView, may_have_erased_data: Callable[[], bool]) -> Commands:
    """Return commands that wait until the view lists documents, which it does only after applying the erasures."""
    is_open = False

    def find(run: Callable[[Any], Any], request: Any) -> Any:
        nonlocal is_open
        if not is_open and may_have_erased_data():
            return find_after_view(run, request)
        is_open = True
        return run(request)

    async def find_after_view(run: Callable[[Any], Any], request: Any) -> Any:
        nonlocal is_open
        await read_view_response(await view(ClientRequest("GET", "documents?limit=1", b"", None)))
        is_open = True
        return await run(request)

    return commands.wrap({find_attachment: find, follow_attachment_link: find})
