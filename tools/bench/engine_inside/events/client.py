"""Asks a node's view."""

from __future__ import annotations

import json
import ssl
from http import HTTPStatus
from http.client import HTTPSConnection
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from tools.bench.engine_inside.running_node import RunningNode


class ViewClient:
    """One connection to a node's view."""

    def __init__(self, node: RunningNode) -> None:
        self._headers = {"authorization": f"Bearer {(node.folder / 'token').read_text()}"}
        context = ssl.create_default_context(cafile=node.folder / "tls.crt")
        self._connection = HTTPSConnection(node.address, context=context, timeout=60)

    def ask(self, path: str, body: bytes | None = None, method: str = "") -> Any:
        """Return the answer. The method is GET by default, or POST with a body."""
        self._connection.request(method or ("POST" if body else "GET"), f"/view/v1/{path}", body, self._headers)
        response = self._connection.getresponse()
        content = response.read()
        if response.status != HTTPStatus.OK:
            raise RuntimeError(f"{path} has failed: {content!r}")
        return json.loads(content)

    def close(self) -> None:
        """End the connection."""
        self._connection.close()
