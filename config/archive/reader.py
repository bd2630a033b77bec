"""Read a backup file and verify its checksums."""

from __future__ import annotations

import contextlib
import tarfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import BinaryIO

from pyrage import x25519

from config.archive.encryption import decrypted
from config.archive.layout import (
    CHUNK_BYTES,
    MANIFEST,
    SECRETS,
    SUMS,
    ArchiveManifest,
    InstallationBackupError,
    chunk_name,
    sum_line,
)


class Archive:
    """A backup file that is open for one sequential read."""

    def __init__(self, stream: BinaryIO, path: Path) -> None:
        """Read the manifest and the secrets.

        Raises:
            InstallationBackupError: the decrypted file is not a Flowplane backup.
        """
        self._path = path
        self._members = _read_members(stream, path)
        self._sums = ""
        try:
            self.manifest = ArchiveManifest.from_json(self._next(MANIFEST))
        except (ValueError, KeyError, TypeError) as error:
            raise InstallationBackupError(
                f"{path} was decrypted, but is not a Flowplane backup: its manifest is missing."
            ) from error
        self.secrets = {name: self._next(SECRETS + name) for name in self.manifest.secrets}

    def dump(self) -> Iterator[bytes]:
        """Yield the database dump in chunks, and verify the checksums at the end.

        Raises:
            InstallationBackupError: verification failed. The caller must discard what it built from the chunks.
        """
        for number, (name, content) in enumerate(self._members):
            if name == SUMS and content.decode() == self._sums:
                return
            if name != chunk_name(number):
                break
            self._sums += sum_line(name, content)
            yield content
        raise InstallationBackupError(f"{self._path} is damaged: its content does not match its checksums.")

    def _next(self, expected: str) -> bytes:
        name, content = next(self._members, ("", b""))
        if name != expected:
            raise KeyError(expected)
        self._sums += sum_line(name, content)
        return content


def _read_members(stream: BinaryIO, path: Path) -> Iterator[tuple[str, bytes]]:
    try:
        with tarfile.open(fileobj=stream, mode="r|") as tar:
            for info in tar:
                if not info.isfile() or info.size > CHUNK_BYTES:
                    break
                content = tar.extractfile(info)
                assert content is not None
                yield info.name, content.read()
    except tarfile.TarError as error:
        raise InstallationBackupError(
            f"{path} was decrypted, but is not a Flowplane backup: it is not a valid tar file."
        ) from error


@contextlib.contextmanager
def open_archive(path: Path, identities: Sequence[x25519.Identity]) -> Iterator[Archive]:
    """Decrypt a backup file while the block reads it.

    Raises:
        InstallationBackupError: the file is not a backup, is truncated or damaged, or was encrypted for another key.
    """
    with decrypted(path, identities) as stream:
        yield Archive(stream, path)
        for _ in iter(lambda: stream.read(CHUNK_BYTES), b""):
            pass  # tampering at the end of the file is only detected by reading it
