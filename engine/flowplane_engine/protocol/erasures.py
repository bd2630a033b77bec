"""An erasure as it is stored, and what the view asks of its node for one."""

from __future__ import annotations

import hmac
from contextlib import suppress
from typing import Final

import msgspec

# The path of a `Command` with a `Purge`. No client reaches it.
PURGE_PATH: Final = "/purge"
# Stands among the partitions in its response.
EVENT_LOG: Final = 0


class Erasure(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that a view needs to apply an erasure, even if the monitors have changed since.

    Attributes:
        created_at: only data up to this time of the engine is erased.
        secret: the key of the digests. All erasures of a cluster have the same.
        business_key: its digest.
        keeps_evaluations: that key matches no direct evaluation of a decision.
        topic_key: the digest of the hash that topics have in place of that key.
        roots: the start of each top-level instance, or 0, by the digest of its key. Another cluster's backup has the
            same keys for other instances.
        attachments: the digests of their ids, each in a list of its own.
        shared_attachments: the same for those that stay. An older backup may lack the instances that share them.
        changes: the id of the last erased entry of the change log, by the digest of its setting or deployment. Ids
            rise with the clock, so the entries that follow a restore have higher ones.
        key_sources: `ViewSettings.own_sources`, when it was requested.
        has_key_conflict: restored data had one of those keys for what may be another instance. This cluster's later
            backups have that instance too.
        event_keys, variable_keys: where monitors found business keys. The latter are a process id and a path.
        is_deletion: its `roots` are single instances and evaluations that clients have deleted
            (`view.actions.erasure.deletions`). erased_at, clean_at: when the active view and the logs no longer had the
            data, by the machine's clock, or 0.
        cell_times: the `created_at` of each cell that had data then, by that cell's clock. Empty with one cell.
        quoted_places: where its instances outside the first cell had incidents or waited for messages. The first
            cell has the alerts, which may quote their errors and correlation keys.
        for_cell: it is no erasure of its own, but cleans this cell after the erasures of that one
            (`view.actions.erasure.cleanings`).
        is_logs_only: such a cleaning leaves the view's files alone.
        deleted_elsewhere: until such a cleaning is done, the `secret` and the `roots` of each deletion in that cell.
        deleted_starts: the starts of those `roots`, in the same order. Only the first cell's monitors need them.
        batches: the time and the number of the `roots` of each merged deletion, in their order.
        forgotten_until: some deletions up to this time are no longer among the `roots`, or 0.
    """

    id: str
    created_at: int
    secret: bytes
    requested_by: str = ""
    business_key: str = ""
    topic_key: str = ""
    keeps_evaluations: bool = False
    roots: dict[str, int] = {}
    attachments: tuple[str, ...] = ()
    shared_attachments: tuple[str, ...] = ()
    changes: dict[str, int] = {}
    key_sources: tuple[str, ...] = ("",)
    has_key_conflict: bool = False
    event_keys: tuple[str, ...] = ()
    variable_keys: tuple[tuple[str, str], ...] = ()
    counts: dict[str, int] = {}
    erased_at: int = 0
    clean_at: int = 0
    is_deletion: bool = False
    cell_times: dict[int, int] = {}
    quoted_places: frozenset[tuple[str, str]] = frozenset()
    for_cell: int = 0
    is_logs_only: bool = False
    deleted_elsewhere: tuple[tuple[bytes, tuple[str, ...]], ...] = ()
    deleted_starts: tuple[tuple[int, ...], ...] = ()
    batches: tuple[tuple[int, int], ...] = ()
    forgotten_until: int = 0

    @property
    def is_of_cluster(self) -> bool:
        """Whether every cell has a copy. A deletion names only keys of its own cell, and so stays there."""
        return not (self.is_deletion or self.for_cell)

    def copy_for(self, cell: int, key_sources: tuple[str, ...]) -> Erasure:
        """Return another cell's copy, which has its own progress."""
        # A cell that was added later has nothing to erase, unless a restore brings it something.
        finished_at = 0 if cell in self.cell_times else self.created_at
        return msgspec.structs.replace(
            self,
            created_at=self.cell_times.get(cell, self.created_at),
            key_sources=key_sources,
            erased_at=finished_at,
            clean_at=finished_at,
        )


def decode_erasures(content: bytes) -> list[Erasure]:
    """Return the erasures of a file, or none if it is damaged."""
    with suppress(msgspec.MsgspecError, UnicodeError):
        return msgspec.json.decode(content, type=list[Erasure])
    return []


def make_digest(secret: bytes, value: str | int | list[str]) -> str:
    """Return the digest of a business key, an instance's key, an attachment's id or a setting. Kinds share none."""
    return hmac.digest(secret, msgspec.json.encode(value), "sha256")[:12].hex()


class Purge(msgspec.Struct):
    """Deletes kept messages, or attachments. Without any, it has all nodes take snapshots, perhaps after padding.

    With `drains`, it only waits until the other cells have received what this cell's outboxes have now.
    """

    messages: list[int] = []
    pads: bool = False
    attachments: list[int] = []
    drains: bool = False
