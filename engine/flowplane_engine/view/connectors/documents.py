"""Reads the documents that a connector sends, and stores those that it receives."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.feel import decode_json
from flowplane_engine.view.connectors.content import FilePart, encode_multipart
from flowplane_engine.view.connectors.errors import RestCallFailed
from flowplane_engine.view.node_client import commands

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.view.connectors.vault import Vault
    from flowplane_engine.view.node_client.client import NodeClient


async def read_document(node: NodeClient, reference: Json) -> FilePart:
    """Return a document. Raises `RestCallFailed`."""
    query = {name: reference[name] for name in ("storeId", "contentHash") if reference.get(name)}
    reply = await node.send(commands.read_document(str(reference.get("documentId")), query))
    if not reply.is_success:
        raise RestCallFailed(f"A document cannot be read: {reply.detail}", HTTPStatus.INTERNAL_SERVER_ERROR)
    metadata = reference.get("metadata")
    if not isinstance(metadata, dict):
        metadata = {}
    return FilePart(str(metadata.get("fileName") or "file"), reply.body, str(metadata.get("contentType") or ""))


async def store_document(node: NodeClient, file: FilePart, vault: Vault, **metadata: object) -> Any:
    """Store a file without secrets, and return the reference to its document. Raises `RestCallFailed`."""
    name = vault.mask(file.name, "document")
    masked = FilePart(name, vault.mask_file(file.content), vault.mask(file.content_type, "document"))
    if masked.content != file.content:
        metadata["customProperties"] = {"isMasked": True}
    body, content_type = encode_multipart([("file", masked), ("metadata", metadata)])
    reply = await node.send(commands.store_document(body, content_type))
    if not reply.is_success:
        raise RestCallFailed(f"A document cannot be stored: {reply.detail}", HTTPStatus.INTERNAL_SERVER_ERROR)
    return decode_json(reply.body)
