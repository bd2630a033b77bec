"""The official routes of cluster variables. Those of a tenant take only the default tenant."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Annotated, Any, Final, TypeAlias

import msgspec

from flowplane_engine.core.commands.cluster_variables import ANY_VERSION, NO_VERSION, reject_missing
from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT, check_tenant, invalid_argument, read_variables
from flowplane_engine.node.gateway.calls.controls import change_cluster_variable, list_cluster_variables
from flowplane_engine.node.gateway.filters import Field, Predicate, column_field, compile_filter
from flowplane_engine.node.gateway.own_protocol import ClusterVariableChange, ClusterVariableList, Done, Matches
from flowplane_engine.node.gateway.search import Columns, Search
from flowplane_engine.node.rest.bodies import Body
from flowplane_engine.node.rest.request import make_router
from flowplane_engine.node.rest.searches import describe_page, read_search
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Since, Spread

if TYPE_CHECKING:
    from flowplane_engine.node.rest.request import RestRequest
    from flowplane_engine.support.replies import Reply

_GLOBAL: Final = "/cluster-variables/global"
_OF_TENANT: Final = "/cluster-variables/tenants/{name}"
_READERS: Final = (Scope.READ_INSTANCES, Scope.DEPLOY)

# A cluster variable changes what deployed models do, so a change needs the scope for deploying.
route = make_router(Since("1.8.0"), scopes=(Scope.DEPLOY,), spread=Spread.OWN_CELL)
Metadata: TypeAlias = Annotated[dict[str, str | int | float], msgspec.Meta(max_length=100)]


class _ChangeBody(Body, kw_only=True):
    value: msgspec.Raw
    metadata: Metadata | None = None


class _CreationBody(_ChangeBody, kw_only=True):
    name: str
    kind: str = "JSON"


def read_value(text: str) -> bytes:
    """Return a JSON value as it is stored: without spaces, and within the limits of any variable. Raises `Refused`."""
    try:
        value = msgspec.json.format(text, indent=-1)
    except msgspec.DecodeError, RecursionError:
        raise Refused('The value is not valid JSON. Write a text in double quotes, such as "eu-west".') from None
    read_variables(f'{{"value":{value}}}')
    return value.encode()


@route("POST", _GLOBAL, audit_name="store_cluster_variable")
@route("POST", _OF_TENANT, audit_name="store_cluster_variable")
def _create(request: RestRequest) -> Reply[dict[str, Any]]:
    body = request.read(_CreationBody)
    if body.kind != "JSON":
        raise invalid_argument(
            'A cluster variable\'s kind must be JSON. Connectors read secrets as "{{secrets.NAME}}".'
        )
    return _store(request, body.name, body, NO_VERSION)


@route("PUT", _GLOBAL + "/{name}", audit_name="store_cluster_variable")
@route("PUT", _OF_TENANT + "/{name}", audit_name="store_cluster_variable")
def _update(request: RestRequest) -> Reply[dict[str, Any]]:
    return _store(request, request.names[-1], request.read(_ChangeBody), ANY_VERSION)


@route("DELETE", _GLOBAL + "/{name}", audit_name="delete_cluster_variable")
@route("DELETE", _OF_TENANT + "/{name}", audit_name="delete_cluster_variable")
def _delete(request: RestRequest) -> Reply[None]:
    variable = ClusterVariable(request.names[-1], _is_of_tenant(request))
    return request.call_for_no_content(change_cluster_variable, ClusterVariableChange(variable, ANY_VERSION))


@route("GET", _GLOBAL + "/{name}", scopes=_READERS)
@route("GET", _OF_TENANT + "/{name}", scopes=_READERS)
def _get(request: RestRequest) -> Reply[dict[str, Any]]:
    pick = partial(_pick, request.names[-1], is_of_tenant=_is_of_tenant(request))
    return request.call(list_cluster_variables, Done()).convert(pick)


def _pick(name: str, stored: ClusterVariableList, *, is_of_tenant: bool) -> dict[str, Any]:
    for variable in stored.variables:
        if variable.name == name and variable.is_of_tenant == is_of_tenant:
            return _describe(variable)
    raise reject_missing(name)


@route("POST", "/cluster-variables/search", scopes=_READERS)
def _search(request: RestRequest) -> Reply[dict[str, Any]]:
    search = read_search(request, _FILTERS, _COLUMNS)
    return request.call(list_cluster_variables, Done()).convert(partial(_find_page, search))


def _find_page(search: Search, stored: ClusterVariableList) -> dict[str, Any]:
    variables = stored.variables
    described = (_describe(it) | {"isTruncated": False, "id": f"{it.name} {it.is_of_tenant:d}"} for it in variables)
    rows = list(filter(compile_filter(search.filter, _FILTERS), described))
    page = describe_page([Matches(rows=rows, total=len(rows))], search)
    for item in page["items"]:
        del item["id"]
    return page


def _store(request: RestRequest, name: str, body: _ChangeBody, expected_version: str) -> Reply[dict[str, Any]]:
    metadata = b""
    if body.metadata is not None:
        metadata = msgspec.json.encode(body.metadata)
    variable = ClusterVariable(name, _is_of_tenant(request), read_value(bytes(body.value).decode()), metadata)
    change = ClusterVariableChange(variable, expected_version)
    return request.call(change_cluster_variable, change).convert(lambda stored: _describe(stored.variables[0]))


def _is_of_tenant(request: RestRequest) -> bool:
    if _OF_TENANT not in request.route:
        return False
    check_tenant(request.names[0], RpcStatus.NOT_FOUND)
    return True


def _describe(variable: ClusterVariable) -> dict[str, Any]:
    described = {
        "name": variable.name,
        "value": variable.value.decode(),
        "metadata": msgspec.json.decode(variable.metadata),
        "kind": "JSON",
    }
    if variable.is_of_tenant:
        return described | {"scope": "TENANT", "tenantId": DEFAULT_TENANT}
    return described | {"scope": "GLOBAL", "tenantId": None}


def _filter_truncated(condition: object) -> Predicate:
    if not isinstance(condition, bool):
        raise ValueError("true or false")
    return lambda _: not condition


_FILTERS: Final[dict[str, Field]] = {
    **{name: column_field(name) for name in ("name", "value", "scope", "tenantId", "kind")},
    "isTruncated": _filter_truncated,
}
_COLUMNS: Final = Columns(dict.fromkeys(("name", "value", "scope", "tenantId", "id"), str), "id")
