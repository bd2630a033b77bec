"""Writes a ZIP file of JSON Lines while it is being sent, so that neither memory nor a disk ever holds it."""

from __future__ import annotations

import io
import json
from collections.abc import Iterable, Iterator
from datetime import date, time
from typing import Any
from zipfile import ZIP_DEFLATED, ZipFile


class _Pipe(io.RawIOBase):
    """Cannot seek, so `ZipFile` writes each size after its data."""

    def __init__(self) -> None:
        self.chunks: list[bytes] = []

    def write(self, data: Any) -> int:
        if data:
            self.chunks.append(bytes(data))
        return len(data)

    def take(self) -> bytes:
        chunks, self.chunks = self.chunks, []
        return b"".join(chunks)


def stream_zip(files: Iterable[tuple[str, Iterable[Any]]]) -> Iterator[bytes]:
    """Yield an archive with a line for each record. Bytes are a finished file, whose name has its suffix.

    After an error it has no end, so it cannot pass for complete.
    """
    pipe = _Pipe()
    with ZipFile(pipe, "w", ZIP_DEFLATED) as archive:
        for name, records in files:
            if isinstance(records, bytes):
                archive.writestr(name, records)
                yield pipe.take()
                continue
            with archive.open(f"{name}.jsonl", "w", force_zip64=True) as file:
                for record in records:
                    line = json.dumps(record, default=_to_text, ensure_ascii=False)
                    file.write(f"{line}\n".encode(errors="backslashreplace"))  # JSON's escape for a lone surrogate
                    if pipe.chunks:
                        yield pipe.take()
    yield pipe.take()


def _to_text(value: object) -> str:
    return value.isoformat() if isinstance(value, date | time) else str(value)
