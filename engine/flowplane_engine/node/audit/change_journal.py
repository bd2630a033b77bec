"""Keeps the changes that Flowplane's credentials make through this node, until the audit trail has them.

An entry has no workflow state. It is on disk before its change begins, so a crash leaves it as unconfirmed.
Engines must work without Flowplane, so a full journal refuses nothing: one entry then covers a client's repeats.

Design: docs/design/access.md#auditing-clients
"""

from __future__ import annotations

import asyncio
import logging
import re
import uuid
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.node.audit.audited_requests import AuditedRoutes, is_dry_run
from flowplane_engine.node.gateway.calls.deletions import delete_resource
from flowplane_engine.node.gateway.calls.deployments import deploy_processes, deploy_resources
from flowplane_engine.node.gateway.protocol import GATEWAY_SERVICE, path_of
from flowplane_engine.node.rest.service import check_access
from flowplane_engine.node.server import Method
from flowplane_engine.node.server.http import FileResponder, describe_refusal
from flowplane_engine.node.server.trace_context import AUTHOR_ID
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Request, Scope
from flowplane_engine.protocol.routes.declaration import Declaration
from flowplane_engine.protocol.routes.dialects import Dialect
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.files import sync, write_durably

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Iterable
    from pathlib import Path

    from flowplane_engine.node.server.http import HttpResponse, HttpService, Responder
    from flowplane_engine.node.server.http_head import HttpHead

logger = logging.getLogger(__name__)

MAX_ENTRIES: Final = 5000
_MAX_WITH_COPIES: Final = 3 * MAX_ENTRIES
_PAGE: Final = 100
# Nobody would collect the changes of another issuer's clients.
_CLIENT_ID: Final = re.compile("fpc_[A-Za-z0-9]{20}")
_GENERATED_ID: Final = re.compile("(wh|ex|so|er|sk)_[0-9a-f]{16}")
_WITH_GENERATED_ID: Final = re.compile("webhook|export|_source|missed_records|erasure|sender_key")
_REFUSALS: Final = {RpcStatus.INVALID_ARGUMENT, RpcStatus.NOT_FOUND, RpcStatus.FAILED_PRECONDITION}


class Entry(msgspec.Struct):
    """One change. A copy is of another node's entry, and is collected like it."""

    id: str
    at: int
    client_id: str
    operation: str
    setting_id: str = ""
    is_confirmed: bool = False
    covers_repeats: bool = False
    is_refused: bool = False
    is_copy: bool = False


class _NotNoted(Refused):
    """The disk has not taken an entry."""


class _Created(msgspec.Struct):
    id: str = ""


class ChangeJournal:
    """Has a file for each entry, outside of all that a backup, a restore or a copy takes."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder / "unaudited"
        self._ended: dict[str, Entry] = {}
        self._running = 0
        # The clients and operations whose repeats an entry covers that Flowplane has not read yet.
        self._covered: set[tuple[str, str]] = set()
        for file in self._folder.glob("*.json"):
            try:
                self._ended[file.stem] = msgspec.json.decode(file.read_bytes(), type=Entry)
            except OSError, msgspec.MsgspecError, UnicodeError:
                logger.error("unaudited_change_unreadable")

    def watch(
        self, service: HttpService, read_scopes: Callable[[str], frozenset[str]], routes: Iterable[Declaration]
    ) -> HttpService:
        """Return a service that journals the changes of another. `read_scopes` gets the authorization header."""
        audited = AuditedRoutes(routes)

        def admit(head: HttpHead) -> Responder:
            responder = service(head)
            route = audited.find(head.method, head.target)
            if route is None:
                return responder
            caller = Request("", {}, b"", check_access(head, read_scopes))
            # Below /view/v1, a route's scopes are checked later, and include one of these two.
            # A client without them must not fill the journal while no view answers.
            if _find_client(caller) and route.dialect is Dialect.VIEW and not caller.may(Scope.ERASE):
                caller.require(Scope.WRITE)
            respond = partial(self._respond, responder, caller, route, head.target.partition("?")[0])
            if isinstance(responder, FileResponder):
                return replace(responder, respond=respond)
            return respond

        return admit

    def watch_calls(
        self, methods: dict[str, Method], read_scopes: Callable[[str], frozenset[str]]
    ) -> dict[str, Method]:
        """Return gRPC methods that journal the deletion of a model, and that name the authors of changes."""
        path = path_of(GATEWAY_SERVICE.methods_by_name[delete_resource.name])
        handler: Callable[[Any], Any] = methods[path].handler

        def identify(header: str) -> Request:
            caller = Request("", {}, b"", read_scopes(header))
            AUTHOR_ID.set(caller.actor_id or "")
            return caller

        async def deploy(handle: Callable[[Any], Any], header: str, request: Any) -> Any:
            identify(header)
            return await handle(request)

        async def delete(header: str, request: Any) -> Any:
            if not (client_id := _find_client(identify(header))):
                return await handler(request)
            async with self._noting(client_id, "delete_resource") as entry:
                try:
                    response = await handler(request)
                except Refused as error:
                    entry.is_refused = error.rpc_status in _REFUSALS and not error.is_partly_done
                    raise
                entry.is_confirmed = True
                return response

        watched = {**methods, path: replace(methods[path], handle_with_header=delete)}
        for deployment in (deploy_resources, deploy_processes):
            path = path_of(GATEWAY_SERVICE.methods_by_name[deployment.name])
            watched[path] = replace(methods[path], handle_with_header=partial(deploy, methods[path].handler))
        return watched

    def list_own(self) -> list[Entry]:
        """Return the ended changes that this node has taken."""
        return [entry for entry in self._ended.values() if not entry.is_copy]

    async def keep_copies(self, entries: Iterable[Entry]) -> bool:
        """Store another node's entries, and return whether there was room. Raises `OSError`."""
        for entry in entries:
            if entry.id in self._ended:
                continue
            if len(self._ended) >= _MAX_WITH_COPIES:
                return False
            entry.id = uuid.UUID(entry.id).hex
            entry.is_copy = True
            await asyncio.to_thread(self.write, entry)
            self._ended[entry.id] = entry
        return True

    def count_ended(self) -> int:
        """Return how many entries can be collected."""
        return len(self._ended)

    def list_ended(self) -> list[dict[str, Any]]:
        """Return the oldest of them."""
        entries = sorted(self._ended.values(), key=lambda entry: entry.at)[:_PAGE]
        self._covered -= {(entry.client_id, entry.operation) for entry in entries if entry.covers_repeats}
        return [msgspec.structs.asdict(entry) for entry in entries]

    def delete(self, ids: Iterable[str]) -> None:
        """Forget entries. One that comes back after a crash is known by its id."""
        for entry_id in ids:
            if self._ended.pop(entry_id, None):
                with suppress(OSError):
                    (self._folder / f"{entry_id}.json").unlink()

    async def _respond(
        self, responder: Responder, caller: Request, route: Declaration, path: str, body: bytes
    ) -> HttpResponse:
        AUTHOR_ID.set(caller.actor_id or "")
        operation = route.audit_name
        client_id = _find_client(caller)
        if operation is None or client_id is None or is_dry_run(route, body):
            return await responder(body)
        try:
            async with self._noting(client_id, operation) as entry:
                response = await responder(body)
                if response.status < HTTPStatus.BAD_REQUEST:
                    entry.is_confirmed = True
                    entry.setting_id = _find_setting(operation, path, response)
                elif response.status < HTTPStatus.INTERNAL_SERVER_ERROR:
                    entry.is_refused = not response.is_partly_done
                return response
        except _NotNoted as error:
            return describe_refusal(error, path)

    @asynccontextmanager
    async def _noting(self, client_id: str, operation: str) -> AsyncIterator[Entry]:
        """Yield an entry that is on disk, for the change to set its outcome. Raises `_NotNoted`."""
        is_full = len(self.list_own()) + self._running >= MAX_ENTRIES
        entry = Entry(uuid.uuid4().hex, read_wall_ms(), client_id, operation, covers_repeats=is_full)
        if is_full and (client_id, operation) in self._covered:
            yield entry
            return
        self._running += 1
        try:
            try:
                await asyncio.to_thread(self.write, entry)
            except OSError as error:
                entry.is_refused = True
                reason = f"Nothing was changed. The change cannot be noted for the audit trail: {error.strerror}."
                raise _NotNoted(reason, RpcStatus.UNAVAILABLE) from None
            yield entry
            if entry.is_confirmed:
                with suppress(OSError):
                    await asyncio.to_thread(self.write, entry)
        finally:
            self._running -= 1
            self._ended[entry.id] = entry
            if entry.is_refused:
                self.delete([entry.id])
            elif is_full:
                self._covered.add((client_id, operation))

    def write(self, entry: Entry) -> None:
        """Write an entry's file, which the next start reads. Raises `OSError`."""
        if not self._folder.exists():
            self._folder.mkdir(mode=0o700, exist_ok=True)
            sync(self._folder.parent)
        write_durably(self._folder / f"{entry.id}.json", msgspec.json.encode(entry))


def _find_setting(operation: str, path: str, response: HttpResponse) -> str:
    """Return a setting's id if the view has made it. A user's own name for something is workflow state."""
    if not _WITH_GENERATED_ID.search(operation):
        return ""
    names = path.split("/")
    with suppress(msgspec.MsgspecError):
        names.append(msgspec.json.decode(response.body, type=_Created).id)
    return next(filter(_GENERATED_ID.fullmatch, names), "")


def _find_client(caller: Request) -> str | None:
    if caller.may(Scope.CREDENTIAL) and _CLIENT_ID.fullmatch(caller.actor_id or ""):
        return caller.actor_id
    return None
