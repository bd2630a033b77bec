"""The token endpoint (RFC 6749, client credentials), its metadata and the public keys (RFC 7517)."""

from __future__ import annotations

import base64
import binascii
import math
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any
from urllib.parse import unquote_plus

from django.conf import settings
from django.http import HttpRequest, HttpResponse, JsonResponse
from django.urls import reverse
from django.utils.decorators import method_decorator
from django.views import View
from django.views.decorators.csrf import csrf_exempt
from rest_framework.exceptions import ParseError

from common.errors import ControlPlaneError, InvalidRequest, Temporary
from tenants import tokens
from tenants.api.json_body import decode_json
from tenants.api.throttling import TooManyTokenRequests, count_token, count_token_failure
from tenants.auth import source_address_of
from tenants.errors import InvalidClient, InvalidTarget
from tenants.roles import API_SCOPES

# Engines and regions may cache the keys this long. A new key starts signing ten minutes after it is published.
JWKS_MAX_AGE_SECONDS = 60

_STRAY_CHARACTERS = {
    r"[\r\n]": "a line break",
    r"\s": "white space",
    r"[\"'`‘’“”„]": "a quotation mark",
    r"[\u200b-\u200f\u2060\ufeff]": "an invisible character",
}


class UnsupportedGrant(InvalidRequest):
    """The client requested a grant type other than client credentials."""

    code = "unsupported_grant_type"


@dataclass(frozen=True, slots=True)
class TokenRequest:
    """The parameters of a token request."""

    client_id: str
    client_secret: str
    audience: str
    scopes: list[str]


@method_decorator(csrf_exempt, name="dispatch")
class TokenView(View):
    """POST /oauth/token. Accepts JSON, form data and HTTP Basic."""

    http_method_names = ["post"]

    def post(self, request: HttpRequest) -> HttpResponse:
        """Exchange a client id and secret for an access token."""
        try:
            return _issue_or_refuse(request)
        except Temporary as error:
            # RFC 6749 has no code for either case at this endpoint. Clients rely on the status and Retry-After.
            code = error.code if isinstance(error, TooManyTokenRequests) else "temporarily_unavailable"
            response = _error(error.http_status, code, error.message)
            response["Retry-After"] = str(math.ceil(error.retry_after_seconds))
            return response


class DiscoveryView(View):
    """The authorization server's metadata (RFC 8414), which OpenID Connect libraries read too."""

    http_method_names = ["get", "head"]

    def get(self, request: HttpRequest) -> HttpResponse:
        """Return the token and key URLs, and the features that the token endpoint supports."""
        metadata = {
            "issuer": settings.API_URL,
            "token_endpoint": settings.TOKEN_URL,
            "jwks_uri": settings.API_URL + reverse("jwks"),
            "grant_types_supported": ["client_credentials"],
            "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
            "scopes_supported": sorted(API_SCOPES),
            # Users do not sign in here, but parsers require these three members.
            "response_types_supported": [],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": [tokens.ALGORITHM],
        }
        return JsonResponse(metadata, headers={"Cache-Control": f"public, max-age={JWKS_MAX_AGE_SECONDS}"})


class JwksView(View):
    """GET /.well-known/jwks.json."""

    http_method_names = ["get", "head"]

    def get(self, request: HttpRequest) -> HttpResponse:
        """Return every public key that may sign a valid token, now or soon."""
        response = JsonResponse(tokens.public_jwks())
        response["Cache-Control"] = f"public, max-age={JWKS_MAX_AGE_SECONDS}"
        return response


def _issue_or_refuse(request: HttpRequest) -> HttpResponse:
    address = source_address_of(request)
    try:
        parsed = _read_request(request)
        issued = tokens.issue_token(**asdict(parsed), source_address=address, throttle=count_token)
    except (InvalidRequest, InvalidClient) as error:
        count_token_failure(address, error.message)
        response = _error(error.http_status, error.code, error.message)
        if isinstance(error, InvalidClient):
            response["WWW-Authenticate"] = 'Basic realm="Flowplane"'
        return response
    body = {"access_token": issued.access_token, "token_type": "Bearer", "expires_in": issued.expires_in}
    # Clients built on oauthlib, such as pyzeebe, fail if the response's scope differs from the requested one. So omit
    # it for engine tokens, and when the request included ignored scopes such as `openid`.
    if issued.scope and set(parsed.scopes) <= API_SCOPES:
        body["scope"] = issued.scope
    return _json_response(200, body)


def _read_request(request: HttpRequest) -> TokenRequest:
    """Parse a token request. Unknown parameters are ignored, as RFC 6749 3.2 requires."""
    fields = _fields(request)
    for name in ("grant_type", "client_id", "client_secret", "audience", "scope"):
        if name in request.GET and request.GET[name] != fields.get(name):
            raise InvalidRequest(f"Send {name} in the body, not in the query.")
    grant_type, audience = fields.get("grant_type", ""), fields.get("audience", "")
    if not grant_type:
        raise InvalidRequest("grant_type is missing. Send a form, or JSON with Content-Type: application/json.")
    _refuse_stray_characters("grant_type", grant_type, UnsupportedGrant)
    if grant_type != "client_credentials":
        raise UnsupportedGrant("grant_type must be client_credentials.")
    client_id, client_secret = _credentials(request, fields)
    _refuse_stray_characters("audience", audience, InvalidTarget)
    return TokenRequest(client_id, client_secret, audience, fields.get("scope", "").split())


def _credentials(request: HttpRequest, fields: Mapping[str, str]) -> tuple[str, str]:
    client_id, client_secret = _parse_basic_auth(request.headers.get("Authorization", ""))
    if client_id and fields.get("client_secret"):
        raise InvalidRequest("Send the secret in the Authorization header or in the body, not both.")
    if client_id and fields.get("client_id", "") not in ("", client_id):
        raise InvalidRequest("The Authorization header and the body name different clients.")
    client_id = client_id or fields.get("client_id", "")
    client_secret = client_secret or fields.get("client_secret", "")
    for name, value in (("client_id", client_id), ("client_secret", client_secret)):
        if not value:
            raise InvalidClient(f"{name} is missing.")
        _refuse_stray_characters(name, value, InvalidClient)
    return client_id, client_secret


def _refuse_stray_characters(name: str, value: str, error: type[ControlPlaneError]) -> None:
    """Report copy-and-paste mistakes. This checks only the text, so it reveals nothing about any credential."""
    if value.startswith("<") and value.endswith(">"):
        raise error(f"{name} is still a placeholder. Replace it with the real value.")
    for pattern, description in _STRAY_CHARACTERS.items():
        if re.search(pattern, value):
            raise error(
                f"{name} contains {description}, which is not valid. Check how it was copied or read from its file."
            )


def _fields(request: HttpRequest) -> Mapping[str, str]:
    if request.content_type == "application/json":
        return _json_fields(request.body)
    repeated = [name for name, values in request.POST.lists() if len(values) > 1]
    if repeated:
        raise InvalidRequest(f"{repeated[0]} is given more than once.")
    return {name.removeprefix("\N{BYTE ORDER MARK}"): str(value) for name, value in request.POST.items()}


def _json_fields(body: bytes) -> Mapping[str, str]:
    try:
        fields = decode_json(body)
    except ParseError as error:
        raise InvalidRequest(str(error.detail)) from error
    if not isinstance(fields, dict) or not all(isinstance(value, str | None) for value in fields.values()):
        raise InvalidRequest("The body must be a JSON object whose values are strings.")
    return {name: value or "" for name, value in fields.items()}


def _parse_basic_auth(header: str) -> tuple[str, str]:
    """Return the HTTP Basic id and secret, URL-decoded per RFC 6749 2.3.1, or empty strings without the header."""
    scheme, _, encoded = header.partition(" ")
    if scheme.lower() != "basic":
        return "", ""
    try:
        client_id, separator, client_secret = base64.b64decode(encoded.strip(), validate=True).decode().partition(":")
    except (binascii.Error, UnicodeDecodeError) as error:
        raise InvalidRequest("The Authorization header is not valid HTTP Basic.") from error
    if not separator:
        raise InvalidRequest("The Authorization header is not valid HTTP Basic.")
    return unquote_plus(client_id), unquote_plus(client_secret)


def _error(status: int, error: str, description: str) -> HttpResponse:
    return _json_response(status, {"error": error, "error_description": description})


def _json_response(status: int, body: dict[str, Any]) -> HttpResponse:
    response = JsonResponse(body, status=status)
    response["Cache-Control"] = "no-store"
    response["Pragma"] = "no-cache"
    return response
