"""The HTTP side of SCIM: authentication, rate limits, and errors in SCIM's format."""

from __future__ import annotations

import json
import math
from functools import partial
from http import HTTPStatus
from typing import Any

from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.views.decorators.csrf import csrf_exempt
from rest_framework.permissions import SAFE_METHODS
from rest_framework.request import Request
from rest_framework.views import APIView

from common.errors import ControlPlaneError
from tenants.actor import Actor
from tenants.api.throttling import ReadThrottle, WriteThrottle
from tenants.api.views import PlanLookup
from tenants.auth import request_id_of, sign_up, source_address_of
from tenants.errors import InvalidToken, NameTaken
from tenants.roles import Role
from tenants.services.federation import scim_tokens
from tenants.services.federation.scim_users import Directory, block_former_addresses


@csrf_exempt
def scim(request: HttpRequest, plans: PlanLookup, resource: str = "") -> HttpResponse:
    """Serve one request, whole or not at all."""
    # Some directories send the header as it was typed, without the scheme.
    secret = request.headers.get("Authorization", "").strip().rpartition(" ")[2]
    origin = {"source_address": source_address_of(request), "request_id": request_id_of(request)}
    body = request.body  # before any lock
    try:
        actor, token = scim_tokens.authenticate(secret, is_write=request.method not in SAFE_METHODS, **origin)
        if seconds := _seconds_to_wait(request, actor):
            return _error(429, "The organization has sent too many requests.", {"Retry-After": str(seconds)})
        from tenants.api.scim.server import serve  # noqa: PLC0415

        directory = Directory(
            actor, Role(token.role), token.limits, plans.member_limit, partial(sign_up.refusal, is_invited=True)
        )
        try:
            with transaction.atomic():
                answer = serve(directory, request, resource, body)
                transaction.set_rollback(answer.status >= HTTPStatus.BAD_REQUEST)
        except ControlPlaneError:
            block_former_addresses(directory=directory)
            raise
    except InvalidToken as error:
        return _error(error.http_status, error.message, {"WWW-Authenticate": 'Bearer realm="SCIM"'})
    except ControlPlaneError as error:
        kind = "uniqueness" if isinstance(error, NameTaken) else {400: "invalidValue"}.get(error.http_status)
        return _error(error.http_status, error.message, {}, kind)
    return _respond(answer.status, answer.body, answer.headers)


def _seconds_to_wait(request: HttpRequest, actor: Actor) -> int:
    counted = Request(request)
    counted.auth = actor
    throttle = ReadThrottle() if request.method in SAFE_METHODS else WriteThrottle()
    return 0 if throttle.allow_request(counted, APIView()) else math.ceil(throttle.wait() or 1)


def _error(status: int, detail: str, headers: dict[str, str], kind: str | None = None) -> HttpResponse:
    body = {"schemas": ["urn:ietf:params:scim:api:messages:2.0:Error"], "status": str(status), "detail": detail}
    return _respond(status, body | ({"scimType": kind} if kind else {}), headers)


def _respond(status: int, body: dict[str, Any] | None, headers: dict[str, str]) -> HttpResponse:
    headers = headers | {"Content-Type": "application/scim+json", "Cache-Control": "no-store"}
    return HttpResponse("" if body is None else json.dumps(body), status=status, headers=headers)
