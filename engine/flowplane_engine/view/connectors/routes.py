"""Switches the connectors, lists the webhooks, and stores secrets."""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import TYPE_CHECKING, Final, Protocol, TypeAlias
from urllib.parse import quote

import msgspec

from flowplane_engine.languages.bpmn.connector_expressions import SECRET_NAME
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Router, Since, Spread
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.connectors import schemas
from flowplane_engine.view.connectors.running_versions import RunningVersions, read_running_versions
from flowplane_engine.view.connectors.settings import StoredSecret, Switch
from flowplane_engine.view.queries.cell_functions import BETWEEN_CELLS
from flowplane_engine.view.queries.request import FeatureRequest, ReadSide, not_found, writing

if TYPE_CHECKING:
    from flowplane_engine.view.connectors.catalogue import InboundHook
    from flowplane_engine.view.connectors.runtime import HttpConnectors

MAX_SECRETS: Final = 200
# All secrets are replicated as one entry.
_MAX_TOTAL_BYTES: Final = 256 * 1024
_MAX_ITEMS: Final = 1000


class _View(ReadSide, Protocol):
    connectors: HttpConnectors


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](Since("1.7.0", "runs no connectors"), spread=Spread.FIRST_CELL)
cell_route = Router[_Request](**BETWEEN_CELLS)


@route("GET", "connectors")
def get_connectors(request: _Request) -> schemas.Connectors:
    """Read whether the cluster runs connectors, and list its inbound webhooks."""
    return _describe(request)


@route("PATCH", "connectors", needs=Scope.READ)
def change_connectors(request: _Request, body: schemas.ConnectorsChange) -> schemas.Connectors:
    """Switch the REST connector, inbound webhooks and AI agents on or off.

    Waiting jobs are called at once. Calls that have begun are finished.
    """
    connectors = request.view.connectors
    runs_agents = connectors.switch.runs_agents if body.runs_agents is None else body.runs_agents
    with writing("switch"):
        connectors.settings.switch.put(Switch(body.is_enabled, runs_agents))
    connectors.note_news()
    return _describe(request)


def _describe(request: _Request) -> schemas.Connectors:
    connectors = request.view.connectors
    known = set(connectors.settings.read_values())
    groups = [connectors.catalogue.select(hooks) for hooks in connectors.catalogue.hooks.values()]
    webhooks = [_describe_hook(request, it, hooks[0].process_id, known) for hooks in groups for it in hooks]
    switch = connectors.switch
    return {"is_enabled": switch.is_enabled, "runs_agents": switch.runs_agents, "webhooks": webhooks[:_MAX_ITEMS]}


def _describe_hook(request: _Request, hook: InboundHook, owner: str, secrets: set[str]) -> schemas.InboundWebhook:
    settings = hook.settings
    problem = hook.fault
    if missing := sorted(hook.secret_names - secrets):
        problem = problem or f"The secret {missing[0]} is missing."
    if owner != hook.process_id:
        problem = f"The process {owner} already uses this webhook address. Choose another address."
    is_signed = settings.get("shouldValidateHmac") == "enabled"
    return {
        "path": f"/inbound/{quote(hook.context, safe='/{}')}" if request.may(Scope.WRITE) else None,
        "method": settings.get("method", "any").upper(),
        "process_id": hook.process_id,
        "definition_key": str(hook.process_key),
        "element_id": hook.element_id,
        "is_authenticated": is_signed or settings.get("auth.type", "NONE").upper() != "NONE",
        "problem": problem or None,
    }


@route("GET", "secrets")
def list_connector_secrets(request: _Request) -> schemas.ConnectorSecrets:
    """List the names of secrets, also of those that models need and the cluster lacks."""
    connectors = request.view.connectors
    stored = connectors.settings.secrets
    known = connectors.settings.read_values().keys()
    users = connectors.catalogue.list_secret_users()
    names = [*known, *sorted(users.keys() - known)]
    items: list[schemas.ConnectorSecret] = [
        {
            "name": name,
            "is_missing": name not in known,
            "changed_at": to_datetime(stored[name].changed_at) if name in stored else None,
            "changed_by": stored[name].changed_by if name in stored else None,
            "process_ids": sorted(users.get(name, ())),
            "is_setting": name in stored and stored[name].is_setting,
            "maskings": connectors.maskings.list_recent(name, request.now),
        }
        for name in sorted(names[:_MAX_ITEMS])
    ]
    return {"items": items, "total": len(names)}


@route("PUT", "secrets/{secret_name}")
def store_connector_secret(request: _Request, body: schemas.SecretValue) -> None:
    """Create or replace a secret."""
    secrets = request.view.connectors.settings.secrets
    if not re.fullmatch(SECRET_NAME, request.name):
        raise Refused("A secret's name has up to 100 letters, digits, _, - and dots, and begins with no - or dot.")
    values = [body.value, *(it.value for name, it in secrets.items() if name != request.name)]
    if len(values) > MAX_SECRETS or sum(len(it.encode()) for it in values) > _MAX_TOTAL_BYTES:
        detail = f"A cluster has at most {MAX_SECRETS} secrets, with {_MAX_TOTAL_BYTES >> 10} kB. Delete one first."
        raise Refused(detail, HTTPStatus.CONFLICT, "INVALID_STATE")
    was_setting = request.name in secrets and secrets[request.name].is_setting
    if body.is_setting is None:
        is_setting = was_setting
    else:
        is_setting = body.is_setting
    now = request.view.follower.progress.now
    with writing("secrets"):
        secrets.put(StoredSecret(request.name, body.value, now, request.actor_id, is_setting))


@route("DELETE", "secrets/{secret_name}")
def delete_connector_secret(request: _Request) -> None:
    """Delete a secret.

    Calls that need it get an incident, and webhooks refuse their requests.
    """
    secrets = request.view.connectors.settings.secrets
    if request.name not in secrets:
        raise not_found("The cluster stores no secret of this name.")
    with writing("secrets"):
        secrets.delete(request.name)


@cell_route("POST", "/running-versions")
def _list_running_versions(request: _Request) -> RunningVersions:
    return read_running_versions(request.database, msgspec.json.decode(request.body, type=set[int]))
