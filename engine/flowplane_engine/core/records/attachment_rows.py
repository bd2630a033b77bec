"""An attachment is a file that a client has uploaded: what REST v2 calls a document (ADR 35)."""

from __future__ import annotations

from typing import Final

import msgspec

# The member by which clients know a reference among the variables.
REFERENCE_MARK: Final = "camunda.document.type"
# One command writes one piece, so that other commands never wait for a whole file.
PIECE_BYTES: Final = 256 * 1024
# An upload whose node has failed gives its share of the quota back after this time.
UPLOAD_MS: Final = 5 * 60_000


class Attachment(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """All but the content. The keys of its pieces follow its own.

    Attributes:
        id: empty while the pieces of a deleted one are being removed.
        link_secret: signs its links, which therefore end with it.
        properties: the client's own, as JSON.
        expires_at: 0 for never. It is a date, so it stays when the clock moves backwards.
        process_id, instance_key: what the client has named, which need not exist.
        missing_pieces: no client finds it until this is 0.
    """

    id: str
    size: int
    content_hash: str
    link_secret: bytes
    file_name: str
    content_type: str
    properties: str = "{}"
    expires_at: int = 0
    process_id: str = ""
    instance_key: int = 0
    key: int = 0
    created_at: int = 0
    missing_pieces: int = 0

    @property
    def piece_keys(self) -> range:
        """The keys of all pieces."""
        return range(self.key + 1, self.key + 1 + -(-self.size // PIECE_BYTES))

    @property
    def next_piece_key(self) -> int:
        """The key after those of the pieces that have arrived."""
        return self.piece_keys.stop - self.missing_pieces

    @property
    def due(self) -> int:
        """When the engine deletes it, or 0."""
        if not self.id:
            return 1
        return self.created_at + UPLOAD_MS if self.missing_pieces else self.expires_at

    @property
    def quota_bytes(self) -> int:
        """What it takes of the quota."""
        return self.size + len(f"{self.id}{self.file_name}{self.properties}{self.process_id}".encode())


class AttachmentPiece(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A part of the content."""

    key: int
    content: bytes
