"""The calls for attachments, which the first partition answers."""

from __future__ import annotations

import asyncio
import hmac
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.node.gateway.own_protocol import AttachmentFound, Done, Found, Removed
from flowplane_engine.node.settings import token_version_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from flowplane_engine.core.records.attachment_rows import Attachment
    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.gateway.own_protocol import (
        AttachmentLink,
        AttachmentLookup,
        AttachmentRemoval,
        NewAttachment,
        PieceTransfer,
    )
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


class AttachmentCalls:
    """The calls that store, read and delete attachments. Each call carries at most one piece of the content."""

    def __init__(self, partition: Partition) -> None:
        self._partition = partition
        self._pace = UploadPace(partition.memory_limits.memory_bytes)

    @property
    def handlers(self) -> dict[str, Callable[[Any], Any]]:
        """The handlers, by the names of their calls."""
        return {
            "BeginAttachment": self._begin,
            "ContinueAttachment": self._continue,
            "FindAttachment": self._find,
            "FollowAttachmentLink": self._follow_link,
            "ReadAttachment": self._read,
            "DeleteAttachments": self._delete,
        }

    async def _begin(self, request: NewAttachment) -> AttachmentFound:
        partition = self._partition
        return AttachmentFound(await partition.submit(partition.engine.begin_attachment, request.attachment))

    async def _continue(self, request: PieceTransfer) -> Done:
        partition = self._partition
        await asyncio.sleep(self._pace.reserve(len(request.content), time.monotonic()))
        partition.check_leading()
        await partition.submit(partition.engine.continue_attachment, request.key, request.piece_key, request.content)
        return Done()

    async def _find(self, request: AttachmentLookup) -> AttachmentFound:
        async with self._partition.reading() as state:
            found = state.attachments.find(request.id)
            now = self._partition.read_ms()
            if found is None or found.missing_pieces or 0 < found.expires_at <= now:
                raise no_attachment(request.id)
            return AttachmentFound(found, now, takes_first_audience=True)

    async def _follow_link(self, link: AttachmentLink) -> AttachmentFound:
        """Refuse without waiting for the disk: in a cluster the wait writes to the log, and links need no token."""
        found = self._get(link.key)
        is_signed = found and any(
            hmac.compare_digest(sign_link(found, link.expires_at, audience), link.signature)
            for audience in {*link.audiences, *map(find_former_audience, link.audiences)}
        )
        if not (found and is_signed and self._partition.read_ms() < link.expires_at):
            raise invalid_link()
        await self._partition.wait_for_disk()
        return AttachmentFound(found)

    async def _read(self, request: PieceTransfer) -> Found:
        """The caller has found the attachment on disk, and its pieces never change."""
        found = self._get(request.key)
        if found is None or not found.key < request.piece_key < found.next_piece_key:
            raise CommandRejected(RejectionCode.NOT_FOUND, "The document was deleted during its download.")
        with self._peeking() as state:
            return Found(state.attachments.read_piece(request.piece_key))

    def _get(self, key: int) -> Attachment | None:
        with self._peeking() as state:
            found = state.attachments.get(key)
        # A deleted attachment has no secret any more, so anybody could sign a link to it.
        return found if found and found.id else None

    @contextmanager
    def _peeking(self) -> Iterator[State]:
        """Give the state as `Partition.reading` does, but without waiting for the disk."""
        self._partition.check_leading()
        try:
            yield self._partition.engine.state
        except PagesFailed:
            # The next batch meets the failure too, and has the page file rebuilt.
            self._partition.request_commit()
            raise

    async def _delete(self, request: AttachmentRemoval) -> Removed:
        partition = self._partition
        names = list(request.names)
        count = 0
        while names:
            count += await partition.submit(partition.engine.delete_attachments, names)
        return Removed(count, [], 0)
