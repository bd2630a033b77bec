"""The files of `SettingsStore` as entries: one for each section with all its files, and one for each model."""

from __future__ import annotations

import logging
from contextlib import suppress
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.protocol.messages import SETTINGS_FOLDERS, Section
from flowplane_engine.support.files import sync, write_privately
from flowplane_engine.view.settings.replication.part import Origin, Part

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

logger = logging.getLogger(__name__)


class Files(Part):
    """Only what the store reports counts as changed, so a file that vanishes deletes no replica."""

    kind = "files"

    def __init__(self, data: Path) -> None:
        self.on_reload: Callable[[], None] = lambda: None
        self._data = data
        self._changed: set[str] = set()
        self._unreadable = {file for file in (*data.glob("*.json"), *self._list_models()) if not _can_read(file)}

    def note_change(self, file: Path) -> None:
        """Note that the store has written or deleted a file."""
        self._changed.add(self._find_id(file))

    def list_ids(self) -> set[str]:
        """See `Part`."""
        return {*map(str, Section), *map(self._find_id, self._list_models())}

    def take_changed(self) -> set[str]:
        """See `Part`."""
        changed = self._changed
        self._changed = set()
        return changed

    def read(self, entry_id: str) -> bytes:
        """See `Part`."""
        files = self._read_files(entry_id)
        return msgspec.msgpack.encode(files) if files else b""

    def write(self, entry_id: str, content: bytes, origin: Origin) -> bool:
        """See `Part`."""
        wanted = split_entry(content)
        present = self._read_files(entry_id)
        folder = self._find_folder(entry_id)
        if origin is Origin.REPLICA:
            wanted |= present
        for name, text in wanted.items() - present.items():
            folder.mkdir(mode=0o700, exist_ok=True)
            file = (folder / "any").with_name(name)
            if name not in present and file.exists():
                logger.warning("settings_replaced reason=file_damaged")
            write_privately(file, text)
        for name in present.keys() - wanted.keys():
            (folder / name).unlink()
            sync(folder)
        return wanted != present

    def reload(self) -> None:
        """See `Part`."""
        self.on_reload()

    def _list_models(self) -> list[Path]:
        return [file for it in SETTINGS_FOLDERS for file in self._data.glob(f"{it}/*.json")]

    def _find_id(self, file: Path) -> str:
        if file.parent == self._data:
            return file.stem.partition("-")[0]
        return f"{file.parent.name}/{file.stem}"

    def _find_folder(self, entry_id: str) -> Path:
        return next((self._data / it for it in SETTINGS_FOLDERS if entry_id.startswith(f"{it}/")), self._data)

    def _read_files(self, entry_id: str) -> dict[str, bytes]:
        """Return those that are not damaged, by their names. Raises `OSError`."""
        files = {}
        for file in sorted(self._find_folder(entry_id).glob("*.json")):
            if self._find_id(file) == entry_id:
                # A passing error must not look like a deletion. The store reports a lasting one.
                lasting = (OSError,) if file in self._unreadable else ()
                with suppress(msgspec.MsgspecError, UnicodeError, RecursionError, *lasting):
                    msgspec.json.decode(text := file.read_bytes(), type=list[msgspec.Raw])
                    files[file.name] = text
        return files


def split_entry(content: bytes) -> dict[str, bytes]:
    """Return the files of an entry by their names."""
    return msgspec.msgpack.decode(content, type=dict[str, bytes]) if content else {}


def _can_read(file: Path) -> bool:
    try:
        file.read_bytes()
    except OSError:
        return False
    return True
