"""Keeps the cluster's erasures in the store beside its backups, because the backups from before lack them."""

from __future__ import annotations

import asyncio
import shutil
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.backup.contents import ERASURES_FILE
from flowplane_engine.backup.outcome import run_transfer
from flowplane_engine.backup.transfer import StoreErasures, Transfer
from flowplane_engine.contract.erasures import Erasure
from flowplane_engine.contract.protocol import Section
from flowplane_engine.storage.versions import RESTORED_ERASURES
from flowplane_engine.support.files import write_privately
from flowplane_engine.support.sealing import Sealer

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from flowplane_engine.backup.contents import Chain
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.storage.versions import DataVersions

_POLL_SECONDS: Final = 1.0
_RETRY_SECONDS: Final = 30.0
_STOP_SECONDS: Final = 20.0


class ErasureCopy:
    """Follows the file of this node's view. The node of the active view uploads it."""

    def __init__(self, settings: Settings, versions: DataVersions, is_active: Callable[[], bool]) -> None:
        self._settings = settings
        self._versions = versions
        self._is_active = is_active
        self._was_active = False
        self._file = settings.data / f"{Section.ERASURES}.json"
        self._uploaded = 0

    def find_clean_at(self) -> int:
        """Return when the last erasure has finished, or 0."""
        return max((it.clean_at for it in self._read()), default=0)

    def ends(self, chain: Chain | None, *, is_backup: bool) -> bool:
        """Return whether a chain may have erased data. A standby's file lags, so a backup trusts no unfinished one."""
        clean_at = chain.clean_at if chain else 0
        return any(it.clean_at > clean_at or (is_backup and not it.clean_at) for it in self._read())

    async def run(self) -> None:
        """Run until this is cancelled."""
        while self._settings.store is not None:
            self._was_active = self._is_active()
            failure = self._was_active and await run_transfer("erasure_copy", self._upload())
            await asyncio.sleep(_RETRY_SECONDS if failure else _POLL_SECONDS)

    async def finish(self) -> None:
        """Upload the last change, because the data may never be opened again."""
        if self._was_active:
            await run_transfer("erasure_copy", self._upload(), _STOP_SECONDS)

    async def upload_for_first_chain(self) -> None:
        """Upload at any node, because an erasure during the first backup may have found the store empty."""
        self._uploaded = 0
        await self._upload()

    def _read(self) -> list[Erasure]:
        with suppress(OSError, msgspec.MsgspecError, UnicodeError):
            return msgspec.json.decode(self._file.read_bytes(), type=list[Erasure])
        return []

    async def _upload(self) -> None:
        settings = self._settings
        # Until the view has taken over those of a restore, the store has more.
        if not (settings.store and self._file.exists()) or (settings.data / RESTORED_ERASURES).exists():
            return
        if (changed_at := self._file.stat().st_mtime_ns) == self._uploaded or not (erasures := self._read()):
            return
        folder = self._versions.make_scratch_folder()
        try:
            sealed = Sealer(settings.sealing_keys).seal(ERASURES_FILE, msgspec.json.encode(erasures))
            (folder / ERASURES_FILE).write_bytes(sealed)
            await Transfer(StoreErasures(), settings.store, str(folder)).run()
        finally:
            shutil.rmtree(folder, ignore_errors=True)
        self._uploaded = changed_at


def leave_erasures(fetched: Path, target: Path, sealer: Sealer) -> None:
    """Give downloaded erasures to the view. It reports a file that no key has opened as damaged."""
    if (fetched / ERASURES_FILE).exists():
        sealed = (fetched / ERASURES_FILE).read_bytes()
        write_privately(target / RESTORED_ERASURES, sealer.open(ERASURES_FILE, sealed) or sealed)
