"""Keys, and streams through age."""

from __future__ import annotations

import contextlib
import os
import threading
from collections.abc import Iterable, Iterator, Sequence
from io import BufferedReader, BufferedWriter
from pathlib import Path
from typing import BinaryIO

import pyrage
from pyrage import x25519

from config.archive.layout import AGE_HEADER, InstallationBackupError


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
    except UnicodeDecodeError, pyrage.IdentityError:
        identities = []
    if not identities:
        raise InstallationBackupError(
            f"{path} contains no private key. Expected a line that starts with AGE-SECRET-KEY-1."
        )
    return identities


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


def encrypt(chunks: Iterator[bytes], file: BufferedWriter, recipients: Sequence[x25519.Recipient]) -> None:
    source, sink = _Source(chunks), _Sink(file)
    try:
        pyrage.encrypt_io(source, sink, recipients)
    except pyrage.EncryptError:
        if error := source.error or sink.error:
            raise error from None
        raise
    if sink.error:
        raise sink.error


@contextlib.contextmanager
def decrypted(path: Path, identities: Sequence[x25519.Identity]) -> Iterator[BinaryIO]:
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
