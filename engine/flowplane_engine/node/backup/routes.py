"""Backup routes of the management interface. `POST` starts a task, and `GET` reports its progress."""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import TYPE_CHECKING

from flowplane_engine.node.backup.outcome import run_transfer
from flowplane_engine.node.backup.restoring import fetch, is_available_locally
from flowplane_engine.node.management_server import (
    NOT_READY,
    declare_route,
    json_response,
    read_number,
    refuse_parameter,
)
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.storage.backup_location import Source
from flowplane_engine.storage.versions import Origin

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.backup.contents import Reason
    from flowplane_engine.node.backup.writer import BackupWriter
    from flowplane_engine.node.management_server import Query, Routes
    from flowplane_engine.node.partitions.node import Node
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.versions import DataVersions

logger = logging.getLogger(__name__)


class _LatestTask:
    """The most recently requested backup or download. A request for a different one cancels it."""

    def __init__(self, kind: str) -> None:
        self._kind = kind
        self._subject: object = None
        self._task: asyncio.Task[Reason | None] | None = None

    def begin(self, subject: object, work: Callable[[], Awaitable[None]]) -> None:
        """Start the task, unless the same one is in progress."""
        if self._task is None or self._task.done() or subject != self._subject:
            self.cancel()
            self._task = asyncio.create_task(self._run(work))
            self._subject = subject

    def cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()
        self._task = None

    def describe(self, subject: object) -> HttpResponse:
        if self._task is None or subject != self._subject:
            return _progress("absent")
        if not self._task.done():
            return _progress("running")
        reason = self._task.result()
        if reason:
            return _progress("failed", reason)
        return _progress("done")

    async def _run(self, work: Callable[[], Awaitable[None]]) -> Reason | None:
        if (reason := await run_transfer(self._kind, work())) is None:
            logger.info("%s_done", self._kind)
        return reason


class BackupRoutes:
    """The backup routes of a node. Progress is not persisted across restarts, so every request is safe to repeat."""

    def __init__(self, node: Node, writer: BackupWriter, versions: DataVersions, settings: Settings) -> None:
        self._node = node
        self._writer = writer
        self._versions = versions
        self._settings = settings
        self._backup = _LatestTask("backup")
        self._fetch = _LatestTask("fetch")

    @property
    def routes(self) -> Routes:
        """The routes of the management interface that this class serves."""
        return [
            declare_route("POST", "/backup", self._start_backup, since="1.0.0"),
            declare_route("GET", "/backup", self._get_backup, since="1.0.0"),
            declare_route("POST", "/restore", self._start_fetch, since="1.0.0"),
            declare_route("GET", "/restore", self._get_fetch, since="1.0.0"),
            declare_route("POST", "/previous/delete", self._delete_previous, since="1.0.0"),
        ]

    def cancel(self) -> None:
        """Cancel the tasks in progress."""
        self._backup.cancel()
        self._fetch.cancel()

    async def _start_backup(self, query: Query) -> HttpResponse:
        number = read_number(query, "number")
        if self._node.state != "serving":
            return NOT_READY
        self._backup.begin(number, partial(self._writer.take_backup, number))
        return self._backup.describe(number)

    async def _get_backup(self, query: Query) -> HttpResponse:
        return self._backup.describe(read_number(query, "number"))

    async def _start_fetch(self, query: Query) -> HttpResponse:
        requested = _read_origin(query)
        self._fetch.begin(requested, partial(fetch, self._versions, self._settings, requested))
        return await self._get_fetch(query)

    async def _get_fetch(self, query: Query) -> HttpResponse:
        requested = _read_origin(query)
        if is_available_locally(self._versions, self._settings, requested):
            return _progress("done")
        return self._fetch.describe(requested)

    async def _delete_previous(self, _: Query) -> HttpResponse:
        # The current data is not known to be usable until the node serves. Cells can only roll back together.
        if self._node.state != "serving" or self._node.cells.list_unreachable():
            return NOT_READY
        self._fetch.cancel()
        self._versions.delete_previous()
        return _progress("done")


def _progress(state: str, reason: str = "") -> HttpResponse:
    return json_response({"state": state, "reason": reason})


def _read_origin(query: Query) -> Origin:
    timeline = read_number(query, "epoch")
    backup = query.get("from", "")
    if not timeline and backup:
        raise refuse_parameter("epoch")
    try:
        return Origin(timeline, str(Source.parse(backup)) if timeline else "")
    except ValueError:
        raise refuse_parameter("from") from None
