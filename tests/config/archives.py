"""Helpers to write and read the backup file of an installation."""

from __future__ import annotations

import io
import os
from collections import deque
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from uuid import uuid4

from pyrage import x25519

from config import archive
from config.archive import CHUNK_BYTES, ArchiveManifest

SECRETS = {"secret_key": b"canary-5d1f", "ca.pem": b"-----BEGIN CERTIFICATE-----\ncanary-77aa\n"}
# Incompressible data that fills several chunks, with a short last one.
DUMP = os.urandom(CHUNK_BYTES * 2 + 12_345)
KEY, OTHER_KEY = x25519.Identity.generate(), x25519.Identity.generate()


def make_manifest(**overrides: Any) -> ArchiveManifest:
    """Return the manifest of a backup with two tables."""
    fields: dict[str, Any] = {
        "archive_id": str(uuid4()),
        "installation": "https://flowplane.example",
        "created_at": datetime(2026, 11, 25, 12, 0, 0, 123456, tzinfo=UTC),
        "version": "0.1.0",
        "commit": "",
        "postgres_major": 16,
        "migrations": ("tenants.0001_initial",),
        "rows": {"tenants_user": 3, "django_migrations": 1},
        "secrets": tuple(SECRETS),
        **overrides,
    }
    return ArchiveManifest(**fields)


def chunks(content: bytes) -> Iterator[bytes]:
    """Split content into chunks, like pg_dump's output."""
    stream = io.BytesIO(content)
    return iter(lambda: stream.read(CHUNK_BYTES), b"")


def exhaust(dump: Iterator[bytes]) -> None:
    """Read a dump and accept it."""
    deque(dump, maxlen=0)


def write(path: Path, dump: Iterator[bytes] | None = None, **overrides: Any) -> ArchiveManifest:
    """Write a backup file, encrypted for KEY by default."""
    options = {"recipients": [KEY.to_public()], "check": exhaust, **overrides}
    manifest = options.pop("manifest", None) or make_manifest()
    archive.write(path, manifest, SECRETS, chunks(DUMP) if dump is None else dump, **options)
    return manifest


def read(path: Path, identity: Any = KEY) -> bytes:
    """Return the whole dump from a backup file."""
    with archive.open_archive(path, [identity]) as opened:
        return b"".join(opened.dump())
