"""Exchanges a client's id and secret for an access token, as the client would do itself if it knew OAuth."""

from __future__ import annotations

import asyncio
import logging
import re
from http import HTTPStatus
from http.client import HTTPException
from time import monotonic
from typing import TYPE_CHECKING, Annotated, Final, NamedTuple
from urllib.parse import urlencode, urlsplit

import msgspec

from flowplane_engine.node.gateway.access.kept_tokens import KeptTokens, hash_credentials
from flowplane_engine.node.gateway.access.turns import Turns
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.short_requests import send_request

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.gateway.access.authentication import TokenVerifier

logger = logging.getLogger(__name__)

# The same credentials get the same refusal for this long, without another request.
FAILURE_SECONDS: Final = 10
# New secrets take turns in the order of their arrival, so that guesses can delay a right one but not keep it out.
# A wrong one keeps its turn for a while, which protects the token endpoint.
TURNS_AT_ONCE: Final = 4
PENALTY_SECONDS: Final = 0.2
# Scanners try short passwords. These have a queue of their own, so that they delay no generated secret.
_MIN_GENERATED_LENGTH: Final = 32
_TIMEOUT_SECONDS: Final = 10.0
_RETRY_LATER: Final = (("retry-after", str(FAILURE_SECONDS)),)
_WRONG: Final = "The user and password are not the client id and secret of an active credential of this cluster."
_TOO_MANY: Final = "Too many passwords were tried just now. Check the client id and secret, and try again later."
_UNAVAILABLE: Final = "The password cannot be checked now, because the engine gets no token from its token endpoint."


class _Answer(msgspec.Struct):
    access_token: str
    expires_in: Annotated[float, msgspec.Meta(ge=0, le=10**10)] = 600


class _Failure(NamedTuple):
    until: float
    detail: str
    status: HTTPStatus
    headers: tuple[tuple[str, str], ...]

    def refuse(self) -> Refused:
        return Refused(self.detail, self.status, headers=self.headers)


class _Attempts:
    """The exchanges that share a queue: those in progress and those that have just failed, by their digests."""

    def __init__(self) -> None:
        self.running: dict[str, asyncio.Task[str | _Failure]] = {}
        self.failures: dict[str, _Failure] = {}
        self.turns = Turns(TURNS_AT_ONCE)
        self.outage_count = 0

    def end_turn(self, exchange: asyncio.Task[str | _Failure]) -> None:
        if exchange.cancelled() or exchange.exception() or isinstance(exchange.result(), str):
            self.turns.release()
        else:
            exchange.get_loop().call_later(PENALTY_SECONDS, self.turns.release)

    def find_failure(self, digest: str) -> _Failure | None:
        now = monotonic()
        self.failures = {key: failure for key, failure in self.failures.items() if failure.until > now}
        return self.failures.get(digest)


class TokenExchange:
    """Turns credentials, which are `ID:SECRET`, into the authorization header of a verified token."""

    def __init__(
        self, url: str, audience: str, verifier: TokenVerifier, tokens: KeptTokens, chain: Path | None = None
    ) -> None:
        """The authority in the node's own certificate `chain` is trusted too, since it may also sign the endpoint's."""
        self._chain = chain
        self._url = urlsplit(url)
        # Clients ask for the cluster's id, and the endpoint adds the current version.
        self._audience = re.sub("/[0-9]+$", "", audience)
        self._verifier = verifier
        self._tokens = tokens
        self._short_attempts = _Attempts()
        self._long_attempts = _Attempts()

    def find(self, credentials: str) -> str | None:
        """Return the header of a kept token that is still valid, and renew it in the background if that is due."""
        kept = self._tokens.by_digest.get(hash_credentials(credentials))
        if kept is None:
            return None
        header = f"Bearer {self._tokens.decrypt(kept, credentials)}"
        try:
            self._verifier.authorize(header)
        except Refused:
            return None
        if kept.renew_ms <= read_wall_ms() and self._choose_attempts(credentials).find_failure(kept.digest) is None:
            self._start(kept.digest, credentials)
        return header

    def read_kept(self, credentials: str) -> str | None:
        """Return the header of the kept token, without checking or renewing it."""
        kept = self._tokens.by_digest.get(hash_credentials(credentials))
        return None if kept is None else f"Bearer {self._tokens.decrypt(kept, credentials)}"

    async def fetch(self, credentials: str) -> str:
        """Return the header of a new token, or raise `Refused`. Concurrent callers share one request."""
        if not self._url.netloc:
            raise refuse_password("This engine takes no passwords, because it runs without --token-url. Send a token.")
        digest = hash_credentials(credentials)
        attempts = self._choose_attempts(credentials)
        if self._is_new(attempts, digest):
            await self._start_in_turn(attempts, digest, credentials)
            if header := self.find(credentials):
                return header
        if failure := attempts.find_failure(digest):
            raise failure.refuse()
        result = await asyncio.shield(self._start(digest, credentials))
        if isinstance(result, _Failure):
            raise result.refuse()
        return result

    def _is_new(self, attempts: _Attempts, digest: str) -> bool:
        return not (digest in self._tokens.by_digest or digest in attempts.running or attempts.find_failure(digest))

    async def _start_in_turn(self, attempts: _Attempts, digest: str, credentials: str) -> None:
        """An outage empties the queue, since each turn would take long."""
        outage_count = attempts.outage_count
        await attempts.turns.acquire(digest)
        if not self._is_new(attempts, digest):
            attempts.turns.release()
        elif attempts.outage_count != outage_count:
            attempts.turns.release()
            raise Refused(_UNAVAILABLE, RpcStatus.UNAVAILABLE, headers=_RETRY_LATER)
        else:
            self._start(digest, credentials).add_done_callback(attempts.end_turn)

    def _choose_attempts(self, credentials: str) -> _Attempts:
        if len(credentials.partition(":")[2]) < _MIN_GENERATED_LENGTH:
            return self._short_attempts
        return self._long_attempts

    def _start(self, digest: str, credentials: str) -> asyncio.Task[str | _Failure]:
        running = self._choose_attempts(credentials).running
        if digest not in running:
            running[digest] = asyncio.create_task(self._exchange(digest, credentials))
        return running[digest]

    async def _exchange(self, digest: str, credentials: str) -> str | _Failure:
        attempts = self._choose_attempts(credentials)
        try:
            answer = await self._request(credentials)
            header = f"Bearer {answer.access_token}"
            self._verifier.authorize(header)
            await self._tokens.keep(credentials, answer.access_token, answer.expires_in)
            return header
        except Refused as refusal:
            failure = _Failure(monotonic() + FAILURE_SECONDS, refusal.detail, refusal.status, refusal.headers)
            attempts.failures[digest] = failure
            if refusal.status is HTTPStatus.SERVICE_UNAVAILABLE:
                attempts.outage_count += 1
            return failure
        finally:
            del attempts.running[digest]

    async def _request(self, credentials: str) -> _Answer:
        client_id, _, secret = credentials.partition(":")
        form = {
            "grant_type": "client_credentials",
            "client_id": client_id,
            "client_secret": secret,
            "audience": self._audience,
        }
        headers = {"host": self._url.netloc, "content-type": "application/x-www-form-urlencoded"}
        try:
            status, _, body = await send_request(
                "POST", self._url, headers, _TIMEOUT_SECONDS, urlencode(form).encode(), self._chain
            )
            if status == HTTPStatus.OK:
                return msgspec.json.decode(body, type=_Answer, strict=False)
        except (OSError, HTTPException, ValueError, OverflowError, RecursionError, msgspec.MsgspecError) as error:
            raise _report_outage(type(error).__name__) from None
        # A 400 without OAuth's member comes from elsewhere, such as from a server that does not know the URL's host.
        if status == HTTPStatus.UNAUTHORIZED or (status == HTTPStatus.BAD_REQUEST and b'"error"' in body):
            raise refuse_password(_WRONG)
        if status == HTTPStatus.TOO_MANY_REQUESTS:
            raise Refused(_TOO_MANY, HTTPStatus.TOO_MANY_REQUESTS, headers=_RETRY_LATER)
        raise _report_outage(f"status_{status}")


def refuse_password(detail: str) -> Refused:
    """Return a 401 that asks for a user and a password."""
    return Refused(detail, RpcStatus.UNAUTHENTICATED, headers=(("www-authenticate", 'Basic realm="engine-rest"'),))


def _report_outage(reason: str) -> Refused:
    logger.warning("token_endpoint_failed reason=%s", reason)
    return Refused(_UNAVAILABLE, RpcStatus.UNAVAILABLE, headers=_RETRY_LATER)
