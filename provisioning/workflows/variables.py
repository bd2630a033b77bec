"""Reads variables with their whole values, as JSON text. Parsing a value would round its long numbers."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from urllib.parse import quote

from common.errors import Conflict, NotFound
from provisioning.domain.releases import is_at_least
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import ViewTokens
from provisioning.workflows.contract import Json, members_of
from provisioning.workflows.reads import query
from tenants.actor import Actor
from tenants.roles import Permission

MAX_CHARACTERS = 8_000_000
_MAX_SECONDS = 10
_PAGE_ITEMS = "200"
_TOO_LARGE = "The variables are too large or too many to read at once. Read them one by one."


def read_value(actor: Actor, cluster: ClusterDetail, key: object, name: str, scope_key: str) -> str:
    """Return one variable's value. Raises as `query`, and `Conflict` instead of returning a part of it."""
    actor.require(Permission.VARIABLES_READ)
    found = query(actor, cluster, _path_of(key), {"name": name, "scope": scope_key})["items"]
    if not found:
        raise NotFound("This instance has no such variable.")
    if found[0]["is_cut_off"]:
        raise Conflict(f"The history has only the beginning of the variable “{name}”.")
    return str(found[0]["value"])


def read_variables(actor: Actor, cluster: ClusterDetail, key: object) -> str:
    """Return an object with the instance's variables. Local ones are left out, because their names may repeat."""
    actor.require(Permission.VARIABLES_READ)
    members = []
    length = 0
    deadline = time.monotonic() + _MAX_SECONDS
    for variable in _list_variables(actor, cluster, key):
        if not variable["is_local"]:
            name, value = variable["name"], variable["value"]
            if variable["is_cut_off"]:
                value = read_value(actor, cluster, key, name, variable["scope_key"])
            members.append(f"\n  {json.dumps(name, ensure_ascii=False)}: {value}")
            length += len(members[-1])
        if length > MAX_CHARACTERS or time.monotonic() > deadline:
            raise Conflict(_TOO_LARGE)
    return "{" + ",".join(members) + "\n}" if members else "{}"


def _list_variables(actor: Actor, cluster: ClusterDetail, key: object) -> Iterator[Json]:
    wanted = {"limit": _PAGE_ITEMS}
    if is_at_least(cluster.situation.release, members_of("InstanceVariableQuery")["scope"]["since"]):
        wanted["scope"] = str(key)
    view_tokens = ViewTokens()
    while True:
        page = query(actor, cluster, _path_of(key), wanted, view_tokens)
        yield from page["items"]
        if not page["next_cursor"]:
            return
        wanted["cursor"] = page["next_cursor"]


def _path_of(key: object) -> str:
    return f"instances/{quote(str(key), safe='', errors='replace')}/variables"
