"""The deployed versions of processes. Only those in use are kept compiled."""

from __future__ import annotations

import gc
import zlib
from collections.abc import Collection, Iterator, Mapping
from itertools import chain
from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from msgspec.structs import asdict, replace

from flowplane_engine.core.records.requests import AddPackedProcess
from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.dialects import read_setting
from flowplane_engine.languages.bpmn.graph import EventType, Process, ResourceKind
from flowplane_engine.languages.bpmn.reader import restore_process

if TYPE_CHECKING:
    from flowplane_engine.core.tables.catalogue import VersionCatalogue
    from flowplane_engine.core.tables.snapshot_rows import ProcessRow

# A compiled model refers to itself, so only the garbage collector frees it. That seldom runs by itself in a node.
_BYTES_BETWEEN_COLLECTIONS: Final = 2 * 1024 * 1024
# A compiled model takes about this many times the bytes of its file.
MODEL_FACTOR: Final = 3
_INDEXED_BYTES_AT_ONCE: Final = 32 * 1024
# Stands for the name of a message that an expression computes.
_ANY_NAME: Final = None


class ProcessVersions(Mapping[int, Process]):
    """The versions by their keys. Reading one compiles it, unless an instance in memory or `State.latest` has it.

    Attributes:
        has_repeated_messages: a version that an instance in memory may use has a non-interrupting message event.
    """

    def __init__(self, catalogue: VersionCatalogue) -> None:
        self.has_repeated_messages = False
        self._catalogue = catalogue
        self._tags: dict[int, str] = {}
        self._packed: dict[int, ProcessRow] = {}
        self._compiled: WeakValueDictionary[int, Process] = WeakValueDictionary()
        self._compiled_bytes = 0
        # The ids of the processes that can wait for each message and signal, and the versions that this lacks.
        self._catchers: dict[tuple[EventType, str | None], set[str]] = {}
        self._unindexed: set[int] = set()

    def __contains__(self, key: object) -> bool:
        return key in self._packed

    def __iter__(self) -> Iterator[int]:
        return iter(self._packed)

    def __len__(self) -> int:
        return len(self._packed)

    def __getitem__(self, key: int) -> Process:
        return self._compiled.get(key) or self._compile(self.read_row(key))

    @property
    def size(self) -> int:
        """Roughly the bytes of memory that all versions take."""
        compiled = sum(len(process.xml) for process in self._compiled.values())
        return MODEL_FACTOR * compiled + sum(len(row.xml) for row in self._packed.values())

    def add(self, row: ProcessRow) -> None:
        """Add a version."""
        self._packed[row.key] = replace(row, xml=zlib.compress(row.xml, 1))
        self._unindexed.add(row.key)
        self._catalogue.add(row.key, [(ResourceKind.PROCESS, row.process_id, row.version)])

    def remove(self, key: int) -> None:
        """Free a version that no instance uses."""
        del self._packed[key]
        self._tags.pop(key, None)
        self._compiled.pop(key, None)
        if key in self._unindexed:
            self._unindexed.remove(key)
        else:
            self._catchers = {}
            self._unindexed = set(self._packed)

    def may_wait_for(self, message_name: str, *, besides: Collection[str]) -> bool:
        """Return whether an instance of any but these processes may subscribe to a message. In doubt, it may."""
        catchers = self._find_catchers(message_name)
        return bool(self._unindexed) or any(process_id not in besides for process_id in catchers)

    def may_several_wait_for(self, message_name: str) -> bool:
        """Return whether instances of different processes may subscribe to a message. In doubt, they may."""
        catchers = set(self._find_catchers(message_name))
        return bool(self._unindexed) or len(catchers) > 1

    def may_wait_for_signal(self, name: str) -> bool:
        """Return whether an instance may subscribe to a signal. In doubt, it may."""
        return any(self._find_catchers(name, EventType.SIGNAL)) or bool(self._unindexed)

    def list_waiting_for(self, message_name: str) -> set[str]:
        """Return the ids of the processes whose instances may subscribe to a message. In doubt, all may."""
        catchers = set(self._find_catchers(message_name))
        return catchers.union(map(self.read_id, self._unindexed))

    def _find_catchers(self, name: str, kind: EventType = EventType.MESSAGE) -> Iterator[str]:
        self._index_some()
        return chain(self._catchers.get((kind, name), ()), self._catchers.get((kind, _ANY_NAME), ()))

    def _index_some(self) -> None:
        """Compiling thousands of versions at once would stall the node."""
        size = 0
        while self._unindexed and size < _INDEXED_BYTES_AT_ONCE:
            process = self[self._unindexed.pop()]
            size += len(process.xml)
            for name in _list_awaited(process):
                self._catchers.setdefault(name, set()).add(process.id)

    def read_id(self, key: int) -> str:
        """Return a version's process id."""
        return self._packed[key].process_id

    def find_former(self, former_id: str) -> int:
        """Return the key of the newest version with this id from Camunda 7, or 0."""
        return max((row.key for row in self._packed.values() if row.former_id == former_id), default=0)

    def read_former_id(self, key: int) -> str:
        """Return the id that an imported version had in Camunda 7, or ""."""
        return self._packed[key].former_id

    def index_former_ids(self) -> dict[str, int]:
        """Return the keys of the imported versions that are deployed, by their former ids."""
        deployed = self._catalogue.deployed
        return {row.former_id: key for key, row in self._packed.items() if row.former_id and key in deployed}

    def read_tag(self, key: int) -> str:
        """Return a version's tag, without compiling it."""
        if key not in self._tags:
            row = self.read_row(key)
            processes = document.children(document.parse_xml(row.xml), "process")
            own = next(process for process in processes if document.attribute(process, "id") == row.process_id)
            self._tags[key] = read_setting(own, "versionTag") if row.is_camunda7 else document.read_version_tag(own)
        return self._tags[key]

    def read_row(self, key: int) -> ProcessRow:
        """Return a version as it was added."""
        return replace(self._packed[key], xml=zlib.decompress(self._packed[key].xml))

    def list_packed(self) -> Iterator[AddPackedProcess]:
        """Yield all versions for another partition, without copying their files."""
        return (AddPackedProcess(**asdict(row)) for row in self._packed.values())

    def _compile(self, row: ProcessRow) -> Process:
        if self._compiled_bytes > _BYTES_BETWEEN_COLLECTIONS:
            self._compiled_bytes = 0
            gc.collect()
        self._compiled_bytes += len(row.xml)
        process = restore_process(
            row.xml,
            row.process_id,
            row.element_ids,
            row.key,
            row.version,
            is_camunda7=row.is_camunda7,
            has_job_priorities=row.has_job_priorities,
        )
        process.resource_name = row.resource_name
        process.copies_collections = row.copies_collections
        process.adopts_correlation_key = row.adopts_correlation_key
        process.passes_business_ids = row.passes_business_ids
        process.former_id = row.former_id
        process.imported_key = row.imported_key
        process.start_messages = row.start_messages
        process.bound = row.bound
        self._compiled[row.key] = process
        self._tags[row.key] = process.version_tag
        self.has_repeated_messages = self.has_repeated_messages or _repeats_message(process)
        return process


def _repeats_message(process: Process) -> bool:
    for element in (process.root, *filter(None, process.elements)):
        for catcher in element.catches:
            is_repeated = catcher is not element and not catcher.is_interrupting
            if is_repeated and catcher.event is not None and catcher.event.type is EventType.MESSAGE:
                return True
    return False


def _list_awaited(process: Process) -> Iterator[tuple[EventType, str | None]]:
    for element in (process.root, *filter(None, process.elements)):
        for catcher in element.catches:
            event = catcher.event
            if event is not None and event.type in (EventType.MESSAGE, EventType.SIGNAL):
                yield event.type, event.name.text if event.name.is_constant else _ANY_NAME
