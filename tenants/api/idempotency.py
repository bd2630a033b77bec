"""`Idempotency-Key` support for REST write handlers."""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Any

from django.http import HttpResponse
from rest_framework.renderers import JSONRenderer
from rest_framework.request import Request
from rest_framework.response import Response

from tenants import idempotency
from tenants.actor import PrincipalKind
from tenants.api.base import actor_in
from tenants.api.strict import StrictView
from tenants.idempotency import StoredResponse

KEY_HEADER = "Idempotency-Key"
REPLAY_HEADER = "Idempotent-Replay"

REDACTION_NOTICE = (
    "This is a replayed response, so the secret is omitted. It was shown once, in the first response. If it is lost, "
    "add a second secret and revoke this one."
)

# Headers that are replayed with the body.
_REPLAYED_HEADERS = ("Location", "ETag")

Handler = Callable[..., Any]


def idempotent(*, secret_fields: Sequence[str] = (), is_personal: bool = False) -> Callable[[Handler], Handler]:
    """Run a write handler once per key. Requests without the header, and dry runs, always run.

    Args:
        secret_fields: dotted paths in the response that are neither stored nor replayed. A `notice` explains this.
        is_personal: scope a user's key to the user instead of the organization. The first request may have added the
            user to an organization, and a retry must still find its response.
    """

    def decorate(handler: Handler) -> Handler:
        @functools.wraps(handler)
        def wrapper(view: StrictView, request: Request, *args: Any, **kwargs: Any) -> HttpResponse:
            change = functools.partial(handler, view, request, *args, **kwargs)
            key = request.headers.get(KEY_HEADER)
            if key is not None:
                # A dry run refuses the same keys as the real request.
                idempotency.parse_key(key)
            if key is None or view.query.get("dry_run"):
                return view.run_change(change)
            fingerprint = idempotency.fingerprint(str(request.method), request.get_full_path(), request.data)
            actor = actor_in(request)
            if is_personal and actor.kind is PrincipalKind.PERSON:
                actor = replace(actor, organization_id=None)
            reservation = idempotency.begin(actor=actor, key=key, fingerprint=fingerprint)
            if isinstance(reservation, StoredResponse):
                return _replay(reservation)
            # Only now, because the first request has made a retry's If-Match stale.
            response = view.run_change(change)
            idempotency.finish(reservation, _to_stored(response, secret_fields))
            return response

        vars(wrapper).update(is_idempotent=True, calls_run_change=True)
        return wrapper

    return decorate


def _to_stored(response: HttpResponse, secret_fields: Sequence[str]) -> StoredResponse:
    data = _redact(response.data, secret_fields) if isinstance(response, Response) else None
    body = "" if data is None else JSONRenderer().render(data).decode()
    return StoredResponse(
        response.status_code, body, {name: response[name] for name in _REPLAYED_HEADERS if name in response}
    )


def _replay(stored: StoredResponse) -> HttpResponse:
    headers = dict(stored.headers) | {REPLAY_HEADER: "true"}
    return HttpResponse(stored.body, status=stored.status, content_type="application/json", headers=headers)


def _redact(data: Any, secret_fields: Sequence[str]) -> Any:
    if not secret_fields:
        return data
    redacted = deepcopy(dict(data))
    for path in secret_fields:
        *parents, name = path.split(".")
        holder = redacted
        for parent in parents:
            holder = holder.get(parent) or {}
        if name in holder:
            holder[name] = None
    return redacted | {"notice": REDACTION_NOTICE}
