"""The events of attachments, which need data format 5. `core.records.events` has their rules."""

from __future__ import annotations

from flowplane_engine.core.records.attachment_rows import Attachment
from flowplane_engine.core.records.event_base import Event


class AttachmentBegun(Event, tag=70):
    """An upload has its id, its keys and its share of the quota."""

    attachment: Attachment

    @property
    def key(self) -> int:
        """The attachment's key."""
        return self.attachment.key


class AttachmentContinued(Event, tag=71):
    """The next piece of an upload has arrived. The last piece completes the attachment."""

    key: int
    content: bytes


class AttachmentDeleted(Event, tag=72):
    """An attachment was deleted, has expired, or was never completed.

    The page file overwrites what it deletes, which takes time. So the first `kept_pieces` are left for later events.
    """

    key: int
    kept_pieces: int = 0
