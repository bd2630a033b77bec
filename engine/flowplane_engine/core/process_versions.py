"""The deployed versions of processes. Only those in use are kept compiled."""

from __future__ import annotations

import gc
import zlib
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from msgspec.structs import asdict, replace

from flowplane_engine.bpmn.graph import Process
from flowplane_engine.bpmn.reader import restore_process
from flowplane_engine.core.requests import AddPackedProcess

if TYPE_CHECKING:
    from flowplane_engine.core.snapshot_rows import ProcessRow

# A compiled model refers to itself, so only the garbage collector frees it. That seldom runs by itself in a node.
_BYTES_BETWEEN_COLLECTIONS: Final = 2 * 1024 * 1024
# A compiled model takes about this many times the bytes of its file.
MODEL_FACTOR: Final = 3


class ProcessVersions(Mapping[int, Process]):
    """The versions by their keys. Reading one compiles it, unless an instance in memory or `State.latest` has it.

    Attributes:
        by_number: their keys, by process id and version.
    """

    def __init__(self) -> None:
        self.by_number: dict[tuple[str, int], int] = {}
        self._packed: dict[int, ProcessRow] = {}
        self._compiled: WeakValueDictionary[int, Process] = WeakValueDictionary()
        self._compiled_bytes = 0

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
        """Roughly the bytes of memory that they take."""
        compiled = sum(len(it.xml) for it in self._compiled.values())
        return MODEL_FACTOR * compiled + sum(len(it.xml) for it in self._packed.values())

    def add(self, row: ProcessRow) -> None:
        """Add a version."""
        self._packed[row.key] = replace(row, xml=zlib.compress(row.xml, 1))
        self.by_number[row.process_id, row.version] = row.key

    def read_id(self, key: int) -> str:
        """Return a version's process id."""
        return self._packed[key].process_id

    def identify(self, key: int) -> tuple[str, int]:
        """Return a version's process id and number."""
        return self._packed[key].process_id, self._packed[key].version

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
        process = restore_process(row.xml, row.process_id, row.element_ids, row.key, row.version)
        process.resource_name, process.start_messages = row.resource_name, row.start_messages
        self._compiled[row.key] = process
        return process
