"""Creates, changes and revokes sender keys."""

from __future__ import annotations

import secrets
from http import HTTPStatus
from typing import Final, Protocol, TypeAlias

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.protocol.sender_keys import KEY_PREFIX, digest_key
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, writing
from flowplane_engine.view.sender_keys import schemas
from flowplane_engine.view.sender_keys.keys import SenderKeys, StoredKey

MAX_SENDER_KEYS: Final = 100
_SHOWN_CHARACTERS: Final = 10


class _View(ReadSide, Protocol):
    sender_keys: SenderKeys


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.7.0", "has no sender keys"), spread=Spread.FIRST_CELL)


@route("GET", "sender-keys")
def list_sender_keys(request: _Request) -> schemas.SenderKeys:
    """List sender keys."""
    keys = sorted(request.view.sender_keys.valid.values(), key=lambda it: it.created_at)
    return {"items": [_describe(it) for it in keys], "total": len(keys)}


@route("POST", "sender-keys", proxy_status=HTTPStatus.CREATED)
def create_sender_key(request: _Request, body: schemas.NewSenderKey) -> schemas.CreatedSenderKey:
    """Create a key that only sends outside events.

    A cluster has at most 100. A key outlasts its creator's access, but revoking access to the cluster ends it.
    """
    if len(request.view.sender_keys.valid) >= MAX_SENDER_KEYS:
        detail = f"A cluster has at most {MAX_SENDER_KEYS} sender keys. Revoke one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    if request.token_version < request.view.sender_keys.oldest_token_version:
        detail = "Access to this cluster is being revoked. Try again afterwards, with a new token."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    secret = KEY_PREFIX + secrets.token_hex(24)
    key = StoredKey(
        id=f"sk_{secrets.token_hex(8)}",
        name=_clean_name(request, body.name),
        prefix=secret[:_SHOWN_CHARACTERS],
        digest=digest_key(secret),
        created_at=request.view.follower.progress.now,
        token_version=request.token_version,
    )
    return {**_store(request, key), "secret": secret}


@route("GET", "sender-keys/{sender_key_id}")
def get_sender_key(request: _Request) -> schemas.SenderKey:
    """Read a sender key, without its secret."""
    return _describe(_find(request))


@route("PATCH", "sender-keys/{sender_key_id}", needs=Scope.READ, checks_etag=True)
def change_sender_key(request: _Request, body: schemas.SenderKeyChange) -> schemas.SenderKey:
    """Rename, pause or resume a sender key."""
    key = _find(request)
    request.check_etag(key.etag)
    if body.name is not msgspec.UNSET:
        key = key.revise(name=_clean_name(request, body.name))
    if body.is_paused is not msgspec.UNSET:
        key = key.revise(is_paused=body.is_paused, restored_at=0)
    return _store(request, key)


@route("DELETE", "sender-keys/{sender_key_id}", checks_etag=True)
def delete_sender_key(request: _Request) -> None:
    """Revoke a sender key.

    Every node refuses it within a second. Its events stay.
    """
    request.check_etag(_find(request).etag)
    with writing("sender keys"):
        request.view.sender_keys.entries.delete(request.name)


def _find(request: _Request) -> StoredKey:
    if (key := request.view.sender_keys.valid.get(request.name)) is None:
        raise not_found("This cluster has no such sender key. A key's id begins with sk_.")
    return key


def _clean_name(request: _Request, given: str) -> str:
    if not (name := " ".join(given.split())):
        raise Refused("A sender key needs a name.")
    if any(it.name == name and it.id != request.name for it in request.view.sender_keys.valid.values()):
        detail = "A sender key has this name already. Choose another name, or revoke that key."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    return name


def _store(request: _Request, key: StoredKey) -> schemas.SenderKey:
    with writing("sender keys"):
        request.view.sender_keys.delete_revoked()
        request.view.sender_keys.entries.put(key := key.revise(changed_by=request.actor_id))
    return _describe(key)


def _describe(key: StoredKey) -> schemas.SenderKey:
    return {
        "id": key.id,
        "name": key.name,
        "prefix": key.prefix,
        "created_at": to_datetime(key.created_at),
        "is_paused": key.is_paused,
        "is_restored": bool(key.restored_at),
        "changed_by": key.changed_by,
        "etag": key.etag,
    }
