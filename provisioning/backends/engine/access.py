"""Brings revocations to a node, and reads its journal of changes. Only ids, numbers and codes are passed on."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from http import HTTPStatus
from typing import Any, NamedTuple
from uuid import UUID

from common.errors import Temporary
from provisioning.backends.engine.client import NodeClient
from provisioning.backends.engine.node import TIMEOUTS

# A node reads 8 kB of a request, and a proxy may quote the separators.
_PER_REQUEST = 100


class EngineChange(NamedTuple):
    """What a credential has changed directly at the engine. `operation` is an id of the view's contract."""

    id: UUID
    at: datetime
    client_id: str
    operation: str
    setting_id: str
    is_confirmed: bool
    covers_repeats: bool


def send_revocations(client: NodeClient, revocations: Sequence[tuple[str, int]]) -> None:
    """Return once a node has stored these, which are in their order. Raises `Temporary`."""
    after = _ask(client, "GET", "status").get("revoked_through")
    # A node that is ahead has heard from a newer copy of the database.
    if not revocations or type(after) is not int or after > revocations[-1][1]:
        after = 0
    missing = [it for it in revocations if it[1] > after]
    is_stored = True
    for start in range(0, len(missing), _PER_REQUEST):
        part = missing[start : start + _PER_REQUEST]
        items, through = ",".join(f"{subject}:{number}" for subject, number in part), part[-1][1]
        response = _ask(client, "POST", f"revocations?after={after}&through={through}&items={items}")
        is_stored, after = response.get("revoked_through") == through, through
    if not is_stored:
        raise Temporary("The engine has not stored a revocation.")


def encode_revocations(revocations: Sequence[tuple[str, int]]) -> str:
    """Return the form in which a node reads them at its start."""
    return json.dumps({"numbers": dict(revocations)}, separators=(",", ":"))


def read_changes(client: NodeClient) -> list[EngineChange]:
    """Return the oldest changes that a node keeps. Raises `Temporary`."""
    response = _ask(client, "GET", "changes")
    with suppress(ValueError, LookupError, TypeError, OverflowError, OSError):
        return [
            EngineChange(
                UUID(str(it["id"])),
                datetime.fromtimestamp(it["at"] / 1000, UTC),
                _keep_if("fpc_[A-Za-z0-9]{20}", it["client_id"]),
                str(it["operation"]),
                _keep_if("(wh|ex|so|er|sk)_[0-9a-f]{16}", it["setting_id"]),
                it["is_confirmed"] is True,
                it.get("covers_repeats") is True,
            )
            for it in response["items"][:_PER_REQUEST]
        ]
    raise Temporary("The engine's list of changes cannot be read.")


def delete_changes(client: NodeClient, changes: Sequence[EngineChange]) -> None:
    """Let a node forget changes. Raises `Temporary`."""
    _ask(client, "POST", f"changes/delete?ids={','.join(it.id.hex for it in changes)}")


def _keep_if(pattern: str, text: str) -> str:
    return text if re.fullmatch(pattern, text) else ""


def _ask(client: NodeClient, method: str, path: str) -> dict[str, Any]:
    response = client.request(method, path, timeouts=TIMEOUTS)
    if response is None or response.status != HTTPStatus.OK or not isinstance(content := response.content, dict):
        raise Temporary("The engine is not responding.")
    return content
