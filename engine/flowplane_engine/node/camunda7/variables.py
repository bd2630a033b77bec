"""The variables of running instances and open tasks. Their partition's leader answers, so no value is ever cut off."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import Any, Final

import msgspec

from flowplane_engine.languages.variable_json import split
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router, to_stored
from flowplane_engine.node.gateway.camunda7.commands import ReadVariables, WriteVariables
from flowplane_engine.protocol.camunda7.variables import TypedValue
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope

_NULL: Final = msgspec.Raw(b"null")

route = make_router()


class _ChangesBody(Body):
    modifications: Variables = {}
    deletions: list[str] = []
    # The Java client names its worker in every request.
    worker_id: str = ""


class _ValueBody(Body):
    value: msgspec.Raw = _NULL
    type: str = ""
    value_info: dict[str, Any] = {}


async def _get_all(request: Camunda7Request, *, of_task: bool, is_local: bool) -> bytes:
    deserializes = request.read_flag("deserializeValues", default=True)
    return await request.cluster.run(request.key, ReadVariables(of_task, is_local, deserializes))


async def _get_one(request: Camunda7Request, *, of_task: bool, is_local: bool) -> bytes:
    name = request.names[1]
    deserializes = request.read_flag("deserializeValue", default=True)
    found = split(await request.cluster.run(request.key, ReadVariables(of_task, is_local, deserializes, (name,))))
    if name not in found:
        raise Refused(f"There is no variable {name[:100]!r} here.", HTTPStatus.NOT_FOUND)
    return bytes(found[name])


async def _set_several(request: Camunda7Request, *, of_task: bool, is_local: bool) -> None:
    body = request.read(_ChangesBody)
    if body.deletions:
        raise Refused("This engine cannot delete a variable. Set it to null instead. Nothing was changed.")
    await request.cluster.run(request.key, WriteVariables(of_task, is_local), to_stored(body.modifications))


async def _set_one(request: Camunda7Request, *, of_task: bool, is_local: bool) -> None:
    body = request.read(_ValueBody)
    variables = {request.names[1]: TypedValue(body.value, body.type, body.value_info)}
    await request.cluster.run(request.key, WriteVariables(of_task, is_local), to_stored(variables))


def _add_routes(path: str, *, of_task: bool, is_local: bool) -> None:
    place: dict[str, Any] = {"of_task": of_task, "is_local": is_local}
    readers: tuple[Scope, ...] = (Scope.READ_INSTANCES,)
    writers: tuple[Scope, ...] = (Scope.WRITE_INSTANCES,)
    if of_task:
        readers += (Scope.WORK_USER_TASKS,)
        writers += (Scope.WORK_USER_TASKS,)
    route.add("GET", path, partial(_get_all, **place), scopes=readers, parameters=("deserializeValues",))
    route.add("GET", f"{path}/{{name}}", partial(_get_one, **place), scopes=readers, parameters=("deserializeValue",))
    route.add("POST", path, partial(_set_several, **place), scopes=writers)
    route.add("PUT", f"{path}/{{name}}", partial(_set_one, **place), scopes=writers)


_add_routes("/process-instance/{id}/variables", of_task=False, is_local=False)
_add_routes("/execution/{id}/localVariables", of_task=False, is_local=True)
_add_routes("/task/{id}/variables", of_task=True, is_local=False)
_add_routes("/task/{id}/localVariables", of_task=True, is_local=True)
