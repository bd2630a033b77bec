"""Write a backup file. It gets its name only when it is complete and checked."""

from __future__ import annotations

import contextlib
import fcntl
import os
import tarfile
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from io import BufferedWriter
from pathlib import Path

from pyrage import x25519

from config.archive.encryption import encrypt
from config.archive.layout import (
    MANIFEST,
    SECRETS,
    SUMS,
    TAR_BLOCK,
    ArchiveManifest,
    InstallationBackupError,
    chunk_name,
    sum_line,
)
from config.archive.reader import open_archive

Consumer = Callable[[Iterator[bytes]], None]


def write(
    path: Path,
    manifest: ArchiveManifest,
    secrets: Mapping[str, bytes],
    dump: Iterable[bytes],
    *,
    recipients: Sequence[x25519.Recipient],
    check: Consumer,
) -> int:
    """Write and verify a backup file, and return its size in bytes. It gets its final name only when complete.

    The file is also encrypted for a temporary key, which is discarded on return. That key lets this function verify
    every byte, while only the recipients can decrypt the file later.

    Args:
        check: receives the dump as read back from the file, and raises if it is invalid.

    Raises:
        InstallationBackupError: the file exists or was created in the meantime, or the folder is missing.
        OSError: for example, the disk is full or does not support hard links. The partial file is deleted.
    """
    temporary_key = x25519.Identity.generate()
    with _unfinished(path) as file:
        encrypt(_tar(manifest, secrets, dump), file, [*recipients, temporary_key.to_public()])
        file.flush()
        os.fsync(file.fileno())
        unfinished = _unfinished_name(path)
        with open_archive(unfinished, [temporary_key]) as archive:
            if (archive.manifest, archive.secrets) != (manifest, dict(secrets)):
                raise InstallationBackupError(
                    f"{unfinished} differs from what was written to it. Do not trust this disk."
                )
            check(archive.dump())
        size = unfinished.stat().st_size
        _rename_without_overwrite(unfinished, path)
    _sync_folder(path.parent)
    return size


def _rename_without_overwrite(unfinished: Path, path: Path) -> None:
    """Rename by link and unlink, which cannot overwrite a file that was created during the backup."""
    try:
        os.link(unfinished, path)
    except FileExistsError:
        raise _exists_error(path) from None
    unfinished.unlink()


def _exists_error(path: Path) -> InstallationBackupError:
    return InstallationBackupError(f"{path} already exists, and a backup never overwrites a file. Choose another name.")


def _unfinished_name(path: Path) -> Path:
    return path.with_name(f".{path.name}.unfinished")


@contextlib.contextmanager
def _unfinished(path: Path) -> Iterator[BufferedWriter]:
    """Yield a locked temporary file next to `path`, and delete it on error. Reuse one left by a killed run."""
    if path.exists():
        raise _exists_error(path)
    name = _unfinished_name(path)
    with _open_unfinished(path, name) as file:
        try:
            file.truncate(0)
            os.fchmod(file.fileno(), 0o600)
            yield file
        except BaseException:
            name.unlink(missing_ok=True)
            raise


def _open_unfinished(path: Path, name: Path) -> BufferedWriter:
    try:
        handle = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise InstallationBackupError(
            f"Cannot write the backup to {path}: {error.strerror} ({error.filename})."
        ) from None
    file = os.fdopen(handle, "wb")
    if not _try_lock(file, name):
        file.close()
        raise InstallationBackupError(f"Another backup to {path} is running.")
    if os.fstat(handle).st_nlink == 1:
        return file
    # A run was killed between link and unlink, and its backup has been moved since. Do not overwrite that backup.
    with file:
        name.unlink()
    return _open_unfinished(path, name)


def _try_lock(file: BufferedWriter, name: Path) -> bool:
    """Lock the file. Return False if it is locked, or if the previous holder has just renamed it."""
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return os.path.samestat(os.fstat(file.fileno()), name.stat())
    except BlockingIOError, FileNotFoundError:
        return False


def _sync_folder(folder: Path) -> None:
    """Sync the folder, so that a new name survives a power failure."""
    handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def _tar(manifest: ArchiveManifest, secrets: Mapping[str, bytes], dump: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the unencrypted tar stream."""
    sums = ""
    for name, content in _members(manifest, secrets, dump):
        sums += sum_line(name, content)
        yield from _member(name, content, manifest.created_at)
    yield from _member(SUMS, sums.encode(), manifest.created_at)
    yield b"\0" * TAR_BLOCK * 2


def _members(
    manifest: ArchiveManifest, secrets: Mapping[str, bytes], dump: Iterable[bytes]
) -> Iterator[tuple[str, bytes]]:
    yield MANIFEST, manifest.to_json()
    for name in manifest.secrets:
        yield SECRETS + name, secrets[name]
    for number, chunk in enumerate(dump):
        yield chunk_name(number), chunk


def _member(name: str, content: bytes, modified_at: datetime) -> Iterator[bytes]:
    info = tarfile.TarInfo(name)
    info.size, info.mode, info.mtime = len(content), 0o600, int(modified_at.timestamp())
    yield info.tobuf(tarfile.USTAR_FORMAT)
    yield content
    yield b"\0" * (-len(content) % TAR_BLOCK)


def write_file(path: Path, content: bytes, *, mode: int = 0o600) -> None:
    """Create a file atomically. By default only its owner can read it."""
    unfinished = _unfinished_name(path)
    unfinished.unlink(missing_ok=True)
    with os.fdopen(os.open(unfinished, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600), "wb") as file:
        file.write(content)
        file.flush()
        os.fchmod(file.fileno(), mode)
        os.fsync(file.fileno())
    unfinished.rename(path)
    _sync_folder(path.parent)
