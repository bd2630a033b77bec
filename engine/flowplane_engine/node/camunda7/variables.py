"""The variables of running instances and open tasks. Their partition's leader answers, so no value is ever cut off."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from http import HTTPStatus
from typing import Any, Final

import msgspec

from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.languages.variable_json import split
from flowplane_engine.node.camunda7.files import download_variable, upload_file
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router
from flowplane_engine.node.gateway.camunda7.commands import ReadVariables, WriteVariables
from flowplane_engine.node.rest.attachment_forms import ANY_TYPE
from flowplane_engine.node.rest.attachments import MAX_ATTACHMENT_BYTES
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.protocol.camunda7.variables import TypedValue
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import WORKER_SCOPES, Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.protocol.routes.table import KEY_PATTERN
from flowplane_engine.protocol.spreading import VARIABLE_PATH
from flowplane_engine.support.form_data import read_parts
from flowplane_engine.support.replies import Reply

_NULL: Final = msgspec.Raw(b"null")
_TRANSFER: Final[dict[str, Any]] = {"since": FIRST_APPLICATIONS, "is_transfer": True}
_MAX_UPLOAD_BYTES: Final = MAX_ATTACHMENT_BYTES + MEGABYTE
_HOW_TO_SEND: Final = "Send multipart/form-data, as `curl -F data=@scan.pdf -F valueType=File` does."

route = make_router()


class _ChangesBody(Body):
    unfollowed = ()

    modifications: Variables = {}
    deletions: list[str] = []


class _ValueBody(Body):
    # The path has the name. Any other unknown member suggests an object that lacks its wrapping.
    name: str = ""
    value: msgspec.Raw = _NULL
    type: str = ""
    value_info: dict[str, Any] = {}


def _get_all(request: Camunda7Request, *, of_task: bool, is_local: bool) -> Reply[bytes]:
    deserializes = request.read_flag("deserializeValues", default=True)
    return request.cluster.run(request.key, ReadVariables(of_task, is_local, deserializes))


def _get_one(request: Camunda7Request, *, of_task: bool, is_local: bool) -> Reply[bytes]:
    name = request.names[1]
    deserializes = request.read_flag("deserializeValue", default=True)
    command = ReadVariables(of_task, is_local, deserializes, (name,))
    return request.cluster.run(request.key, command).convert(partial(_pick_variable, name))


def _pick_variable(name: str, variables: bytes) -> bytes:
    found = split(variables)
    if name not in found:
        raise Refused(f"There is no variable {name[:100]!r} here.", HTTPStatus.NOT_FOUND)
    return bytes(found[name])


def _set_several(request: Camunda7Request, *, of_task: bool, is_local: bool) -> Awaitable[bytes]:
    body = request.read(_ChangesBody)
    if body.deletions:
        raise Refused("This engine cannot delete a variable. Set it to null instead. Nothing was changed.")
    write = partial(request.cluster.run, request.key, WriteVariables(of_task, is_local))
    return request.run_with_stored(write, body.modifications)


def _set_one(request: Camunda7Request, *, of_task: bool, is_local: bool) -> Awaitable[bytes]:
    body = request.read(_ValueBody)
    write = partial(request.cluster.run, request.key, WriteVariables(of_task, is_local))
    return request.run_with_stored(write, {request.names[1]: TypedValue(body.value, body.type, body.value_info)})


async def _download(request: Camunda7Request, *, of_task: bool, is_local: bool) -> HttpResponse:
    """Workers ask their task's execution for its local file, and in Camunda 7 that is often the process instance."""
    request.cluster.check_release()
    name = request.names[1]
    command = ReadVariables(of_task, is_local and of_task, deserializes=False, names=(name,), is_raw=True)
    command.needs_lock = not of_task and request.scopes is not None and Scope.READ_INSTANCES not in request.scopes
    variable = _pick_variable(name, await request.cluster.run(request.key, command))
    return await download_variable(request.cluster.commands, name, variable)


@route("GET", "/variable-instance/{id}/data", scopes=(Scope.READ_INSTANCES,), **_TRANSFER)
@route("GET", "/history/variable-instance/{id}/data", scopes=(Scope.READ_INSTANCES,), **_TRANSFER)
async def _download_by_id(request: Camunda7Request) -> HttpResponse:
    if not KEY_PATTERN.fullmatch(request.names[0]):
        raise Refused(f"No variable has the id {request.names[0][:100]!r}.", HTTPStatus.NOT_FOUND)
    variable = await request.cluster.read_view(f"GET {VARIABLE_PATH}", request.names[0])
    return await download_variable(request.cluster.commands, variable["name"], variable["value"].encode())


async def _upload(request: Camunda7Request, *, of_task: bool, is_local: bool) -> None:
    request.cluster.check_release()
    parts = {it[0].name: it for it in read_parts(request.head.content_type, request.content, _HOW_TO_SEND, Refused)}
    if "data" not in parts or "valueType" not in parts or bytes(parts["valueType"][1]).lower() != b"file":
        raise Refused(_HOW_TO_SEND)
    name = request.names[1]
    part, content = parts["data"]
    value_info = {"filename": part.filename, "mimeType": part.content_type or ANY_TYPE}
    file = await upload_file(request.cluster.commands, name, content, value_info, request.uploads)
    await request.cluster.run(request.key, WriteVariables(of_task, is_local), await request.store({name: file}))


def _after_upgrade(
    handle: Callable[[Camunda7Request], Awaitable[object]], request: Camunda7Request
) -> Awaitable[object]:
    """A leader of release 1.8.0 knows no executions, and would say that this one has ended."""
    request.cluster.check_release()
    return handle(request)


def _add_routes(path: str, *, of_task: bool, is_local: bool) -> None:
    def add(method: str, own_path: str, handle: Callable[[Camunda7Request], Awaitable[object]], **options: Any) -> None:
        if path.startswith("/execution/"):
            handle = partial(_after_upgrade, handle)
            options["since"] = FIRST_APPLICATIONS
        route.add(method, own_path, handle, **options)

    place: dict[str, Any] = {"of_task": of_task, "is_local": is_local}
    readers: tuple[Scope, ...] = (Scope.READ_INSTANCES,)
    writers: tuple[Scope, ...] = (Scope.WRITE_INSTANCES,)
    if of_task:
        readers += (Scope.WORK_USER_TASKS,)
        writers += (Scope.WORK_USER_TASKS,)
    add("GET", path, partial(_get_all, **place), scopes=readers, parameters=("deserializeValues",))
    add("GET", f"{path}/{{name}}", partial(_get_one, **place), scopes=readers, parameters=("deserializeValue",))
    add("POST", path, partial(_set_several, **place), scopes=writers)
    add("PUT", f"{path}/{{name}}", partial(_set_one, **place), scopes=writers)
    data_path = f"{path}/{{name}}/data"
    if not of_task:
        # A fetched task names its files, but lacks their content.
        readers += WORKER_SCOPES
    add("GET", data_path, partial(_download, **place), scopes=readers, **_TRANSFER)
    add("POST", data_path, partial(_upload, **place), scopes=writers, max_body_bytes=_MAX_UPLOAD_BYTES, **_TRANSFER)


_add_routes("/process-instance/{id}/variables", of_task=False, is_local=False)
_add_routes("/execution/{id}/localVariables", of_task=False, is_local=True)
_add_routes("/task/{id}/variables", of_task=True, is_local=False)
_add_routes("/task/{id}/localVariables", of_task=True, is_local=True)
