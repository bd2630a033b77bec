"""Streams all that a cluster's view shows, or a list of instances. It passes through memory a page at a time."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from urllib.parse import quote

from django.conf import settings
from django.db import transaction
from django.http import HttpResponse
from django.utils import timezone

from billing.documents.download import csv_response
from billing.documents.exports import Cell
from common.errors import ControlPlaneError, InvalidRequest, NotFound, NotPermitted
from common.zip_stream import stream_zip
from provisioning import selectors
from provisioning.domain.releases import is_at_least
from provisioning.errors import SearchTooBroad
from provisioning.selectors import ClusterDetail
from provisioning.workflows.contract import Json, find_read_route, members_of
from provisioning.workflows.reads import query
from tenants import audit
from tenants.actor import Actor
from tenants.roles import Permission
from tenants.scoping import scope
from tenants.services.downloads import stream_while_permitted

PAGE_ITEMS = 200
_WHOLE_VALUES_SINCE = "1.9.0"
# These decide what a download includes.
_CONTENT_PERMISSIONS = frozenset({Permission.WORKFLOWS_READ, Permission.VARIABLES_READ, Permission.WORKFLOWS_WRITE})
_LISTS = (
    *("incidents", "jobs", "timers", "subscriptions", "messages", "events", "repairs", "alerts", "erasures"),
    *("webhooks", "exports", "sources", "monitors", "secrets", "documents", "sender-keys"),
)
_SETTINGS = ("retention", "limits", "settings", "connectors", "job-limits", "cluster-variables", "time-zone")
_INSTANCE_COLUMNS = {
    "Instance": "key",
    "Business key": "business_key",
    "Process": "process_name",
    "Process ID": "process_id",
    "Version": "version",
    "State": "state",
    "Started": "started_at",
    "Ended": "ended_at",
    "Partial history": "is_partial",
    "Incidents": "incident_count",
}
# These follow the variables, so that every column of earlier releases keeps its position.
_TIME_COLUMNS = ("Started (UTC)", "Ended (UTC)", "Duration (ms)", "Age (ms)")


def download(actor: Actor, cluster: ClusterDetail) -> Iterator[bytes]:
    """Record a download and return its chunks. Raises what `query` does, before the first chunk."""
    actor.require(Permission.VARIABLES_READ)
    processes = query(actor, cluster, "processes")
    audit.record(actor, action="cluster.workflows_downloaded", target=cluster.row)
    reader = _Reader(actor, cluster)
    return stream_while_permitted(actor=actor, parts=reader.stream(processes), authorize=reader.authorize)


def download_instances(actor: Actor, cluster: ClusterDetail, wanted: Json) -> HttpResponse:
    """Record a download, and return all instances that match a filter as CSV. Raises what `query` does."""
    gaps = query(actor, cluster, "instances", wanted | {"limit": "1"}).get("view", {}).get("gaps", [])
    audit.record(actor, action="cluster.workflows_downloaded", target=cluster.row)
    variables = (f"Variable {path}" for path in wanted.get("column", ()))
    columns = (*_INSTANCE_COLUMNS, "Current steps (up to 3)", "First error message", "Link", *variables, *_TIME_COLUMNS)
    reader = _Reader(actor, cluster)
    rows = stream_while_permitted(actor=actor, parts=reader.list_rows(wanted, gaps), authorize=reader.authorize)
    return csv_response("instances", columns, rows)


def _find_first_error(instance: Json) -> str:
    held = (it for token in instance["tokens"] for it in (token, *token.get("causes", ())))
    return next((incident["message"] for token in held for incident in token["incidents"]), "")


def format_sheet_time(time: str) -> str:
    """Return a time of the view as spreadsheets recognize it."""
    return f"{datetime.fromisoformat(time).astimezone(UTC):%Y-%m-%d %H:%M:%S}"


def link_instance(cluster: ClusterDetail, key: str) -> str:
    """Return an instance's address. A spreadsheet rounds a key to 15 digits, but leaves it whole in here."""
    return f"{settings.PUBLIC_URL}/clusters/{cluster.row.pk}/view/instances/{key}"


def _list_times(instance: Json, gaps: list[Json], now: datetime) -> tuple[str, str, str, str]:
    """A start or an end within a gap of the history is not the true one, and gives no duration."""
    start = datetime.fromisoformat(instance["started_at"])
    end = datetime.fromisoformat(instance["ended_at"]) if instance["ended_at"] else now
    duration = str(max((end - start) // timedelta(milliseconds=1), 0))
    if instance["state"] == "unknown" or any(_is_within(start, gap) for gap in gaps if gap["kind"] == "history"):
        duration = ""
    if instance["ended_at"]:
        return format_sheet_time(instance["started_at"]), format_sheet_time(instance["ended_at"]), duration, ""
    return format_sheet_time(instance["started_at"]), "", "", duration


def _is_within(time: datetime, gap: Json) -> bool:
    is_after_start = not gap["since_at"] or time > datetime.fromisoformat(gap["since_at"])
    return is_after_start and time <= datetime.fromisoformat(gap["until_at"])


def to_cell(column: Json) -> Cell:
    """Return a variable's value for a spreadsheet."""
    text: str = column["value"] or ""
    if column["is_cut_off"]:
        return f"{text}…"
    # As a text, a negative number would get the apostrophe of a formula.
    if re.fullmatch("-[0-9.]+", text):
        return Decimal(text)
    return str(json.loads(text)) if text.startswith('"') else text


@contextmanager
def _aborting_quietly() -> Iterator[None]:
    try:
        yield
    except ControlPlaneError as error:
        # The server logs this, and the view's sentence may quote workflow state.
        raise ConnectionAbortedError(f"a download of workflow data ended early: {error.code}") from None


@dataclass
class _Reader:
    actor: Actor
    cluster: ClusterDetail
    # The instance, scope and name of each value of which `instances.jsonl` has only the start.
    large_values: list[tuple[str, str, str]] = field(default_factory=list)
    whole_values: int = 0
    forbidden_items: int = 0

    def authorize(self, present: Actor) -> None:
        """Raise unless the caller still sees the cluster, and may read all that this download includes."""
        present.require_all(self.actor.permissions & _CONTENT_PERMISSIONS)
        selectors.cluster(present, self.cluster.row.pk)

    def stream(self, processes: Json) -> Iterator[bytes]:
        with _aborting_quietly():
            yield from stream_zip(self._list_files(processes))

    def list_rows(self, wanted: Json, gaps: list[Json]) -> Iterator[tuple[Cell, ...]]:
        now = timezone.now()
        with _aborting_quietly():
            for row in self._read_list("instances", wanted):
                yield (
                    *("" if row.get(name) is None else str(row[name]) for name in _INSTANCE_COLUMNS.values()),
                    ", ".join(token["element_name"] for token in row["tokens"]),
                    _find_first_error(row),
                    link_instance(self.cluster, row["key"]),
                    *map(to_cell, row.get("columns", ())),
                    *_list_times(row, gaps, now),
                )

    def _list_files(self, processes: Json) -> Iterator[tuple[str, Iterable[Json]]]:
        yield "definitions", self._read_definitions(processes["items"])
        yield "instances", self._read_instances()
        if self.large_values and is_at_least(self.cluster.situation.release, _WHOLE_VALUES_SINCE):
            yield "large-values", self._read_large_values()
        yield from ((path, self._read_list(path)) for path in _LISTS if self._has(path))
        yield from ((path, [self._ask(path)]) for path in _SETTINGS if self._has(path))
        if self._has("monitors/any/model"):
            yield "monitor-models", self._read_monitor_models()
        if self._has("processes/any/performance"):
            yield "performance", self._read_performance(processes["items"])
        if self._has("resources"):
            yield "models", self._read_details("resources", "resource_key", {"versions": "all"})
        if self._has("decision-results"):
            yield "decision-results", self._read_details("decision-results", "key")
        may_open = Permission.WORKFLOWS_WRITE in self.actor.permissions
        if self._has("drafts"):
            yield "drafts", self._read_details("drafts", "id") if may_open else self._read_list("drafts")
        if self._has("documents/content") and may_open:
            yield "document-parts", self._read_document_parts()
        left_out = processes["total"] - len(processes["items"])
        counts = {"cut_off_values": len(self.large_values) - self.whole_values, "forbidden_items": self.forbidden_items}
        yield "summary", [counts | {"processes_left_out": left_out, "view": processes["view"]}]

    def _read_definitions(self, processes: list[Json]) -> Iterator[Json]:
        for process_id in (it["process_id"] for it in processes):
            with suppress(NotFound):
                for version in self._read_versions(f"processes/{quote(process_id, safe='')}"):
                    diagram = None
                    with suppress(NotFound, SearchTooBroad):  # a very large model has no diagram
                        diagram = self._ask(f"definitions/{version['definition_key']}/diagram")
                    yield {"process_id": process_id, **version, "diagram": diagram}

    def _read_performance(self, processes: list[Json]) -> Iterator[Json]:
        for process in processes:
            with suppress(NotFound):
                yield self._ask(f"processes/{quote(process['process_id'], safe='')}/performance", {"period": "1y"})

    def _read_details(self, path: str, key: str, wanted: Json | None = None) -> Iterator[Json]:
        for item in self._read_list(path, wanted):
            try:
                with suppress(NotFound):  # deleted meanwhile
                    yield self._ask(f"{path}/{item[key]}")
            except NotPermitted:  # a model with connectors needs `workflows:write`
                self.forbidden_items += 1

    def _read_monitor_models(self) -> Iterator[Json]:
        for monitor in self._read_list("monitors"):
            with suppress(NotFound):  # a model is optional
                yield {"monitor_id": monitor["id"]} | self._ask(f"monitors/{monitor['id']}/model")

    def _read_document_parts(self) -> Iterator[Json]:
        for document in self._read_list("documents"):
            wanted, part, part_count = {name: document[name] for name in ("id", "content_hash")}, 0, 1
            with suppress(NotFound):  # expired, or its upload is incomplete
                while part < part_count:
                    content = self._ask("documents/content", wanted | {"part": str(part)})
                    yield {"id": document["id"], "part": part} | content
                    part, part_count = part + 1, content["part_count"]

    def _read_versions(self, path: str) -> Iterator[Json]:
        """The view lists only the latest versions, and the one that is asked for."""
        latest = self._ask(path)["versions"]
        yield from latest
        for number in range(latest[-1]["version"] - 1, 0, -1):
            with suppress(NotFound):
                yield self._ask(path, {"version": str(number)})["versions"][-1]

    def _read_instances(self) -> Iterator[Json]:
        for instance in self._read_details("instances", "key"):
            path = f"instances/{instance['key']}"
            with suppress(NotFound):  # erased or expired meanwhile
                for part in ("timeline", "variables"):
                    page = instance[part]
                    instance[part] = list(self._read_list(f"{path}/{part}")) if page["next_cursor"] else page["items"]
                cut_off = (it for it in instance["variables"] if it["is_cut_off"])
                self.large_values += ((instance["key"], it["scope_key"], it["name"]) for it in cut_off)
                yield instance

    def _read_large_values(self) -> Iterator[Json]:
        for key, scope_key, name in self.large_values:
            with suppress(NotFound, InvalidRequest):  # erased meanwhile, or too large for a response
                for variable in self._ask(f"instances/{key}/variables", {"name": name, "scope": scope_key})["items"]:
                    self.whole_values += not variable["is_cut_off"]
                    yield {"instance_key": key} | variable

    def _read_list(self, path: str, wanted: Json | None = None) -> Iterator[Json]:
        parameters = {"limit": str(PAGE_ITEMS)} if "limit" in members_of(find_read_route(path).query) else {}
        while True:
            page = self._ask(path, (wanted or {}) | parameters)
            yield from page["items"]
            if not page.get("next_cursor"):
                return
            parameters["cursor"] = page["next_cursor"]

    def _has(self, path: str) -> bool:
        return is_at_least(self.cluster.situation.release, find_read_route(path).since)

    @transaction.atomic
    def _ask(self, path: str, parameters: dict[str, str] | None = None) -> Json:
        scope(organization_id=self.actor.organization)  # the request's transaction has ended
        answer = query(self.actor, self.cluster, path, parameters)
        answer.pop("view", None)
        return answer
