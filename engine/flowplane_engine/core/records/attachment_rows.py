"""An attachment is a file that a client has uploaded: what REST v2 calls a document.

Design: docs/design/node.md#documents
"""

from __future__ import annotations

from typing import Final

import msgspec

# Clients recognize a reference to a document among the variables by this JSON property.
REFERENCE_MARK: Final = "camunda.document.type"
# The id of a deployment's file is this and the hash of its content. No client can upload or delete such an attachment.
DEPLOYED_PREFIX: Final = "flowplane-deployed-"
# An attachment whose id begins with this is the content of a File variable, and is deleted after its instances.
VARIABLE_PREFIX: Final = "flowplane-variable-"
# One command writes one piece, so that other commands never wait for a whole file.
PIECE_BYTES: Final = 256 * 1024
# An upload whose node has failed gives its share of the quota back after this time.
UPLOAD_MS: Final = 5 * 60_000


class Attachment(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """An attachment without its content. The keys of its pieces follow its own key.

    Attributes:
        id: empty while the pieces of a deleted attachment are being removed.
        link_secret: signs the download links, which therefore stop working when the attachment is deleted.
        properties: the client's custom properties, as JSON.
        expires_at: 0 for never. It is a date, so it stays when the clock moves backwards.
        process_id, instance_key: the process and the instance that the client has named, which need not exist.
        missing_pieces: how many pieces are still to be uploaded. Clients find the attachment only once this is 0.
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
        """When the engine deletes the attachment, or 0 for never."""
        if not self.id:
            return 1
        if self.missing_pieces:
            return self.created_at + UPLOAD_MS
        return self.expires_at

    @property
    def quota_bytes(self) -> int:
        """The bytes that the attachment takes of the quota."""
        return self.size + len(f"{self.id}{self.file_name}{self.properties}{self.process_id}".encode())


class AttachmentPiece(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """A part of the content."""

    key: int
    content: bytes
