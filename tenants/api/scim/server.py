"""Connects scim2-server, which speaks the protocol, to the services."""

from __future__ import annotations

import json
from collections.abc import Iterable
from contextlib import suppress
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db.models import QuerySet
from django.http import HttpRequest
from scim2_models import Resource, ResourceType, SCIMException, SearchRequest
from scim2_models.path import FilterNode
from scim2_server.handler import ScimHandler
from scim2_server.requests import ScimRequest
from scim2_server.responses import ScimResponse
from scim2_server.service import ScimService
from scim2_server.storage import ScimStorage, SearchPage

from common.errors import InvalidRequest, NotFound
from tenants.api.scim.filters import members_compared_in, narrow, parse_ids
from tenants.api.scim.schema import MAX_RESULTS, PROVIDER, STANDARD_USER_MODELS, GroupResource, UserResource
from tenants.services import groups
from tenants.services.federation import scim_groups, scim_users
from tenants.services.federation.scim_users import Directory


class _Service(ScimService):
    def search_models(self, resource_types: list[ResourceType]) -> list[type[Resource[Any]]]:
        """Let a filter name the standard attributes that are dropped. It then finds nothing, instead of failing."""
        models = super().search_models(resource_types)
        return [*models, *STANDARD_USER_MODELS] if any(it.name == "User" for it in resource_types) else models


_SERVICE = _Service(PROVIDER)


def serve(directory: Directory, request: HttpRequest, resource: str, body: bytes) -> ScimResponse:
    """Answer a request. The services' errors pass through."""
    if b"\\u0000" in body.replace(b"\\\\", b""):
        raise InvalidRequest("A text contains the character U+0000. Remove it.")
    if request.method == "PATCH":
        body = _remove_members_by_id(body)
    query = {name: str(value) for name, value in request.GET.items()}
    asked = ScimRequest(
        str(request.method), f"{settings.PUBLIC_URL}/scim/v2", f"/{resource.strip('/')}", query, request.headers, body
    )
    storage = _Storage(directory, needs_members=request.method != "GET" or _asks_for_members(query))
    try:
        return ScimHandler(_SERVICE, storage).handle(asked)
    except SCIMException as error:
        return _SERVICE.error_response(error)


def _asks_for_members(query: dict[str, str]) -> bool:
    """Return whether the response may list a group's members, of whom there can be thousands."""
    if attributes := query.get("attributes", "").strip(", ").lower():
        return "members" in attributes or "urn:" in attributes
    return "members" not in query.get("excludedAttributes", "").lower().split(",")


def _remove_members_by_id(body: bytes) -> bytes:
    """Keep only the ids of members to remove. With Entra ID's `"$ref": null`, the library would match nobody."""

    def simplify(part: dict[str, Any]) -> dict[str, Any]:
        is_removal = [str(part.get(name)).lower() for name in ("op", "path")] == ["remove", "members"]
        return (
            part | {"value": [{"value": it["value"]} for it in part["value"]]}
            if is_removal and "value" in part
            else part
        )

    # The library explains what is wrong with any other body.
    with suppress(ValueError, TypeError, KeyError, RecursionError):
        return json.dumps(json.loads(body, object_hook=simplify)).encode()
    return body


class _Storage(ScimStorage):
    """One organization's users and groups. They have no versions, because a write holds the organization's lock."""

    def __init__(self, directory: Directory, *, needs_members: bool) -> None:
        self._directory, self._actor = directory, directory.actor
        self._needs_members = needs_members

    def get(self, resource_type: ResourceType, resource_id: str, **_: Any) -> Resource[Any]:
        return self._represent(resource_type, [self._find(resource_type, resource_id)])[0]

    def search(self, resource_types: list[ResourceType], search_request: SearchRequest[Any], **_: Any) -> SearchPage:
        wanted, total = search_request.filter, 0
        skipped = (search_request.start_index or 1) - 1
        count = MAX_RESULTS if search_request.count is None else search_request.count
        page: list[Resource[Any]] = []
        for kind in resource_types:
            rows, start = self._rows(kind).order_by("created_at", "pk"), max(skipped - total, 0)
            window = slice(start, start + count - len(page))
            if wanted is None:
                total += rows.count()
                page += self._represent(kind, rows[window]) if skipped < total else []
            else:
                candidates = rows.filter(narrow(self._actor, str(kind.name), wanted.ast))
                found = [it for it in self._represent(kind, candidates, wanted.ast) if wanted.match(it)]
                total += len(found)
                page += found[window]
        return SearchPage(total, page)

    def create(self, resource_type: ResourceType, resource: Resource[Any]) -> Resource[Any]:
        return self._save(resource_type, None, resource)

    def update(self, resource_type: ResourceType, resource: Resource[Any], **_: Any) -> Resource[Any]:
        return self._save(resource_type, self._find(resource_type, str(resource.id)), resource)

    def delete(self, resource_type: ResourceType, resource_id: str, **_: Any) -> None:
        row = self._find(resource_type, resource_id)
        if resource_type.name == "User":
            scim_users.delete_user(actor=self._actor, row=row)
        else:
            groups.delete_group(actor=self._actor, group_id=row.pk)

    def _rows(self, kind: ResourceType) -> QuerySet[Any]:
        return scim_users.users_of(self._actor) if kind.name == "User" else scim_groups.groups_of(self._actor)

    def _find(self, kind: ResourceType, key: str) -> Any:
        if (row := self._rows(kind).filter(pk__in=parse_ids(key)).first()) is None:
            raise NotFound(f"There is no such {kind.name} in this organization.")
        return row

    def _save(self, kind: ResourceType, row: Any, resource: Resource[Any]) -> Resource[Any]:
        values = {name: it for name, it in resource.model_dump().items() if name not in ("id", "meta", "schemas")}
        if kind.name == "User":
            row = scim_users.save_user(directory=self._directory, row=row, attributes=values)
        else:
            ids = parse_ids(*(it.get("value") for it in values.get("members", ())))
            names = {"name": values.get("displayName", ""), "external_id": values.get("externalId", "")}
            row = scim_groups.save_group(actor=self._actor, group=row, user_ids=ids, **names)
        return self._represent(kind, [row])[0]

    def _represent(
        self, kind: ResourceType, rows: Iterable[Any], wanted: FilterNode | None = None
    ) -> list[Resource[Any]]:
        heads = {it: {"id": str(it.pk), "meta": _meta_of(kind, it)} for it in rows}
        if kind.name == "User":
            return [UserResource.model_validate(row.attributes | head) for row, head in heads.items()]
        compared = members_compared_in(wanted) if wanted else set()
        among = None if self._needs_members else compared
        users = scim_groups.users_in(self._actor, [row.pk for row in heads], among=among)
        return [
            GroupResource.model_validate(_group_attributes(row, users[row.pk]) | head) for row, head in heads.items()
        ]


def _meta_of(kind: ResourceType, row: Any) -> dict[str, Any]:
    return {"resourceType": kind.name, "created": row.created_at, "lastModified": max(row.created_at, row.modified_at)}


def _group_attributes(row: Any, user_ids: set[UUID]) -> dict[str, Any]:
    members = [{"value": str(it), "$ref": f"{settings.PUBLIC_URL}/scim/v2/Users/{it}"} for it in sorted(user_ids)]
    return {"displayName": row.name, "externalId": row.external_id or None, "members": members or None}
