"""The few S3 requests that backups need. Only the S3 subprocess imports this module."""

from __future__ import annotations

import hashlib
import io
from contextlib import closing, nullcontext
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

import urllib3
from minio import Minio
from minio.error import MinioException

from flowplane_engine.node.backup.contents import Reason, TransferFailed
from flowplane_engine.node.backup.identity import StoreIdentity
from flowplane_engine.node.backup.pool import RetryingPool
from flowplane_engine.node.backup.retries import TRANSFER_RETRIES
from flowplane_engine.support.trust import make_client_context

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.storage.backup_location import StoreSettings

PARALLEL_REQUESTS: Final = 8
# One connection to a distant store is idle most of the time. Each part takes 5 MiB of the node's memory.
_PARALLEL_PARTS: Final = 3
_TIMEOUT: Final = urllib3.Timeout(connect=5.0, read=30.0)
# This retries only the requests that got no response.
_RETRY: Final = urllib3.Retry(total=3, backoff_factor=0.25, respect_retry_after_header=False, redirect=False)


class Bucket:
    """One bucket. Its methods raise `TransferFailed` and the errors of the S3 and HTTP libraries."""

    def __init__(self, store: StoreSettings) -> None:
        address = urlsplit(store.endpoint)
        is_secure = address.scheme == "https"
        # Reading the system's certificates takes a fifth of a small transfer's time.
        if is_secure:
            context = make_client_context()
        else:
            context = None
        credentials = None
        if not store.access_key:
            credentials = StoreIdentity(store, TRANSFER_RETRIES)
        self._name = store.bucket
        self._client = Minio(
            address.netloc,
            access_key=store.access_key,
            secret_key=store.secret_key,
            credentials=credentials,
            region=store.region,
            secure=is_secure,
            http_client=RetryingPool(
                TRANSFER_RETRIES, timeout=_TIMEOUT, retries=_RETRY, maxsize=PARALLEL_REQUESTS, ssl_context=context
            ),
        )
        if not store.is_path_style:
            self._client.enable_virtual_style_endpoint()  # type: ignore[no-untyped-call]

    def list_folder(self, folder: str) -> list[str]:
        """Return the sorted names of a folder's objects and folders. The latter end in a slash."""
        keys = (entry.object_name or "" for entry in self._client.list_objects(self._name, folder))
        return sorted(key.removeprefix(folder) for key in keys if key != folder)

    def read(self, key: str, max_bytes: int) -> bytes | None:
        """Return the start of an object, or None if there is no such object."""
        if (response := self._open(key)) is None:
            return None
        with closing(response):
            return response.read(max_bytes)

    def download(self, key: str, target: Path | None, max_bytes: int) -> str:
        """Return an object's SHA-256, and write the object to `target` if there is one.

        Raises:
            TransferFailed: it is missing or larger.
        """
        response = self._open(key)
        if response is None or int(response.headers.get("Content-Length", 0)) > max_bytes:
            raise TransferFailed(Reason.BACKUP_DAMAGED)
        checksum = hashlib.sha256()
        with closing(response), nullcontext() if target is None else target.open("wb") as file:
            # A store may declare a gzip file's encoding, and the checksum is that of the file.
            for piece in response.stream(decode_content=False):
                checksum.update(piece)
                if file is not None:
                    file.write(piece)
        return checksum.hexdigest()

    def write(self, key: str, content: bytes) -> None:
        """Write a small object."""
        self._client.put_object(self._name, key, io.BytesIO(content), len(content))

    def upload(self, key: str, file: Path) -> None:
        """Write an object of any size."""
        self._client.fput_object(self._name, key, str(file), num_parallel_uploads=_PARALLEL_PARTS)

    def _open(self, key: str) -> urllib3.BaseHTTPResponse | None:
        try:
            return self._client.get_object(self._name, key)
        except MinioException as error:
            # A store may hide that an object is missing from a key that can list only its own folder.
            folder, _, name = key.rpartition("/")
            if "AccessDenied" in str(error) and name not in self.list_folder(f"{folder}/"):
                return None
            # The library parses no error code from a text/xml response, but it quotes the response.
            if "NoSuchKey" not in str(error):
                raise
            return None
