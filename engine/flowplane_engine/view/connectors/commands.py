"""The connectors' requests to their own engine."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote, urlencode

from flowplane_engine.languages.feel import decode_json, encode_json
from flowplane_engine.protocol.messages import Command
from flowplane_engine.view.connectors.content import FilePart, encode_multipart
from flowplane_engine.view.connectors.errors import RestCallFailed

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.messages import Response
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.vault import Vault


class EngineReply(NamedTuple):
    """A status with the result or the problem."""

    status: int
    body: bytes

    @property
    def is_success(self) -> bool:
        """Whether the engine has done it."""
        return self.status < HTTPStatus.MULTIPLE_CHOICES

    @property
    def content(self) -> Any:
        """The body's JSON."""
        return decode_json(self.body)


class EngineCommands:
    """Sends them through the view's node."""

    def __init__(self, send: Callable[[Command], Awaitable[Response]]) -> None:
        self._send = send

    async def run(self, path: str, body: Json, method: str = "POST") -> EngineReply:
        """Run a command. Raises `EvaluationError` if its body is nested too deeply."""
        return await self._request(Command(method, f"/v2/{path}", encode_json(body)))

    async def read_document(self, reference: Json) -> FilePart:
        """Return a document. Raises `RestCallFailed`."""
        query = urlencode({name: reference[name] for name in ("storeId", "contentHash") if reference.get(name)})
        path = f"/v2/documents/{quote(str(reference.get('documentId')), safe='')}?{query}"
        if not (reply := await self._request(Command("GET", path, b""))).is_success:
            raise RestCallFailed(
                f"A document cannot be read: {reply.content['detail']}", HTTPStatus.INTERNAL_SERVER_ERROR
            )
        metadata = reference["metadata"] if isinstance(reference.get("metadata"), dict) else {}
        return FilePart(str(metadata.get("fileName") or "file"), reply.body, str(metadata.get("contentType") or ""))

    async def store_document(self, file: FilePart, vault: Vault, **metadata: object) -> Any:
        """Store a file without secrets, and return the reference to its document. Raises `RestCallFailed`."""
        name = vault.mask(file.name, "document")
        masked = FilePart(name, vault.mask_file(file.content), vault.mask(file.content_type, "document"))
        if masked.content != file.content:
            metadata["customProperties"] = {"isMasked": True}
        body, content_type = encode_multipart([("file", masked), ("metadata", metadata)])
        if not (reply := await self._request(Command("POST", "/v2/documents", body, content_type))).is_success:
            raise RestCallFailed(
                f"A document cannot be stored: {reply.content['detail']}", HTTPStatus.INTERNAL_SERVER_ERROR
            )
        return reply.content

    async def _request(self, command: Command) -> EngineReply:
        response = await self._send(command)
        return EngineReply(response.status, response.body)
