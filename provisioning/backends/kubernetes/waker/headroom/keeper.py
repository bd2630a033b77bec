"""Brings the placeholders in line with the plan. It writes only what differs, and sends no request for a sleeper."""

from __future__ import annotations

import asyncio
import logging
import math
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from common.errors import Permanent, Temporary
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.objects.kinds import (
    POD,
    POD_TEMPLATE,
    STATEFUL_SET,
    VOLUME,
    Object,
    annotations_in,
    meta,
    name_in,
)
from provisioning.backends.kubernetes.objects.names import COMPONENT, DIGEST, ENGINE, HEADROOM
from provisioning.backends.kubernetes.waker.engines import Engines
from provisioning.backends.kubernetes.waker.headroom.needs import LivePlaceholder, Volume, WaitingPod
from provisioning.backends.kubernetes.waker.headroom.placeholders import build_stateful_set
from provisioning.backends.kubernetes.waker.headroom.plan import (
    SLOT_CLAIM,
    HeadroomSettings,
    Placeholder,
    RegionState,
    plan_placeholders,
)
from provisioning.backends.kubernetes.waker.watching import Mirror

logger = logging.getLogger(__name__)

_TICK_SECONDS = 1.0
_RETRY_SECONDS = 15.0
_TEMPLATE_SECONDS = 60.0
_DELETE_WITH_CLAIM = {"spec": {"persistentVolumeReclaimPolicy": "Delete"}}


class HeadroomKeeper:
    """Several wakers can run this at once, because they all make the same plan.

    Attributes:
        planned: how many placeholders the sleepers need.
        unplaced: how many of those hold no room.
    """

    def __init__(self, api: Api, engines: Engines, settings: HeadroomSettings) -> None:
        self.planned = 0
        self.unplaced = 0
        self._api = api
        self._engines = engines
        self._settings = settings
        self._template: Object = {}
        self._template_read_at = -math.inf

    async def run(self) -> None:
        """Run until cancelled. The engines must have been listed. A failure here does not end the wakes."""
        while self._settings.percent:
            try:
                await self._watch_and_keep()
            except Exception:  # error boundary: wakes matter more than their room
                logger.exception("no room is kept for wakes")
            await asyncio.sleep(_RETRY_SECONDS)

    async def _watch_and_keep(self) -> None:
        region = RegionState(self._engines)
        mirrors = self._make_mirrors(region)
        async with asyncio.TaskGroup() as tasks:
            for mirror in mirrors:
                tasks.create_task(mirror.run())
            for mirror in mirrors:
                await mirror.has_listed.wait()
            while True:
                has_succeeded = await self._keep(region)
                await asyncio.sleep(_TICK_SECONDS if has_succeeded else _RETRY_SECONDS)

    def _make_mirrors(self, region: RegionState) -> list[Mirror[Any]]:
        return [
            Mirror(self._api, VOLUME, lambda obj: (name_in(obj), Volume.of(obj)), partial(_store, region.volumes)),
            Mirror(
                self._api,
                POD,
                lambda obj: (meta(obj)["uid"], WaitingPod.of(obj)),
                partial(_store, region.waiting_pods),
                selector=f"{COMPONENT} in ({ENGINE},{HEADROOM})",
                fields="spec.nodeName=",
            ),
            Mirror(
                self._api,
                STATEFUL_SET,
                lambda obj: (name_in(obj), LivePlaceholder.of(obj)),
                partial(_store, region.placeholders),
                selector=f"{COMPONENT}={HEADROOM}",
                fields=f"metadata.namespace={self._settings.namespace}",
            ),
        ]

    async def _keep(self, region: RegionState) -> bool:
        """Make one pass, and return whether all its requests have succeeded."""
        planned = plan_placeholders(region, self._settings, self._api.now.timestamp())
        self._count(region, planned)
        is_template_old = time.monotonic() - self._template_read_at > _TEMPLATE_SECONDS
        if not is_template_old and not self._list_writes(region, planned):
            return True
        # Otherwise a waker with an earlier template would undo the writes of another.
        if not await _attempt(self._read_template):
            return False
        results = [await _attempt(write) for write in self._list_writes(region, planned)]
        return all(results)

    def _count(self, region: RegionState, planned: list[Placeholder]) -> None:
        refused = {pod.key for pod in region.waiting_pods.values() if pod.is_refused}
        self.planned = len(planned)
        self.unplaced = sum(
            it.is_yielding
            or it.name not in region.placeholders
            or (self._settings.namespace, f"{it.name}-0") in refused
            for it in planned
        )

    def _read_template(self) -> None:
        template = self._api.get(POD_TEMPLATE, self._settings.namespace, HEADROOM)
        if template is None:
            raise Temporary(f"The chart's PodTemplate {HEADROOM} is missing.")
        self._template = template
        self._template_read_at = time.monotonic()

    def _list_writes(self, region: RegionState, planned: list[Placeholder]) -> list[Callable[[], object]]:
        """Deletions come first, because a new placeholder may need their room."""
        namespace = self._settings.namespace
        names = {placeholder.name for placeholder in planned}
        writes: list[Callable[[], object]] = [
            partial(self._api.delete, STATEFUL_SET, namespace, name, uid=live.uid)
            for name, live in region.placeholders.items()
            if name not in names
        ]
        for placeholder in planned:
            desired = build_stateful_set(placeholder, self._template, self._settings)
            live = region.placeholders.get(placeholder.name)
            state = annotations_in(desired)[DIGEST], desired["spec"]["replicas"]
            if live is None or (live.digest, live.replicas) != state:
                writes.append(partial(self._api.apply, STATEFUL_SET, namespace, desired))
        # The sleepers' StorageClass usually retains its volumes, and each deleted placeholder would leave a disk.
        for name, volume in region.volumes.items():
            is_own = volume.claim[0] == namespace and volume.claim[1].startswith(f"{SLOT_CLAIM}-{HEADROOM}-")
            if is_own and volume.is_retained:
                writes.append(partial(self._api.merge, VOLUME, "", name, _DELETE_WITH_CLAIM))
        return writes


async def _attempt(request: Callable[[], object]) -> bool:
    try:
        await asyncio.to_thread(request)
    except (Temporary, Permanent) as error:
        logger.warning("keeping room for wakes failed: %s (%s)", error.message, error.internal)
        return False
    return True


def _store[Value](entries: dict[str, Value], key: str, value: Value | None) -> None:
    if value is None:
        entries.pop(key, None)
    else:
        entries[key] = value
