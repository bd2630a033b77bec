"""Uploads attachments as the gateway does."""

from flowplane_engine.core.records.attachment_rows import PIECE_BYTES, Attachment


def upload(scenario, name, content=b"content", pieces=None, **members):
    """Return the attachment. With `pieces`, the upload breaks off after so many."""
    engine = scenario.engine
    begun = scenario.do(engine.begin_attachment, Attachment(name, len(content), "", b"", "", "", **members))
    for index, key in enumerate(begun.piece_keys[:pieces]):
        scenario.do(engine.continue_attachment, begun.key, key, content[index * PIECE_BYTES :][:PIECE_BYTES])
    return begun
