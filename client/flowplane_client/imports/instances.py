"""Sends the source's instances to the cluster, a few at a time, so that the memory does not grow with their number."""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Callable, Container, Iterator
from functools import lru_cache

from flowplane_client.imports.application import Application
from flowplane_client.imports.documents import INSTANCES_AT_ONCE, DocumentReader, needs_item_classes, walk_called
from flowplane_client.imports.models import Models
from flowplane_client.imports.report import Report
from flowplane_client.imports.source import Json, split_into
from flowplane_client.imports.target import MAX_CONTENT_BYTES, Target, is_engine_outdated

_MAX_DOCUMENT_BYTES = 8 * 2**20
# Even a busy cluster stages this much within a request's time.
_BATCH_BYTES = 2**20


class InstanceSender:
    """One pass over the top-level instances.

    Attributes:
        file_count, file_bytes: of their File variables.
    """

    def __init__(self, application: Application, target: Target, reader: DocumentReader, models: Models | None) -> None:
        """With `models`, it is a dry run, and each request brings the models that it needs."""
        self.file_count = 0
        self.file_bytes = 0
        self._application = application
        self._target = target
        self._reader = reader
        self._read_process = lru_cache(20)(models.read_process) if models else None

    def send(self, left: Container[str], report: Report, show: Callable[[int, int], None]) -> None:
        """Stage or check all instances but those that are left behind."""
        total = self._application.count_roots()
        done = 0
        for some in split_into(INSTANCES_AT_ONCE, self._application.list_instances(rootProcessInstances=True)):
            rows = {row["id"]: row for row in some if row["id"] not in left}
            outcomes = list(self._send_some(list(rows.values())))
            if self._read_process is not None:
                # An instance of a running application may have moved while it was read.
                again = [rows[it["id"]] for it in outcomes if it["refusal"]]
                outcomes = [*(it for it in outcomes if not it["refusal"]), *self._send_some(again)]
            for outcome in outcomes:
                report.add_outcome(rows[outcome["id"]], outcome)
            done += len(some)
            show(done, max(total, done))

    def _send_some(self, rows: list[Json]) -> Iterator[Json]:
        batch: list[bytes] = []
        files: dict[str, Json] = {}
        for document in self._reader.read(rows) if rows else ():
            try:
                content = json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()
            except RecursionError, UnicodeError:
                yield {"id": document["id"], "refusal": "Its calls are nested too deeply, or a text is not Unicode."}
                continue
            needed = self._list_files(document)
            if refusal := self._find_refusal(document, content, needed):
                yield {"id": document["id"], "refusal": refusal}
                continue
            if batch and _measure([*batch, content], files | needed) > _BATCH_BYTES:
                yield from self._send_batch(batch, files)
                batch = []
                files = {}
            batch.append(content)
            files |= needed
            variables = (variable for it in walk_called(document) for variable in it["variables"])
            sizes = [len(it["value"]) * 3 // 4 for it in variables if it["type"] == "File"]
            self.file_count += len(sizes)
            self.file_bytes += sum(sizes)
        if batch:
            yield from self._send_batch(batch, files)

    def _find_refusal(self, document: Json, content: bytes, files: dict[str, Json]) -> str:
        if len(content) > _MAX_DOCUMENT_BYTES or _measure([content], files) > MAX_CONTENT_BYTES:
            return "With its variables and called instances, it has more than 8 MB."
        for instance in walk_called(document):
            if instance.get("isIncomplete"):
                return "It has changed while it was read. Stop the application, and try again."
            if instance.get("hasUnlistedTasks"):
                return (
                    f"The source fails to list the tasks of {instance['id']}. "
                    "If an expression in formRefVersion gives a number, store that value as a String."
                )
            if not self._application.is_of_tenant(instance):
                return f"The instance {instance['id']} has another tenant id than the imported definitions."
            if is_engine_outdated(self._target.progress) and (
                names := [it["name"] for it in instance["variables"] if needs_item_classes(it)]
            ):
                return (
                    f"An engine before 1.10.0 would lose the classes in the variable {names[0]!r}, "
                    "so an expression could get another result. Upgrade the cluster first."
                )
        return ""

    def _list_files(self, document: Json) -> dict[str, Json]:
        if self._read_process is None:
            return {}
        ids = {instance["definitionId"] for instance in walk_called(document)}
        return {definition_id: file for definition_id in ids if (file := self._read_process(definition_id))}

    def _send_batch(self, batch: list[bytes], files: dict[str, Json]) -> list[Json]:
        body = {"documents_base64": [b64encode(content).decode() for content in batch], "files": list(files.values())}
        return list(self._target.send("stage_instances", body, is_dry_run=self._read_process is not None)["items"])


def _measure(documents: list[bytes], files: dict[str, Json]) -> int:
    return sum(map(len, documents)) + sum(len(file["content_base64"]) * 3 // 4 for file in files.values())
