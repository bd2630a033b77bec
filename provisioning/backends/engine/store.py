"""The region's backup store: what lies in it, by cluster and number. Engines write into it by themselves.

An engine lays a partition's part of a backup below `<cluster id>/<partition>/<number>/`.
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

# Most processes never ask the store, and its library is slow to load: it is imported where it is used.
# ruff: noqa: PLC0415
if TYPE_CHECKING:
    from minio import Minio
    from minio.datatypes import Object

TIMEOUT = urllib3.Timeout(connect=2.0, read=10.0)
# A store that hangs must not outlast a turn's lease of 20 s.
TURN_TIMEOUT = urllib3.Timeout(connect=1.0, read=4.0)
# One call of the backend is to be quick.
MAX_REMOVALS = 500
# Of servers that do not put their refusal into S3's words.
STATUS = re.compile(r"Response code: (\d+)")
NOT_THERE = frozenset({"NoSuchBucket", "NoSuchKey"})


@dataclass(frozen=True, slots=True)
class BackupStore:
    """Where backups go: an S3 interface. Each cluster's lie below its id.

    Attributes:
        endpoint: address such as "https://s3.example:9000", without a path.
        path_style: True when the bucket is named in the path and not in the host name.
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


class Store:
    """One S3 bucket. Every method raises `Temporary`, with a sentence, when the store does not do its part."""

    def __init__(self, settings: BackupStore, timeout: urllib3.Timeout = TIMEOUT) -> None:
        self._settings = settings
        self._timeout = timeout

    def provide_bucket(self) -> None:
        """Make the bucket if it is missing. One request, two the first time."""
        with _answering():
            if not self._client.bucket_exists(self._settings.bucket):
                self._client.make_bucket(self._settings.bucket, location=self._settings.region)

    def cluster_ids(self) -> set[UUID]:
        """Return the clusters of which there are backups. One request for each thousand."""
        with _answering():
            names = (found.object_name or "" for found in self._list("", is_deep=False))
            return {found for name in names if (found := parse_id(name.rstrip("/"))) is not None}

    def remove(self, backup: BackupRef) -> bool:
        """Remove up to `MAX_REMOVALS` objects of a backup; True when none is left."""
        from minio.deleteobjects import DeleteObject

        with _answering():
            doomed = list(islice(self._objects(backup), MAX_REMOVALS + 1))
            batch = [DeleteObject(found.object_name or "") for found in doomed[:MAX_REMOVALS]]
            refused = list(self._client.remove_objects(self._settings.bucket, batch)) if batch else []
        if refused:
            raise Temporary(
                "The backup store refuses to remove a backup. Check that its key may delete objects.",
                internal=str(refused[0]),
            )
        return len(doomed) <= MAX_REMOVALS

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
        """Yield the objects of this very backup: partition by partition, because the number comes after it.

        With the slash at its end no prefix is another's beginning.
        """
        partitions = (found.object_name or "" for found in self._list(f"{backup.cluster_id}/", is_deep=False))
        folders = (f"{name}{backup.number}/" for name in partitions if name.endswith("/"))
        return chain.from_iterable(self._list(folder, is_deep=True) for folder in folders)

    def _list(self, prefix: str, *, is_deep: bool) -> Iterable[Object]:
        found: Iterable[Object] = self._client.list_objects(self._settings.bucket, prefix=prefix, recursive=is_deep)
        return found


@contextmanager
def _answering() -> Iterator[None]:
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
    status = found[1] if (found := STATUS.search(str(error))) else ""
    if isinstance(error, S3Error):
        status = str(error.response.status)
    if isinstance(error, ServerError):
        status = str(error.status_code)
    if status.startswith("5") or status in ("408", "429"):
        return f"The backup store is overloaded or failing (HTTP {status}). Flowplane tries again."
    if status == "404" or (isinstance(error, S3Error) and error.code in NOT_THERE):
        return "The backup store has no such bucket. Check FLOWPLANE_BACKUP_S3_BUCKET, or make the bucket."
    if status.startswith("4") or isinstance(error, S3Error):
        return (
            "The backup store refuses us. Check FLOWPLANE_BACKUP_S3_ACCESS_KEY and FLOWPLANE_BACKUP_S3_SECRET_KEY, and "
            "that its clock and ours agree."
        )
    return "The backup store does not answer. Check that it runs, and FLOWPLANE_BACKUP_S3_ENDPOINT."
