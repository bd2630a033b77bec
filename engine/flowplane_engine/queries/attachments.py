"""The list of attachments, which clients know as documents."""

from datetime import datetime
from typing import Annotated, Final, TypedDict

from flowplane_engine.contract.requests import Scope
from flowplane_engine.contract.routes import FIRST_ATTACHMENTS, Router
from flowplane_engine.contract.types import Key, Page, PageQuery, about
from flowplane_engine.projection.attachments import select_ids
from flowplane_engine.queries.listing import Listing
from flowplane_engine.queries.request import ViewRequest

_ITEM: Final = """
SELECT id, file_name, content_type, size, content_hash, created_at, expires_at, process_id, instance AS instance_key,
    properties AS custom_properties
FROM attachments WHERE key = ?"""

route = Router[ViewRequest](FIRST_ATTACHMENTS)


class UploadedDocumentQuery(PageQuery, kw_only=True):
    """Which documents are wanted."""

    name: Annotated[str, about("An id, or a part of a file name.")] = ""
    instance: Annotated[Key, about("Their metadata names it, or its variables have referred to them.")] | None = None
    created_before: datetime | None = None


class UploadedDocument(TypedDict):
    """A file that takes some of the quota, perhaps while its upload lasts. The engine's REST API has its content."""

    id: str
    file_name: str
    content_type: str
    size: int
    content_hash: str
    created_at: datetime
    expires_at: datetime | None
    process_id: str | None
    instance_key: str | None
    custom_properties: Annotated[str, about("As JSON.")]


@route("GET", "documents", needs=Scope.READ_VARIABLES)
def list_documents(request: ViewRequest, query: UploadedDocumentQuery) -> Page[UploadedDocument]:
    """List documents, the largest first."""
    listing = Listing("attachments", ("size", "key"), is_descending=True, conditions=["NOT is_erased"])
    listing.filter("created_at < ?", query.created_before)
    if query.name:
        listing.require("(id = ? OR contains_text(file_name, ?))", query.name, query.name)
    if query.instance is not None:
        listing.require(f"id IN ({select_ids('?')})", query.instance, query.instance)
    return listing.read(request.database, query, _ITEM)
