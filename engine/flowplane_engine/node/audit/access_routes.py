"""The management routes that bring revocations to a node, and collect its journal of changes.

Design: docs/design/access.md#revocations
"""

from __future__ import annotations

import logging
import re
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.node.management_server import declare_route, json_response, read_number, refuse_parameter

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator

    from flowplane_engine.node.audit.change_journal import ChangeJournal
    from flowplane_engine.node.gateway.access.authentication import TokenVerifier
    from flowplane_engine.node.gateway.access.basic import BasicAccess
    from flowplane_engine.node.gateway.access.revocations import Revocations
    from flowplane_engine.node.management_server import Query, Routes
    from flowplane_engine.node.server import RpcServer
    from flowplane_engine.node.server.http import HttpResponse

logger = logging.getLogger(__name__)

_ITEM: Final = re.compile("([A-Za-z0-9_-]{1,40}):([0-9]{1,18})")
_KEY_CHECK_SECONDS: Final = 1.0


class AccessRoutes:
    """Serves these routes even while the node reads its log, or is frozen for a move."""

    def __init__(
        self,
        revocations: Revocations,
        verifier: TokenVerifier | None,
        basic: BasicAccess | None,
        server: RpcServer,
        journal: ChangeJournal,
    ) -> None:
        self.on_revocation: Callable[[], None] = lambda: None
        self.checks_tokens = verifier is not None
        self._revocations = revocations
        self._verifier = verifier
        self._basic = basic
        self._server = server
        self._journal = journal

    @property
    def routes(self) -> Routes:
        """The routes of the management interface that this class serves."""
        return [
            declare_route("POST", "/revocations", self._revoke, since="1.7.0"),
            declare_route("GET", "/changes", self._list_changes, since="1.7.0"),
            declare_route("POST", "/changes/delete", self._delete_changes, since="1.7.0"),
        ]

    def describe(self) -> dict[str, int]:
        """Return their part of the node's status."""
        return {
            "revoked_through": self._revocations.through,
            "revoked_below_version": self._revocations.below_version,
            "unaudited_changes": self._journal.count_ended(),
        }

    def take_left(self, content: bytes) -> None:
        """Add the revocations that the control plane has left in the region. It sends them again in any case."""
        if not content:
            return
        try:
            with self.revoking():
                self._revocations.merge(content)
        except msgspec.MsgspecError, UnicodeError:
            logger.error("revocations_unreadable")

    async def _revoke(self, query: Query) -> HttpResponse:
        after = read_number(query, "after")
        through = read_number(query, "through")
        items = [_ITEM.fullmatch(text) for text in query.get("items", "").split(",") if text]
        if not all(items):
            raise refuse_parameter("items")
        with self.revoking():
            self._revocations.add({item[1]: int(item[2]) for item in items if item}, after=after, through=through)
        return json_response(self.describe())

    @contextmanager
    def revoking(self) -> Iterator[None]:
        """Enforce the revocations that are added meanwhile, even if the disk does not take them."""
        version = self._revocations.below_version
        try:
            yield
        except OSError as error:
            logger.error("revocations_not_stored reason=%s", error.strerror)
        self.on_revocation()
        if self._verifier is not None:
            self._verifier.forget_tokens()
        if self._basic is not None:
            is_new_version = self._revocations.below_version > version
            self._server.recheck_calls(partial(self._basic.explain_revocation, is_new_version=is_new_version))

    async def watch_keys(self, pause: Callable[[float], Awaitable[None]]) -> None:
        """End the calls of withdrawn keys. As after a new version, only those with a token that is valid now stay."""
        while self._verifier is not None and self._basic is not None:
            await pause(_KEY_CHECK_SECONDS)
            if self._verifier.notice_withdrawal():
                self._server.recheck_calls(partial(self._basic.explain_revocation, is_new_version=True))

    async def _list_changes(self, _: Query) -> HttpResponse:
        return json_response({"items": self._journal.list_ended()})

    async def _delete_changes(self, query: Query) -> HttpResponse:
        self._journal.delete(query.get("ids", "").split(","))
        return json_response(self.describe())
