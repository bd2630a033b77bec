"""Backup store settings, the names of what can be restored, and the keys of the objects in a bucket."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Final

BACKUP_PREFIX: Final = re.compile(r"[\w-][\w.-]*(?:/[\w-][\w.-]*)*", re.ASCII)
_NAME: Final = re.compile(rf"({BACKUP_PREFIX.pattern})(?:/(\d{{1,18}})|@(.+))", re.ASCII)
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)


@dataclass(frozen=True, slots=True)
class StoreSettings:
    """A bucket, and the prefix of this node's own backups in it."""

    endpoint: str
    region: str
    bucket: str
    is_path_style: bool
    prefix: str
    access_key: str = field(repr=False)
    secret_key: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Source:
    """What a restore starts from: the backup `PREFIX/NUMBER`, or the archived log as of `PREFIX@TIME`."""

    prefix: str
    number: int = 0
    time: int | None = None

    @classmethod
    def parse(cls, text: str) -> Source:
        """Read a name, or raise `ValueError`."""
        found = _NAME.fullmatch(text)
        if found is None:
            raise ValueError(f"{text!r} is not PREFIX/NUMBER or PREFIX@TIME")
        return cls(found[1], int(found[2])) if found[2] else cls(found[1], time=_parse_time(found[3]))

    def __str__(self) -> str:
        if self.time is None:
            return f"{self.prefix}/{self.number}"
        return f"{self.prefix}@{to_datetime(self.time).isoformat(timespec='milliseconds').replace('+00:00', 'Z')}"


def _parse_time(text: str) -> int:
    try:
        # A time without a zone cannot be subtracted.
        moment = (datetime.fromisoformat(text) - _EPOCH) // _MILLISECOND
        to_datetime(moment)
    except ValueError, TypeError, OverflowError:
        raise ValueError(f"{text!r} is not a time with its zone, such as 2026-12-24T14:03Z") from None
    return moment


def parse_owner(content: bytes) -> int | None:
    """Return the number in the object `Keys.owner`, or None if it has anything else."""
    return int(content) if re.fullmatch(rb"\s*\d{1,18}\s*", content) else None


def to_datetime(time: int) -> datetime:
    """Convert milliseconds since 1970."""
    return _EPOCH + time * _MILLISECOND


@dataclass(frozen=True, slots=True)
class Keys:
    """The keys under one prefix. They are a stored format, which the control plane reads too."""

    prefix: str

    @property
    def backups(self) -> str:
        """The folder with one folder for each backup's number."""
        return f"{self.prefix}/1/"

    @property
    def points(self) -> str:
        """The folder with one folder for each day's restore points."""
        return f"{self.prefix}/points/"

    @property
    def owner(self) -> str:
        """The number of the placement that may run, which the control plane writes."""
        return f"{self.prefix}/owner"

    def erasures(self, cell: int) -> str:
        """Return the key of a cell's encrypted erasures, which every restore applies."""
        suffix = "" if cell == 1 else f"-{cell}"
        return f"{self.prefix}/erasures/sealed{suffix}"

    def imported(self, prefix: str) -> str:
        """Return the prefix of a copy of another prefix's backups, for a node whose key reaches only its own."""
        return f"{self.prefix}/imports/{prefix}"

    def backup(self, number: int) -> str:
        """Return a backup's folder."""
        return f"{self.backups}{number}/"

    def chain(self, name: str) -> str:
        """Return the folder of a chain's segments."""
        return f"{self.prefix}/archive/{name}/"

    def point(self, time: int, chain: str) -> str:
        """Return a restore point's key. Keys sort by time."""
        return f"{self.points_from(time)}_{chain}.json"

    def points_from(self, time: int) -> str:
        """Return a text that sorts before the restore points from this time on, and after all earlier ones."""
        moment = to_datetime(time)
        return f"{self.points}{moment.date().isoformat()}/{moment:%H%M%S}.{time % 1000:03}"
