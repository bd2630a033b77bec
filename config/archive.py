"""The backup file of an installation: its database and the secrets needed to use it, encrypted.

It is a tar file encrypted with age, so `age`, `tar`, `sha256sum` and `pg_restore` can open it without Flowplane:

    manifest.json       comes first, so that an unusable backup is rejected without reading the rest
    secrets/<name>      one file per secret
    database/<number>   a pg_dump in custom format, split into chunks
    SHA256SUMS          checksums of all of the above

All data is streamed: no plaintext reaches the disk, and memory use does not grow with the database. This module does
not use Django: after a total loss, the secrets must be extracted before settings can load. `python -m config.archive`
does that.
"""

from __future__ import annotations

import argparse
import contextlib
import fcntl
import hashlib
import json
import os
import re
import sys
import tarfile
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, fields
from datetime import datetime
from io import BufferedReader, BufferedWriter
from pathlib import Path
from typing import Any, BinaryIO

import pyrage
from pyrage import x25519

FORMAT = 1
AGE_HEADER = b"age-encryption.org/v1\n"
MANIFEST, SECRETS, DATABASE, SUMS = "manifest.json", "secrets/", "database/", "SHA256SUMS"
# One chunk is in memory at a time. A dump of 500 MB has 125 chunks.
CHUNK_BYTES = 4 * 1024 * 1024
TAR_BLOCK = 512
# Secret names become file names. Anyone with the public key can write a backup, so prevent path traversal.
_SECRET_NAME = re.compile(r"[a-z0-9_][a-z0-9_.]*")

Consumer = Callable[[Iterator[bytes]], None]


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


# --- Keys ------------------------------------------------------------------------------------------------------------


def parse_public_keys(texts: Iterable[str]) -> list[x25519.Recipient]:
    """Parse age public keys (`age1...`). They allow writing backups, but not reading them."""
    try:
        return [x25519.Recipient.from_str(text.strip()) for text in texts]
    except pyrage.RecipientError:
        raise InstallationBackupError(
            "A recipient must be a public key that starts with age1. `age-keygen -y IDENTITY` prints it."
        ) from None


def read_private_keys(path: Path) -> list[x25519.Identity]:
    """Read private keys in `age-keygen` format: one per line, with comments. Errors never quote the keys."""
    try:
        lines = [line.strip() for line in path.read_text(encoding="utf-8").splitlines()]
        identities = [x25519.Identity.from_str(line) for line in lines if line and not line.startswith("#")]
    except OSError as error:
        raise InstallationBackupError(f"The private key file {path} cannot be read: {error.strerror}.") from None
    except (UnicodeDecodeError, pyrage.IdentityError):
        identities = []
    if not identities:
        raise InstallationBackupError(
            f"{path} contains no private key. Expected a line that starts with AGE-SECRET-KEY-1."
        )
    return identities


# --- Writing ---------------------------------------------------------------------------------------------------------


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
        _encrypt(_tar(manifest, secrets, dump), file, [*recipients, temporary_key.to_public()])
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
    except (BlockingIOError, FileNotFoundError):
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
        sums += _sum_line(name, content)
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
        yield _chunk_name(number), chunk


def _chunk_name(number: int) -> str:
    # Six digits, so that a shell's `cat database/*` reads them in order.
    return f"{DATABASE}{number:06}"


def _sum_line(name: str, content: bytes) -> str:
    return f"{hashlib.sha256(content).hexdigest()}  {name}\n"


def _member(name: str, content: bytes, modified_at: datetime) -> Iterator[bytes]:
    info = tarfile.TarInfo(name)
    info.size, info.mode, info.mtime = len(content), 0o600, int(modified_at.timestamp())
    yield info.tobuf(tarfile.USTAR_FORMAT)
    yield content
    yield b"\0" * (-len(content) % TAR_BLOCK)


class _Source:
    """The input stream for age. It keeps the original exception, which age replaces with its own."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = chunks
        self._buffer = memoryview(b"")
        self.error: BaseException | None = None

    def read(self, size: int) -> bytes:
        """Return at most `size` bytes, or no bytes at the end."""
        try:
            while not self._buffer:
                self._buffer = memoryview(next(self._chunks))
        except StopIteration:
            return b""
        except BaseException as error:
            self.error = error
            raise
        part, self._buffer = self._buffer[:size], self._buffer[size:]
        return bytes(part)


class _Sink:
    """The output stream for age. It keeps the exception, because pyrage 1.4.0 swallows an error in its last write."""

    def __init__(self, file: BinaryIO | BufferedWriter) -> None:
        self._file = file
        self.error: BaseException | None = None

    def write(self, data: bytes) -> int:
        try:
            return self._file.write(data)
        except BaseException as error:
            self.error = error
            raise

    def flush(self) -> None:
        """Do nothing. The file's owner flushes it, and so sees any error."""


def _encrypt(chunks: Iterator[bytes], file: BufferedWriter, recipients: Sequence[x25519.Recipient]) -> None:
    source, sink = _Source(chunks), _Sink(file)
    try:
        pyrage.encrypt_io(source, sink, recipients)
    except pyrage.EncryptError:
        if error := source.error or sink.error:
            raise error from None
        raise
    if sink.error:
        raise sink.error


# --- Reading ---------------------------------------------------------------------------------------------------------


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
            if name != _chunk_name(number):
                break
            self._sums += _sum_line(name, content)
            yield content
        raise InstallationBackupError(f"{self._path} is damaged: its content does not match its checksums.")

    def _next(self, expected: str) -> bytes:
        name, content = next(self._members, ("", b""))
        if name != expected:
            raise KeyError(expected)
        self._sums += _sum_line(name, content)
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
    with _decrypted(path, identities) as stream:
        yield Archive(stream, path)
        for _ in iter(lambda: stream.read(CHUNK_BYTES), b""):
            pass  # tampering at the end of the file is only detected by reading it


@contextlib.contextmanager
def _decrypted(path: Path, identities: Sequence[x25519.Identity]) -> Iterator[BinaryIO]:
    """Yield the decrypted stream. age pushes data and tar pulls it, so a thread and a pipe connect them."""
    with contextlib.ExitStack() as files:
        source = files.enter_context(_open_source(path))
        read_fd, write_fd = os.pipe()
        stream = files.enter_context(os.fdopen(read_fd, "rb"))
        decryption = _Decryption(source, write_fd, identities)
        decryption.start()
        try:
            yield stream
        except BaseException as error:
            stream.close()
            decryption.join()
            # The reader only sees an early end of file. The decryption error is the cause.
            if isinstance(error, Exception) and decryption.error:
                raise InstallationBackupError(decryption.describe_error(path)) from error
            raise
        decryption.join()
        if decryption.error:
            raise InstallationBackupError(decryption.describe_error(path))


def _open_source(path: Path) -> BufferedReader:
    try:
        file = path.open("rb")
    except OSError as error:
        raise InstallationBackupError(f"The backup {path} cannot be read: {error.strerror}.") from None
    header = file.peek(len(AGE_HEADER))[: len(AGE_HEADER)]
    if header == AGE_HEADER:
        return file
    file.close()
    if not header:
        raise InstallationBackupError(f"{path} is empty.")
    if AGE_HEADER.startswith(header):
        raise InstallationBackupError(f"{path} is truncated inside its header. Use another backup.")
    raise InstallationBackupError(f"{path} is not a Flowplane backup: it is not an age file.")


class _Decryption(threading.Thread):
    """Decrypts into a pipe until the file ends, an error occurs, or the reader closes the pipe."""

    def __init__(self, source: BufferedReader, write_fd: int, identities: Sequence[x25519.Identity]) -> None:
        super().__init__(name="decryption", daemon=True)
        self._source, self._write_fd, self._identities = source, write_fd, identities
        self.error: BaseException | None = None

    def run(self) -> None:
        """Decrypt the file and store any error. A closed pipe is not an error."""
        with contextlib.suppress(BrokenPipeError), os.fdopen(self._write_fd, "wb") as file:
            sink = _Sink(file)
            try:
                pyrage.decrypt_io(self._source, sink, self._identities)
            except (pyrage.DecryptError, OSError) as error:
                self.error = None if sink.error else error

    def describe_error(self, path: Path) -> str:
        """Return a message for the error. The matched texts come from pyrage 1.4.0, and tests pin them."""
        message = str(self.error)
        if "No matching keys" in message:
            return f"The private key cannot decrypt {path}: it was encrypted for another key."
        if any(phrase in message for phrase in ("Incomplete header", "fill whole buffer")):
            return f"{path} is truncated inside its header. Use another backup."
        if "decryption error" in message and self._source.read(1):
            return f"{path} is damaged: part of its content has changed. Use another backup."
        if "decryption error" in message or "truncated" in message:
            return f"{path} is truncated, or damaged at its end. Use another backup."
        return f"{path} has a damaged header ({message}). Use another backup."


# --- Command line ----------------------------------------------------------------------------------------------------


def extract_secrets(archive: Archive, folder: Path) -> list[Path]:
    """Write each secret to its own file with mode 0600. An existing file must have the same content.

    Raises:
        InstallationBackupError: an existing file differs. Nothing was written.
    """
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    files = {folder / name: content for name, content in archive.secrets.items()}
    if conflicts := [str(path) for path, content in files.items() if path.exists() and path.read_bytes() != content]:
        raise InstallationBackupError(
            f"{', '.join(conflicts)}: already exists with different content. Choose an empty folder."
        )
    for path, content in files.items():
        if not path.exists():
            write_file(path, content)
    return sorted(files)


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


def main(argv: Sequence[str] | None = None, *, prog: str = "python -m config.archive") -> int:
    """Verify a backup file or extract its secrets, without a database or settings."""
    parser = argparse.ArgumentParser(prog=prog, description=main.__doc__)
    parser.add_argument("action", choices=("show", "secrets"))
    parser.add_argument("--from", dest="source", type=Path, required=True, metavar="FILE", help="the backup")
    parser.add_argument("--identity", type=Path, required=True, metavar="FILE", help="the private key that decrypts it")
    parser.add_argument("--to", type=Path, metavar="FOLDER", help="the output folder for `secrets`")
    options = parser.parse_args(argv)
    if (options.action == "secrets") != (options.to is not None):
        parser.error("--to is required for `secrets` and not allowed for `show`")
    try:
        with open_archive(options.source, read_private_keys(options.identity)) as archive:
            dump_bytes = sum(len(chunk) for chunk in archive.dump())
            if options.to:
                for path in extract_secrets(archive, options.to):
                    sys.stdout.write(f"{path}\n")
            else:
                sys.stdout.write(f"{archive.manifest.to_json().decode()}\nVerified. The dump has {dump_bytes} bytes.\n")
    except (InstallationBackupError, OSError) as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
