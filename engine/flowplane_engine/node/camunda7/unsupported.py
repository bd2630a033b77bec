"""Counts the requests that get 501, and tells the view, which shows a team what its application lacks here.

Only fixed names are kept, so the counts are bounded and hold no id or other text of a client. `operations.txt`
has the method and path of each operation in the OpenAPI document of Camunda 7.24.0, which Maven has as
`org.camunda.bpm:camunda-engine-rest-openapi` (Apache-2.0).
"""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.protocol.camunda7.names import UNSUPPORTED_PATH
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from flowplane_engine.node.camunda7.request import Cluster

_PAUSE_SECONDS: Final = 5
# Camunda 7 serves these, but its OpenAPI document leaves them out.
_CMMN_PATHS: Final = (
    "/case-definition",
    "/case-execution",
    "/case-instance",
    "/history/case-activity-instance",
    "/history/case-definition",
    "/history/case-instance",
)


@cache
def list_operations() -> list[str]:
    """Return all operations of Camunda 7, such as "GET /task/{id}"."""
    return Path(__file__).with_name("operations.txt").read_text().splitlines()


def name_operation(method: str, path: str) -> str:
    """Return the operation that a request means, or "" if Camunda 7 has none either."""
    for prefix in _CMMN_PATHS:
        if f"{path}/".startswith(f"{prefix}/"):
            return f"{prefix} (CMMN)"
    given = f"{method} {path}".split("/")
    matches = []
    for operation in list_operations():
        segments = operation.split("/")
        pairs = zip(segments, given, strict=True)
        if len(segments) == len(given) and all(own == other or own.startswith("{") for own, other in pairs):
            matches.append(operation)
    # A brace sorts after all letters, so a fixed segment goes before a variable one.
    return min(matches, default="")


class UnsupportedCalls:
    """The counts that the view does not have yet."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._counts: Counter[str] = Counter()
        self._reporting: asyncio.Task[None] | None = None

    def note(self, method: str, path: str) -> None:
        """Count a request, without delaying its response."""
        if self._cluster.view is not None:
            self._counts[name_operation(method, path)] += 1
            if self._reporting is None or self._reporting.done():
                self._reporting = self._cluster.background.start(self._report())

    async def _report(self) -> None:
        while counts := self._counts.copy():
            with suppress(Refused, *NODE_ERRORS):
                await self._cluster.read_view(f"POST {UNSUPPORTED_PATH}", body=dict(counts))
                self._counts -= counts
            await asyncio.sleep(_PAUSE_SECONDS)
