"""Clients that take all of a node's connections, with a canary in each text that they can choose."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from joserfc import jwt
from joserfc.jwk import RSAKey

from embedded.http_client import wait_for
from provisioning.backends.engine import endpoint
from tests.e2e.clusters import Cluster

CANARIES = ("job type", "worker name", "user agent", "user name", "forged client id")
# docs/build/limits.md allows 1,000.
_CONNECTIONS = 1005
_STRANGERS = 30


@contextmanager
def holding_all_connections(cluster: Cluster, token: str, canaries: Mapping[str, str]) -> Iterator[str]:
    """Yield the message in which the cluster says that it refuses clients."""
    authority = Path(cluster.variables["REQUESTS_CA_BUNDLE"]).read_text()
    invalid = _list_invalid_headers(token, canaries)
    poll = {"type": canaries["job type"], "worker": canaries["worker name"], "timeout": 1000, "maxJobsToActivate": 1}
    body = json.dumps(poll | {"requestTimeout": 300_000})
    with ExitStack() as held:
        for number in range(_CONNECTIONS):
            # Strangers come last, so that no worker takes their places.
            is_stranger = number >= 1000 - _STRANGERS
            authorization = invalid[number % len(invalid)] if is_stranger else f"Bearer {token}"
            headers = {"Authorization": authorization, "User-Agent": canaries["user agent"]}
            with suppress(OSError):  # the node may refuse the last ones
                connection = endpoint.connect(cluster.variables["ZEEBE_ADDRESS"], authority=authority, seconds=60)
                held.callback(connection.close)
                connection.request("POST", "/v2/jobs/activation", body, {**headers, "Content-Type": "application/json"})
        yield wait_for(lambda: _read_refusal(cluster), seconds=120, what="The condition")


def _list_invalid_headers(token: str, canaries: Mapping[str, str]) -> list[str]:
    """Return a password, and a copy of a token that names another client. Both names look like a client id."""
    password = base64.b64encode(f"{canaries['user name']}:wrong".encode()).decode()
    header, claims = (json.loads(base64.urlsafe_b64decode(f"{part}==")) for part in token.split(".")[:2])
    forged = json.loads(json.dumps(claims).replace(claims["sub"], canaries["forged client id"]))
    return [f"Basic {password}", f"Bearer {jwt.encode(header, forged, RSAKey.generate_key(2048))}"]


def _read_refusal(cluster: Cluster) -> str | None:
    conditions = cluster.customer.api("GET", cluster.path)["conditions"]
    return next((it["message"] for it in conditions if it["type"] == "ClientsAdmitted"), None)
