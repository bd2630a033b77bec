"""The routes for the settings that change how a cluster runs its models (`core.commands.engine_settings`)."""

from typing import Annotated, TypedDict, cast

import msgspec
from msgspec import UNSET, UnsetType

from flowplane_engine.node.gateway.calls.controls import list_settings, set_settings
from flowplane_engine.node.gateway.own_protocol import Done, SettingValues
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Process, Router, Since, Spread
from flowplane_engine.protocol.types import Input, about

_UNIQUE_IDS = about("If true, only one top-level instance of a process runs with each business id.")

route = Router[GatewayRequest](Since("1.10.0", "has no engine settings"), process=Process.NODE, spread=Spread.OWN_CELL)


class EngineSettingsChange(Input, kw_only=True):
    """The settings to change."""

    unique_business_ids: Annotated[bool | UnsetType, _UNIQUE_IDS] = UNSET


class EngineSettings(TypedDict):
    """How a cluster runs its models."""

    unique_business_ids: Annotated[bool, _UNIQUE_IDS]


@route("GET", "settings")
async def get_engine_settings(request: GatewayRequest) -> EngineSettings:
    """Read the engine's settings."""
    stored = await request.commands.run(list_settings, Done())
    return cast("EngineSettings", stored.values)


@route("PATCH", "settings", credential_needs=Scope.ERASE)
async def set_engine_settings(request: GatewayRequest, body: EngineSettingsChange) -> EngineSettings:
    """Change the engine's settings.

    They hold on all partitions once the request has succeeded. After the status 503, repeat it.
    """
    stored = await request.commands.run(set_settings, SettingValues(msgspec.to_builtins(body)))
    return cast("EngineSettings", stored.values)
