"""The commands for attachments. The first partition has them all, so that it alone decides on ids and the quota."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.records.attachment_rows import PIECE_BYTES
from flowplane_engine.core.records.events import AttachmentBegun, AttachmentContinued, AttachmentDeleted
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import CONTROLS_FORMAT, require_format

if TYPE_CHECKING:
    from collections.abc import MutableSequence

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.attachment_rows import Attachment

# One command deletes at most this much, so that other commands do not wait for it.
_PIECES_AT_ONCE: Final = 2
_ATTACHMENTS_AT_ONCE: Final = 32


def begin_upload(tokens: Tokens, new: Attachment) -> Attachment:
    """Take an id and a share of the quota, and return the attachment with its key. Raises `CommandRejected`."""
    state = tokens.state
    if new.expires_at and new.expires_at <= state.now:
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, "The document's expiresAt is in the past.")
    # A client that repeats an interrupted upload must not have to wait for its end.
    earlier = state.attachments.find(new.id)
    if earlier and not earlier.missing_pieces and not 0 < earlier.expires_at <= state.now:
        raise CommandRejected(RejectionCode.ALREADY_EXISTS, f"A document with the id {new.id!r} exists already.")
    if earlier:
        check_quota(tokens, 0, new.quota_bytes - earlier.quota_bytes)
    else:
        check_quota(tokens, 1, new.quota_bytes)
    require_format(tokens, CONTROLS_FORMAT, tokens.host.find_common_format(), "Documents")
    if earlier:
        _delete(tokens, earlier)
    begun = replace(new, key=state.next_key(), created_at=state.now, missing_pieces=len(new.piece_keys))
    tokens.emit(AttachmentBegun(begun))
    return begun


def check_quota(tokens: Tokens, count: int, size: int) -> None:
    """Raise `CommandRejected` unless so many further attachments and bytes fit."""
    table = tokens.state.attachments
    limits = tokens.budgets.limits
    if table.count + count > limits.document_count:
        name = "document_count"
        reason = f"The cluster has {table.count:,} documents"
    elif table.size + size > limits.document_megabytes * MEGABYTE:
        name = "document_megabytes"
        reason = f"The cluster's documents take {table.size / MEGABYTE:,.1f} of {limits.document_megabytes:,} MB"
    else:
        return
    # At NO_ROOM, clients would repeat the upload and slow all their other calls down.
    advice = f"so this one was not stored. Delete some, or raise the limit {name}."
    raise CommandRejected(RejectionCode.INVALID_STATE, f"{reason}, {advice}")


def continue_upload(tokens: Tokens, key: int, piece_key: int, content: bytes) -> None:
    """Add the next piece. A repetition changes nothing. Raises `CommandRejected`."""
    row = tokens.state.attachments.get(key)
    if row is None or not row.id or piece_key not in row.piece_keys or piece_key > row.next_piece_key:
        reason = (
            "The document was deleted or replaced during its upload, or the upload took too long. It was not stored."
        )
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    if piece_key == row.next_piece_key:
        tokens.emit(AttachmentContinued(key, content))


def delete_some(tokens: Tokens, names: MutableSequence[int | str]) -> int:
    """Take some keys or ids from a list, delete their attachments, and return how many were deleted."""
    table = tokens.state.attachments
    count = 0
    size = 0
    for _ in range(_ATTACHMENTS_AT_ONCE):
        if not names or size >= PIECE_BYTES:
            break
        name = names.pop()
        if isinstance(name, int):
            row = table.get(name)
        else:
            row = table.find(name)
        if row:
            count += bool(row.id)
            size += row.size
            if _delete(tokens, row):
                names.append(row.key)
    return count


def delete_due(tokens: Tokens) -> None:
    """Delete the next expired attachment, or continue an interrupted deletion."""
    if (due := tokens.state.attachments.find_due()) and due[0] <= tokens.state.now:
        delete_some(tokens, [due[1]])


def _delete(tokens: Tokens, row: Attachment) -> int:
    """Delete an attachment with its last few pieces, and return how many pieces are left."""
    kept = max(len(row.piece_keys) - row.missing_pieces - _PIECES_AT_ONCE, 0)
    tokens.emit(AttachmentDeleted(row.key, kept))
    return kept
