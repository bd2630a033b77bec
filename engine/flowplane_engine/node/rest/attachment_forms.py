"""Reads uploaded files with their metadata, in each way that an official client sends them."""

from __future__ import annotations

import codecs
import re
from datetime import datetime
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, Final, NamedTuple, TypeAlias
from urllib.parse import unquote

import msgspec

from flowplane_engine.node.gateway.arguments import invalid_argument
from flowplane_engine.node.rest.bodies import Body, Int64, read_body
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.support.form_data import read_parts
from flowplane_engine.support.times import to_ms

if TYPE_CHECKING:
    from multipart import MultipartSegment

    from flowplane_engine.node.rest.request import RestRequest

ANY_TYPE: Final = "application/octet-stream"
_MAX_METADATA_BYTES: Final = 16 * 1024
_MAX_NAME_LENGTH: Final = 500
_MAX_FILES: Final = 100
_Name: TypeAlias = Annotated[str, msgspec.Meta(max_length=_MAX_NAME_LENGTH)]


class AttachmentMetadata(Body):
    """A client's description of a file. Its `size` is ignored, because the engine counts the bytes."""

    content_type: _Name = ""
    file_name: _Name = ""
    expires_at: str = ""
    size: Int64 = 0
    process_definition_id: _Name = ""
    process_instance_key: Int64 = 0
    custom_properties: dict[str, msgspec.Raw] = msgspec.field(default_factory=dict)


class UploadedFile(NamedTuple):
    """One file of a request. `expires_at` is 0 for never."""

    content: memoryview
    metadata: AttachmentMetadata
    expires_at: int


def read_files(request: RestRequest, file_part: str, metadata_part: str) -> list[UploadedFile]:
    """Return the files in the parts named `file_part`, each with its metadata from those named `metadata_part`."""
    how_to_send = (
        f"Send multipart/form-data, as `curl -F {file_part}=@a.pdf` does, perhaps with {metadata_part} as JSON."
    )
    if not request.content_type.lower().startswith("multipart/form-data"):
        raise Refused(how_to_send, HTTPStatus.UNSUPPORTED_MEDIA_TYPE)
    files = []
    described = []
    for part, content in read_parts(request.content_type, request.content, how_to_send, invalid_argument):
        if (name := str(part.name).removesuffix("[]")) == file_part:
            files.append((part, content))
        elif name == metadata_part:
            described += _split_list(content)
        else:
            raise invalid_argument(f"The part {name[:100]!r} is unknown. {how_to_send}")
    if not 0 < len(files) <= _MAX_FILES:
        raise invalid_argument(f"The request has {len(files)} files, and needs 1 to {_MAX_FILES}. {how_to_send}")
    if described and len(described) != len(files):
        raise invalid_argument(f"The request has {len(files)} files, but metadata for {len(described)}.")
    described = described or [(part.header("X-Document-Metadata") or "").encode() for part, _ in files]
    return [_read_file(*file, metadata) for file, metadata in zip(files, described, strict=True)]


def _split_list(content: memoryview) -> list[bytes]:
    """A list comes as one part for each item, or as one part. `read_body` explains what is neither."""
    text = bytes(content[: _MAX_FILES * _MAX_METADATA_BYTES]).removeprefix(codecs.BOM_UTF8)
    try:
        return list(map(bytes, msgspec.json.decode(text, type=list[msgspec.Raw])))
    except msgspec.DecodeError, RecursionError:
        return [text]


def _read_file(part: MultipartSegment, content: memoryview, text: bytes) -> UploadedFile:
    if len(text) > _MAX_METADATA_BYTES:
        raise invalid_argument(f"A document's metadata may have {_MAX_METADATA_BYTES:,} bytes.")
    if (part.header("Content-Transfer-Encoding") or "binary").lower() not in ("binary", "8bit", "7bit"):
        raise invalid_argument("Send the file as it is, without a Content-Transfer-Encoding.")
    metadata = read_body(b"" if text == b"null" else text, AttachmentMetadata)
    metadata.file_name = metadata.file_name or _read_name(part)
    metadata.content_type = metadata.content_type or part.header("Content-Type") or ANY_TYPE
    if max(len(metadata.file_name), len(metadata.content_type)) > _MAX_NAME_LENGTH:
        raise invalid_argument(f"A document's file name and content type may have {_MAX_NAME_LENGTH} characters each.")
    return UploadedFile(content, metadata, _read_expiry(metadata.expires_at.strip()))


def _read_name(part: MultipartSegment) -> str:
    """Java and .NET send the exact name as a second parameter, which the parser skips."""
    exact = re.search(r"""; ?filename\*="?utf-8''([^";]+)""", part.header("Content-Disposition") or "", re.IGNORECASE)
    return unquote(exact[1]) if exact else part.filename or ""


def _read_expiry(text: str) -> int:
    if not text:
        return 0
    try:
        # Java leaves out the seconds if they are 0, and may append the zone's name.
        time = datetime.fromisoformat(re.sub(r"\[[\w/+-]+\]$", "", text).upper())
    except ValueError:
        time = None
    if time is None or time.tzinfo is None:
        raise invalid_argument(f"expiresAt is {text[:100]!r}, and not a time with a zone, like 2030-01-31T12:00:00Z.")
    return max(to_ms(time), 1)
