"""The view's entries in a backup. Each segment adds a line of JSON to one file, with the encrypted changes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.node.backup.contents import ENTRIES_FILE, Reason, TransferFailed
from flowplane_engine.node.partitions.entries import Changes, decrypt_entry
from flowplane_engine.protocol.entries import NOTES, OFFSETS, Entry

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.backup.contents import Chain
    from flowplane_engine.storage.log.key_values import KeyValue
    from flowplane_engine.support.encryption import Cipher


def write_changes(changes: Changes, chain: Chain, folder: Path) -> None:
    """Write the changes that a chain lacks into the folder of its next segment, and note them in the chain."""
    # A bucket that is gone says nothing about the settings: the view is about to fill a new one.
    if changes.origin and (changes.origin, changes.revision) != chain.entries:
        (folder / ENTRIES_FILE).write_bytes(msgspec.json.encode(changes) + b"\n")
        chain.entries = changes.origin, changes.revision


def read_entries(folder: Path, until: int | None, cipher: Cipher, earlier_kind: str = OFFSETS) -> list[Entry]:
    """Return the entries of a downloaded backup or restore point. Raises `TransferFailed`.

    Only the last value before each restore point is known. So a restore to a time gets the values of the following
    point, which has all that was acknowledged. There are two exceptions: an entry that was deleted after that time is
    kept, and so are a source's earlier offsets, because the source would otherwise skip records. `earlier_kind` names
    another kind for that exception.
    """
    entries: dict[str, KeyValue] = {}
    origin = ""
    try:
        with (folder / ENTRIES_FILE).open("rb") as file:
            for changes in map(msgspec.json.Decoder(Changes).decode, file):
                if changes.origin != origin:
                    entries = _keep_earlier(entries, origin, changes, cipher)
                    origin = changes.origin
                for entry in changes.entries:
                    is_later = until is not None and entry.time > until and entry.key in entries
                    if not is_later or (entry.value and not entry.key.startswith(earlier_kind)):
                        entries[entry.key] = entry
    except FileNotFoundError:
        return []
    except msgspec.MsgspecError, UnicodeError:
        raise TransferFailed(Reason.BACKUP_DAMAGED) from None
    return [decrypt_entry(cipher, entry) for entry in entries.values() if entry.value]


def read_notes(folder: Path, until: int | None, cipher: Cipher) -> list[Entry]:
    """Return the entries with the notes on tasks: their last values before a time, and then those that follow it."""
    entries = read_entries(folder, until, cipher, NOTES) if until else []
    return [it for it in (*entries, *read_entries(folder, until, cipher)) if it.name.startswith(f"{NOTES}/")]


def _keep_earlier(entries: dict[str, KeyValue], origin: str, changes: Changes, cipher: Cipher) -> dict[str, KeyValue]:
    """Return the earlier values that still count. Changes with a new key repeat all entries of the same bucket."""
    if origin.partition("-")[0] != changes.origin.partition("-")[0]:
        return {}
    names = {entry.key for entry in changes.entries}
    return {name: entry for name, entry in entries.items() if name in names and cipher.decrypt(name, entry.value)}
