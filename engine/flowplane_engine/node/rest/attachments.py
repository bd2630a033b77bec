"""The routes of attachments, which clients know as documents."""

from __future__ import annotations

import asyncio
import hashlib
import re
import secrets
import uuid
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from io import BytesIO
from typing import TYPE_CHECKING, Annotated, Any, Final
from urllib.parse import quote

import msgspec

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records.attachment_rows import DEPLOYED_PREFIX, PIECE_BYTES, REFERENCE_MARK, Attachment
from flowplane_engine.node.gateway import own_protocol as own
from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.gateway.calls.attachments import (
    begin_attachment,
    continue_attachment,
    delete_attachments,
    find_attachment,
    find_former_audience,
    follow_attachment_link,
    invalid_link,
    no_attachment,
    read_attachment,
    sign_link,
)
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.rest.attachment_forms import ANY_TYPE, UploadedFile, read_files
from flowplane_engine.node.rest.bodies import Body
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import WORKER_SCOPES, Scope
from flowplane_engine.protocol.routes.declaration import FIRST_ATTACHMENTS, Spread
from flowplane_engine.support.times import DAY, HOUR, to_datetime

if TYPE_CHECKING:
    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.rest.request import RestRequest
    from flowplane_engine.support.replies import Reply

MAX_ATTACHMENT_BYTES: Final = 10 * MEGABYTE
MAX_UPLOAD_BYTES: Final = 2 * MAX_ATTACHMENT_BYTES + MEGABYTE
TRANSFERS_AT_ONCE: Final = 2
# The rest of a link's path is signed, so the link needs no token.
LINK_PATH: Final = "/document-links/"
# There is one store, which answers to any name.
_STORE_ID: Final = "flowplane"
_MAX_ID_LENGTH: Final = 256
_LINK: Final = re.compile(r"([0-9]{1,18})-([0-9]{1,18})-([0-9a-f]{64})")
# A browser takes the last of several types, so none may have a comma.
_MEDIA_TYPE: Final = re.compile(r"""([\w.+-]+/[\w.+-]+)( ?;[\w .+=;"/-]*[\w"])?""", re.ASCII)
# Another page could embed files of these types, whatever the headers below say.
_ACTIVE_TYPE: Final = re.compile(r"html|[/+]xml$|xsl|(java|ecma|j|live|vb)script|wasm|css|^multipart/", re.IGNORECASE)
_INERT: Final = (
    ("x-content-type-options", "nosniff"),
    ("content-security-policy", "sandbox; default-src 'none'"),
    ("cache-control", "no-store"),
    ("referrer-policy", "no-referrer"),
)
_WRITERS: Final = (*WORKER_SCOPES, Scope.WRITE_INSTANCES, Scope.WORK_USER_TASKS)
# A credential that is limited to some job types could otherwise replace a document that another team's job will read.
_DELETERS: Final = (Scope.WORK_JOBS, Scope.WRITE_INSTANCES, Scope.WORK_USER_TASKS)

route = make_router(FIRST_ATTACHMENTS, spread=Spread.OWN_CELL)


class _LinkBody(Body):
    time_to_live: Annotated[int, msgspec.Meta(ge=1, le=30 * DAY)] = HOUR


@route(
    "POST",
    "/documents",
    scopes=_WRITERS,
    parameters=("storeId", "documentId"),
    is_transfer=True,
    max_body_bytes=MAX_UPLOAD_BYTES,
)
async def _upload(request: RestRequest) -> HttpResponse:
    file, *others = read_files(request, "file", "metadata")
    if others:
        raise invalid_argument("This route takes one file. Send several to /v2/documents/batch.")
    given = request.parameters.get("documentId", "")
    _refuse_deployed(given)
    # Clients and forms would change such an id when they put it into a path.
    if len(given) > _MAX_ID_LENGTH or not given.isprintable() or given != given.strip() or given in (".", ".."):
        raise invalid_argument(
            f"A documentId has up to {_MAX_ID_LENGTH} printable characters, and no space around them."
        )
    return HttpResponse(HTTPStatus.CREATED, msgspec.json.encode(await _store(request, file, given)))


@route(
    "POST",
    "/documents/batch",
    scopes=_WRITERS,
    parameters=("storeId",),
    is_transfer=True,
    max_body_bytes=MAX_UPLOAD_BYTES,
)
async def _upload_batch(request: RestRequest) -> HttpResponse:
    created = []
    failed = []
    for file in read_files(request, "files", "metadataList"):
        try:
            created.append(await _store(request, file))
        except (Refused, *NODE_ERRORS) as error:
            problem = describe_error(error, request.route)
            if problem.status is HTTPStatus.SERVICE_UNAVAILABLE and not created:
                # Clients repeat a request with this status by themselves.
                raise
            failure = {"status": problem.status, "title": problem.title, "detail": str(problem)}
            failed.append({"fileName": file.metadata.file_name, **failure})
    result = msgspec.json.encode({"createdDocuments": created, "failedDocuments": failed})
    return HttpResponse(HTTPStatus.MULTI_STATUS if failed else HTTPStatus.CREATED, result)


async def _store(request: RestRequest, file: UploadedFile, given_id: str = "") -> dict[str, Any]:
    return await store_file(request.commands, file, given_id, request.parameters.get("storeId", ""))


async def store_file(commands: Commands, file: UploadedFile, given_id: str, store_id: str = "") -> dict[str, Any]:
    """Return the reference, once all pieces are on disk."""
    content = file.content
    metadata = file.metadata
    attachment_id = given_id or str(uuid.uuid4())
    if len(content) > MAX_ATTACHMENT_BYTES:
        detail = f"The document has {len(content):,} bytes. The limit is {MAX_ATTACHMENT_BYTES // MEGABYTE} MB."
        raise Refused(detail, HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
    pieces = [content[start : start + PIECE_BYTES] for start in range(0, len(content), PIECE_BYTES)]
    checksum = hashlib.sha256()
    for piece in pieces:
        checksum.update(piece)
        await asyncio.sleep(0)
    new = Attachment(
        attachment_id,
        len(content),
        checksum.hexdigest(),
        secrets.token_bytes(32),
        metadata.file_name or attachment_id,
        metadata.content_type,
        msgspec.json.encode(metadata.custom_properties).decode(),
        file.expires_at,
        metadata.process_definition_id,
        metadata.process_instance_key,
    )
    begun: Attachment = (await commands.run(begin_attachment, own.NewAttachment(new))).attachment
    try:
        for key, piece in zip(begun.piece_keys, pieces, strict=True):
            await commands.run(continue_attachment, own.PieceTransfer(begun.key, key, bytes(piece)))
    except BaseException:
        # Each repetition would take more of the quota. If this fails too, the upload expires.
        with suppress(Refused, *NODE_ERRORS):
            await commands.run(delete_attachments, own.AttachmentRemoval([begun.key]))
        raise
    return describe_reference(begun, store_id or _STORE_ID)


def describe_reference(attachment: Attachment, store_id: str = _STORE_ID) -> dict[str, Any]:
    """Return the value with which a variable refers to a document."""
    return {
        REFERENCE_MARK: "camunda",
        "storeId": store_id,
        "documentId": attachment.id,
        "contentHash": attachment.content_hash,
        "metadata": {
            "contentType": attachment.content_type,
            "fileName": attachment.file_name,
            "expiresAt": to_datetime(attachment.expires_at) if attachment.expires_at else None,
            "size": attachment.size,
            "processDefinitionId": attachment.process_id or None,
            "processInstanceKey": str(attachment.instance_key) if attachment.instance_key else None,
            "customProperties": msgspec.Raw(attachment.properties),
        },
    }


def _find(request: RestRequest) -> Reply[own.AttachmentFound]:
    return request.call(find_attachment, own.AttachmentLookup(request.names[0])).convert(partial(_check_hash, request))


def _check_hash(request: RestRequest, found: own.AttachmentFound) -> own.AttachmentFound:
    if request.parameters.get("contentHash", "").lower() not in ("", found.attachment.content_hash):
        raise invalid_argument("The document with this id has another contentHash. It may have been replaced.")
    return found


@route(
    "GET",
    "/documents/{name}",
    scopes=(*WORKER_SCOPES, Scope.WRITE_INSTANCES, Scope.READ_INSTANCES, Scope.WORK_USER_TASKS),
    parameters=("storeId", "contentHash"),
    is_transfer=True,
)
async def _download(request: RestRequest) -> HttpResponse:
    return await _read(request, (await _find(request)).attachment)


async def _read(request: RestRequest, attachment: Attachment) -> HttpResponse:
    content = await read_content(request.commands, attachment)
    return describe_download(content, attachment.file_name, attachment.content_type)


async def read_content(commands: Commands, attachment: Attachment) -> bytes:
    """Return all pieces of an attachment."""
    content = BytesIO()
    for key in attachment.piece_keys:
        content.write((await commands.run(read_attachment, own.PieceTransfer(attachment.key, key))).content)
        await asyncio.sleep(0)
    return content.getvalue()


def describe_download(content: bytes, file_name: str, content_type: str) -> HttpResponse:
    """Return a response that a browser saves as a file, and never runs."""
    media = _MEDIA_TYPE.fullmatch(content_type)
    is_inert = media and not _ACTIVE_TYPE.search(media[1])
    name = "".join(char if char.isprintable() and char not in "/\\" else "_" for char in file_name)
    plain = re.sub(r"[^A-Za-z0-9 ._()-]", "_", name)
    disposition = "content-disposition", f"attachment; filename=\"{plain}\"; filename*=UTF-8''{quote(name)}"
    return HttpResponse(HTTPStatus.OK, content, content_type if is_inert else ANY_TYPE, (disposition, *_INERT))


def _refuse_deployed(attachment_id: str) -> None:
    """Otherwise a worker could replace the HTML form of a deployment."""
    if attachment_id.startswith(DEPLOYED_PREFIX):
        raise invalid_argument("Such a document is a deployment's file, and comes and goes only with its deployment.")


@route("DELETE", "/documents/{name}", scopes=_DELETERS, parameters=("storeId",))
def _delete(request: RestRequest) -> Reply[None]:
    _refuse_deployed(request.names[0])
    removal = own.AttachmentRemoval([request.names[0]])
    return request.call(delete_attachments, removal).convert(partial(_check_removed, request.names[0]))


def _check_removed(attachment_id: str, removed: own.Removed) -> None:
    if not removed.count:
        raise no_attachment(attachment_id)


@route("POST", "/documents/{name}/links", scopes=_WRITERS, parameters=("storeId", "contentHash"))
# The REST client of @camunda8/sdk uses this path.
@route("POST", "/documents/{name}/link", scopes=_WRITERS, parameters=("storeId", "contentHash"))
def _create_link(request: RestRequest) -> Reply[HttpResponse]:
    """Links are signed and not stored, so their number needs no limit."""
    duration = request.read(_LinkBody).time_to_live
    # A revocation during the search must end this link too.
    audience = request.list_audiences()[0]
    return _find(request).convert(partial(_describe_link, request, duration, audience))


def _describe_link(request: RestRequest, duration: int, audience: str, found: own.AttachmentFound) -> HttpResponse:
    attachment = found.attachment
    expires_at = min(filter(None, (found.now + duration, attachment.expires_at)))
    if not found.takes_first_audience:
        audience = find_former_audience(audience)
    signature = sign_link(attachment, expires_at, audience)
    url = f"{request.head.base_url}/v2{LINK_PATH}{attachment.key}-{expires_at}-{signature}"
    return HttpResponse(HTTPStatus.CREATED, msgspec.json.encode({"url": url, "expiresAt": to_datetime(expires_at)}))


@route("GET", LINK_PATH + "{name}", is_public=True, is_transfer=True)
async def _follow_link(request: RestRequest) -> HttpResponse:
    if (parts := _LINK.fullmatch(request.names[0])) is None:
        raise invalid_link()
    link = own.AttachmentLink(int(parts[1]), int(parts[2]), parts[3], request.list_audiences())
    return await _read(request, (await request.call(follow_attachment_link, link)).attachment)
