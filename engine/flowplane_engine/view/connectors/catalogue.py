"""The connectors in the deployed models. These come from the node, because the history may lag or be rebuilt."""

from __future__ import annotations

import asyncio
import time
import zlib
from collections import ChainMap, Counter
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.languages.bpmn import agent_settings, document, http_settings
from flowplane_engine.languages.bpmn.agent_providers import PROVIDERS
from flowplane_engine.languages.bpmn.connector_expressions import list_secrets
from flowplane_engine.languages.bpmn.reading.source import Source
from flowplane_engine.languages.feel import Context, EvaluationError, Expression
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.connectors.running_versions import RunningVersions
from flowplane_engine.view.connectors.secret_places import Places, find_places, find_shared_places

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Awaitable, Callable

    from flowplane_engine.languages.bpmn.document import XmlElement
    from flowplane_engine.protocol.connectors import Models
    from flowplane_engine.view.node_client.cells import CellViews

_ASKING_SECONDS: Final = 3.0
# While a cell is missing, this long passes between two attempts that hold a webhook's caller up.
_RETRY_SECONDS: Final = 30.0
_RUNS: Final = "SELECT 1 FROM instances WHERE definition = ? AND state = 'active' LIMIT 1"


@dataclass(frozen=True, slots=True)
class InboundHook:
    """A webhook in one version of a process. Without a `message`, it is a plain start event."""

    process_key: int
    process_id: str
    element_id: str
    settings: dict[str, str]
    message: str
    is_start: bool
    fault: str

    @property
    def context(self) -> str:
        """Its path below /inbound/, as the model has it."""
        return self.settings.get("context", "").strip("/")

    @property
    def secret_names(self) -> set[str]:
        """All that it needs."""
        return {name for text in self.settings.values() for name in list_secrets(text)}


@dataclass(frozen=True, slots=True)
class CallingElement:
    """An element with a connector's jobs: the places of its secrets, and why it cannot run, which follows "it".

    Attributes:
        may_continue: whether an agent's model gives it an earlier conversation.
    """

    places: Places = field(default_factory=Counter)
    fault: str = ""
    may_continue: bool = True


@dataclass(slots=True)
class ModelConnectors:
    """Those of one version. `calls` are by their job types and the ids of their elements."""

    process_id: str
    calls: dict[tuple[str, str], CallingElement] = field(default_factory=dict)
    hooks: list[InboundHook] = field(default_factory=list)


class ConnectorCatalogue:
    """Reads each version once.

    Attributes:
        versions: by their keys, the oldest first.
        hooks: by their contexts.
        job_types: those of the connectors that the versions use.
        missing_cells: those that have not said lately which versions they run.
    """

    def __init__(
        self, database: sqlite3.Connection, read: Callable[[list[int]], Awaitable[Models]] | None, cells: CellViews
    ) -> None:
        self.missing_cells: list[int] = []
        self.versions: dict[int, ModelConnectors] = {}
        self.hooks: dict[str, list[InboundHook]] = {}
        self.job_types: set[str] = set()
        self._database = database
        self._read = read
        self._keys: dict[str, list[int]] = {}
        self._latest: set[int] = set()
        self._stamp = 0, 0
        self._reading = asyncio.Lock()
        self._own: dict[int, ModelConnectors] = {}
        self._cells = cells
        # The versions with running instances in each other cell.
        self._elsewhere: dict[int, dict[int, ModelConnectors]] = {}
        self._asking = asyncio.Lock()
        self._asked_at = 0.0
        self._asked_for = 0

    async def refresh(self, stamp: tuple[int, int] | None = None) -> None:
        """Follow the node's models, unless their stamp (`Progress.models`) is the known one."""
        async with self._reading:
            if stamp == self._stamp or self._read is None:
                return
            versions = dict(self.versions)
            while True:
                models = await self._read(list(versions))
                for key, process_id, packed in models.files:
                    versions[key] = _read_version(key, process_id, zlib.decompress(packed))
                    await asyncio.sleep(0)
                if versions.keys() >= set(models.keys):
                    break
            self._own = {key: versions[key] for key in models.keys}
            self._index()
            deployed = sorted({*models.keys} - {*models.deleted})
            self._stamp, self._latest = models.stamp, {*{versions[key].process_id: key for key in deployed}.values()}

    @property
    def may_lack_versions(self) -> bool:
        """Whether a version may be unknown, because it was deleted and only other cells have kept it."""
        _, deletions = self._stamp
        is_retry_due = bool(self.missing_cells) and time.monotonic() - self._asked_at > _RETRY_SECONDS
        return deletions > 0 and (deletions != self._asked_for or is_retry_due)

    async def refresh_other_cells(self) -> None:
        """Find out which versions run in the other cells. Callers that wait together share one round of questions."""
        if not self._cells.are_several:
            return
        wanted_at = time.monotonic()
        async with self._asking:
            if self._asked_at > wanted_at:
                return
            asked_at = time.monotonic()
            _, deletions = self._stamp
            others = self._cells.others
            answered = await asyncio.gather(*map(self._ask_cell, others))
            self.missing_cells = [cell for cell, has_answered in zip(others, answered, strict=True) if not has_answered]
            self._asked_at = asked_at
            self._asked_for = deletions
            self._index()

    async def _ask_cell(self, cell: int) -> bool:
        versions = dict(self.versions)
        while True:
            try:
                async with asyncio.timeout(_ASKING_SECONDS):
                    content = await self._cells.call(cell, "POST /running-versions", list(versions))
            except Refused, TimeoutError:
                return False
            running = msgspec.json.decode(content, type=RunningVersions)
            for key, process_id, packed in running.files:
                versions[key] = _read_version(key, process_id, zlib.decompress(packed))
            if versions.keys() >= running.keys:
                self._elsewhere[cell] = {key: versions[key] for key in running.keys}
                return True

    def _index(self) -> None:
        versions = dict(sorted(ChainMap(self._own, *self._elsewhere.values()).items()))
        self.versions = versions
        self.hooks = {}
        self._keys = {}
        self.job_types = {job_type for it in versions.values() for job_type, _ in it.calls}
        for key, version in versions.items():
            self._keys.setdefault(version.process_id, []).append(key)
            for hook in version.hooks:
                self.hooks.setdefault(hook.context, []).append(hook)

    def is_latest(self, key: int) -> bool:
        """Return whether a version is the latest of its process."""
        return key in self._latest

    def is_in_use(self, key: int) -> bool:
        """Return whether a version is the latest, or has running instances."""
        if self.is_latest(key) or any(key in running for running in self._elsewhere.values()):
            return True
        return bool(self._database.execute(_RUNS, (key,)).fetchone())

    def needs_history(self, hooks: list[InboundHook]) -> bool:
        """Return whether `select` depends on which instances run."""
        latest = {(it.process_id, it.message) for it in hooks if self.is_latest(it.process_key)}
        return any(not it.is_start and (it.process_id, it.message) not in latest for it in hooks)

    def select(self, hooks: list[InboundHook]) -> list[InboundHook]:
        """Return those in effect among the webhooks at one address. Those of the process that owns it come first.

        A message reaches the instances of all versions, so only the newest version's settings guard it.
        """
        newest: dict[tuple[str, str], int] = {}
        selected = []
        for hook in sorted(hooks, key=lambda it: -it.process_key):
            key = hook.process_key
            topic = (hook.process_id, hook.message)
            if newest.get(topic, key) == key and (self.is_latest(key) if hook.is_start else self.is_in_use(key)):
                newest[topic] = key
                selected.append(hook)
        keys = {it.process_key for it in hooks}
        since = {it.process_id: self._find_claim(it, keys) for it in selected}
        return sorted(selected, key=lambda it: since[it.process_id])

    def _find_claim(self, hook: InboundHook, keys: set[int]) -> int:
        """Return the version since which its process has had the address without a break."""
        first = hook.process_key
        for key in reversed(self._keys[hook.process_id]):
            if key < first:
                if key not in keys:
                    break
                first = key
        return first

    def list_secret_users(self) -> dict[str, set[str]]:
        """Return the processes that need each secret."""
        users: dict[str, set[str]] = {}
        for key, version in self.versions.items():
            names = {name for it in version.calls.values() for _, name in it.places}
            names.update(*(it.secret_names for it in version.hooks))
            for name in names if names and self.is_in_use(key) else ():
                users.setdefault(name, set()).add(version.process_id)
        return users


def _read_version(key: int, process_id: str, file: bytes) -> ModelConnectors:
    version = ModelConnectors(process_id)
    # UTF-16 has a zero beside each of these letters.
    if b"io.camunda" not in file.replace(b"\0", b""):
        return version
    source = Source(document.parse_xml(file), is_new=False)
    process = next(it for it in source.processes if document.attribute(it, "id") == process_id)
    shared = find_shared_places(process)
    for extensions in document.descendants(process, "extensionElements"):
        xml = extensions.getparent()
        element_id = document.attribute(xml, "id")
        if _names_type(extensions, http_settings.REST_TYPE):
            version.calls[http_settings.REST_TYPE, element_id] = CallingElement(find_places(xml, shared))
        for job_type, provider in PROVIDERS.items():
            if _names_type(extensions, job_type):
                version.calls[job_type, element_id] = _read_agent(xml, provider.name, find_places(xml, shared))
        if (settings := http_settings.read_webhook(xml)) is not None:
            faults = list(http_settings.list_webhook_faults(xml, settings))
            reference = http_settings.find_message_reference(xml)
            if reference:
                message = _read_name(source.definitions.get(reference))
            else:
                message = ""
            faults += ["has a message whose name depends on variables"] if reference and not message else []
            is_start = http_settings.starts_process(xml)
            fault = f"It {faults[0]}." if faults else ""
            version.hooks.append(InboundHook(key, process_id, element_id, settings, message, is_start, fault))
    return version


def _names_type(extensions: XmlElement, job_type: str) -> bool:
    return any(job_type in it.get("type", "") for it in extensions.iter(f"{document.ZEEBE}*"))


def _read_agent(xml: XmlElement, provider_name: str, places: Places) -> CallingElement:
    """A model may have placeholders in a prompt, or for another provider. The agent does not need those secrets."""
    server = ("provider", provider_name)
    used = Counter({(path, name): count for (path, name), count in places.items() if path[:2] in (server, server[:1])})
    may_continue = agent_settings.has_input(xml, agent_settings.CONTEXT_VARIABLE)
    return CallingElement(used, agent_settings.find_structural_fault(xml), may_continue)


def _read_name(message: XmlElement | None) -> str:
    if message is not None:
        with suppress(EvaluationError):
            return str(Expression(document.attribute(message, "name")).evaluate(Context({}, 0), "string"))
    return ""
