"""The routes by which the cells' views exchange settings. No client reaches them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, TypeAlias

import msgspec

from flowplane_engine.protocol.messages import COPY_SETTINGS_ROUTE
from flowplane_engine.protocol.routes.declaration import Router
from flowplane_engine.view.queries.cell_functions import BETWEEN_CELLS
from flowplane_engine.view.queries.request import FeatureRequest
from flowplane_engine.view.shared_settings.content import CopyRequest, SharedSettings, SharingView

if TYPE_CHECKING:
    from flowplane_engine.view.shared_settings.sharing import SettingsSharing


class _View(SharingView, Protocol):
    sharing: SettingsSharing


_Request: TypeAlias = FeatureRequest[_View]
route = Router[_Request](**BETWEEN_CELLS)


@route("POST", "/shared-settings")
def _read_settings(request: _Request) -> SharedSettings:
    return request.view.sharing.answer(msgspec.json.decode(request.body, type=CopyRequest))


@route("POST", COPY_SETTINGS_ROUTE.removeprefix("POST "))
async def _copy_settings(request: _Request) -> None:
    await request.view.sharing.copy()
