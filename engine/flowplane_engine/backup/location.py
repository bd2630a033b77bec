"""Backup store settings and backup names."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Final

BACKUP_PREFIX: Final = re.compile(r"[\w-][\w.-]*(?:/[\w-][\w.-]*)*", re.ASCII)
_NAME: Final = re.compile(rf"({BACKUP_PREFIX.pattern})/(\d{{1,18}})", re.ASCII)
# Part of every backup's key, whatever its partitions.
_FOLDER: Final = 1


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
class BackupName:
    """One backup in a bucket, written as `PREFIX/NUMBER`."""

    prefix: str
    number: int

    @classmethod
    def parse(cls, text: str) -> BackupName:
        """Read a name, or raise `ValueError`."""
        found = _NAME.fullmatch(text)
        if found is None:
            raise ValueError(f"{text!r} is not PREFIX/NUMBER")
        return cls(found[1], int(found[2]))

    def key_of(self, file: str) -> str:
        """Return the S3 object key for one of the backup's files."""
        return f"{self.prefix}/{_FOLDER}/{self.number}/{file}"

    def __str__(self) -> str:
        return f"{self.prefix}/{self.number}"
