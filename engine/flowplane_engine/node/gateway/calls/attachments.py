"""The calls for attachments, which the first partition answers."""

from __future__ import annotations

import asyncio
import hmac
import time
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.node.gateway.declaration import command, waiting_command
from flowplane_engine.node.gateway.limited_callers import names_no_job
from flowplane_engine.node.gateway.own_protocol import (
    AttachmentFound,
    AttachmentLink,
    AttachmentLookup,
    AttachmentRemoval,
    Done,
    Found,
    NewAttachment,
    PieceTransfer,
    Removed,
)
from flowplane_engine.node.gateway.per_partition import PerPartition
from flowplane_engine.node.gateway.routing import (
    FirstPartition,
)
from flowplane_engine.node.settings import token_version_of
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from flowplane_engine.core.records.attachment_rows import Attachment
    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.partitions.partition import Partition

# A log server keeps what the view has read in memory for ten seconds. At this pace, that is half of the node's limit.
_SECONDS_FOR_MEMORY_LIMIT: Final = 20


def sign_link(attachment: Attachment, expires_at: int, audience: str) -> str:
    """Return the part of a link that nobody can guess. The link is valid where tokens for the audience are."""
    signed = f"{expires_at}/{audience}" if audience else str(expires_at)
    return hmac.digest(attachment.link_secret, signed.encode(), "sha256").hex()


def find_former_audience(audience: str) -> str:
    """Return what releases before 1.9.0 sign. They leave out the audience of the first token version."""
    return audience if token_version_of(audience) > 1 else ""


def no_attachment(attachment_id: str) -> CommandRejected:
    """Return the rejection for an unknown id."""
    reason = f"No document has the id {attachment_id[:300]!r}: it may have expired or been deleted."
    return CommandRejected(RejectionCode.NOT_FOUND, reason)


def invalid_link() -> CommandRejected:
    """Return the rejection for any link that does not work. A stranger must not learn why."""
    return CommandRejected(RejectionCode.NOT_FOUND, "This link is not valid, has expired, or its document is deleted.")


class UploadPace:
    """Spaces the pieces of all uploads out, so that a small node's log server stays within the memory limit."""

    def __init__(self, memory_bytes: int) -> None:
        self._seconds_per_byte = 0.0
        if memory_bytes:
            self._seconds_per_byte = _SECONDS_FOR_MEMORY_LIMIT / memory_bytes
        self._free_at = 0.0

    def reserve(self, size: int, now: float) -> float:
        """Return how many seconds a piece waits."""
        start = max(self._free_at, now)
        self._free_at = start + size * self._seconds_per_byte
        return start - now


_PACES: Final = PerPartition(lambda partition: UploadPace(partition.memory_limits.memory_bytes))


@command("BeginAttachment", NewAttachment, AttachmentFound, home=FirstPartition(), admits_limited=names_no_job)
def begin_attachment(partition: Partition, request: NewAttachment) -> AttachmentFound:
    return AttachmentFound(partition.begin(partition.engine.begin_attachment, request.attachment))


@waiting_command("ContinueAttachment", PieceTransfer, Done, home=FirstPartition(), admits_limited=names_no_job)
async def continue_attachment(partition: Partition, request: PieceTransfer) -> Done:
    await asyncio.sleep(_PACES[partition].reserve(len(request.content), time.monotonic()))
    partition.check_leading()
    await partition.submit(partition.engine.continue_attachment, request.key, request.piece_key, request.content)
    return Done()


@command("FindAttachment", AttachmentLookup, AttachmentFound, home=FirstPartition(), admits_limited=names_no_job)
def find_attachment(partition: Partition, request: AttachmentLookup) -> AttachmentFound:
    state = partition.engine.state
    found = state.attachments.find(request.id)
    now = partition.read_ms()
    if found is None or found.missing_pieces or 0 < found.expires_at <= now:
        raise no_attachment(request.id)
    return AttachmentFound(found, now, takes_first_audience=True)


@command("FollowAttachmentLink", AttachmentLink, AttachmentFound, home=FirstPartition())
def follow_attachment_link(partition: Partition, link: AttachmentLink) -> AttachmentFound | Reply[AttachmentFound]:
    """Refuse without waiting for the disk: in a cluster the wait writes to the log, and links need no token."""
    found = _get(partition.engine.state, link.key)
    is_signed = found and any(
        hmac.compare_digest(sign_link(found, link.expires_at, audience), link.signature)
        for audience in {*link.audiences, *map(find_former_audience, link.audiences)}
    )
    if not (found and is_signed and partition.read_ms() < link.expires_at):
        return Reply(None, error=invalid_link())
    return AttachmentFound(found)


@command("ReadAttachment", PieceTransfer, Found, home=FirstPartition(), admits_limited=names_no_job)
def read_attachment(partition: Partition, request: PieceTransfer) -> Reply[Found]:
    """Respond without waiting for the disk: the caller has found the attachment there, and its pieces never change."""
    state = partition.engine.state
    found = _get(state, request.key)
    if found is None or not found.key < request.piece_key < found.next_piece_key:
        raise CommandRejected(RejectionCode.NOT_FOUND, "The document was deleted during its download.")
    return Reply(None, Found(state.attachments.read_piece(request.piece_key)))


def _get(state: State, key: int) -> Attachment | None:
    found = state.attachments.get(key)
    # A deleted attachment has no secret any more, so anybody could sign a link to it.
    return found if found and found.id else None


@command("DeleteAttachments", AttachmentRemoval, Removed, home=FirstPartition(), admits_limited=names_no_job)
def delete_attachments(partition: Partition, request: AttachmentRemoval) -> Removed | Reply[Removed]:
    names = list(request.names)
    if not names:
        return Removed(0, [], 0)
    count = partition.begin(partition.engine.delete_attachments, names, is_finishing=True)
    if names:
        return Reply(_delete_rest(partition, names, count))
    return Removed(count, [], 0)


async def _delete_rest(partition: Partition, names: list[int | str], count: int) -> Removed:
    """Each batch takes only some of the names from the list."""
    await partition.wait_for_disk()
    while names:
        count += await partition.submit(partition.engine.delete_attachments, names, is_finishing=True)
    return Removed(count, [], 0)
