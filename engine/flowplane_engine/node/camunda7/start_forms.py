"""What a task list shows before it starts a process: its start form and the image of its diagram."""

from __future__ import annotations

import asyncio
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.languages.bpmn.forms import EMBEDDED_PREFIX
from flowplane_engine.node.camunda7.deployed_files import download_file, download_form, read_deployment
from flowplane_engine.node.camunda7.request import Camunda7Request, make_router
from flowplane_engine.node.gateway.calls.definitions import get_start_form
from flowplane_engine.node.gateway.camunda7.commands import FindProcess, FoundProcess, ReadStartVariables
from flowplane_engine.node.gateway.own_protocol import Lookup
from flowplane_engine.protocol.camunda7.definitions import describe_start_form, find_diagram
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS
from flowplane_engine.support.reply_chains import follow

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.support.replies import Reply

route = make_router(Scope.READ_INSTANCES, Scope.WRITE_INSTANCES, Scope.DEPLOY)


async def _get_form(request: Camunda7Request, process: FoundProcess) -> Json:
    form = await asyncio.to_thread(describe_start_form, process.xml, process.start_id, process.is_camunda7)
    link = form["camundaFormRef"]
    # Camunda 7 has no binding to a version tag, so its clients get the number of the version that has the tag.
    is_tagged = link and link["binding"] == "version" and not process.is_camunda7
    if is_tagged and (found := (await request.call(get_start_form, Lookup(process.key))).content):
        link["version"] = msgspec.json.decode(found)["version"]
    return form


async def _get_deployed_form(request: Camunda7Request, process: FoundProcess) -> HttpResponse | bytes:
    form = await _get_form(request, process)
    is_embedded = not process.is_camunda7 and (form["key"] or "").startswith(EMBEDDED_PREFIX)
    if form["key"] and not is_embedded:
        return await download_form(request.cluster, process.key, form["key"])
    if not form["camundaFormRef"] and not is_embedded:
        raise Refused(f"The start event of {process.id!r} has neither a formKey nor a formRef.")
    if found := (await request.call(get_start_form, Lookup(process.key))).content:
        return str(msgspec.json.decode(found)["schema"]).encode()
    raise Refused(f"The start form of {process.id!r} is not deployed.", HTTPStatus.NOT_FOUND)


def _get_variables(request: Camunda7Request, process: FoundProcess) -> Reply[bytes]:
    names = tuple(filter(None, request.parameters.get("variableNames", "").split(",")))
    return request.cluster.run(0, ReadStartVariables(process.key, names))


async def _get_diagram(request: Camunda7Request, process: FoundProcess) -> HttpResponse | None:
    deployment = await read_deployment(request.cluster, process.key, of_version=True)
    files = {file.name: file for file in deployment.files.values()}
    if name := find_diagram({"key": process.id, "resource": process.resource_name}, files):
        return await download_file(request.cluster, files[name])
    return None


def _find(request: Camunda7Request, command: FindProcess) -> Reply[FoundProcess]:
    request.cluster.check_release()
    return request.cluster.find(0, command, partial(msgspec.msgpack.decode, type=FoundProcess))


def _add_routes(
    name: str, handle: Callable[[Camunda7Request, FoundProcess], Awaitable[object]], **options: object
) -> None:
    def of_latest(request: Camunda7Request) -> Reply[object]:
        return follow(_find(request, FindProcess(request.names[0], 0)), partial(handle, request))

    def of_version(request: Camunda7Request) -> Reply[object]:
        return follow(_find(request, FindProcess("", request.key)), partial(handle, request))

    route.add("GET", f"/process-definition/key/{{name}}/{name}", of_latest, since=FIRST_APPLICATIONS, **options)
    route.add("GET", f"/process-definition/{{id}}/{name}", of_version, since=FIRST_APPLICATIONS, **options)


_add_routes("startForm", _get_form)
_add_routes("deployed-start-form", _get_deployed_form, is_transfer=True)
# No field of a generated form has a type that is serialized.
_add_routes("form-variables", _get_variables, parameters=("variableNames", "deserializeValues"))
_add_routes("diagram", _get_diagram, is_transfer=True)
