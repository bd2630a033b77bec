"""Keeps a cell's erasures in the store beside the backups, because a backup lacks later erasures."""

from __future__ import annotations

import asyncio
import shutil
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.commands.erased_trees import list_root_keys, mark_erased
from flowplane_engine.node.backup.contents import ERASURES_FILE, Reason, TransferFailed
from flowplane_engine.node.backup.outcome import run_transfer
from flowplane_engine.node.backup.transfer import DownloadErasures, StoreErasures, Transfer
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.protocol.erasures import Erasure, decode_erasures, make_digest
from flowplane_engine.protocol.messages import Section
from flowplane_engine.storage.backup_location import Source
from flowplane_engine.storage.layout import FIRST_CELL
from flowplane_engine.storage.versions import PEER_ERASURES, RESTORED_ERASURES
from flowplane_engine.support.file_errors import read_unless_lost

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable
    from pathlib import Path

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.backup.contents import Chain
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.versions import DataVersions, Origin

_LOCAL_FILE: Final = f"{Section.ERASURES}.json"
_POLL_SECONDS: Final = 1.0
_RETRY_SECONDS: Final = 30.0
_STOP_SECONDS: Final = 20.0


class ErasureCopy:
    """Watches the file in which this node's view lists the erasures. The node of the active view uploads it.

    Attributes:
        uploaded_ids: the unfinished erasures of the last upload; None without a store.
    """

    def __init__(self, settings: Settings, versions: DataVersions) -> None:
        self.uploaded_ids: tuple[str, ...] | None = () if settings.store else None
        self._settings = settings
        self._versions = versions
        self._was_active = False
        self._file = settings.data / _LOCAL_FILE
        self._uploaded: tuple[int, bytes] | None = None

    def find_clean_at(self) -> int:
        """Return when the last erasure has finished, or 0."""
        return max((erasure.clean_at for erasure in _read(self._file)), default=0)

    def may_be_undone(self) -> bool:
        """Return whether the data may be older than some of its erasures, as after a restore."""
        if (self._settings.data / RESTORED_ERASURES).exists():
            return True
        # A cell that the backup lacks has no file, although the first cell may have one.
        may_have_erasures = self._file.exists() or self._settings.layout.cell != FIRST_CELL
        return bool(self._versions.current.timeline) and may_have_erasures

    def ends(self, chain: Chain | None, *, counts_unfinished: bool) -> bool:
        """Return whether a chain must end because it may contain data that has been erased.

        With `counts_unfinished`, unfinished erasures count too. A standby view's file lags, so they may in fact have
        finished.
        """
        clean_at = chain.clean_at if chain else 0
        return any(
            erasure.clean_at > clean_at or (counts_unfinished and not erasure.clean_at) for erasure in _read(self._file)
        )

    async def run(
        self, is_active: Callable[[], bool], pause: Callable[[float], Awaitable[None]] = asyncio.sleep
    ) -> None:
        """Run until this is cancelled."""
        while self._settings.store is not None:
            self._was_active = is_active()
            failure = None
            if self._was_active:
                failure = await run_transfer("erasure_copy", self._upload())
            await pause(_RETRY_SECONDS if failure else _POLL_SECONDS)

    async def finish(self) -> None:
        """Upload the last change, because the data may never be opened again."""
        if self._was_active:
            await run_transfer("erasure_copy", self._upload(), _STOP_SECONDS)

    async def upload_for_first_chain(self) -> None:
        """Upload at any node, because an erasure during the first backup may have found the store empty."""
        self._uploaded = None
        await self._upload()

    async def _upload(self) -> None:
        settings = self._settings
        # Until the view has taken over the erasures of a restore, the store has more of them than the file.
        if not (settings.store and self._file.exists()) or (settings.data / RESTORED_ERASURES).exists():
            return
        # Every backup needs this object, so it must follow a change of the key.
        version = self._file.stat().st_mtime_ns, settings.sealing_keys.cipher.key_id
        if version == self._uploaded:
            return
        erasures = _read(self._file)
        if not erasures:
            return
        folder = self._versions.make_scratch_folder()
        try:
            encrypted = settings.sealing_keys.cipher.encrypt(ERASURES_FILE, msgspec.json.encode(erasures))
            (folder / ERASURES_FILE).write_bytes(encrypted)
            await Transfer(StoreErasures(), settings.store, str(folder), settings.layout.cell, settings.placement).run()
        finally:
            shutil.rmtree(folder, ignore_errors=True)
        self._uploaded = version
        self.uploaded_ids = tuple(erasure.id for erasure in erasures if not erasure.clean_at)


def _read(file: Path) -> list[Erasure]:
    return decode_erasures(read_unless_lost(file))


def find_key_sources(settings: Settings, origin: Origin) -> tuple[frozenset[str], tuple[str, ...]]:
    """Return the `key_sources` and the `own_sources` of `ViewSettings`."""
    prefix = settings.store.prefix if settings.store else ""
    if origin.backup:
        return frozenset({origin.backup, Source.parse(origin.backup).prefix}), (origin.backup, prefix)
    return frozenset({prefix}), (prefix, prefix)


def add_peer_erasures(fetched: bytes | None, settings: Settings, origin: Origin) -> list[Erasure]:
    """Return the store's erasures, and copies of those that only other cells have."""
    key_sources, own_sources = find_key_sources(settings, origin)
    own = {it.id: it for it in (*_read(settings.data / RESTORED_ERASURES), *decode_erasures(fetched or b""))}
    for erasure in _read(settings.data / PEER_ERASURES):
        is_foreign = key_sources.isdisjoint(erasure.key_sources)
        own.setdefault(erasure.id, erasure.copy_for(settings.layout.cell, () if is_foreign else own_sources))
    return list(own.values())


def mark_erased_trees(
    state: State,
    restored: list[Erasure],
    settings: Settings,
    origin: Origin,
    read_starts: Callable[[int, set[int]], Iterable[tuple[int, int]]],
) -> None:
    """Mark what these erasures or the node's own ones name. In another cluster's data, the start must match too."""
    key_sources, _ = find_key_sources(settings, origin)
    secrets = set()
    # The starts that each digest is erased with. None stands for any start.
    starts: dict[str, set[int | None]] = {}
    for erasure in {it.id: it for it in (*restored, *_read(settings.data / _LOCAL_FILE))}.values():
        is_foreign = erasure.has_key_conflict or key_sources.isdisjoint(erasure.key_sources)
        for digest, start in erasure.roots.items() if erasure.is_of_cluster else ():
            secrets.add(erasure.secret)
            starts.setdefault(digest, set()).add(start if is_foreign else None)
    if not starts:
        return
    named = {
        (key, start)
        for key in list_root_keys(state)
        for secret in secrets
        for start in starts.get(make_digest(secret, key), ())
    }
    erased = {key for key, start in named if start is None}
    if uncertain := {key for key, start in named if start}:
        erased.update(key for key, _ in named.intersection(read_starts(state.partition, uncertain)))
    mark_erased(state, erased.__contains__)


async def fetch_own_erasures(versions: DataVersions, settings: Settings) -> bytes | None:
    """Return this cell's erasures from the store, if there are any. Raises `TransferFailed` or `OSError`."""
    if settings.store is None:
        return None
    folder = versions.make_scratch_folder()
    try:
        await Transfer(DownloadErasures(), settings.store, str(folder), settings.layout.cell).run()
        return decrypt_erasures(folder, settings, settings.store.prefix)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


async def needs_peer_erasures(versions: DataVersions, settings: Settings) -> bool:
    """Return whether only another cell can tell this one what was erased. Raises `Unavailable` or `OSError`."""
    if not settings.has_view or settings.layout.cells == 1:
        return False
    if settings.store is None:
        return True
    folder = versions.make_scratch_folder()
    try:
        # A store gets the erasures only with the first backup.
        await Transfer(DownloadErasures(needs_backup=True), settings.store, str(folder), settings.layout.cell).run()
    except TransferFailed as error:
        if error.reason is not Reason.BACKUP_MISSING:
            raise Unavailable("The backup store has not answered.") from None
        return True
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    return False


def decrypt_erasures(fetched: Path, settings: Settings, prefix: str) -> bytes | None:
    """Return the erasures from a store's prefix. Raises `TransferFailed` if the view could not apply them."""
    if not (settings.layout.has_log_server and (fetched / ERASURES_FILE).exists()):
        return None
    content = settings.sealing_keys.cipher.decrypt(ERASURES_FILE, (fetched / ERASURES_FILE).read_bytes())
    is_own = settings.store is not None and settings.store.prefix == prefix
    if content is None and not (is_own and _read(settings.data / _LOCAL_FILE)):
        raise TransferFailed(Reason.ERASURES_LOCKED)
    return content
