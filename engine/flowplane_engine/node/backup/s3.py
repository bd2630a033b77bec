"""The S3 subprocess. It reads a `Transfer` from standard input, and prints the reason if the transfer fails."""

from __future__ import annotations

import errno
import gc
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
import urllib3
from minio.error import MinioException

from flowplane_engine.node.backup.archive import Archive
from flowplane_engine.node.backup.bucket import Bucket
from flowplane_engine.node.backup.contents import Reason, TransferFailed
from flowplane_engine.node.backup.transfer import (
    Append,
    Download,
    DownloadErasures,
    FindNewest,
    StoreErasures,
    Transfer,
)
from flowplane_engine.storage.backup_location import Keys

_ERRORS: Final = (TransferFailed, MinioException, urllib3.exceptions.HTTPError, OSError, ValueError)
_POLL_SECONDS: Final = 0.5


def _run(transfer: Transfer) -> None:
    task = transfer.task
    bucket = Bucket(transfer.store)
    prefix = transfer.store.prefix
    if isinstance(task, Download) and task.source.prefix != prefix:
        imported = Keys(prefix).imported(task.source.prefix)
        if bucket.list_folder(Keys(imported).backup(task.source.number)):
            prefix = imported
        else:
            prefix = task.source.prefix
    archive = Archive(bucket, prefix, Path(transfer.folder), transfer.placement, transfer.cell)
    match task:
        case FindNewest():
            archive.find_newest(reads_content=task.reads_content)
        case Append():
            archive.append(task.number, writes_point=task.writes_point)
        case StoreErasures():
            archive.store_erasures()
        case DownloadErasures():
            archive.download_erasures(needs_backup=task.needs_backup)
        case Download():
            if task.continues:
                _wait_for_backup(archive, task.source.number)
            archive.download(task.source, task.spare_bytes)


def _wait_for_backup(archive: Archive, number: int) -> None:
    while True:
        with suppress(*_ERRORS):
            if archive.has_backup(number):
                return
        time.sleep(_POLL_SECONDS)


def _find_reason(error: Exception) -> Reason:
    match error:
        case TransferFailed():
            return error.reason
        case urllib3.exceptions.HTTPError():
            return Reason.STORE_UNREACHABLE
        case OSError():
            if error.errno == errno.ENOSPC:
                return Reason.DISK_FULL
            return Reason.NODE_FAILED
        case _:
            return Reason.STORE_REFUSED


def main() -> None:
    """Do one transfer."""
    # Otherwise the exit searches all imported modules for garbage, several times.
    gc.freeze()
    transfer = msgspec.json.decode(sys.stdin.buffer.read(), type=Transfer)
    try:
        _run(transfer)
    except _ERRORS as error:
        sys.stdout.write(_find_reason(error))
        sys.exit(f"transfer_failed task={transfer.task} reason={error!s:.300}")


if __name__ == "__main__":
    main()
