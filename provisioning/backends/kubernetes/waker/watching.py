"""Follows each kind of a region's objects in a thread, and hands their changes to the event loop."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.watch import Follower
from provisioning.backends.kubernetes.objects.kinds import SERVICE, STATEFUL_SET, Kind, Object, meta
from provisioning.backends.kubernetes.objects.names import COMPONENT, ENGINE, GATEWAY, MANAGED_SELECTOR
from provisioning.backends.kubernetes.waker.engines import Engines, EngineState

# A quiet watch is renewed every minute.
MAX_AGE_SECONDS = 180.0


class Mirror[Value](Follower):
    """Passes on a key and a value for each selected object, and None once that object is gone."""

    is_metadata_only = False

    def __init__(
        self,
        api: Api,
        kind: Kind,
        read: Callable[[Object], tuple[str, Value]],
        store: Callable[[str, Value | None], None],
        *,
        selector: str = "",
        fields: str = "",
    ) -> None:
        self.api = api
        self.kind = kind
        self.selector = selector
        self.fields = fields
        self.has_listed = asyncio.Event()
        self._read = read
        self._store = store
        self._keys: set[str] = set()
        self._loop = asyncio.get_running_loop()

    async def run(self) -> None:
        """Watch until cancelled, and raise whatever ends the watch."""
        failure: asyncio.Future[None] = self._loop.create_future()
        stopped = threading.Event()

        def follow() -> None:
            try:
                self.follow(stopped)
            except Exception as error:  # noqa: BLE001 - error boundary: a blind waker must exit
                if not stopped.is_set():
                    self._loop.call_soon_threadsafe(failure.set_exception, error)

        # A watch can block for a minute, which must not delay the exit.
        threading.Thread(target=follow, daemon=True).start()
        try:
            await failure
        finally:
            stopped.set()

    def _list(self) -> str:
        found: dict[str, Value] = {}
        for page in self.api.read_pages(self.kind, selector=self.selector, fields=self.fields):
            found |= map(self._read, page.items)
        for key in self._keys | found.keys():
            self._loop.call_soon_threadsafe(self._store, key, found.get(key))
        self._keys = set(found)
        self._loop.call_soon_threadsafe(self.has_listed.set)
        return page.resource_version

    def _handle(self, event: str, obj: Object) -> None:
        key, value = self._read(obj)
        if event == "DELETED":
            self._keys.discard(key)
            self._loop.call_soon_threadsafe(self._store, key, None)
        else:
            self._keys.add(key)
            self._loop.call_soon_threadsafe(self._store, key, value)


def make_mirrors(api: Api, engines: Engines) -> list[Mirror[Any]]:
    """Return the mirrors that keep `engines` current."""
    return [
        Mirror(api, STATEFUL_SET, _read_stateful_set, engines.set_state, **_select(ENGINE)),
        Mirror(api, SERVICE, _read_service, engines.set_namespace, **_select(GATEWAY)),
    ]


def measure_age_seconds(mirrors: Iterable[Follower]) -> float:
    """Return the time since the API server last answered all watches."""
    return time.monotonic() - min(mirror.last_contact_at for mirror in mirrors)


def _select(name: str) -> dict[str, str]:
    """Select each cluster's object of this name."""
    return {"selector": f"{MANAGED_SELECTOR},{COMPONENT}={name}", "fields": f"metadata.name={name}"}


def _read_stateful_set(stateful_set: Object) -> tuple[str, EngineState]:
    return meta(stateful_set)["namespace"], EngineState.of(stateful_set)


def _read_service(service: Object) -> tuple[str, str]:
    return service["spec"].get("clusterIP", ""), meta(service)["namespace"]
