"""The attachments of a state. They are paged out as soon as possible, and are read without being loaded again."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

from msgspec.structs import replace

from flowplane_engine.core.paging.page_rows import START, Kind, Page, common_digest
from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.attachment_rows import PIECE_BYTES, Attachment, AttachmentPiece

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.paging.pages import Pages


class _Owner(Protocol):
    last_key: int
    pages: Pages


class AttachmentTable:
    """The attachments in memory and on disk. `rows` and `pieces` have only those in memory."""

    def __init__(self, state: _Owner) -> None:
        self.rows: dict[int, Attachment] = {}
        self.pieces: dict[int, AttachmentPiece] = {}
        self.needs_paging = False
        self._state = state
        self._pages = state.pages
        # The earliest expiry on disk with its key, where it is known.
        self._first_on_disk: list[tuple[int, int]] | None = None

    @property
    def appliers(self) -> dict[type[e.Event], Callable[[Any], None]]:
        """What each event does."""
        return {
            e.AttachmentBegun: self._begin,
            e.AttachmentContinued: self._continue,
            e.AttachmentDeleted: self._delete,
        }

    @property
    def count(self) -> int:
        """The number of attachments, including unfinished uploads and deletions."""
        return len(self.rows) + self._pages.count("attachments").get((), 0)

    @property
    def size(self) -> int:
        """The bytes that all attachments take of the quota."""
        return sum(row.quota_bytes for row in self.rows.values()) + self._pages.count("attachment bytes").get((), 0)

    def get(self, key: int) -> Attachment | None:
        """Return the attachment with a key."""
        return self.rows.get(key) or self._read_named("attachment keys", str(key))

    def find(self, attachment_id: str) -> Attachment | None:
        """Return the attachment with an id."""
        in_memory = (row for row in self.rows.values() if row.id == attachment_id)
        return next(in_memory, None) or self._read_named("attachments", attachment_id)

    def _read_named(self, *name: str) -> Attachment | None:
        return next((self._pages.read(key).attachments[0] for _, key, _ in self._pages.list_entries(*name)), None)

    def read_piece(self, key: int) -> bytes:
        """Return a piece, which must exist."""
        return (self.pieces.get(key) or self._pages.read(key).pieces[0]).content

    def find_due(self) -> tuple[int, int] | None:
        """Return the earliest time at which an attachment is to be deleted, and its key."""
        if not self.rows and not self._pages.totals.pages:
            return None
        if self._first_on_disk is None and self._pages.count("attachments"):
            self._first_on_disk = [entry[:2] for entry in self._pages.store.find(common_digest("expiries"), START, 1)]
        in_memory = [(row.due, row.key) for row in self.rows.values() if row.due]
        return min(in_memory + (self._first_on_disk or []), default=None)

    def add(self, row: Attachment | AttachmentPiece) -> None:
        """Add a row of an event or a snapshot."""
        if isinstance(row, Attachment):
            self.rows[row.key] = row
        else:
            self.pieces[row.key] = row
        self.needs_paging = True

    def page_out(self) -> None:
        """Keep only the descriptions of unfinished uploads and deletions in memory. No command may be running."""
        for key in list(self.pieces):
            self._pages.put(Page(key, Kind.PIECES, 0, pieces=[self.pieces.pop(key)]))
        for key in [row.key for row in self.rows.values() if row.id and not row.missing_pieces]:
            self._pages.put(Page(key, Kind.ATTACHMENTS, 0, attachments=[self.rows.pop(key)]))
        self.needs_paging = False
        self._first_on_disk = None

    def load(self, key: int, skipped_pieces: int) -> None:
        """Bring an attachment and its last pieces into memory, where their deletion can be rolled back."""
        row = self._take_row(key)
        self.add(row)
        for piece_key in range(key + 1 + skipped_pieces, row.next_piece_key):
            if piece_key not in self.pieces:
                page = self._pages.read(piece_key)
                self._pages.drop(page)
                self.add(page.pieces[0])

    def _take_row(self, key: int) -> Attachment:
        if key in self.rows:
            return self.rows.pop(key)
        page = self._pages.read(key)
        self._pages.drop(page)
        self._first_on_disk = None
        return page.attachments[0]

    def _begin(self, event: e.AttachmentBegun) -> None:
        self._state.last_key = event.attachment.piece_keys.stop - 1
        self.add(event.attachment)

    def _continue(self, event: e.AttachmentContinued) -> None:
        row = self.rows[event.key]
        self.add(AttachmentPiece(row.next_piece_key, event.content))
        self.add(replace(row, missing_pieces=row.missing_pieces - 1))

    def _delete(self, event: e.AttachmentDeleted) -> None:
        row = self._take_row(event.key)
        for key in range(row.key + 1 + event.kept_pieces, row.next_piece_key):
            if self.pieces.pop(key, None) is None:
                self._pages.drop(Page(key, Kind.PIECES, 0))
        if event.kept_pieces:
            self.rows[row.key] = Attachment("", event.kept_pieces * PIECE_BYTES, "", b"", "", "", key=row.key)
