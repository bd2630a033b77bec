"""Lets a request take effect once, also if a retry or a double click sends it twice.

An `Idempotency-Key` names one request, so another request with that key is refused. A `request_id` is only a part of
its request: a form that is edited and sent again is a new request.
"""

from __future__ import annotations

from dataclasses import replace
from functools import wraps
from hashlib import blake2b
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, Protocol, TypeAlias

import msgspec

from flowplane_engine.core.tables.start_keys import HOURS_REMEMBERED
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.equal_json import read_comparable
from flowplane_engine.support.times import DAY, HOUR
from flowplane_engine.view.actions.manual.first_attempts import FirstAttempt, FirstAttempts
from flowplane_engine.view.actions.manual.schemas import InstanceStart, MessageToPublish, Repeatable, StepResult
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.view.actions.repairs.handover import Handover

_KEPT_MS: Final = 2 * DAY
# For this long, the engine itself recognizes a repeated start.
_START_KEPT_MS: Final = HOURS_REMEMBERED * HOUR
_UNKNOWN: Final = "This request was sent before, and may have taken effect. Check that before you make a new one."
_REUSED: Final = "This idempotency key was already used for a different request. Use a new key for each new request."


class ReplayedResult(dict[str, Any]):
    """The result of an earlier request. Its repeat has changed nothing."""


class _View(ReadSide, Protocol):
    attempts: FirstAttempts
    handover: Handover


ManualRequest: TypeAlias = FeatureRequest[_View]
_Handler: TypeAlias = "Callable[..., Awaitable[Any]]"


def once(handler: _Handler) -> _Handler:
    """Decorate a handler, so that a repeat gets the first result.

    The `idempotency_key` of the request that the handler gets is the one to send to the engine.
    """

    @wraps(handler)
    async def handle(request: ManualRequest, body: Repeatable) -> Any:
        if not request.idempotency_key and not body.request_id:
            return await handler(request, body)
        if request.idempotency_key:
            key = _make_digest(request.actor_id, request.idempotency_key.strip('"'))
        else:
            key = None
        digest = _make_digest(handler.__name__, request.name, body.request_id or key, _normalize(body))
        async with request.view.attempts.find_lock(key or digest):
            return await _run_once(handler, request, body, key, digest)

    return handle


async def _run_once(
    handler: _Handler, request: ManualRequest, body: Repeatable, key: bytes | None, digest: bytes
) -> Any:
    attempts = request.view.attempts
    timeline = request.view.settings.timeline
    now = request.view.follower.progress.now
    is_start = isinstance(body, InstanceStart)
    first = attempts.find(key, digest, timeline, now)
    attempt = first or FirstAttempt(digest, _make_command_id(body, digest), now)
    if first is None:
        await attempts.reserve(key, attempt, timeline, now + (_START_KEPT_MS if is_start and not key else _KEPT_MS))
    elif first.request != digest:
        raise Refused(_REUSED, HTTPStatus.UNPROCESSABLE_ENTITY, "IDEMPOTENCY_KEY_REUSED")
    elif first.result is not None:
        return ReplayedResult(msgspec.json.decode(first.result))
    elif not is_start or now - first.sent_at >= _START_KEPT_MS:
        raise Refused(_UNKNOWN, HTTPStatus.CONFLICT, "ALREADY_EXISTS")
    try:
        result = await handler(replace(request, idempotency_key=attempt.command_id), body)
    except Refused as refusal:
        if first is None and refusal.status < HTTPStatus.INTERNAL_SERVER_ERROR:
            attempts.release(attempt)
        raise
    attempts.finish(attempt, timeline, msgspec.json.encode(result))
    return result


def _make_command_id(body: Repeatable, digest: bytes) -> str:
    """With a `request_id`, this is the id that release 1.7.0 has sent, because a retry may span the upgrade."""
    members = {name: it for name, it in msgspec.structs.asdict(body).items() if name != "validate_form"}
    if body.request_id:
        return blake2b(msgspec.json.encode(members), digest_size=16).hexdigest()
    return digest.hex()


def _normalize(body: Repeatable) -> bytes:
    """Return the same text for all bodies with equal JSON. Raises `Refused`."""
    members = msgspec.structs.asdict(body)
    # Release 1.9.0 has stored digests without this member, and a retry may span the upgrade.
    if isinstance(body, MessageToPublish) and not body.business_key:
        del members["business_key"]
    try:
        if isinstance(body, StepResult):
            members["variables"] = read_comparable(bytes(body.read_variables()))
        if members.get("form_data"):
            members["form_data"] = read_comparable(members["form_data"].encode())
        return msgspec.json.encode(members, order="sorted")
    except msgspec.MsgspecError, RecursionError:
        # The handler says what is wrong with it.
        return msgspec.json.encode(body)


def _make_digest(*parts: object) -> bytes:
    return blake2b(msgspec.json.encode(parts), digest_size=16).digest()
