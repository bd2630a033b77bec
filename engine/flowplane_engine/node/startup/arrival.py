"""Answers the management interface while the target of a move waits for its data.

Design: docs/design/backups.md#freezing-the-source
"""

from __future__ import annotations

import asyncio
import logging
import threading
from contextlib import closing, contextmanager
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING

from flowplane_engine import __version__
from flowplane_engine.node.management_server import NOT_READY, ManagementServer, declare_route, json_response
from flowplane_engine.storage.log.program import describe_program
from flowplane_engine.support.tasks import cancel_all

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from flowplane_engine.node.management_server import Query
    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.node.settings import Settings

logger = logging.getLogger(__name__)


@contextmanager
def arriving(settings: Settings) -> Iterator[Callable[[], None]]:
    """Serve the management interface, and yield a function that reports the end of the prefetch. Raises `CannotRun`."""
    node_id = settings.layout.cluster_node_id
    status = {
        "version": __version__,
        "state": "starting",
        "reason": "",
        "node_id": node_id,
        "nodes": [node_id],
        "partitions": [],
        "healthy_partitions": 0,
        "keeps_previous": False,
        "sealed_for": 0,
        "is_sealed": False,
        **describe_program(is_used=settings.layout.has_log_server),
    }
    responses = {
        ("GET", "/healthz"): json_response({"alive": True}),
        ("GET", "/readyz"): json_response({"ready": False}, HTTPStatus.SERVICE_UNAVAILABLE),
        ("GET", "/status"): json_response(status),
        ("GET", "/usage"): NOT_READY,
        **{("POST", path): NOT_READY for path in ("/seal", "/unseal", "/backup")},
    }

    async def respond(route: tuple[str, str], _: Query) -> HttpResponse:
        return responses[route]

    def note_prefetched() -> None:
        logger.info("awaiting_backup")
        responses["GET", "/status"] = json_response(status | {"reason": "awaiting_backup"})

    routes = [declare_route(*route, partial(respond, route), since="1.7.0") for route in responses]
    server = ManagementServer(routes)
    # The server runs in a thread, because reading a large backup blocks the restore's loop for longer than a probe
    # waits.
    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(server.start(settings.management))
        thread = threading.Thread(target=loop.run_forever)
        thread.start()
        try:
            yield note_prefetched
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()
            server.stop()
            loop.run_until_complete(cancel_all(asyncio.all_tasks(loop)))
