"""List and delete backups in the backup store. Engines write their backups to it directly.

Each partition's part of a backup is stored under `<cluster id>/<partition>/<number>/`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain, islice
from typing import TYPE_CHECKING
from urllib.parse import urlsplit
from uuid import UUID

import urllib3
from urllib3.exceptions import HTTPError, SSLError

from common.errors import Temporary
from provisioning.backends.engine.names import parse_id
from provisioning.spec import BackupRef

# minio is slow to load and most processes never need it, so it is imported lazily.
# ruff: noqa: PLC0415
if TYPE_CHECKING:
    from minio import Minio
    from minio.datatypes import Object

TIMEOUT = urllib3.Timeout(connect=2.0, read=10.0)
# A request to a hanging store must not outlast the 20 s reconcile lease.
RECONCILE_TIMEOUT = urllib3.Timeout(connect=1.0, read=4.0)
# Keeps each backend call short.
MAX_REMOVALS = 500
# For servers that do not use the S3 error format.
STATUS_PATTERN = re.compile(r"Response code: (\d+)")
NOT_FOUND_CODES = frozenset({"NoSuchBucket", "NoSuchKey"})


@dataclass(frozen=True, slots=True)
class BackupStore:
    """Settings of an S3-compatible backup store.

    Attributes:
        endpoint: address such as "https://s3.example:9000", without a path.
        path_style: True if the bucket is named in the path instead of the host name.
    """

    endpoint: str
    region: str
    bucket: str
    access_key: str = field(repr=False)
    secret_key: str = field(repr=False)
    path_style: bool = True

    def __post_init__(self) -> None:
        # The setting accepts a path. S3 has no use for one, and an engine would refuse to start with it.
        object.__setattr__(self, "endpoint", urlsplit(self.endpoint)._replace(path="").geturl())


class StoreClient:
    """A client for one S3 bucket. Every method raises `Temporary` if the store fails."""

    def __init__(self, settings: BackupStore, timeout: urllib3.Timeout = TIMEOUT) -> None:
        self._settings = settings
        self._timeout = timeout

    def ensure_bucket(self) -> None:
        """Create the bucket if it is missing. Takes one request, or two the first time."""
        with _translate_errors():
            if not self._client.bucket_exists(self._settings.bucket):
                self._client.make_bucket(self._settings.bucket, location=self._settings.region)

    def cluster_ids(self) -> set[UUID]:
        """Return the ids of the clusters that have backups. Takes one request per thousand clusters."""
        with _translate_errors():
            names = (entry.object_name or "" for entry in self._list("", recursive=False))
            return {cluster_id for name in names if (cluster_id := parse_id(name.rstrip("/"))) is not None}

    def remove(self, backup: BackupRef) -> bool:
        """Delete up to `MAX_REMOVALS` objects of a backup. Return True if none is left."""
        from minio.deleteobjects import DeleteObject

        with _translate_errors():
            objects = list(islice(self._objects(backup), MAX_REMOVALS + 1))
            batch = [DeleteObject(entry.object_name or "") for entry in objects[:MAX_REMOVALS]]
            errors = list(self._client.remove_objects(self._settings.bucket, batch)) if batch else []
        if errors:
            raise Temporary(
                "The backup store refused to delete a backup. Check that its key may delete objects.",
                internal=str(errors[0]),
            )
        return len(objects) <= MAX_REMOVALS

    @cached_property
    def _client(self) -> Minio:
        from minio import Minio

        address = urlsplit(self._settings.endpoint)
        client = Minio(
            address.netloc,
            access_key=self._settings.access_key,
            secret_key=self._settings.secret_key,
            region=self._settings.region,
            secure=address.scheme == "https",
            http_client=urllib3.PoolManager(timeout=self._timeout, retries=False, maxsize=4),
        )
        if not self._settings.path_style:
            client.enable_virtual_style_endpoint()  # type: ignore[no-untyped-call]
        return client

    def _objects(self, backup: BackupRef) -> Iterator[Object]:
        """Yield a backup's objects. Each partition is listed separately, because the number follows it in the key.

        The trailing slash keeps backup 12 from matching backup 123.
        """
        partitions = (entry.object_name or "" for entry in self._list(f"{backup.cluster_id}/", recursive=False))
        folders = (f"{name}{backup.number}/" for name in partitions if name.endswith("/"))
        return chain.from_iterable(self._list(folder, recursive=True) for folder in folders)

    def _list(self, prefix: str, *, recursive: bool) -> Iterable[Object]:
        objects: Iterable[Object] = self._client.list_objects(self._settings.bucket, prefix=prefix, recursive=recursive)
        return objects


@contextmanager
def _translate_errors() -> Iterator[None]:
    from minio.error import MinioException

    try:
        yield
    except (MinioException, HTTPError, OSError, ValueError, KeyError, TypeError) as error:
        raise Temporary(_explain(error), internal=repr(error)[:500]) from error


def _explain(error: Exception) -> str:
    from minio.error import S3Error, ServerError

    if isinstance(error, SSLError):
        return (
            "TLS with the backup store failed. Check FLOWPLANE_BACKUP_S3_ENDPOINT, and that SSL_CERT_FILE or the "
            "system trusts the store's certificate authority."
        )
    status = match[1] if (match := STATUS_PATTERN.search(str(error))) else ""
    if isinstance(error, S3Error):
        status = str(error.response.status)
    if isinstance(error, ServerError):
        status = str(error.status_code)
    if status.startswith("5") or status in ("408", "429"):
        return f"The backup store is overloaded or failing (HTTP {status}). Flowplane will retry."
    if status == "404" or (isinstance(error, S3Error) and error.code in NOT_FOUND_CODES):
        return "The backup store has no such bucket. Check FLOWPLANE_BACKUP_S3_BUCKET, or create the bucket."
    if status.startswith("4") or isinstance(error, S3Error):
        return (
            "The backup store denied access. Check FLOWPLANE_BACKUP_S3_ACCESS_KEY and "
            "FLOWPLANE_BACKUP_S3_SECRET_KEY, and that the clocks of the store and Flowplane agree."
        )
    return "The backup store is not responding. Check FLOWPLANE_BACKUP_S3_ENDPOINT and that the store is running."
