"""Segments: the objects of the archive, each a compressed tar file.

A chain's first segment has a snapshot of each partition, and every segment has the log records since the one before.
A segment's digest covers its content and its predecessor's digest, so the last digest vouches for the whole chain.
Its name has both digests. Two nodes that continue one chain therefore fork it, and never overwrite each other.
"""

from __future__ import annotations

import gzip
import hashlib
import shutil
import tarfile
import zlib
from typing import TYPE_CHECKING, Final

from flowplane_engine.node.backup.contents import Reason, TransferFailed

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable
    from pathlib import Path

    from flowplane_engine.node.backup.contents import Chain

_NAME_DIGITS: Final = 16
_SUFFIX: Final = ".tar.gz"
# Higher levels take twice the CPU time, and save a tenth.
_COMPRESSION_LEVEL: Final = 3


def pack(files: Iterable[Path], target: Path) -> None:
    """Write a segment."""
    with tarfile.open(target, "w:gz", compresslevel=_COMPRESSION_LEVEL, dereference=True) as segment:
        for file in files:
            segment.add(file, file.name)


def unpack(path: Path, folder: Path, names: Collection[str], max_bytes: int) -> int:
    """Append a segment's files to those in a folder, and return their size.

    Raises:
        TransferFailed: it is no segment, or has other files or more bytes than expected.
    """
    size = 0
    try:
        with tarfile.open(path, "r:gz") as segment:
            for member in segment:
                size += member.size
                is_expected = member.isfile() and member.name in names and size <= max_bytes
                if not is_expected or (content := segment.extractfile(member)) is None:
                    raise TransferFailed(Reason.BACKUP_DAMAGED)
                with (folder / member.name).open("ab") as file:
                    shutil.copyfileobj(content, file)
    except tarfile.TarError, gzip.BadGzipFile, zlib.error, EOFError:
        raise TransferFailed(Reason.BACKUP_DAMAGED) from None
    return size


def chain_digest(previous: str, checksum: str) -> str:
    """Return a segment's digest, from its predecessor's and its own SHA-256."""
    return hashlib.sha256(f"{previous}{checksum}".encode()).hexdigest()


def name_segment(number: int, previous: str, digest: str) -> str:
    """Return a segment's name."""
    return f"{number:06}-{previous[:_NAME_DIGITS]}-{digest[:_NAME_DIGITS]}{_SUFFIX}"


def trace(chain: Chain, stored_names: Iterable[str]) -> list[str]:
    """Return the names of a chain's segments in their order, leaving out those of other forks.

    Raises:
        TransferFailed: one is missing.
    """
    by_digest = {name.removesuffix(_SUFFIX)[-_NAME_DIGITS:]: name for name in stored_names}
    names = []
    digest = chain.digest[:_NAME_DIGITS]
    for number in reversed(range(chain.segments)):
        name = by_digest.get(digest, "")
        if not name.startswith(f"{number:06}-"):
            raise TransferFailed(Reason.BACKUP_DAMAGED)
        names.append(name)
        digest = name.split("-")[1]
    return names[::-1]
