"""The stored sender keys.

They are settings, because a long-lived token would end with its signing key, and a standalone engine issues none.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.messages import Section
from flowplane_engine.protocol.routes.changes import OutboundSetting
from flowplane_engine.protocol.sender_keys import KeyDigests
from flowplane_engine.support.clock import read_wall_ms
from flowplane_engine.view.settings.authors import changing_for
from flowplane_engine.view.stalls.stall import Reason, Stall, count_of

if TYPE_CHECKING:
    from flowplane_engine.view.settings.store import SettingsStore

_RESTORED: Final = "The backup may have keys that were revoked after it. Senders with a paused key get 503."
_REVIEW: Final = "Compare the sender keys with the audit trail. Resume those that are still valid, and revoke the rest."


class StoredKey(OutboundSetting, frozen=True, kw_only=True):
    """`restored_at` is set while a key from a backup waits for a person's decision."""

    name: str
    prefix: str
    digest: str
    created_at: int
    restored_at: int = 0
    token_version: int = 0


class SenderKeys:
    """A cluster's keys, by their ids."""

    def __init__(self, store: SettingsStore, oldest_token_version: int = 0) -> None:
        self.oldest_token_version = oldest_token_version
        self._store = store
        self.reload()

    def reload(self) -> None:
        """Read the keys again."""
        self.entries = self._store.open(Section.SENDER_KEYS, StoredKey)

    @property
    def valid(self) -> dict[str, StoredKey]:
        """Those since access was last revoked. That needs no write, so neither a full disk nor a restore undoes it."""
        return {it.id: it for it in self.entries.values() if it.token_version >= self.oldest_token_version}

    def revoke_below(self, token_version: int) -> None:
        """End the keys of earlier versions. The nodes store that version, and name it in each request."""
        self.oldest_token_version = max(self.oldest_token_version, token_version)

    def delete_revoked(self) -> None:
        """Keep the files bounded. Raises `OSError`."""
        # The caller has not revoked them.
        with changing_for(None):
            for key_id in self.entries.keys() - self.valid.keys():
                self.entries.delete(key_id)

    def list_digests(self) -> KeyDigests:
        """Return what a node needs to check a key."""
        paused = frozenset(it.digest for it in self.valid.values() if it.is_paused)
        return KeyDigests(frozenset(it.digest for it in self.valid.values()) - paused, paused)

    def disable_restored(self, *, is_copy: bool) -> None:
        """Pause the keys from a backup. A copy gets none, as it gets no credential. Raises `OSError`."""
        self.entries.check_files()
        for key in list(self.entries.values()):
            if is_copy:
                self.entries.delete(key.id)
            else:
                self.entries.put(key.revise(is_paused=True, restored_at=read_wall_ms()))

    def find_stalls(self) -> list[Stall]:
        """Return a stall until a person has decided on each restored key."""
        if not (times := [it.restored_at for it in self.valid.values() if it.restored_at]):
            return []
        summary = f"A restore has paused {count_of(len(times), 'sender key')}"
        return [Stall(Reason.RESTORED_KEY, summary, _RESTORED, _REVIEW, 0, min(times))]
