"""A cluster has one tenant id or none, so a request that names tenants selects everything or nothing."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.partitioning import FIRST_PARTITION, PARTITION_SHIFT
from flowplane_engine.node.gateway.camunda7.commands import ReadTenant
from flowplane_engine.node.gateway.catching_up import catch_up
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Collection

    from flowplane_engine.node.camunda7.request import Camunda7Request, Cluster
    from flowplane_engine.protocol.routes.declaration import Route

_BY_KEY: Final = "/key/{name}"


async def selects_tenant(cluster: Cluster, ids: Collection[str] | str | None, *, without_tenant: bool) -> bool:
    """Return whether a request that names these tenants, or asks for no tenant, means this cluster."""
    if selects_known_tenant(cluster, ids, without_tenant=without_tenant):
        return True
    return _selects(await _read_tenant(cluster), ids, without_tenant=without_tenant)


def selects_known_tenant(cluster: Cluster, ids: Collection[str] | str | None, *, without_tenant: bool) -> bool:
    """Like `selects_tenant`, without a wait. This node may lack the first deployment, so only True is certain."""
    return _selects(cluster.node.first_replica.state.controls.tenant_id, ids, without_tenant=without_tenant)


def _selects(tenant_id: str, ids: Collection[str] | str | None, *, without_tenant: bool) -> bool:
    if isinstance(ids, str):
        ids = (ids,)
    if ids:
        return bool(tenant_id) and tenant_id in ids
    return not (without_tenant and tenant_id)


async def _read_tenant(cluster: Cluster) -> str:
    node = cluster.node
    if node.layout.cell in node.list_cells() or not cluster.is_upgraded:
        return (await catch_up(node)).engine.state.controls.tenant_id
    # A cell that is being added has no settings yet.
    return (await cluster.run(FIRST_PARTITION << PARTITION_SHIFT, ReadTenant())).decode()


def list_tenant_routes(route: Route[Camunda7Request]) -> list[Route[Camunda7Request]]:
    """Return a route and, if it finds a definition by its key, the same route with a tenant id in its path."""
    if _BY_KEY not in route.path:
        return [route]
    checked = msgspec.structs.replace(route, handler=partial(_serve_by_key, route))
    path = route.path.replace(_BY_KEY, _BY_KEY + "/tenant-id/{tenant}")
    return [checked, msgspec.structs.replace(checked, path=path, since=FIRST_APPLICATIONS)]


def _serve_by_key(route: Route[Camunda7Request], request: Camunda7Request) -> Awaitable[Any]:
    key, *given = request.names
    request.names = (key,)
    if selects_known_tenant(request.cluster, given, without_tenant=True):
        pending: Awaitable[Any] = route.handler(request)
        return pending
    return _serve_for_tenant(route, request, given)


async def _serve_for_tenant(route: Route[Camunda7Request], request: Camunda7Request, given: list[str]) -> Any:
    (key,) = request.names
    if not await selects_tenant(request.cluster, given, without_tenant=True):
        asked = f"the tenant-id {given[0][:100]!r}" if given else "no tenant-id"
        present = await _read_tenant(request.cluster)
        own = f"the tenant-id {present!r}" if present else "none"
        detail = f"No definition has the key {key[:100]!r} and {asked}. This cluster's definitions have {own}."
        raise Refused(detail, HTTPStatus.NOT_FOUND, "RestException")
    return await route.handler(request)
