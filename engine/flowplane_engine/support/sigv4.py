"""AWS's signature version 4. It looks for no key, so a tenant's request is never signed with the node's identity."""

from __future__ import annotations

import hashlib
import hmac
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final
from urllib.parse import parse_qsl, quote

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

REGION_PATTERN: Final = "[a-z]+(?:-[a-z]+)+-[0-9]+"
_ALGORITHM: Final = "AWS4-HMAC-SHA256"


@dataclass(frozen=True, repr=False)
class Signer:
    """One key for one service in one region. A path is given as it is sent: encoded, and with its query."""

    service: str
    region: str
    access_key: str
    secret_key: str
    session_token: str = ""

    def sign(self, method: str, host: str, path: str, body: bytes = b"") -> dict[str, str]:
        """Return the headers that a request needs."""
        now, checksum = _read_clock(), hashlib.sha256(body).hexdigest()
        headers = {"host": host, "x-amz-content-sha256": checksum, "x-amz-date": now}
        headers |= {"x-amz-security-token": self.session_token} if self.session_token else {}
        signature = self._compute(now, method, path, headers, checksum)
        proof = f"Credential={self.access_key}/{self._scope(now)}, SignedHeaders={';'.join(headers)}"
        return headers | {"authorization": f"{_ALGORITHM} {proof}, Signature={signature}"}

    def presign(self, host: str, query: Mapping[str, str], expires_seconds: int) -> str:
        """Return the URL of a GET of the host's root, with the signature in its query."""
        now = _read_clock()
        fields = {
            **query,
            "X-Amz-Algorithm": _ALGORITHM,
            "X-Amz-Credential": f"{self.access_key}/{self._scope(now)}",
            "X-Amz-Date": now,
            "X-Amz-Expires": str(expires_seconds),
            "X-Amz-SignedHeaders": "host",
            **({"X-Amz-Security-Token": self.session_token} if self.session_token else {}),
        }
        path = f"/?{_encode_query(fields.items())}"
        signature = self._compute(now, "GET", path, {"host": host}, hashlib.sha256().hexdigest())
        return f"https://{host}{path}&X-Amz-Signature={signature}"

    def _scope(self, now: str) -> str:
        return f"{now[:8]}/{self.region}/{self.service}/aws4_request"

    def _compute(self, now: str, method: str, path: str, headers: Mapping[str, str], checksum: str) -> str:
        path, _, query = path.partition("?")
        lines = [
            method,
            # Every service but S3 encodes the path a second time.
            path if self.service == "s3" else quote(path),
            _encode_query(parse_qsl(query, keep_blank_values=True)),
            *map(":".join, headers.items()),
            "",
            ";".join(headers),
            checksum,
        ]
        text = "\n".join([_ALGORITHM, now, self._scope(now), hashlib.sha256("\n".join(lines).encode()).hexdigest()])
        signature = f"AWS4{self.secret_key}".encode()
        for part in (*self._scope(now).split("/"), text):
            signature = hmac.digest(signature, part.encode(), "sha256")
        return signature.hex()


def _read_clock() -> str:
    return time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())


def _encode_query(fields: Iterable[tuple[str, str]]) -> str:
    return "&".join(map("=".join, sorted((quote(name, safe=""), quote(value, safe="")) for name, value in fields)))
