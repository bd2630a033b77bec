"""The cluster's side of an import."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

from flowplane_client.client import Client
from flowplane_client.errors import OutcomeUnknown, Unavailable
from flowplane_client.imports.source import Json

# Of all files and documents in one request.
MAX_CONTENT_BYTES = 10 * 2**20
_ATTEMPTS = 4


def is_engine_outdated(progress: Json) -> bool:
    """Return whether an import's progress is from an engine before 1.10.0, which knows no zones and no Java classes."""
    return "time_zone" not in progress


class Target:
    """A cluster. `progress` is its import as the last step has left it."""

    def __init__(self, client: Client, cluster_id: str) -> None:
        self._client = client
        self._cluster_id = cluster_id
        self.progress: Json = self.read("get_import")
        # Another person may begin a new import meanwhile, which these steps must not touch.
        self.import_id: str = self.progress["import_id"] or "none"

    @property
    def phase(self) -> str | None:
        """`open`, `committed`, `finishing` or `aborted`."""
        return str(self.progress["phase"]) if self.progress["import_id"] == self.import_id else None

    def refresh(self) -> None:
        """Read the progress again."""
        self.progress = self.read("get_import")

    def read(self, operation: str) -> Any:
        """Return the result of a GET."""
        return self._client.call(operation, cluster_id=self._cluster_id)

    def list_instances(self, state: str | None = None) -> Iterator[Json]:
        """Yield the import's top-level instances."""
        return self._client.iterate("list_imported_instances", cluster_id=self._cluster_id, state=state, limit=1000)

    def list_ids(self, state: str) -> Iterator[str]:
        """Yield the source's ids of the instances in a state."""
        return (instance["id"] for instance in self.list_instances(state))

    def advance(self, operation: str, **members: Any) -> None:
        """Make a step that returns the progress."""
        self.progress = self.send(operation, members)

    def change_instances(self, action: str, ids: list[str]) -> list[Json]:
        """Return the outcomes of a decision about instances."""
        return self.send("change_imported_instances", {"disposition": action, "ids": ids})["items"] if ids else []

    def send(self, operation: str, members: Json, *, is_dry_run: bool = False) -> Any:
        """Make a step. Each is safe to repeat, so a lost answer only costs another attempt."""
        body = {"import_id": self.import_id, **{name: it for name, it in members.items() if it is not None}}
        for attempt in range(_ATTEMPTS):
            time.sleep(attempt)
            try:
                return self._client.call(operation, cluster_id=self._cluster_id, body=body, dry_run=is_dry_run or None)
            except OutcomeUnknown:
                continue
        raise Unavailable(
            "The cluster does not confirm the import's next step. Run the same command again to continue."
        )
