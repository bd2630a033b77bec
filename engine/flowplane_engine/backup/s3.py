"""The S3 subprocess. It reads a `Transfer` from standard input, and prints the reason if the transfer fails."""

from __future__ import annotations

import errno
import hashlib
import shutil
import ssl
import sys
from contextlib import closing
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import msgspec
import urllib3
from minio import Minio
from minio.error import MinioException

from flowplane_engine.backup.contents import MANIFEST, Manifest, Reason, StoredFile, TransferFailed
from flowplane_engine.backup.location import StoreSettings
from flowplane_engine.backup.transfer import Transfer
from flowplane_engine.files import sync_tree
from flowplane_engine.node.layout import FORMAT

_TIMEOUT: Final = urllib3.Timeout(connect=5.0, read=30.0)
_RETRY: Final = urllib3.Retry(total=3, backoff_factor=0.25, status_forcelist=(500, 502, 503, 504), redirect=False)
_MAX_MANIFEST_BYTES: Final = 64 * 1024
# The download, plus the two snapshots that a restore creates from it.
_COPIES_IN_A_RESTORE: Final = 3


class _AnyManifest(msgspec.Struct):
    """The manifest fields common to all releases."""

    format: int


class _StoredBackup:
    """One backup, in the store and in a folder."""

    def __init__(self, transfer: Transfer) -> None:
        self._client = _connect(transfer.store)
        self._bucket = transfer.store.bucket
        self._name = transfer.backup
        self._folder = Path(transfer.folder)

    def upload(self) -> None:
        """Upload the backup unless it exists. Overwriting a complete backup would corrupt it temporarily."""
        if self._read_manifest() is not None:
            raise TransferFailed(Reason.NUMBER_TAKEN)
        manifest = Manifest.read(self._folder)
        manifest.files = {name: _describe(self._folder / name) for name in manifest.file_names}
        manifest.write(self._folder)
        for name in (*manifest.file_names, MANIFEST):
            key, file = self._name.key_of(name), str(self._folder / name)
            self._client.fput_object(self._bucket, key, file, num_parallel_uploads=1)

    def download(self, spare_bytes: int) -> None:
        """Download the backup and verify it."""
        manifest = self._read_manifest()
        if manifest is None:
            raise TransferFailed(Reason.BACKUP_MISSING)
        needed_bytes = _COPIES_IN_A_RESTORE * sum(file.size for file in manifest.files.values())
        if shutil.disk_usage(self._folder).free < needed_bytes + spare_bytes:
            raise TransferFailed(Reason.DISK_FULL)
        for name in manifest.file_names:
            self._download_file(name, manifest.files.get(name))
        manifest.write(self._folder)
        sync_tree(self._folder)

    def _download_file(self, name: str, expected: StoredFile | None) -> None:
        response = self._open(name)
        if response is None or expected is None or int(response.headers.get("Content-Length", 0)) > expected.size:
            raise TransferFailed(Reason.BACKUP_DAMAGED)
        with closing(response), (self._folder / name).open("wb") as file:
            file.writelines(response.stream())
        if _describe(self._folder / name) != expected:
            raise TransferFailed(Reason.BACKUP_DAMAGED)

    def _read_manifest(self) -> Manifest | None:
        response = self._open(MANIFEST)
        if response is None:
            return None
        try:
            with closing(response):
                content = response.read(_MAX_MANIFEST_BYTES)
            if msgspec.json.decode(content, type=_AnyManifest).format > FORMAT:
                raise TransferFailed(Reason.NEWER_FORMAT)
            return msgspec.json.decode(content, type=Manifest)
        except (msgspec.MsgspecError, UnicodeError):
            raise TransferFailed(Reason.BACKUP_DAMAGED) from None

    def _open(self, name: str) -> urllib3.BaseHTTPResponse | None:
        try:
            return self._client.get_object(self._bucket, self._name.key_of(name))
        except MinioException as error:
            # The library parses no error code from a text/xml response, but it quotes the response.
            if "NoSuchKey" not in str(error):
                raise
            return None


def _connect(store: StoreSettings) -> Minio:
    address = urlsplit(store.endpoint)
    client = Minio(
        address.netloc,
        access_key=store.access_key,
        secret_key=store.secret_key,
        region=store.region,
        secure=address.scheme == "https",
        http_client=urllib3.PoolManager(timeout=_TIMEOUT, retries=_RETRY, ssl_context=ssl.create_default_context()),
    )
    if not store.is_path_style:
        client.enable_virtual_style_endpoint()  # type: ignore[no-untyped-call]
    return client


def _describe(path: Path) -> StoredFile:
    with path.open("rb") as file:
        return StoredFile(path.stat().st_size, hashlib.file_digest(file, "sha256").hexdigest())


def _find_reason(error: Exception) -> Reason:
    match error:
        case TransferFailed():
            return error.reason
        case urllib3.exceptions.HTTPError():
            return Reason.STORE_UNREACHABLE
        case OSError():
            return Reason.DISK_FULL if error.errno == errno.ENOSPC else Reason.NODE_FAILED
        case _:
            return Reason.STORE_REFUSED


def main() -> None:
    """Do one transfer."""
    transfer = msgspec.json.decode(sys.stdin.buffer.read(), type=Transfer)
    try:
        if transfer.direction == "upload":
            _StoredBackup(transfer).upload()
        else:
            _StoredBackup(transfer).download(transfer.spare_bytes)
    except (TransferFailed, MinioException, urllib3.exceptions.HTTPError, OSError, ValueError) as error:
        sys.stdout.write(_find_reason(error))
        sys.exit(f"{transfer.direction}_failed backup={transfer.backup} reason={error!s:.300}")


if __name__ == "__main__":
    main()
