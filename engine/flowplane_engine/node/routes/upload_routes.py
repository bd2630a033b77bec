"""Stores the files of forms. A node answers these itself, because they are too large to pass on to the view."""

import uuid
from http import HTTPStatus
from typing import Annotated, Final, TypedDict

import msgspec

from flowplane_engine.core.commands.task_work import TaskAction, TaskWork
from flowplane_engine.languages.forms.results import FormFields
from flowplane_engine.node.gateway.calls.user_tasks import read_task
from flowplane_engine.node.gateway.own_protocol import WorkFor
from flowplane_engine.node.rest.attachment_forms import ANY_TYPE, AttachmentMetadata, UploadedFile
from flowplane_engine.node.rest.attachments import MAX_ATTACHMENT_BYTES, store_file
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_ATTACHMENTS, Process, Router, Spread
from flowplane_engine.protocol.task_callers import read_caller
from flowplane_engine.protocol.task_forms import TaskContent, upload_prefix
from flowplane_engine.protocol.types import Input, Opaque, about

_MAX_BODY_BYTES: Final = MAX_ATTACHMENT_BYTES * 3 // 2

route = Router[GatewayRequest](FIRST_ATTACHMENTS, process=Process.NODE, spread=Spread.OWN_CELL)


class DocumentUpload(Input, kw_only=True):
    """A file of up to 10 MB."""

    file_name: Annotated[
        str, msgspec.Meta(min_length=1, max_length=500), about("The name under which the file is shown and downloaded.")
    ]
    content_type: Annotated[
        str, msgspec.Meta(max_length=500), about("The file's media type, such as `application/pdf`.", blank=True)
    ] = ""
    content_base64: Annotated[bytes, about("The file's bytes, in Base64.", blank=True)]


class StoredDocument(TypedDict):
    """A file that is on disk."""

    reference: Annotated[Opaque, about("A file picker's value is a list of these.")]


@route("POST", "documents/upload", proxy_status=HTTPStatus.CREATED, max_body_bytes=_MAX_BODY_BYTES, audit_name=None)
async def upload_document(request: GatewayRequest, body: DocumentUpload) -> StoredDocument:
    """Upload a document, such as for a start form."""
    return await _store(request, body, AttachmentMetadata())


@route(
    "POST",
    "tasks/{task_key}/documents",
    scopes=(Scope.WORK_TASKS,),
    proxy_status=HTTPStatus.CREATED,
    max_body_bytes=_MAX_BODY_BYTES,
    audit_name=None,
)
async def upload_task_document(request: GatewayRequest, body: DocumentUpload) -> StoredDocument:
    """Upload a file for a task's file picker."""
    call = WorkFor(request.key, TaskWork(read_caller(request), TaskAction.COMPLETE))
    task = msgspec.msgpack.decode((await request.commands.run(read_task, call)).content, type=TaskContent)
    if not FormFields(task.form.schema).takes_files:
        raise Refused("This task has no form that takes files.")
    # By this, an erasure of the instance also finds a file that was never submitted.
    owner = AttachmentMetadata(process_definition_id=task.process_id, process_instance_key=task.instance_key)
    return await _store(request, body, owner, upload_prefix(request.key))


async def _store(
    request: GatewayRequest, body: DocumentUpload, metadata: AttachmentMetadata, prefix: str = ""
) -> StoredDocument:
    metadata.file_name = body.file_name
    metadata.content_type = body.content_type or ANY_TYPE
    file = UploadedFile(memoryview(body.content_base64), metadata, 0)
    try:
        return {"reference": await store_file(request.commands, file, f"{prefix}{uuid.uuid4()}")}
    except Refused as error:
        if error.status is not HTTPStatus.REQUEST_ENTITY_TOO_LARGE:
            raise
        # Flowplane would replace the sentence of a 413.
        raise Refused(str(error)) from None
