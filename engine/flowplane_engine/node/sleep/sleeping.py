"""Takes the control plane's requests to doze and to sleep, and lets clients in once a woken node can answer them."""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final

from flowplane_engine.node.management_server import declare_route, json_response, read_number
from flowplane_engine.node.sleep import handover, schedule
from flowplane_engine.protocol.duties import Obstacle
from flowplane_shared.sleep import LEFT_REVOCATIONS_FILE, SleepPhase

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.node.audit.access_routes import AccessRoutes
    from flowplane_engine.node.management_server import Query, Routes
    from flowplane_engine.node.moves.client_port import ClientPort
    from flowplane_engine.node.server.http import HttpResponse
    from flowplane_engine.node.settings import Settings
    from flowplane_engine.node.sleep.dozing import Dozer

logger = logging.getLogger(__name__)

# This outlasts the lease of the worker that is about to remove the pod.
CLOSED_SECONDS: Final = 60.0
# The control plane has just tried the client port itself.
_LEAVING_SECONDS: Final = 0.3
_POLL_SECONDS: Final = 0.002
_MAX_NAMED_WORKERS: Final = 10
# The reason would tell the control plane about workflows.
_NEEDED: Final = json_response({"error": "needed"}, HTTPStatus.CONFLICT)


class Sleeper:
    """A process hands its port over to a waiter. A pod closes its port, and the region then removes it.

    Attributes:
        stop_node: begins the node's shutdown.
        bedtime: what the waiter needs, once this process has agreed to become one.
    """

    def __init__(self, dozer: Dozer, port: ClientPort, access: AccessRoutes, settings: Settings) -> None:
        self.stop_node: Callable[[], None] = lambda: None
        self.bedtime: handover.Bedtime | None = None
        self._dozer = dozer
        self._record = dozer.record
        self._server = dozer.parts.server
        self._port = port
        self._access = access
        self._settings = settings
        self._deciding = asyncio.Lock()
        self._is_closed = asyncio.Event()
        self._server.inherited_listener = handover.take_listener()
        self._server.is_accepting = not self._record.doze_seconds
        self._take_left_revocations()
        if settings.pod_uid and settings.pod_uid == self._record.closed_pod:
            port.is_withheld = True
            self._is_closed.set()

    @property
    def routes(self) -> Routes:
        """The routes of the management interface that this class serves."""
        return [
            declare_route("POST", "/doze", self._allow, since="1.9.0"),
            declare_route("POST", "/sleep", self._sleep, since="1.9.0"),
        ]

    def describe(self) -> dict[str, Any]:
        """Return its part of the node's status."""
        return {
            "sleep": self._find_state(),
            "is_unneeded": self._dozer.is_unneeded(),
            "is_used": self._record.is_used,
            "used_since": self._record.used_since,
            "has_senders": self._dozer.has_senders,
        }

    def explain(self) -> dict[str, Any]:
        """Return why the node is not asleep, for its team."""
        # The caller's own connection is open.
        duty = self._dozer.find_next_duty(counts_connections=False)
        workers = sorted({name or job_type for job_type, name in self._dozer.visits.present})
        reason = duty if isinstance(duty, Obstacle) else ""
        return self.describe() | {"reason": reason, "workers": workers[:_MAX_NAMED_WORKERS]}

    async def run(self) -> None:
        """Run until this is cancelled."""
        node = self._dozer.parts.node
        while node.state == "starting":
            await asyncio.sleep(_POLL_SECONDS)
        self._take_left_revocations()
        self._server.resume_accepting()
        handover.delete_marks(self._settings.data)
        if self._record.is_asleep and not self._is_closed.is_set():
            self._dozer.parts.view.expect_start()
            self._note_wake()
        await asyncio.gather(self._dozer.run(), self._reopen())

    def _take_left_revocations(self) -> None:
        """The client that has woken this node may hold a token that was revoked during its sleep or its start."""
        self._access.take_left(self._settings.revocations.encode())
        with suppress(OSError):
            self._access.take_left((self._settings.data / LEFT_REVOCATIONS_FILE).read_bytes())

    def _find_state(self) -> SleepPhase:
        if self.bedtime or self._is_closed.is_set():
            return SleepPhase.CLOSED
        if not self._record.doze_seconds:
            return SleepPhase.OFF
        if not isinstance(self._dozer.find_next_duty(counts_connections=True), Obstacle):
            return SleepPhase.READY
        return SleepPhase.DOZING if self._dozer.is_dozing else SleepPhase.AWAKE

    def _note_wake(self) -> None:
        self._record.is_asleep = False
        self._record.closed_pod = ""
        self._dozer.save()

    async def _reopen(self) -> None:
        """Serve again if the region has not removed this pod."""
        while await self._is_closed.wait():
            await asyncio.sleep(1)
            async with self._deciding:
                if not 0 < self._record.closed_until - time.time() <= CLOSED_SECONDS:
                    self._note_wake()
                    self._is_closed.clear()
                    await self._port.release()

    async def _allow(self, query: Query) -> HttpResponse:
        self._dozer.allow(read_number(query, "after"))
        return json_response(self.describe())

    async def _sleep(self, _: Query) -> HttpResponse:
        async with self._deciding:
            if self.bedtime or await self._try_to_sleep():
                return json_response({"wake_at": self._record.wake_at})
            self._dozer.end_use()
        return _NEEDED

    async def _try_to_sleep(self) -> bool:
        if isinstance(self._dozer.find_next_duty(counts_connections=False), Obstacle):
            return False
        # A client that connects from now on waits in the system's queue, for this process or for the next.
        await self._server.pause_accepting(_LEAVING_SECONDS)
        duty = self._dozer.find_next_duty(counts_connections=True)
        was_used = self._record.is_used
        if isinstance(duty, Obstacle):
            self._server.resume_accepting()
            return False
        if not self._promise(duty) or not await self._leave():
            self._record.is_used = was_used
            self._note_wake()
            self._server.resume_accepting()
            return False
        logger.info("sleep_began")
        return True

    def _promise(self, duty_at: float) -> bool:
        record = self._record
        settings = self._settings
        record.wake_at = schedule.find_wake_time(duty_at, f"{settings.audience} {settings.data}", self._dozer.minute)
        record.is_asleep = True
        record.is_used = False
        record.closed_pod = settings.pod_uid
        record.closed_until = time.time() + CLOSED_SECONDS
        return self._dozer.save()

    async def _leave(self) -> bool:
        is_stopping = not self._server.is_listening and not self._is_closed.is_set()
        if is_stopping or self._server.has_queued_clients:
            return False
        if self._settings.pod_uid:
            self._is_closed.set()
            await self._port.withhold()
            return True
        try:
            handover.mark_asleep(self._settings.data, self._record.wake_at)
        except OSError:
            return False
        self.bedtime = handover.Bedtime(self._server.take_listener(), self._record.wake_at)
        self.stop_node()
        return True
