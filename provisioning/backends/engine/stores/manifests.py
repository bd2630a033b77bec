"""The names of a cluster's objects in the backup store, and the manifests of backups and restore points.

    CLUSTER/1/NUMBER/manifest.json                  a backup; earlier releases keep their files beside it
    CLUSTER/points/2026-12-26/140300.000_CHAIN.json a restore point, with the same content
    CLUSTER/archive/CHAIN/NNNNNN-SUM-SUM.tar.gz     a segment; it holds workflow data, and is never read here
    CLUSTER/archive/CHAIN/cell-2/NNNNNN-....tar.gz  a segment of one of several cells; each cell numbers its own
    CLUSTER/archive/CHAIN/index/NNNNNN-....tar.gz   a segment of the request index, which all those cells need
    CLUSTER/erasures/sealed, .../sealed-2           the erasures of the first cell, and of each further one

An engine writes the manifests, and an engine runs its customer's models. So only numbers, and names of a fixed form,
leave this module. That includes error messages and their causes.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from common.errors import Permanent

MAX_MANIFEST_BYTES = 2**20
CELLS_FORMAT = 5
ARCHIVE_FORMATS = (3, 4, CELLS_FORMAT)
MAX_CELLS = 99
SELF_CONTAINED_FORMATS = (1, 2)
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MILLISECOND = timedelta(milliseconds=1)
# In the year 8307 as a time, and exact in every JSON parser as a count.
MAX_NUMBER = 2 * 10**14

_CHAIN = r"[0-9]{8}T[0-9]{6}Z-[0-9a-f]{8}"
CHAIN = re.compile(_CHAIN)
_INDEX = re.compile(f"{_CHAIN}/index")
DAY = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
POINT_KEY = re.compile(rf"[^/]+/points/({DAY.pattern})/([0-9]{{6}}\.[0-9]{{3}})_({_CHAIN})\.json")
_SEGMENT = r"([0-9]{6})-[0-9a-f]{16}-[0-9a-f]{16}\.tar\.gz"
SEGMENT_KEY = re.compile(rf"[^/]+/archive/({_CHAIN}(?:/index|/cell-[0-9]{{1,2}})?)/{_SEGMENT}")
BACKUP_KEY = re.compile(r"[^/]+/1/([1-9][0-9]{0,17})/manifest\.json")
ERASURES_KEY = re.compile(r"[^/]+/erasures/sealed(?:-[0-9]{1,2})?")
KEY_ID = re.compile(r"[0-9a-f]{16}")
MAX_KEY_IDS = 20
RELEASE = re.compile(r"[0-9]{1,4}\.[0-9]{1,4}\.[0-9]{1,4}")
COUNTED = ("instances", "jobs", "timers", "subscriptions", "incidents", "processes")


class DamagedManifest(Permanent):
    """A manifest is not what an engine of a known release writes."""


@dataclass(frozen=True, slots=True, order=True)
class Point:
    """What the key of a restore point says. Points sort by time."""

    taken_at: datetime
    chain: str
    key: str


@dataclass(frozen=True, slots=True)
class Counts:
    """What a cluster was running at a time.

    Attributes:
        instances: running process instances.
        jobs: open jobs.
        subscriptions: waits for messages.
        incidents: open incidents.
        processes: deployed process versions.
    """

    at: datetime
    instances: int
    jobs: int
    timers: int
    subscriptions: int
    incidents: int
    processes: int


@dataclass(frozen=True, slots=True)
class Manifest:
    """A manifest that refers to a chain. It needs the segments numbered below `segments`, which begin at `since`."""

    release: str
    partitions: int
    taken_at: datetime
    chain: str
    since: datetime
    segments: int
    counts: tuple[Counts, ...]
    # Each partition's last position.
    ends: tuple[int, ...] = ()
    # With several cells, how many segments it needs of each cell. `segments` then counts those of the index.
    cell_segments: tuple[int, ...] = ()
    # The keys that its settings are encrypted with.
    key_ids: frozenset[str] = frozenset()
    # The engine knew that it left out a part of the history or the outside events.
    has_gap: bool = False
    # The time of a pinned backup.
    until: datetime | None = None

    @property
    def cells(self) -> int:
        """How many cells had data."""
        return len(self.cell_segments) or 1

    @property
    def needed_segments(self) -> dict[str, int]:
        """How many segments it needs from each folder below `archive/`."""
        if not self.cell_segments:
            return {self.chain: self.segments}
        of_cells = {f"{self.chain}/cell-{cell}": count for cell, count in enumerate(self.cell_segments, 1)}
        return {f"{self.chain}/index": self.segments} | of_cells


def count_needed_segments(manifests: Iterable[Manifest]) -> dict[str, int]:
    """Return how many segments these manifests need together, by folder."""
    needed: dict[str, int] = {}
    for manifest in manifests:
        for folder, count in manifest.needed_segments.items():
            needed[folder] = max(count, needed.get(folder, 0))
    return needed


def parse_point(key: str) -> Point | None:
    """Return the restore point with this key, or None if the key is not that of a point."""
    match = POINT_KEY.fullmatch(key)
    taken_at = _parse_time(f"{match[1]}T{match[2]}Z") if match else None
    return Point(taken_at, match[3], key) if match and taken_at else None


def parse_segment(key: str) -> tuple[str, int] | None:
    """Return the folder and number of the segment with this key, or None if the key is not that of a segment."""
    match = SEGMENT_KEY.fullmatch(key)
    return (match[1], int(match[2])) if match and chain_began_at(chain_of_folder(match[1])) else None


def chain_of_folder(folder: str) -> str:
    """Return the chain that a folder of segments belongs to."""
    return folder.partition("/")[0]


def chain_began_at(chain: str) -> datetime | None:
    """Return when a chain began, or None if this is not the name of a chain."""
    return _parse_time(chain.partition("-")[0]) if CHAIN.fullmatch(chain) else None


def _parse_time(text: str) -> datetime | None:
    try:
        return datetime.fromisoformat(text)
    except ValueError:
        return None


def parse_manifest(content: bytes, *, of: str) -> Manifest | None:
    """Return a manifest, or None for a self-contained backup. `of` names its backup or point, for the error.

    Raises:
        DamagedManifest: it is too large, is not JSON, has an unknown format, or has an invalid member.
    """
    try:
        return _parse_manifest(content)
    except _Invalid as error:
        problem = str(error)
    # Raised out here, so that no parser's error with the manifest's text is attached.
    raise damaged(of, problem)


def damaged(of: str, problem: str) -> DamagedManifest:
    """Return the error for the manifest of a backup or point."""
    return DamagedManifest(
        f"The manifest of {of} in the backup store is damaged: {problem}. Other backups and times may still be "
        "restored. An operator must check the store."
    )


class _Invalid(Exception):
    """What is wrong with a manifest, in words that do not quote it."""


def _parse_manifest(content: bytes) -> Manifest | None:
    if len(content) > MAX_MANIFEST_BYTES:
        raise _Invalid("it is larger than 1 MiB")
    try:
        document = json.loads(content)
    except ValueError, RecursionError:
        raise _Invalid("it is not JSON") from None
    version = _number(document, "format")
    if version in SELF_CONTAINED_FORMATS and "archive" not in document:
        return None
    if version not in ARCHIVE_FORMATS:
        raise _Invalid(f"its format {version} is unknown")
    archive = _member(document, "archive", dict)
    manifest = Manifest(
        release=_name(document, "release", RELEASE),
        partitions=1 + (len(_member(document, "further_partitions", list)) if "further_partitions" in document else 0),
        taken_at=_time(document, "taken_at"),
        chain=chain_of_folder(_name(archive, "chain", _INDEX if version == CELLS_FORMAT else CHAIN)),
        since=_time(archive, "since"),
        segments=_number(archive, "segments"),
        ends=_ends(document),
        until=None if document.get("until") is None else _time(document, "until"),
        key_ids=_key_ids(_member(document, "cells", list) if version == CELLS_FORMAT else [document]),
        has_gap=any(map(_has_gap, _member(document, "cells", list) if version == CELLS_FORMAT else [document])),
        cell_segments=_cell_segments(document) if version == CELLS_FORMAT else (),
        counts=tuple(
            Counts(_time(entry, "at"), *(_number(entry, name) for name in COUNTED))
            for entry in _member(document, "counts", list)
        ),
    )
    if 0 in manifest.needed_segments.values():
        raise _Invalid("it names no segment")
    return manifest


def _cell_segments(document: dict[str, Any]) -> tuple[int, ...]:
    parts = _member(document, "cells", list)
    if not 1 < len(parts) <= MAX_CELLS:
        raise _Invalid("`cells` is out of range")
    return tuple(_number(_member(part, "archive", dict), "segments") for part in parts)


def _key_ids(parts: list[Any]) -> frozenset[str]:
    """Read the origins of the cells' settings, which have the form BUCKET-KEY or BUCKET-KEY+KEY."""
    found: set[str] = set()
    for part in parts:
        match part:
            case {"archive": {"documents": [str(origin), _]}}:
                found.update(filter(KEY_ID.fullmatch, origin.partition("-")[2].split("+")))
    return frozenset(sorted(found)[:MAX_KEY_IDS])


def _has_gap(part: object) -> bool:
    match part:
        case {"archive": {"has_gap": True}}:
            return True
        case {"archive": {"generation": 0, "checkpoint_size": int(size)}}:
            # The chain began without disk space for the view's files.
            return size > 0
    return False


def _ends(document: dict[str, Any]) -> tuple[int, ...]:
    """Return nothing if they are invalid. Only a time after the last point needs them."""
    try:
        return tuple(_number(part, "position") for part in (document, *document.get("further_partitions", ())))
    except _Invalid:
        return ()


def _member(parent: object, name: str, kind: type) -> Any:
    value = parent.get(name) if isinstance(parent, dict) else None
    if type(value) is not kind:
        raise _Invalid(f"`{name}` is missing or invalid")
    return value


def _number(parent: object, name: str) -> int:
    value: int = _member(parent, name, int)
    if not 0 <= value <= MAX_NUMBER:
        raise _Invalid(f"`{name}` is out of range")
    return value


def _time(parent: object, name: str) -> datetime:
    return EPOCH + _number(parent, name) * MILLISECOND


def _name(parent: object, name: str, form: re.Pattern[str]) -> str:
    value: str = _member(parent, name, str)
    if not form.fullmatch(value):
        raise _Invalid(f"`{name}` is missing or invalid")
    return value
