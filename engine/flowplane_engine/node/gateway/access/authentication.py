"""Authenticates callers by bearer token. Tokens are verified locally with public keys."""

from __future__ import annotations

import json
from itertools import product
from time import time
from typing import TYPE_CHECKING, Any, NamedTuple

from joserfc import jws, jwt
from joserfc.errors import ExpiredTokenError, InvalidClaimError, JoseError, MissingClaimError

from flowplane_engine.node.gateway.access.audiences import Audiences
from flowplane_engine.node.gateway.access.token_keys import TokenKeyFile, TokenKeys
from flowplane_engine.node.gateway.limited_callers import REVISION_PREFIX
from flowplane_engine.node.server.admission import FLOWPLANE, NOBODY
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import ACTOR_PREFIX, Scope
from flowplane_shared.job_types import COMPATIBLE_SCOPES, LIMITED_SCOPE, LIMITED_SUFFIX, REVISION_CLAIM
from flowplane_shared.sleep import PASSIVE_SCOPE

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.gateway.access.revocations import Revocations

ALGORITHMS = ("RS256", "ES256")
# This is many times the length of a real token. Checking a longer token would only cost time.
MAX_TOKEN_CHARACTERS = 8192
MAX_CACHED_TOKENS = 1000
# How far this host's clock may be behind the issuer's. It does not make an expired token valid.
CLOCK_TOLERANCE_SECONDS = 600
# A token for the audience with this suffix opens only the view. Releases without a view refuse it.
VIEW_SUFFIX = "/view"
# A token with this suffix opens what its scopes say. Releases that would ignore them refuse it.
SCOPED_SUFFIX = "/scoped"
_CREDENTIAL_SUFFIXES = (SCOPED_SUFFIX, LIMITED_SUFFIX)
_SUFFIXES = ("", VIEW_SUFFIX, *_CREDENTIAL_SUFFIXES)

# The holder of a token without a subject.
_UNNAMED = "unnamed"
_MISSING = "This engine needs an access token, in the header `authorization: Bearer TOKEN`."
_NOT_SIGNED = "The access token is not signed with a key that this engine accepts."
_EXPIRED = "The access token has expired."
_REVOKED = "The access token was revoked. Request a new one."
_WRONG_CLAIMS = {
    "aud": "The access token is for another engine, or was revoked.",
    "iss": "This engine accepts no access tokens of that issuer.",
}


class _Grant(NamedTuple):
    """What a token allows until it expires. Its subject is among the scopes."""

    expiry: float
    scopes: frozenset[str]
    opens_all: bool


class TokenVerifier:
    """Checks access tokens.

    A token must be signed with a key of the file (RS256 or ES256), be for this audience, have an expiry, and come from
    an accepted issuer if the file names any. A new audience invalidates all earlier tokens, unless theirs is listed.

    Attributes:
        used_at: when a client last showed a valid token, in seconds since 1970.
        first_used_at: when a client first did so after this was set to 0.
    """

    def __init__(
        self,
        key_file: Path,
        audience: str,
        earlier_audiences: tuple[str, ...] = (),
        revocations: Revocations | None = None,
    ) -> None:
        """Read the keys.

        Raises:
            InvalidKeyFile: the file has no keys.
            ValueError: there is no audience.
        """
        if not audience:
            raise ValueError("Token keys need an audience. Without one, tokens for other engines would be accepted.")
        self._audiences = Audiences((audience, *earlier_audiences), revocations)
        self._own_names = (self._audiences.name, *earlier_audiences)
        self._revocations = revocations
        self.used_at = 0.0
        self.first_used_at = 0.0
        self._key_file = TokenKeyFile(key_file)
        self._watched_keys = self._key_file.latest()
        self._use(self._watched_keys)

    @property
    def checks_issuers(self) -> bool:
        """Whether the file names the accepted issuers."""
        return self._keys.issuers is not None

    def authorize(self, header: str) -> frozenset[str] | None:
        """Return the scopes of a call's authorization header, or None if its token allows everything.

        Raises:
            Refused: UNAUTHENTICATED, upon which clients ask for a new token.
        """
        grant = self._find_grant(header)
        if grant.opens_all:
            return None
        if Scope.CREDENTIAL not in grant.scopes:
            raise _refusal("The access token opens only the history of this engine.")
        return grant.scopes

    def read_scopes(self, header: str) -> frozenset[str]:
        """Return the scopes and the subject of any token, also one for the view. Raises as `authorize`."""
        return self._find_grant(header).scopes

    def forget_tokens(self) -> None:
        """Check every token again at its next use."""
        self._use(self._keys)

    def notice_withdrawal(self) -> bool:
        """Return whether all keys were replaced since the last call. A planned rotation always keeps one."""
        earlier = self._watched_keys
        self._watched_keys = self._key_file.latest()
        if earlier is self._watched_keys:
            return False
        kept = {key.thumbprint() for key in self._watched_keys.keys}
        return kept.isdisjoint([key.thumbprint() for key in earlier.keys])

    def opens_only_view(self, header: str) -> bool:
        """Return whether a header has a valid token for the view alone."""
        try:
            return Scope.CREDENTIAL not in self.read_scopes(header)
        except Refused:
            return False

    def identify(self, header: str) -> str:
        """Return whose valid token a header has, without counting a use. Only Flowplane has tokens for the view."""
        used_at, first_used_at = self.used_at, self.first_used_at
        try:
            scopes = self.read_scopes(header)
        except Refused:
            return NOBODY
        finally:
            self.used_at, self.first_used_at = used_at, first_used_at
        if Scope.CREDENTIAL not in scopes:
            return FLOWPLANE
        return next((it.removeprefix(ACTOR_PREFIX) for it in scopes if it.startswith(ACTOR_PREFIX)), _UNNAMED)

    def explain_revocation(self, header: str, *, is_new_version: bool = False) -> str:
        """Return why an admitted call must end, or "".

        A stream outlasts its token's expiry and its key, but only until the next version. Whoever has stolen a key can
        name future versions.
        """
        try:
            claims = json.loads(jws.extract_compact(header.partition(" ")[2].encode()).payload)
            if self._revocations and self._revocations.refuses(claims):
                return _REVOKED
            if is_new_version and any(str(name).startswith(self._own_names) for name in _list_audiences(claims)):
                self._find_grant(header)
            return ""
        except Refused:
            return _REVOKED
        except JoseError, ValueError, TypeError, AttributeError, RecursionError:
            # Probes and inbound webhooks are admitted with any header.
            return ""

    def _find_grant(self, header: str) -> _Grant:
        scheme, _, token = header.partition(" ")
        if scheme.lower() != "bearer" or not token:
            raise _refusal(_MISSING)
        keys = self._key_file.latest()
        if keys is not self._keys:
            self._use(keys)
        now = time()
        grant = self._grants.get(token)
        if grant is None or grant.expiry <= now:
            self._grants.pop(token, None)
            grant = self._check(token)
            if grant.expiry <= now:
                raise _refusal(_EXPIRED)
            self._remember(token, grant)
        if PASSIVE_SCOPE not in grant.scopes:
            self.used_at = now
            self.first_used_at = self.first_used_at or now
        return grant

    def _use(self, keys: TokenKeys) -> None:
        self._keys = keys
        self._accepted = self._audiences.list_accepted()
        self._claims = jwt.JWTClaimsRegistry(
            leeway=CLOCK_TOLERANCE_SECONDS,
            aud={"essential": True, "values": [name + suffix for name, suffix in product(self._accepted, _SUFFIXES)]},
            exp={"essential": True},
        )
        # The tokens that were accepted with these keys.
        self._grants: dict[str, _Grant] = {}

    def _check(self, token: str) -> _Grant:
        if len(token) > MAX_TOKEN_CHARACTERS:
            raise _refusal(f"The access token has more than {MAX_TOKEN_CHARACTERS} characters.")
        try:
            claims: dict[str, Any] = jwt.decode(token, self._keys.keys, algorithms=ALGORITHMS).claims
            self._claims.validate(claims)
            # The library treats an empty list of accepted values as no restriction.
            if self._keys.issuers is not None and claims.get("iss") not in self._keys.issuers:
                raise InvalidClaimError("iss")
            if self._revocations and self._revocations.refuses(claims):
                raise _refusal(_REVOKED)
            return self._read_grant(claims)
        except ExpiredTokenError:
            raise _refusal(_EXPIRED) from None
        except (InvalidClaimError, MissingClaimError) as error:
            raise _refusal(_WRONG_CLAIMS.get(error.claim, f"The access token lacks a valid {error.claim}.")) from None
        except JoseError, ValueError, TypeError, OverflowError, RecursionError:
            raise _refusal(_NOT_SIGNED) from None

    def _read_grant(self, claims: dict[str, Any]) -> _Grant:
        audiences = _list_audiences(claims)
        scopes = set(str(claims.get("scope", "")).split()) - {Scope.CREDENTIAL}
        opens_all = any(audience in audiences for audience in self._accepted)
        if opens_all:
            scopes = set(map(str, Scope)) - {LIMITED_SCOPE}
        elif any(name + suffix in audiences for name, suffix in product(self._accepted, _CREDENTIAL_SUFFIXES)):
            if LIMITED_SCOPE in scopes:
                scopes &= COMPATIBLE_SCOPES
                revisions = self._revocations.min_list_revisions if self._revocations else {}
                min_revision = max(revisions.get(str(claims.get("sub")), 0), int(claims.get(REVISION_CLAIM, 0)))
                scopes.add(f"{REVISION_PREFIX}{min_revision}")
            scopes.add(Scope.CREDENTIAL.value)
            scopes.discard(PASSIVE_SCOPE)
            # A credential has no tasks of its own, so one scope stands for both.
            if Scope.MANAGE_TASKS in scopes:
                scopes.add(Scope.WORK_TASKS.value)
        if claims.get("sub"):
            scopes.add(f"{ACTOR_PREFIX}{claims['sub']}")
        return _Grant(float(claims["exp"]), frozenset(scopes), opens_all)

    def _remember(self, token: str, grant: _Grant) -> None:
        if len(self._grants) >= MAX_CACHED_TOKENS:
            del self._grants[next(iter(self._grants))]
        self._grants[token] = grant


def _list_audiences(claims: dict[str, Any]) -> list[Any]:
    audiences = claims.get("aud")
    return audiences if isinstance(audiences, list) else [audiences]


def _refusal(message: str) -> Refused:
    return Refused(message, RpcStatus.UNAUTHENTICATED)
