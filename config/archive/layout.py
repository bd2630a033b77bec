"""The members of a backup file, and its manifest."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, fields
from datetime import datetime
from typing import Any

FORMAT = 1
AGE_HEADER = b"age-encryption.org/v1\n"
MANIFEST, SECRETS, DATABASE, SUMS = "manifest.json", "secrets/", "database/", "SHA256SUMS"
# One chunk is in memory at a time. A dump of 500 MB has 125 chunks.
CHUNK_BYTES = 4 * 1024 * 1024
TAR_BLOCK = 512
# Secret names become file names. Anyone with the public key can write a backup, so prevent path traversal.
_SECRET_NAME = re.compile(r"[a-z0-9_][a-z0-9_.]*")


class InstallationBackupError(Exception):
    """A backup or restore cannot proceed. The message tells the operator what is wrong and what to do."""


@dataclass(frozen=True, kw_only=True)
class ArchiveManifest:
    """The metadata of a backup file. The field names are the keys of manifest.json.

    Attributes:
        created_at: database time. The backup contains everything committed before it.
        commit: the git commit of the code that wrote it, or "" outside a checkout.
        postgres_major: the server's major version. An older server cannot load the dump.
        migrations: all applied migrations, as `app.name`.
        rows: the row count of each table, in the same snapshot as the dump.
        secrets: the secret names, in file order.
    """

    format: int = FORMAT
    archive_id: str
    installation: str
    created_at: datetime
    version: str
    commit: str
    postgres_major: int
    migrations: tuple[str, ...]
    rows: Mapping[str, int]
    secrets: tuple[str, ...]

    def __str__(self) -> str:
        moment = f"{self.created_at:%Y-%m-%d %H:%M:%S} UTC"
        return f"{self.installation} as of {moment}, {sum(self.rows.values())} rows in {len(self.rows)} tables"

    def to_json(self) -> bytes:
        """Return the content of manifest.json."""
        return json.dumps({**asdict(self), "created_at": self.created_at.isoformat()}, indent=1).encode()

    @classmethod
    def from_json(cls, text: bytes) -> ArchiveManifest:
        """Parse manifest.json. Reject a newer format before reading any other key."""
        stored: dict[str, Any] = json.loads(text)
        if stored["format"] > FORMAT:
            raise InstallationBackupError(
                f"The backup has format {stored['format']}, but this version reads format {FORMAT}. Use the Flowplane "
                "version that wrote it."
            )
        values = {field.name: stored[field.name] for field in fields(cls)}
        values["created_at"] = datetime.fromisoformat(stored["created_at"])
        for name in ("migrations", "secrets"):
            values[name] = tuple(stored[name])
        if invalid := [name for name in values["secrets"] if not _SECRET_NAME.fullmatch(name)]:
            raise InstallationBackupError(
                f"The backup contains the invalid secret name {invalid[0]!r}. Do not trust this file."
            )
        return cls(**values)


def chunk_name(number: int) -> str:
    # Six digits, so that a shell's `cat database/*` reads them in order.
    return f"{DATABASE}{number:06}"


def sum_line(name: str, content: bytes) -> str:
    return f"{hashlib.sha256(content).hexdigest()}  {name}\n"
