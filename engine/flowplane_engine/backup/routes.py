"""The management interface's requests about backups. `POST` begins something, and `GET` tells how far it is."""

from __future__ import annotations

import asyncio
import errno
import logging
from functools import partial
from typing import TYPE_CHECKING, Final

from flowplane_engine.backup.contents import Reason, TransferFailed
from flowplane_engine.backup.location import BackupName
from flowplane_engine.backup.restoring import fetch, is_at_hand
from flowplane_engine.backup.taking import take_backup
from flowplane_engine.node.failures import describe_failure
from flowplane_engine.node.management import NOT_READY, Answer, BadRequest, json_answer
from flowplane_engine.node.versions import Origin

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.management import Query, Routes
    from flowplane_engine.node.node import Node
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.node.versions import DataVersions

logger = logging.getLogger(__name__)

GIVE_UP_SECONDS: Final = 900.0
_MAX_DIGITS: Final = 18


class _Latest:
    """The last backup, or the last fetch, that was asked for. A request for another one cancels it."""

    def __init__(self, kind: str) -> None:
        self._kind = kind
        self._subject: object = None
        self._task: asyncio.Task[Reason | None] | None = None

    def begin(self, subject: object, work: Callable[[], Awaitable[None]]) -> None:
        """Begin, unless the same is under way."""
        if self._task is None or self._task.done() or subject != self._subject:
            self.cancel()
            self._subject, self._task = subject, asyncio.create_task(self._run(work))

    def cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()
        self._task = None

    def describe(self, subject: object) -> Answer:
        if self._task is None or subject != self._subject:
            return _progress("absent")
        if not self._task.done():
            return _progress("running")
        reason = self._task.result()
        return _progress("failed", reason) if reason else _progress("done")

    async def _run(self, work: Callable[[], Awaitable[None]]) -> Reason | None:
        try:
            async with asyncio.timeout(GIVE_UP_SECONDS):
                await work()
        except TransferFailed as error:
            reason = error.reason
        except TimeoutError:
            reason = Reason.TIMED_OUT
        except Exception as error:  # noqa: BLE001 - whoever asked must hear of it, and the node must go on
            logger.error("%s_broke_off reason=%s", self._kind, describe_failure(error))
            is_full = isinstance(error, OSError) and error.errno == errno.ENOSPC
            reason = Reason.DISK_FULL if is_full else Reason.NODE_FAILED
        else:
            logger.info("%s_done", self._kind)
            return None
        logger.error("%s_failed reason=%s", self._kind, reason)
        return reason


class BackupRoutes:
    """Answers for one node. It remembers nothing over a restart: every request may be made again."""

    def __init__(self, node: Node, versions: DataVersions, settings: Settings) -> None:
        """Back up this node, and fetch beside its data."""
        self._node = node
        self._versions = versions
        self._settings = settings
        self._backup = _Latest("backup")
        self._fetch = _Latest("fetch")

    @property
    def routes(self) -> Routes:
        """What can be asked, by method and path."""
        return {
            ("POST", "/backup"): self._begin_backup,
            ("GET", "/backup"): self._tell_backup,
            ("POST", "/restore"): self._begin_fetch,
            ("GET", "/restore"): self._tell_fetch,
            ("POST", "/previous/delete"): self._delete_previous,
        }

    def cancel(self) -> None:
        """Give up what is under way."""
        self._backup.cancel()
        self._fetch.cancel()

    async def _begin_backup(self, query: Query) -> Answer:
        number = _read_number(query, "number")
        if self._node.state != "serving":
            return NOT_READY
        self._backup.begin(number, partial(take_backup, self._node, self._versions, self._settings.store, number))
        return self._backup.describe(number)

    async def _tell_backup(self, query: Query) -> Answer:
        return self._backup.describe(_read_number(query, "number"))

    async def _begin_fetch(self, query: Query) -> Answer:
        wanted = _read_origin(query)
        self._fetch.begin(wanted, partial(fetch, self._versions, self._settings, wanted))
        return await self._tell_fetch(query)

    async def _tell_fetch(self, query: Query) -> Answer:
        wanted = _read_origin(query)
        return _progress("done") if is_at_hand(self._versions, wanted) else self._fetch.describe(wanted)

    async def _delete_previous(self, _: Query) -> Answer:
        # Until it serves, nobody knows whether the present data is any good.
        if self._node.state != "serving":
            return NOT_READY
        self._fetch.cancel()
        self._versions.delete_previous()
        return _progress("done")


def _progress(state: str, reason: str = "") -> Answer:
    return json_answer({"state": state, "reason": reason})


def _read_number(query: Query, name: str) -> int:
    text = query.get(name, "")
    if not text.isascii() or not text.isdigit() or len(text) > _MAX_DIGITS:
        raise BadRequest(name)
    return int(text)


def _read_origin(query: Query) -> Origin:
    epoch, backup = _read_number(query, "epoch"), query.get("from", "")
    if not epoch and backup:
        raise BadRequest("epoch")
    try:
        return Origin(epoch, str(BackupName.parse(backup)) if epoch else "")
    except ValueError:
        raise BadRequest("from") from None
