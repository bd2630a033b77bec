"""The list and the content of attachments, which clients know as documents."""

from datetime import datetime
from typing import Annotated, Final, TypedDict
from urllib.parse import urlencode

import msgspec

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.protocol.messages import ClientRequest
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_ATTACHMENTS, Router, Spread
from flowplane_engine.protocol.types import Input, Key, Page, PageQuery, about
from flowplane_engine.view.history.attachments import select_ids
from flowplane_engine.view.node_client import commands
from flowplane_engine.view.node_client.cells import read_content
from flowplane_engine.view.queries.listing import Listing
from flowplane_engine.view.queries.request import ViewRequest, make_cell_router, not_found

_ITEM: Final = """
SELECT id, file_name, content_type, size, content_hash, created_at, expires_at, process_id, instance AS instance_key,
    properties AS custom_properties
FROM attachments WHERE key = ?"""
_REFERENCES_PATH: Final = "/document-references/{key}"
_FILE: Final = "SELECT file_name, content_type, content_hash FROM attachments WHERE id = ? AND NOT is_erased"
# As Base64, this fits into one of the view's answers.
_PART_BYTES: Final = 4 * MEGABYTE

# The first partition keeps all attachments.
route = Router[ViewRequest](FIRST_ATTACHMENTS, spread=Spread.FIRST_CELL)
cell_route = make_cell_router()


class UploadedDocumentQuery(PageQuery, kw_only=True):
    """Which documents are wanted."""

    name: Annotated[str, about("An id, or a part of a file name.")] = ""
    instance: Annotated[Key, about("Their metadata names it, or its variables have referred to them.")] | None = None
    created_before: datetime | None = None


class UploadedDocument(TypedDict):
    """A file that takes some of the quota, perhaps while its upload lasts."""

    id: Annotated[str, about("The `documentId` by which variables refer to it.")]
    file_name: Annotated[str, about("The name under which the file was uploaded.")]
    content_type: Annotated[str, about("The file's media type, such as `application/pdf`.")]
    size: Annotated[int, about("The length of its content, in bytes.")]
    content_hash: Annotated[str, about("The digest that references to the document have as `contentHash`.")]
    created_at: Annotated[datetime, about("When the file was uploaded.")]
    expires_at: Annotated[
        datetime | None, about("When the cluster deletes it. Null if the upload has set no such time.")
    ]
    process_id: Annotated[str | None, about("The process that the upload has named. Otherwise null.")]
    instance_key: Annotated[str | None, about("The instance that the upload has named. Otherwise null.")]
    custom_properties: Annotated[str, about("As JSON.")]


class DocumentPartQuery(Input, kw_only=True):
    """Which part of which document is wanted."""

    id: Annotated[str, msgspec.Meta(max_length=256)]
    part: Annotated[int, msgspec.Meta(ge=0, le=1000), about("Each has 4 MB, and the first is 0.")] = 0
    content_hash: Annotated[str, about("That of the first part, so that a replaced document is refused.")] = ""


class DocumentPart(TypedDict):
    """Some of a document's content."""

    file_name: Annotated[str, about("The name under which the file was uploaded.")]
    content_type: Annotated[str, about("The file's media type, such as `application/pdf`.")]
    content_hash: Annotated[str, about("The digest that references to the document have as `contentHash`.")]
    content_base64: Annotated[bytes, about("The bytes of the requested `part`, in Base64.")]
    part_count: Annotated[int, about("How many parts the whole document has.")]


@route("GET", "documents", needs=Scope.READ_VARIABLES)
async def list_documents(request: ViewRequest, query: UploadedDocumentQuery) -> Page[UploadedDocument]:
    """List documents, the largest first."""
    listing = Listing("attachments", ("size", "key"), is_descending=True, conditions=["NOT is_erased"])
    listing.filter("created_at < ?", query.created_before)
    if query.name:
        listing.require("(id = ? OR contains_text(file_name, ?))", query.name, query.name)
    if query.instance is not None:
        cells = request.view.cells
        elsewhere = b"[]"
        if (cell := cells.find_cell(query.instance)) != cells.own:
            elsewhere = await cells.call(cell, f"GET {_REFERENCES_PATH}", name=str(query.instance))
        ids = f"{select_ids('?')} UNION SELECT value FROM json_each(?)"
        listing.require(f"id IN ({ids})", query.instance, query.instance, elsewhere.decode())
    return listing.read(request.database, query, _ITEM)


@cell_route("GET", _REFERENCES_PATH)
def share_references(request: ViewRequest) -> list[str]:
    """Tell the first cell to which documents an instance has referred."""
    return [document_id for (document_id,) in request.database.execute(select_ids("?1"), (request.key,))]


@route("GET", "documents/content", scopes=(Scope.WRITE,), needs=Scope.READ_VARIABLES)
async def get_document_content(request: ViewRequest, query: DocumentPartQuery) -> DocumentPart:
    """Read a document."""
    await request.view.node.catch_up()
    return await read_part(request, query)


async def read_part(request: ViewRequest, query: DocumentPartQuery) -> DocumentPart:
    """Return a part of any document. Raises `Refused`."""
    cells = request.view.cells
    if not cells.is_first:
        call = ClientRequest("GET", f"documents/content?{urlencode(msgspec.structs.asdict(query))}", b"", None)
        return msgspec.json.decode(read_content(await cells.ask(cells.all[0], call)), type=DocumentPart)
    if (row := request.database.execute(_FILE, (query.id,)).fetchone()) is None:
        raise not_found("This file has expired or was deleted.")
    name, content_type, content_hash = row
    command = commands.read_document(query.id, {"contentHash": query.content_hash or content_hash})
    content = await request.view.node.fetch(command)
    starts = range(0, len(content) or 1, _PART_BYTES)
    if query.part >= len(starts):
        raise not_found(f"The last part of this file is {len(starts) - 1}.")
    return {
        "file_name": name,
        "content_type": content_type,
        "content_hash": content_hash,
        "content_base64": content[starts[query.part] : starts[query.part] + _PART_BYTES],
        "part_count": len(starts),
    }
