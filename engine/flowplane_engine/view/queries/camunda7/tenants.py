"""A cluster has one tenant id or none, so the filters for tenants select all items of a list or none."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.view.queries.camunda7.filters import read_flag

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json

_WITHOUT: Final = re.compile("withoutTenantId|processDefinitionWithoutTenantId")
_ALSO_WITHOUT: Final = re.compile("include[A-Za-z]+WithoutTenantId")


def take_tenant_filters(query: Json, tenant_id: str) -> bool:
    """Remove the filters for tenants from a query, and return whether they select this one. Raises `Refused`."""
    wanted = query.pop("tenantIdIn", [])
    if isinstance(wanted, str):
        wanted = wanted.split(",") if wanted else []
    if not isinstance(wanted, list) or not all(isinstance(it, str | int) for it in wanted):
        raise Refused("The filter tenantIdIn needs a list of ids.")
    includes_none = _take_flags(query, _ALSO_WITHOUT)
    if _take_flags(query, _WITHOUT):
        return not tenant_id
    if not wanted:
        return True
    if not tenant_id:
        return includes_none
    return tenant_id in map(str, wanted)


def _take_flags(query: Json, names: re.Pattern[str]) -> bool:
    is_set = False
    for name in list(filter(names.fullmatch, query)):
        try:
            is_set |= read_flag(query.pop(name))
        except ValueError as error:
            raise Refused(f"The filter {name[:100]} needs {error}.") from None
    return is_set
