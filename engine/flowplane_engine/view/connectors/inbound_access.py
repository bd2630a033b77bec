"""Checks who calls a webhook. Everything raises `Refused` for the caller's faults, and `Unusable` for the model's."""

from __future__ import annotations

import asyncio
import base64
import hmac
import re
import time
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import quote, urlencode

import msgspec
from joserfc import jwk, jws, jwt
from joserfc.errors import JoseError

from flowplane_engine.languages.bpmn.http_settings import read_hmac_algorithm
from flowplane_engine.languages.feel import decode_json, encode_json
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.connectors.content import to_text
from flowplane_engine.view.connectors.errors import Unusable
from flowplane_engine.view.connectors.rest_request import read_target
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient
from flowplane_engine.view.outbound.rules import HttpRules

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.connectors.inbound_request import HookCall

# With a shared key, whoever reads the key set could sign.
_ALGORITHMS: Final = [f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512)]
_INVALID: Final = (JoseError, ValueError, TypeError, LookupError, AttributeError, RecursionError)
_SCOPES: Final = ({"BODY"}, {"URL", "BODY"}, {"URL", "PARAMETERS"}, {"URL", "PARAMETERS", "BODY"})
_KEYS_SECONDS: Final = 600.0
# Callers choose a token's key id, and must not make the cluster flood the issuer.
_REFETCH_SECONDS: Final = 10.0
_MAX_KEY_SETS: Final = 50
_MAX_KEYS: Final = 20
_CLOCK_TOLERANCE_SECONDS: Final = 5


@dataclass(slots=True)
class _KeySet:
    keys: list[Any] = field(default_factory=list)
    expires_at: float = 0
    next_fetch_at: float = 0
    fetching: asyncio.Lock = field(default_factory=asyncio.Lock)


class IssuerKeys:
    """Fetches the keys of JWTs under the address rules, and keeps them for a while."""

    def __init__(self, networks: Sequence[str]) -> None:
        self._http_client = HttpClient(
            HttpRules("issuer", timeout_seconds=5, max_response_bytes=128 * 1024), networks, lookups=4
        )
        self._find_set = lru_cache(_MAX_KEY_SETS)(lambda _: _KeySet())

    async def find(self, call: HookCall) -> list[Any]:
        """Return the keys that may have signed the caller's token, if the webhook asks for one."""
        if _read_kind(call) != "JWT":
            return []
        try:
            key_id = jws.extract_compact(_read_credentials(call, "bearer").encode()).headers().get("kid")
        except _INVALID:
            raise _refuse() from None
        known = self._find_set(target := read_target(call.read("auth.jwt.jwkUrl")))
        if known.expires_at < time.monotonic() or not any(key_id in (None, it.kid) for it in known.keys):
            async with known.fetching:
                if known.next_fetch_at < (now := time.monotonic()):
                    known.next_fetch_at = now + _REFETCH_SECONDS
                    with suppress(RemoteFailed, *_INVALID):
                        response = await self._http_client.send(target, {}, b"", "GET")
                        known.keys = _read_keys(response.body)
                        known.expires_at = now + _KEYS_SECONDS
        if known.expires_at < time.monotonic():
            raise Refused("The keys of the token's issuer cannot be read now.", HTTPStatus.SERVICE_UNAVAILABLE)
        return [it for it in known.keys if key_id in (None, it.kid)]


def _read_keys(body: bytes) -> list[Any]:
    keys = []
    for entry in msgspec.json.decode(body)["keys"][:_MAX_KEYS]:
        with suppress(*_INVALID):
            keys.append(jwk.import_key(entry))
    return keys


def authenticate(call: HookCall, keys: list[Any]) -> None:
    """Check the signature and the credentials. `keys` are from `IssuerKeys`."""
    if call.hook.settings.get("shouldValidateHmac") == "enabled":
        _check_signature(call)
    match _read_kind(call):
        case "BASIC":
            pair = f"{_require(call, 'auth.username')}:{_require(call, 'auth.password')}"
            _compare(_read_credentials(call, "basic"), [base64.b64encode(pair.encode()).decode()])
        case "APIKEY":
            call.vault.hide(expected := _require(call, "auth.apiKey"))
            given = None
            with suppress(Refused):
                given = call.evaluate("auth.apiKeyLocator", call.original)
            _compare(to_text(given), [expected])
        case "JWT":
            _check_token(call, keys)


def _check_signature(call: HookCall) -> None:
    headers = call.request.headers
    scopes = {it.upper() for it in _read_list(call.read("hmacScopes"))}
    key = _require(call, "hmacSecret").encode()
    algorithm = read_hmac_algorithm(call.hook.settings)
    digests = [hmac.digest(key, it, algorithm) for it in _list_signed(call, scopes or {"BODY"})]
    given = headers.get(_require(call, "hmacHeader").lower(), "").removeprefix(f"{algorithm}=")
    _compare(given, [text for it in digests for text in (it.hex(), it.hex().upper(), base64.b64encode(it).decode())])


def _list_signed(call: HookCall, scopes: set[str]) -> list[bytes]:
    request = call.request
    if scopes not in _SCOPES:
        raise Unusable("The hmacScopes must be BODY, or URL with BODY or PARAMETERS.")
    if "URL" not in scopes:
        return [request.body]
    if "BODY" not in scopes or ("PARAMETERS" in scopes and request.method == "GET"):
        endings = _list_signed_queries(call)
    else:
        endings = _list_signed_bodies(call)
        if request.method == "GET" and not request.body:
            endings += _list_signed_queries(call)
    # A proxy may have ended TLS.
    address = request.headers.get("host", "") + request.target.partition("?")[0]
    return [f"{scheme}://{address}{ending}".encode() for scheme in ("https", "http") for ending in endings]


def _list_signed_queries(call: HookCall) -> list[str]:
    """Senders differ in the order of the parameters, and in how they encode a space."""
    pairs = list(call.parameters.items())
    orders = (pairs, sorted(pairs))
    return [f"?{query}" for it in orders for query in (urlencode(it), urlencode(it, quote_via=quote))]


def _list_signed_bodies(call: HookCall) -> list[str]:
    """Senders sign compact JSON, or the sorted names and values of a form. Neither would cover an uploaded file."""
    if not isinstance(call.body, dict | list) or call.files:
        raise _refuse()
    texts = [encode_json(call.body).decode()]
    if isinstance(call.body, dict) and all(isinstance(it, str) for it in call.body.values()):
        texts.append("".join(name + value for name, value in sorted(call.body.items())))
    return texts


def _check_token(call: HookCall, keys: list[Any]) -> None:
    token = _read_credentials(call, "bearer")
    names = {"iss": "auth.jwt.issuer", "aud": "auth.jwt.audience"}
    rules: dict[str, Any] = {"exp": {"essential": True}}
    for claim, name in names.items():
        if name in call.hook.settings:
            rules[claim] = {"essential": True, "value": _require(call, name)}
    registry = jws.JWSRegistry(algorithms=_ALGORITHMS, strict_check_header=False)
    for key in keys:
        with suppress(*_INVALID):
            claims = jwt.decode(token, key, registry=registry).claims
            jwt.JWTClaimsRegistry(leeway=_CLOCK_TOLERANCE_SECONDS, **rules).validate(claims)
            break
    else:
        raise _refuse()
    if required := _read_list(call.read("auth.jwt.requiredPermissions")):
        granted = call.evaluate("auth.jwt.permissionsExpression", decode_json(msgspec.json.encode(claims)))
        if not isinstance(granted, list) or not all(it in granted for it in required):
            raise Refused("The token lacks a role that this webhook requires.", HTTPStatus.FORBIDDEN)


def _read_kind(call: HookCall) -> str:
    return call.hook.settings.get("auth.type", "NONE").upper()


def _read_credentials(call: HookCall, scheme: str) -> str:
    given, _, credentials = call.request.headers.get("authorization", "").partition(" ")
    if given.lower() != scheme:
        raise _refuse()
    call.vault.hide(credentials)
    return credentials.strip()


def _read_list(value: Any) -> list[str]:
    if not isinstance(value, list | str):
        raise Unusable("Its roles and hmacScopes must be lists of texts.")
    if isinstance(value, list):
        return [to_text(it) for it in value]
    return re.findall(r'[^\s,"\[\]]+', value)


def _require(call: HookCall, name: str) -> str:
    # A pasted secret often ends in a line break, which no caller sends and no page shows.
    if not (text := to_text(call.read(name)).rstrip("\r\n")):
        raise Unusable(f"The value of {name} is empty.")
    return text


def _compare(given: str, accepted: list[str]) -> None:
    if not any(hmac.compare_digest(given.encode(), it.encode()) for it in accepted):
        raise _refuse()


def _refuse() -> Refused:
    return Refused("The request's credentials or signature are missing or not valid.", HTTPStatus.UNAUTHORIZED)
