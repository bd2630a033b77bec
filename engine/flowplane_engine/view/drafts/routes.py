"""Lists, reads, stores, renames and deletes drafts."""

from __future__ import annotations

import re
from base64 import b64decode, b64encode
from http import HTTPStatus
from typing import Final, Protocol, TypeAlias

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.view.drafts import schemas
from flowplane_engine.view.drafts.store import DraftStore, StoredDraft
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, writing

MAX_DRAFTS: Final = 100
# A view that starts gets all settings in one message.
MAX_TOTAL_BYTES: Final = 16 * 2**20


class _View(ReadSide, Protocol):
    drafts: DraftStore


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.7.0", "stores no drafts"), spread=Spread.FIRST_CELL)


@route("GET", "drafts")
def list_drafts(request: _Request) -> schemas.ModelDrafts:
    """List the drafts of models."""
    items = sorted(request.view.drafts.listed.values(), key=lambda it: it["changed_at"], reverse=True)
    return {"items": items, "total": len(items)}


@route("GET", "drafts/{draft_id}", needs=Scope.WRITE)
def get_draft(request: _Request) -> schemas.DraftFile:
    """Read a draft.

    Readers cannot, because a model may hold the credentials of connectors.
    """
    draft = _find(request)
    return {**draft.describe(request.name), "content_base64": b64encode(draft.content).decode()}


@route(
    "PUT",
    "drafts/{draft_id}",
    checks_etag=True,
    max_body_bytes=schemas.MAX_DRAFT_BYTES * 3 // 2,
    credential_needs=Scope.WRITE_MODELS,
)
def store_draft(request: _Request, body: schemas.DraftUpload) -> schemas.ModelDraft:
    """Create or replace a draft.

    You choose its id. Replacing needs `If-Match`, so that no other person's work is overwritten. Repeating is safe.
    """
    if not re.fullmatch("[a-z0-9][a-z0-9_-]{0,63}", request.name):
        raise Refused("A draft's id has up to 64 small letters, digits, - and _, and begins with a letter or digit.")
    try:
        content = b64decode("".join(body.content_base64.split()), validate=True)
    except ValueError:
        raise Refused("The body is not valid: `content_base64` is not base64.") from None
    present = request.view.drafts.listed.get(request.name)
    base = body.base_sha256 or None, body.base_version or None
    if present and not body.base_sha256:
        base = present["base_sha256"], present["base_version"]
    draft = StoredDraft(body.name, body.file_type, content, request.view.follower.progress.now, request.actor_id, *base)
    if present and present["etag"] == draft.etag and present["base_sha256"] == draft.base_sha256:
        return present
    request.check_etag(present["etag"] if present else None)
    if present and not request.if_match:
        detail = "This draft exists. To replace it, send its ETag as If-Match. Nothing was changed."
        raise Refused(detail, HTTPStatus.PRECONDITION_FAILED, "FAILED_PRECONDITION")
    _check_capacity(request, len(content))
    return _store(request, draft)


@route("PATCH", "drafts/{draft_id}", checks_etag=True, credential_needs=Scope.WRITE_MODELS)
def rename_draft(request: _Request, body: schemas.DraftName) -> schemas.ModelDraft:
    """Rename a draft."""
    draft = _find(request)
    request.check_etag(request.view.drafts.listed[request.name]["etag"])
    return _store(request, msgspec.structs.replace(draft, name=body.name))


@route("DELETE", "drafts/{draft_id}", checks_etag=True, credential_needs=Scope.WRITE_MODELS)
def delete_draft(request: _Request) -> None:
    """Delete a draft."""
    request.check_etag(_find(request).etag)
    with writing("drafts"):
        request.view.drafts.write(request.name, None)


def _find(request: _Request) -> StoredDraft:
    drafts = request.view.drafts
    if request.name in drafts.listed and (draft := drafts.read(request.name)):
        return draft
    raise not_found("This cluster has no such draft.")


def _check_capacity(request: _Request, size: int) -> None:
    if size > schemas.MAX_DRAFT_BYTES:
        raise Refused(f"A draft can have at most {schemas.MAX_DRAFT_BYTES >> 20} MB.")
    others = [it["size"] for it in request.view.drafts.listed.values() if it["id"] != request.name]
    if len(others) >= MAX_DRAFTS or sum(others) + size > MAX_TOTAL_BYTES:
        detail = f"A cluster has at most {MAX_DRAFTS} drafts, with {MAX_TOTAL_BYTES >> 20} MB. Delete one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")


def _store(request: _Request, draft: StoredDraft) -> schemas.ModelDraft:
    if not draft.name.strip() or re.search(r"[\x00-\x1f]", draft.name):
        raise Refused("A draft's name is one line of text.")
    with writing("draft"):
        request.view.drafts.write(request.name, draft)
    return request.view.drafts.listed[request.name]
