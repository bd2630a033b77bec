"""What is paged to disk, and how it is found there. The node supplies the `PageStore`, so the core has no I/O.

A page is one instance tree, message, remote subscription, attachment or piece of one, as the rows of a snapshot. It is
either in memory or in the store. Paging emits no events, so each node decides alone.
"""

from __future__ import annotations

from enum import IntEnum
from functools import lru_cache
from hashlib import blake2b
from itertools import chain
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias, cast

import msgspec

from flowplane_engine.core.records.attachment_rows import Attachment, AttachmentPiece
from flowplane_engine.core.records.requests import Subscribe
from flowplane_engine.core.tables import snapshot_rows as rows
from flowplane_engine.core.tables.message_buffer import measure_message
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

# A line of the store's index: the digest of a name, the rank within that name, and the key of what is found.
Entry: TypeAlias = tuple[int, int, int]
# What to add to `Totals.counts`: a kind, a group within it, and the amount.
Tally: TypeAlias = tuple[tuple[str, ...], tuple[str, ...], int]

# The name under which a tree is found by any of its keys.
KEYS: Final = 0
MAX_RANK: Final = 2**62
START: Final = (-MAX_RANK, 0)


class PagesFailed(OSError):
    """The store cannot be used any more. The state must be loaded again; no instance is to blame."""


class Kind(IntEnum):
    """What a page holds. `Totals` counts the pages under these names."""

    TREES = 1
    MESSAGES = 2
    REMOTE = 3
    ATTACHMENTS = 4
    PIECES = 5
    # These have no rows, and are counted in `Totals.key_ranges` (`core.paging.key_pages`).
    START_KEYS = 6


class PageStore(Protocol):
    """The pages of one partition. Every method may raise `PagesFailed`."""

    def put(self, key: int, kind: int, content: bytes, entries: Sequence[Entry]) -> None:
        """Add a page."""

    def read(self, key: int) -> bytes:
        """Return a page."""

    def delete(self, key: int, entries: Sequence[Entry]) -> None:
        """Remove a page."""

    def find(self, name: int, after: tuple[int, int], limit: int) -> list[tuple[int, int, int]]:
        """Return a name's next ranks and keys, each with the key of its page."""

    def scan(self, kind: int) -> Iterator[bytes]:
        """Yield all pages of a kind, in the order of their keys."""

    def give_up(self, reason: str) -> PagesFailed:
        """Have the store rebuilt because it is damaged, and return the error to raise."""


class Page(msgspec.Struct, array_like=True, gc=False):
    """The rows of one page. `shift` was `Totals.shift` when the page was written, and `ranks` has each job's rank."""

    key: int
    kind: Kind
    shift: int
    instances: list[rows.InstanceRow] = []
    waits: list[rows.WaitRow] = []
    ranks: dict[int, int] = {}
    messages: list[rows.MessageRow] = []
    remote_subscriptions: list[Subscribe] = []
    tree_size: int = 0
    attachments: list[Attachment] = []
    pieces: list[AttachmentPiece] = []

    def adjust_times(self, shift: int) -> Page:
        """Apply the clock's steps backwards since the page was written."""
        if milliseconds := shift - self.shift:
            for wait in self.waits:
                if isinstance(wait, rows.TimedRow) and wait.due:
                    wait.due = max(wait.due - milliseconds, 1)
                if isinstance(wait, rows.MessageSubscriptionRow | rows.SignalSubscriptionRow):
                    wait.opened_at = max(wait.opened_at - milliseconds, 0)
                if isinstance(wait, rows.SignalSubscriptionRow):
                    wait.listens_since = max(wait.listens_since - milliseconds, 0)
            for message in self.messages:
                message.expires_at -= milliseconds
            for root in self.instances[:1]:
                root.resumed_at = max(root.resumed_at - milliseconds, 0)
                if root.suspension is not None:
                    root.suspension.shift(milliseconds)
        self.shift = shift
        return self


class Totals(msgspec.Struct):
    """What a state knows of its store without reading it.

    Attributes:
        pages: the number of pages with rows.
        shift: the sum of the clock's steps backwards.
        key_ranges: see `KeyPages`.
        expired_shards: the shards that may have pages of expired idempotency keys.
    """

    pages: int = 0
    shift: int = 0
    last_rank: int = 0
    counts: dict[tuple[str, ...], dict[tuple[str, ...], int]] = {}
    key_ranges: dict[int, tuple[int, int]] = {}
    expired_shards: list[int] = []

    @property
    def is_used(self) -> bool:
        """Whether the store has anything."""
        return bool(self.pages or self.key_ranges)

    def add(self, tallies: Iterable[Tally], sign: int) -> None:
        """Count a page that is stored or, with the sign -1, a page that is removed."""
        self.pages += sign
        for kind, group, amount in tallies:
            groups = self.counts.setdefault(kind, {})
            groups[group] = groups.get(group, 0) + sign * amount
            if not groups[group]:
                del groups[group]
                if not groups:
                    del self.counts[kind]


encode_page = msgspec.msgpack.Encoder().encode
decode_page = msgspec.msgpack.Decoder(Page).decode


def digest(*name: str) -> int:
    """Return a name's number in the index. The names themselves may be long, and are workflow data."""
    return int.from_bytes(blake2b(encode_page(name), digest_size=8).digest()) >> 2


common_digest = lru_cache(256)(digest)


def describe(page: Page, read_id: Callable[[int], str]) -> tuple[list[Entry], list[Tally]]:
    """Return a page's entries and tallies. `read_id` gives the process id of a version's key."""
    if page.kind is Kind.TREES:
        return _describe_tree(page, read_id)
    if page.kind is Kind.REMOTE:
        (remote,) = page.remote_subscriptions
        return [(digest("remote", remote.name, remote.correlation_key), 0, page.key)], [(("remote",), (), 1)]
    if page.kind is Kind.ATTACHMENTS:
        return _describe_attachment(*page.attachments)
    if page.kind is Kind.PIECES:
        return [], [(("pieces",), (), 1)]
    (message,) = page.messages
    names = [KEYS, common_digest("messages", message.name), digest("messages", message.name, message.correlation_key)]
    if message.message_id:
        names.append(digest("messages", message.name, message.correlation_key, message.message_id))
    due = common_digest("due"), min(message.expires_at + page.shift, MAX_RANK), message.key
    size = measure_message(message)
    tallies: list[Tally] = [(("due",), (), 1), (("messages",), (message.name,), 1), (("bytes",), (message.name,), size)]
    if message.business_id:
        names.append(digest("messages of id", message.business_id))
        tallies.append((("messages with ids",), (message.name,), 1))
    if not message.received_by:
        tallies.append((("unreceived",), (message.name,), size))
    return [due, *((name, 0, message.key) for name in names)], tallies


def _describe_attachment(attachment: Attachment) -> tuple[list[Entry], list[Tally]]:
    """Return an attachment's entries and tallies. An entry under `KEYS` or "due" would load it, so it has none."""
    entries = [
        (digest("attachments", attachment.id), 0, attachment.key),
        (digest("attachment keys", str(attachment.key)), 0, attachment.key),
    ]
    if attachment.expires_at:
        entries.append((common_digest("expiries"), attachment.expires_at, attachment.key))
    return entries, [(("attachments",), (), 1), (("attachment bytes",), (), attachment.quota_bytes)]


def _describe_tree(page: Page, read_id: Callable[[int], str]) -> tuple[list[Entry], list[Tally]]:
    ids = {row.key: read_id(row.process_key) for row in page.instances if not row.kept_in}
    root = page.instances[0]
    root_id = ids[root.key]
    entries = [(KEYS, 0, key) for key in ids]
    entries.append((common_digest("trees", root_id), 0, root.key))
    tallies: list[Tally] = [(("trees",), (root_id,), 1), (("elements",), (), len(ids))]
    tallies.append((("tree bytes",), (root_id,), page.tree_size))
    tallies += [(("versions",), (str(key),), 1) for key in {row.process_key for row in page.instances}]
    if root.correlation_key:
        entries.append((digest("locks", root_id, root.correlation_key), 0, root.key))
    if root.locks_business_id:
        entries.append((digest("id locks", root_id, root.business_id), 0, root.key))
    if root.suspension is not None:
        entries.append((common_digest("suspended"), root.suspension.behind_since + page.shift, root.key))
        tallies.append((("suspended",), (), 1))
        kept = root.suspension.list_messages()
        entries += [(common_digest("keepers", name), 0, root.key) for name in {it.name for it in kept}]
        entries += [(digest("kept message", str(key)), 0, root.key) for key in {it.message_key for it in kept}]
    for wait in page.waits:
        key = wait.key
        # Waits are grouped by their top-level process and their own one, so that pausing either reads no page.
        group = (root_id, ids[wait.owner_key])
        entries.append((KEYS, 0, key))
        tallies.append((("waits",), (type(wait).__name__.removesuffix("Row"),), 1))
        is_held = type(wait) is rows.TimerRow and wait.is_held
        is_suspended = root.suspension is not None and type(wait) is not rows.JobRow
        if isinstance(wait, rows.TimedRow) and wait.due and not (is_held or is_suspended):
            held_by: tuple[str, ...] = group
            if type(wait) is rows.JobRow:
                held_by = ()
            entries.append((common_digest("due", *held_by), min(wait.due + page.shift, MAX_RANK), key))
            tallies.append((("due",), held_by, 1))
        if type(wait) is rows.JobRow:
            is_ready = not (wait.is_active or wait.is_blocked or wait.due)
            if is_ready and root.suspension is not None:
                tallies.append((("suspended jobs",), (wait.type,), 1))
            elif is_ready:
                entries.append((common_digest("jobs", wait.type, *group), page.ranks[key], key))
                tallies.append((("jobs", wait.type), group, 1))
            elif wait.is_active:
                tallies.append((("active jobs",), (wait.type,), 1))
            if wait.type == NATIVE_USER_TASK_TYPE:
                entries.append((common_digest("user tasks"), 0, key))
        elif type(wait) is rows.MessageSubscriptionRow:
            entries.append((digest("subscribers", wait.name, wait.correlation_key), common_digest(group[1]), key))
            if wait.business_id:
                name = digest("subscribers", wait.name, wait.correlation_key, wait.business_id)
                entries.append((name, common_digest(group[1]), key))
        elif type(wait) is rows.SignalSubscriptionRow:
            entries.append((common_digest("signals", wait.name), 0, key))
    return entries, tallies


def add_pages(tables: rows.Tables, store: PageStore, totals: Totals) -> rows.Tables:
    """Add the rows on disk to the tables of the rows in memory, so that `write_tables` writes the whole state."""

    def list_rows(kind: Kind, table: str) -> Iterator[object]:
        missing = sum(totals.counts.get((kind.name.lower(),), {}).values())
        if not missing:
            return
        for content in store.scan(kind):
            missing -= 1
            yield from getattr(decode_page(content).adjust_times(totals.shift), table)
        if missing:
            raise store.give_up("pages are missing")

    kinds = {
        "instances": Kind.TREES,
        "waits": Kind.TREES,
        "messages": Kind.MESSAGES,
        "remote_subscriptions": Kind.REMOTE,
        "attachments": Kind.ATTACHMENTS,
        "pieces": Kind.PIECES,
    }
    for table, kind in kinds.items():
        blocks = chain(rows.pack(list_rows(kind, table)), getattr(tables, table))
        setattr(tables, table, cast("list[memoryview]", blocks))
    return tables
