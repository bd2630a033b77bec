"""A File variable is a reference to a document, which `view.actions.file_variables` deletes after its instance."""

from __future__ import annotations

import base64
import uuid
from contextlib import suppress
from typing import TYPE_CHECKING, Annotated, TypeAlias

import msgspec

from flowplane_engine.core.records.attachment_rows import VARIABLE_PREFIX
from flowplane_engine.node.gateway.calls.attachments import delete_attachments, find_attachment
from flowplane_engine.node.gateway.own_protocol import AttachmentLookup, AttachmentRemoval
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.rest.attachment_forms import ANY_TYPE, AttachmentMetadata, UploadedFile
from flowplane_engine.node.rest.attachments import describe_download, read_content, store_file
from flowplane_engine.protocol.camunda7.variables import TypedValue, read_file_reference
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.node.gateway.commands import Commands
    from flowplane_engine.node.server.http import HttpResponse

_Name: TypeAlias = Annotated[str, msgspec.Meta(max_length=500)]


class _FileInfo(msgspec.Struct, rename="camel"):
    filename: _Name
    mime_type: _Name | None = None
    encoding: _Name | None = None
    transient: bool | None = None


def is_file(variable: TypedValue) -> bool:
    """Return whether a client has sent a variable as a file."""
    return variable.type is not None and variable.type.lower() == "file"


async def store_files(
    commands: Commands, variables: Mapping[str, TypedValue], uploads: list[str]
) -> dict[str, TypedValue]:
    """Return variables with a reference in the place of each file's Base64. `uploads` gets the documents' ids."""
    stored = dict(variables)
    for name, variable in variables.items():
        if is_file(variable) and read_file_reference(bytes(variable.value)) is None:
            try:
                text = msgspec.json.decode(variable.value, type=str)
                # Clients may break the lines, use the alphabet for URLs, and leave the padding out.
                letters = "".join(text.split()).rstrip("=")
                content = base64.b64decode(letters + "=" * (-len(letters) % 4), b"-_", validate=True)
            except ValueError, msgspec.DecodeError:
                raise Refused(f"The variable {name[:100]!r} is a File, so its value must be Base64.") from None
            stored[name] = await upload_file(commands, name, memoryview(content), variable.value_info or {}, uploads)
    return stored


async def upload_file(
    commands: Commands,
    name: str,
    content: memoryview,
    value_info: Mapping[str, object],
    uploads: list[str],
    document_id: str = "",
) -> TypedValue:
    """Store one variable's file, and return the variable. Raises `Refused`."""
    try:
        details = msgspec.convert(value_info, _FileInfo)
    except msgspec.ValidationError as error:
        raise Refused(f"The valueInfo of the file {name[:100]!r} is not valid: {error}.") from None
    metadata = AttachmentMetadata(content_type=details.mime_type or "", file_name=details.filename)
    if details.encoding:
        metadata.custom_properties["encoding"] = msgspec.Raw(msgspec.json.encode(details.encoding))
    document_id = document_id or f"{VARIABLE_PREFIX}{uuid.uuid4()}"
    reference = await store_file(commands, UploadedFile(content, metadata, 0), document_id)
    uploads.append(reference["documentId"])
    return TypedValue(msgspec.Raw(msgspec.json.encode(reference)), "File", {"transient": details.transient})


async def discard_files(commands: Commands, uploads: list[str]) -> None:
    """Free the quota after a refusal, which a worker may repeat many times. If this fails, the view does it later."""
    with suppress(Refused, *NODE_ERRORS):
        await commands.run(delete_attachments, AttachmentRemoval(list(uploads)))


async def download_variable(commands: Commands, name: str, value: bytes) -> HttpResponse:
    """Return the file to which a variable's stored value refers. Raises `Refused`."""
    reference = read_file_reference(value)
    if reference is None:
        raise Refused(f"The variable {name[:100]!r} is not a File.")
    attachment = (await commands.run(find_attachment, AttachmentLookup(reference.document_id))).attachment
    if reference.content_hash not in (None, attachment.content_hash):
        raise Refused(f"The document of the variable {name[:100]!r} has been replaced by another.")
    media_type = attachment.content_type or ANY_TYPE
    if encoding := reference.describe().get("encoding"):
        media_type += f";charset={encoding}"
    return describe_download(await read_content(commands, attachment), attachment.file_name, media_type)
