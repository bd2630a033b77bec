"""Lists of settings with secrets. The log cannot rebuild them, so each has a file outside the view's folder."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.support.files import sync, write_privately
from flowplane_engine.view.settings.damaged_files import set_aside, was_set_aside
from flowplane_engine.view.stalls.stall import Reason, Stall

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

logger = logging.getLogger(__name__)

_UNREADABLE: Final = (msgspec.MsgspecError, UnicodeError, RecursionError)


class EntryFile[Entry: msgspec.Struct]:
    """Reads entry by entry, and writes what it does not understand back as it was. A damaged file is set aside.

    Attributes:
        entries: those that could be read at the start.
    """

    def __init__(
        self, file: Path, kind: type[Entry], on_change: Callable[[Path], None], *, logged_as: str = ""
    ) -> None:
        """The log names the file, unless `logged_as` is given."""
        self.entries: list[Entry] = []
        self._file = file
        self._on_change = on_change
        self._logged_as = logged_as or file.stem
        self._read_at = read_wall_ms()
        self._failure: OSError | None = None
        self._unread: list[msgspec.Raw] = []
        # As they were written, with the members that only a later release knows.
        self._originals: list[msgspec.Raw] = []
        try:
            for content in self._split():
                self._read(content, kind)
        except OSError as error:
            self._failure = error
        if self._failure or self._unread:
            logger.error("%s_unreadable entries=%s", self._logged_as, len(self._unread) or "all")

    @property
    def is_complete(self) -> bool:
        """Whether no entry is missing. Otherwise data that belongs to no known entry has to stay."""
        return not (self._failure or self._unread or was_set_aside(self._file))

    def check(self) -> None:
        """Raise `OSError` if the file could not be opened."""
        if self._failure:
            raise OSError(self._failure.errno, self._failure.strerror)

    def write(self, entries: Sequence[Entry], *, keeps_unread: bool = True) -> None:
        """Replace the readable entries. Raises `OSError`, also if the file could not be opened."""
        self.check()
        if self._unread and not keeps_unread:
            set_aside(self._file)
            self._unread = []
        contents = [self._originals[self.entries.index(it)] if it in self.entries else it for it in entries]
        _replace(self._file, [*contents, *self._unread])
        self._on_change(self._file)

    def find_stalls(self) -> list[Stall]:
        """Return a stall if the file has something that is not in use."""
        name = self._file.name
        count = len(self._unread)
        if self._failure:
            summary = f"The file {name} cannot be read"
            explanation = f"The system reports: {self._failure.strerror}. The settings in it are not in use."
            advice = "Ask an operator to check the file in each node's data folder, and to restart the node."
        elif count:
            summary = f"{count:,} {'entry' if count == 1 else 'entries'} of {name} cannot be read"
            explanation = (
                "Such an entry is damaged, or from a later release. It is kept, but not used. The other entries work."
            )
            advice = "After a downgrade, upgrade again. Otherwise ask an operator to correct the file."
        else:
            return []
        return [Stall(Reason.UNREADABLE_DATA, summary, explanation, advice, count, self._read_at, name)]

    def _split(self) -> list[msgspec.Raw]:
        try:
            return msgspec.json.decode(self._file.read_bytes(), type=list[msgspec.Raw])
        except FileNotFoundError:
            return []
        except _UNREADABLE:
            set_aside(self._file)
            logger.error("%s_set_aside reason=file_damaged", self._logged_as)
            return []

    def _read(self, content: msgspec.Raw, kind: type[Entry]) -> None:
        try:
            entry = msgspec.json.decode(content, type=kind)
        except _UNREADABLE:
            self._unread.append(content)
            return
        # An entry that has lost its id or secret would get another random one at each start.
        is_whole = entry == msgspec.json.decode(content, type=kind)
        # Of two entries with one id, the next write would drop one.
        if not is_whole or getattr(entry, "id", None) in (getattr(it, "id", None) for it in self.entries):
            self._unread.append(content)
        else:
            self.entries.append(entry)
            self._originals.append(content)


def _replace(file: Path, entries: Sequence[object]) -> None:
    """Replace the file, which only this user may read. Without entries there is none. Raises `OSError`."""
    if not entries:
        file.unlink(missing_ok=True)
        sync(file.parent)
        return
    write_privately(file, msgspec.json.encode(entries))
