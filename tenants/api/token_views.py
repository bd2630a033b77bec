"""The token endpoint (RFC 6749), those for logins, their metadata and the public keys (RFC 7517)."""

from __future__ import annotations

import base64
import binascii
import math
import re
from collections.abc import Mapping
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
from tenants.api.throttling import TooManyTokenRequests, count_device_code, count_token, count_token_failure
from tenants.auth import source_address_of
from tenants.errors import InvalidClient, InvalidTarget
from tenants.roles import API_SCOPES
from tenants.services import device_codes, logins
from tenants.services.trust_rules import exchange_token
from tenants.tokens.logins import LOGIN_CLIENT_ID
from tenants.tokens.outside import is_jwt

# Engines and regions may cache the keys this long. A new key starts signing ten minutes after it is published.
JWKS_MAX_AGE_SECONDS = 60

DEVICE_GRANT = "urn:ietf:params:oauth:grant-type:device_code"
EXCHANGE_GRANT = "urn:ietf:params:oauth:grant-type:token-exchange"
GRANTS = ("client_credentials", DEVICE_GRANT, "refresh_token", EXCHANGE_GRANT)
_TYPE = "urn:ietf:params:oauth:token-type:"
_BODY_ONLY = ("grant_type", "client_id", "client_secret", "audience", "scope")

_STRAY_CHARACTERS = {
    r"[\r\n]": "a line break",
    r"\s": "white space",
    r"[\"'`‘’“”„]": "a quotation mark",
    r"[\u200b-\u200f\u2060\ufeff]": "an invisible character",
}


class UnsupportedGrant(InvalidRequest):
    """The client requested an unknown grant type."""

    code = "unsupported_grant_type"


@method_decorator(csrf_exempt, name="dispatch")
class OAuthView(View):
    """An endpoint that accepts JSON, form data and HTTP Basic."""

    http_method_names = ["post"]

    def post(self, request: HttpRequest) -> HttpResponse:
        """Return the answer, or an error as RFC 6749 5.2 defines it."""
        try:
            return _answer_or_refuse(request, self)
        except Temporary as error:
            # RFC 6749 has no code for either case at this endpoint. Clients rely on the status and Retry-After.
            code = error.code if isinstance(error, TooManyTokenRequests) else "temporarily_unavailable"
            response = _error(error.http_status, code, error.message)
            response["Retry-After"] = str(math.ceil(error.retry_after_seconds))
            return response

    def answer(self, request: HttpRequest, fields: Mapping[str, str]) -> dict[str, Any]:
        """Return the body of a success."""
        raise NotImplementedError


class TokenView(OAuthView):
    """POST /oauth/token."""

    def answer(self, request: HttpRequest, fields: Mapping[str, str]) -> dict[str, Any]:
        """Issue an access token."""
        if not (grant_type := fields.get("grant_type", "")):
            raise InvalidRequest("grant_type is missing. Send a form, or JSON with Content-Type: application/json.")
        _refuse_stray_characters("grant_type", grant_type, UnsupportedGrant)
        if grant_type == "client_credentials":
            return _grant_to_client(request, fields)
        if grant_type == EXCHANGE_GRANT:
            return _grant_exchange(request, fields)
        if grant_type in GRANTS and _client_id(request, fields) == LOGIN_CLIENT_ID:
            return _grant_to_login(request, fields)
        raise UnsupportedGrant(
            f"grant_type must be client_credentials or {EXCHANGE_GRANT}. "
            f"The client {LOGIN_CLIENT_ID} uses {DEVICE_GRANT} and refresh_token."
        )


class DeviceAuthorizationView(OAuthView):
    """POST /oauth/device_authorization (RFC 8628)."""

    def answer(self, request: HttpRequest, fields: Mapping[str, str]) -> dict[str, Any]:
        """Return a code for a member to confirm."""
        if _client_id(request, fields) != LOGIN_CLIENT_ID:
            raise InvalidClient(f"client_id must be {LOGIN_CLIENT_ID}.")
        count_device_code(source_address_of(request))
        device_code, user_code = device_codes.start(scopes=_scopes(fields), source_address=source_address_of(request))
        return {
            "device_code": device_code,
            "user_code": user_code,
            "verification_uri": f"{settings.PUBLIC_URL}/device",
            "verification_uri_complete": f"{settings.PUBLIC_URL}/device?user_code={user_code}",
            "expires_in": device_codes.CODE_SECONDS,
            "interval": device_codes.POLL_SECONDS,
        }


class RevocationView(OAuthView):
    """POST /oauth/revoke (RFC 7009)."""

    def answer(self, request: HttpRequest, fields: Mapping[str, str]) -> dict[str, Any]:
        """End a token's login. An unknown token is no error."""
        logins.revoke_token(token=_required(fields, "token"), source_address=source_address_of(request))
        return {}


class DiscoveryView(View):
    """The authorization server's metadata (RFC 8414), which OpenID Connect libraries read too."""

    http_method_names = ["get", "head"]

    def get(self, request: HttpRequest) -> HttpResponse:
        """Return the token and key URLs, and the features that the token endpoint supports."""
        metadata = {
            "issuer": settings.API_URL,
            "token_endpoint": settings.TOKEN_URL,
            "jwks_uri": settings.API_URL + reverse("jwks"),
            "device_authorization_endpoint": settings.API_URL + reverse("device_authorization"),
            "revocation_endpoint": settings.API_URL + reverse("revocation"),
            "revocation_endpoint_auth_methods_supported": ["none"],
            "grant_types_supported": GRANTS,
            "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post", "none"],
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


def _answer_or_refuse(request: HttpRequest, view: OAuthView) -> HttpResponse:
    """Return an error instead of raising it, so that the end of a login whose token was reused is committed."""
    try:
        # Unknown parameters are ignored, as RFC 6749 3.2 requires.
        fields = _fields(request)
        for name in _BODY_ONLY:
            if name in request.GET and request.GET[name] != fields.get(name):
                raise InvalidRequest(f"Send {name} in the body, not in the query.")
        return _json_response(200, view.answer(request, fields))
    except (InvalidRequest, InvalidClient) as error:
        if not isinstance(error, device_codes.AuthorizationPending):
            count_token_failure(source_address_of(request), error.message)
        response = _error(error.http_status, error.code, error.message)
        if isinstance(error, InvalidClient):
            response["WWW-Authenticate"] = 'Basic realm="Flowplane"'
        return response


def _describe(issued: tokens.IssuedToken, fields: Mapping[str, str]) -> dict[str, Any]:
    body = {"access_token": issued.access_token, "token_type": "Bearer", "expires_in": issued.expires_in}
    # Clients built on oauthlib, such as pyzeebe, fail if the response's scope differs from the requested one. So omit
    # it for engine tokens, and when the request included ignored scopes such as `openid`.
    if issued.scope and set(_scopes(fields)) <= API_SCOPES:
        body["scope"] = issued.scope
    return body


def _grant_to_client(request: HttpRequest, fields: Mapping[str, str]) -> dict[str, Any]:
    client_id, secret = _credentials(request, fields)
    wanted = _read_wanted(request, fields)
    # Client libraries that know no exchange can send their token as the secret.
    if is_jwt(secret):
        return _describe(exchange_token(client_id=client_id, token=secret, **wanted), fields)
    return _describe(tokens.issue_token(client_id=client_id, client_secret=secret, **wanted), fields)


def _grant_exchange(request: HttpRequest, fields: Mapping[str, str]) -> dict[str, Any]:
    for name in ("subject_token_type", "requested_token_type"):
        if fields.get(name, "").removeprefix(_TYPE) not in ("", "jwt", "id_token", "access_token"):
            raise InvalidRequest(f"{name} must be {_TYPE}jwt.")
    if fields.get("actor_token"):
        raise InvalidRequest("actor_token is not supported.")
    client_id, token = _client_id(request, fields), _required(fields, "subject_token")
    try:
        issued = exchange_token(client_id=client_id, token=token, **_read_wanted(request, fields))
    except InvalidClient as error:
        raise InvalidRequest(error.message) from error  # RFC 8693 2.2.2
    return _describe(issued, fields) | {"issued_token_type": f"{_TYPE}access_token"}


def _grant_to_login(request: HttpRequest, fields: Mapping[str, str]) -> dict[str, Any]:
    if fields["grant_type"] == DEVICE_GRANT:
        granted = device_codes.poll(device_code=_required(fields, "device_code"))
    else:
        token, address = _required(fields, "refresh_token"), source_address_of(request)
        granted = logins.refresh(
            refresh_token=token, scopes=_scopes(fields), source_address=address, throttle=count_token
        )
    return _describe(granted.access, fields) | {
        "refresh_token": granted.refresh_token,
        "organization_id": granted.organization_id,
        "organization_name": granted.organization_name,
    }


def _read_wanted(request: HttpRequest, fields: Mapping[str, str]) -> dict[str, Any]:
    audience, address = fields.get("audience", ""), source_address_of(request)
    _refuse_stray_characters("audience", audience, InvalidTarget)
    return {"audience": audience, "scopes": _scopes(fields), "source_address": address, "throttle": count_token}


def _scopes(fields: Mapping[str, str]) -> list[str]:
    return fields.get("scope", "").split()


def _required(fields: Mapping[str, str], name: str) -> str:
    if value := fields.get(name, "").strip():
        return value
    raise InvalidRequest(f"{name} is missing from the body.")


def _client_id(request: HttpRequest, fields: Mapping[str, str]) -> str:
    return _parse_basic_auth(request.headers.get("Authorization", ""))[0] or _required(fields, "client_id")


def _credentials(request: HttpRequest, fields: Mapping[str, str]) -> tuple[str, str]:
    client_id, client_secret = _parse_basic_auth(request.headers.get("Authorization", ""))
    if client_id and fields.get("client_secret"):
        raise InvalidRequest("Send the secret in the Authorization header or in the body, not both.")
    if client_id and fields.get("client_id", "") not in ("", client_id):
        raise InvalidRequest("The Authorization header and the body name different clients.")
    client_id = client_id or fields.get("client_id", "")
    client_secret = client_secret or fields.get("client_secret", "")
    if is_jwt(client_secret):
        client_secret = client_secret.strip()  # it usually comes from a file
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
    # The Keycloak interceptor of Camunda 7's JavaScript client writes a colon after the scheme.
    if scheme.lower() not in ("basic", "basic:"):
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
