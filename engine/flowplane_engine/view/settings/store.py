"""Reads and writes all settings. No feature knows that they are in files."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.messages import MODELS_FOLDER, Section
from flowplane_engine.protocol.routes.changes import OutboundSetting
from flowplane_engine.protocol.types import uses_later_members
from flowplane_engine.view.settings.damaged_files import find_damaged_files
from flowplane_engine.view.settings.entry_file import EntryFile

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.view.stalls.stall import Stall

_read_id: Final = attrgetter("id")
# An earlier release takes a kind that it does not know for damage, so each later kind has a file of its own.
_FIRST_KINDS: Final = {Section.WEBHOOKS: "webhook", Section.EXPORTS: "search"}
# Releases before 1.7.0 do not read these files. They would run a paused entry, and for one member that they do not
# know, they would drop all entries of the file.
_LATER: Final = "-later"
_PAUSED: Final = "-paused"


class Entries[Entry: msgspec.Struct](Mapping[str, Entry]):
    """The settings of one section, by their ids. A change that raises `OSError` leaves them as they were."""

    def __init__(
        self,
        files: dict[tuple[type[Entry], str], EntryFile[Entry]],
        watch: Callable[[str, Entry | None, Entry | None], AbstractContextManager[None]],
    ) -> None:
        """`files` are by the class of their entries, and by how their names end. See `SettingsStore.watch`."""
        self._watch = watch
        self._files = files
        self._written = {place: file.entries for place, file in files.items()}
        # After a crash during a move, an entry is in two files. The last one counts, so a pause holds.
        self._entries: dict[str, Entry] = {_read_id(it): it for file in files.values() for it in file.entries}

    def __getitem__(self, entry_id: str) -> Entry:
        return self._entries[entry_id]

    def __iter__(self) -> Iterator[str]:
        return iter(self._entries)

    def __len__(self) -> int:
        return len(self._entries)

    def is_complete(self, kind: type[Entry] | None = None) -> bool:
        """Return whether no entry, or none of this kind, is missing. Otherwise data without an owner has to stay."""
        return all(file.is_complete for (it, _), file in self._files.items() if kind in (None, it))

    def put(self, entry: Entry) -> None:
        """Add an entry, or replace that of the same id and kind."""
        self._change({**self._entries, _read_id(entry): entry}, first=_find_place(entry))

    def put_all(self, entries: Iterable[Entry]) -> None:
        """Add or replace entries that are never paused, with one write."""
        if changed := {_read_id(it): it for it in entries}:
            self._change(self._entries | changed)

    def exchange(self, ids: set[str], entry: Entry) -> None:
        """Replace several entries that are never paused by one, with one write."""
        self._change({**{key: it for key, it in self.items() if key not in ids}, _read_id(entry): entry})

    def delete(self, entry_id: str) -> None:
        """Delete an entry if it exists."""
        if entry_id in self:
            self._change({key: it for key, it in self.items() if key != entry_id})

    def check_files(self) -> None:
        """Raise `OSError` if a file could not be opened."""
        for file in self._files.values():
            file.check()

    def _change(self, entries: dict[str, Entry], first: object = None) -> None:
        """An entry that moves is written to its new file `first`, so that no crash loses it."""
        places = sorted(self._files, key=lambda place: place != first)
        try:
            with ExitStack() as watched:
                for key in self._entries | entries:
                    if self._entries.get(key) is not entries.get(key):
                        watched.enter_context(self._watch(key, self._entries.get(key), entries.get(key)))
                self._write(entries, places)
        except OSError:
            with suppress(OSError):
                self._write(self._entries, places[::-1])
            raise
        self._entries = entries

    def _write(self, entries: dict[str, Entry], places: list[tuple[type[Entry], str]]) -> None:
        for place in places:
            if (wanted := [it for it in entries.values() if _find_place(it) == place]) != self._written[place]:
                self._files[place].write(wanted)
                self._written[place] = wanted


def _find_place[Entry: msgspec.Struct](entry: Entry) -> tuple[type[Entry], str]:
    if not isinstance(entry, OutboundSetting):
        return type(entry), ""
    return type(entry), _PAUSED if entry.is_paused else _LATER if uses_later_members(entry) else ""


class SettingsStore:
    """A section is read once, as a whole. Models are large, so each is read when it is needed.

    Attributes:
        opened: each section as its feature has last opened it.
        watch: surrounds each write. It gets the section or folder, the id, and the entry before and after, or None.
    """

    def __init__(self, data: Path) -> None:
        self.listeners: list[Callable[[Path], None]] = []
        self.watch: Callable[[str, str, Any, Any], AbstractContextManager[None]] = lambda *_: nullcontext()
        self.opened: dict[Section, Entries[Any]] = {}
        self._data = data
        self._files: dict[Section, list[EntryFile[Any]]] = {}
        self._model_stalls: dict[tuple[str, str], list[Stall]] = {}

    def open[Entry: msgspec.Struct](
        self, section: Section, kinds: type[Entry] | Mapping[str, type[Entry]]
    ) -> Entries[Entry]:
        """Read a section whose entries have one class, or one for each kind."""
        first = _FIRST_KINDS.get(section, "")
        files = {}
        for name, kind in (kinds if isinstance(kinds, Mapping) else {first: kinds}).items():
            stem = section if name == first else f"{section}-{name}"
            for end in ("", _LATER, _PAUSED) if "is_paused" in kind.__struct_fields__ else ("",):
                files[kind, end] = EntryFile(self._data / f"{stem}{end}.json", kind, self.note_change)
        self._files[section] = list(files.values())
        self.opened[section] = Entries(files, partial(self.watch, section))
        return self.opened[section]

    def open_unreplicated[Entry: msgspec.Struct](self, name: str, kind: type[Entry]) -> EntryFile[Entry]:
        """Read entries that only this node has."""
        return EntryFile(self._data / name, kind, lambda _: None)

    def list_models(self, folder: str) -> list[str]:
        """Return the ids of a folder's models."""
        return sorted(it.stem for it in self._data.glob(f"{folder}/*.json"))

    def read_model[Entry: msgspec.Struct](
        self, model_id: str, kind: type[Entry], folder: str = MODELS_FOLDER
    ) -> Entry | None:
        """Return a monitor's model or a draft, if it is readable."""
        file = self._open_model(model_id, kind, folder)
        self._model_stalls[folder, model_id] = file.find_stalls()
        return next(iter(file.entries), None)

    def write_model[Entry: msgspec.Struct](
        self, model_id: str, kind: type[Entry], model: Entry | None, folder: str = MODELS_FOLDER
    ) -> None:
        """Replace or remove a monitor's model or a draft. Raises `OSError`."""
        if model is not None or (self._data / folder).exists():
            (self._data / folder).mkdir(mode=0o700, exist_ok=True)
            file = self._open_model(model_id, kind, folder)
            with self.watch(folder, model_id, next(iter(file.entries), None), model):
                file.write([] if model is None else [model], keeps_unread=False)
        self._model_stalls.pop((folder, model_id), None)

    def find_stalls(self) -> list[Stall]:
        """Return a stall for each file that was set aside, or has something that cannot be read."""
        return [
            *find_damaged_files(self._data),
            *(stall for files in self._files.values() for file in files for stall in file.find_stalls()),
            *(stall for stalls in self._model_stalls.values() for stall in stalls),
        ]

    def note_change(self, file: Path) -> None:
        """Tell the listeners that a file was written or deleted."""
        for listener in self.listeners:
            listener(file)

    def _open_model[Entry: msgspec.Struct](self, model_id: str, kind: type[Entry], folder: str) -> EntryFile[Entry]:
        # The file's name is a user's text, which no log may have.
        return EntryFile(self._data / folder / f"{model_id}.json", kind, self.note_change, logged_as="model")
