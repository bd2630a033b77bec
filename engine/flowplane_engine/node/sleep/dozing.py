"""Stops the view and the log server of a single node that has no work, and starts the view for its duties.

A single node dozes exactly while it idles, so whatever notes work ends the doze. The log server starts by itself for
whoever needs it.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import math
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.partitions.capacity import return_free_memory
from flowplane_engine.node.sleep import schedule
from flowplane_engine.node.sleep.last_answers import LastAnswers
from flowplane_engine.node.sleep.record import SleepRecord
from flowplane_engine.node.sleep.visits import Visits
from flowplane_engine.protocol.duties import Duty, Obstacle
from flowplane_engine.protocol.messages import ReadDuty
from flowplane_engine.support.channel import ChannelClosed
from flowplane_shared.sleep import PASSIVE_SCOPE

if TYPE_CHECKING:
    from pathlib import Path

    from flowplane_engine.node.backup.archiving import Archiver
    from flowplane_engine.node.gateway.access.authentication import TokenVerifier
    from flowplane_engine.node.partitions.single import SingleNode
    from flowplane_engine.node.server import RpcServer
    from flowplane_engine.node.view_host.host import ViewHost
    from flowplane_engine.node.view_host.key_rotation import KeyRotation
    from flowplane_engine.node.view_host.view_keeper import ViewKeeper
    from flowplane_engine.protocol.messages import ClientRequest, Response

logger = logging.getLogger(__name__)

# The view takes a worker for gone after a minute, so the workers must be noted more often than that.
_MAX_TICK_SECONDS: Final = 20.0
_TICKS_PER_MINUTE: Final = 3
_ASKING_SECONDS: Final = 30.0
_SAVE_SECONDS: Final = 600.0


class WatchedParts(NamedTuple):
    """The parts of a node that tell whether it is in use."""

    node: SingleNode
    server: RpcServer
    verifier: TokenVerifier | None
    view: ViewHost
    keeper: ViewKeeper
    archiver: Archiver
    rotation: KeyRotation


class Dozer:
    """Does nothing until `allow` has been called once for the node's folder.

    Attributes:
        has_senders: see `Duty`.
    """

    def __init__(self, parts: WatchedParts, data: Path) -> None:
        self.parts = parts
        self.record = SleepRecord.read(data)
        self.visits = Visits(self.record.visits)
        self.has_senders = False
        self._data = data
        self._node = parts.node
        self._child = parts.keeper.child
        self._answers = LastAnswers(self._child)
        self._obstacle = Obstacle.START
        self._awake_until = 0.0
        self._needed_until = 0.0
        self._needed_for = Obstacle.START
        self._is_work_done = False
        self._used_at = 0.0
        self._saved_at = time.monotonic()
        self._position = 0
        self._is_allowed = asyncio.Event()
        self._is_watching = False
        self._child.earlier_visits = self.record.visits
        if self.record.doze_seconds:
            self._begin()

    @property
    def minute(self) -> float:
        """The seconds that a minute of `schedule` lasts."""
        return self.record.doze_seconds / schedule.DOZE_MINUTES

    @property
    def is_dozing(self) -> bool:
        """Whether the view is stopped for lack of work."""
        return self._node.idling.is_on

    def allow(self, doze_seconds: int) -> None:
        """Doze after this long without work, or never with 0."""
        if doze_seconds == self.record.doze_seconds:
            return
        self.record.doze_seconds = doze_seconds
        self._note_use(time.time(), Obstacle.START)
        self._obstacle = Obstacle.START
        self._node.idling.end()
        self._is_allowed.clear()
        if doze_seconds:
            self._begin()
        self.save()

    def save(self) -> bool:
        """Store the record, and return whether the disk has taken it."""
        self.record.visits = self.visits.list_all()
        self._saved_at = time.monotonic()
        try:
            self.record.write(self._data)
        except OSError as error:
            logger.warning("sleep_record_not_stored errno=%s", error.errno)
            return False
        return True

    def find_next_duty(self, *, counts_connections: bool) -> Obstacle | float:
        """Return why the node may not sleep now, or else when it is needed again."""
        self._look_for_clients()
        if obstacle := self._find_own_obstacle():
            return obstacle
        facts = self._read_facts(counts_connections=counts_connections)
        if not self.is_dozing or self.record.check_at is None:
            # The page that shows the reason may itself have started the view, which must not hide a lasting reason.
            need = schedule.find_need(facts, time.time(), self.minute)
            return need if need and self._is_work_done else self._obstacle
        if self._is_writing:
            return Obstacle.WORK
        return schedule.find_next_duty(facts, time.time(), self.minute)

    def is_unneeded(self) -> bool:
        """Return whether nothing keeps the node awake, except for what would not be billed after a wake either."""
        if not self.record.doze_seconds or not self._is_work_done:
            return False
        self._look_for_work()
        self._look_for_clients()
        if self._is_writing or self._find_own_obstacle() is Obstacle.FAULT:
            return False
        return schedule.find_need(self._read_facts(counts_connections=False), time.time(), self.minute) is None

    def end_use(self) -> None:
        """Count as unused without a sleep, if nobody needs the node. Its own duties may follow each other for ever."""
        if self.record.is_used and self.is_unneeded():
            self.record.is_used = False
            if not self.save():
                self.record.is_used = True
            self._listen_to_log()

    def _read_facts(self, *, counts_connections: bool) -> schedule.Facts:
        return schedule.Facts(
            needed_until=self._needed_until,
            needed_for=self._needed_for,
            check_at=self.record.check_at or 0,
            timer_at=self._to_wall(self._node.find_next_due()),
            has_workers=bool(self.visits.present),
            has_connections=counts_connections and self.parts.server.has_connections,
            is_archived=self.parts.archiver.has_everything and not self.parts.archiver.is_writing,
        )

    async def run(self) -> None:
        """Run until this is cancelled. The node has read its logs."""
        self._hold(1)
        self._listen_to_log()
        try:
            while await self._is_allowed.wait():
                await self._check()
                await self._node.idling.pause(self._node.idling.tick_seconds)
        finally:
            if self.record.doze_seconds:
                self.save()

    # What counts as use -----------------------------------------------------------------------------------------------

    def _begin(self) -> None:
        node = self._node
        node.idling.after_seconds = 0
        node.idling.tick_seconds = min(self.minute / _TICKS_PER_MINUTE, _MAX_TICK_SECONDS)
        self._position = self._read_position()
        self._is_allowed.set()
        # Whoever has woken the node must prove to be a client. Any other start may have changed the data.
        if not self.record.is_asleep:
            self.record.worked_at = time.time()
            self._needed_until = time.time() + schedule.SLEEP_MINUTES * self.minute
            self._hold(schedule.DOZE_MINUTES)
        if not self._is_watching:
            self._is_watching = True
            self.parts.view.intercept = self._intercept
            self.parts.view.on_workers = self._note_workers
            node.idling.listeners.append(self._follow_idling)
            node.freeze.listeners.append(node.idling.end)

    def _hold(self, minutes: float) -> None:
        self._awake_until = max(self._awake_until, time.time() + minutes * self.minute)

    def _note_use(self, at: float, reason: Obstacle) -> None:
        until = at + schedule.SLEEP_MINUTES * self.minute
        if until > self._needed_until:
            self._needed_until = until
            self._needed_for = reason
        if not self.record.is_used:
            self.record.is_used = True
            self.record.used_since = math.ceil(at)
            self.save()
            self._listen_to_log()

    def _note_work(self, reason: Obstacle = Obstacle.WORK) -> None:
        self.record.worked_at = time.time()
        self._obstacle = reason
        self._is_work_done = False
        self._hold(schedule.DOZE_MINUTES)
        self._note_use(time.time(), reason)
        self._node.idling.end()

    def _read_position(self) -> int:
        return sum(replica.log.last_position for replica in self._node.replicas.values())

    def _listen_to_log(self) -> None:
        # While the node is awake and billed, the regular check finds work soon enough, and costs its commands nothing.
        for replica in self._node.replicas.values():
            # A new list, because the replica may be calling its listeners right now.
            replica.listeners = [listener for listener in replica.listeners if listener != self._follow_log]
            if self.is_dozing or not self.record.is_used:
                replica.listeners.append(self._follow_log)

    def _follow_log(self, _replica: object) -> None:
        self._look_for_work()

    def _look_for_work(self) -> None:
        if self._position != self._read_position():
            self._position = self._read_position()
            self._note_work()

    def _look_for_clients(self) -> None:
        verifier = self.parts.verifier
        server = self.parts.server
        if verifier is not None:
            if verifier.first_used_at:
                # Billing begins with the first of the calls since the last check.
                self._note_use(verifier.first_used_at, Obstacle.CLIENTS)
                verifier.first_used_at = 0.0
            used_at = verifier.used_at
        elif server.has_connections:
            used_at = time.time()
        else:
            used_at = server.accepted_at
        if used_at != self._used_at:
            self._used_at = used_at
            self._note_use(used_at, Obstacle.CLIENTS)

    def _note_workers(self, workers: list[tuple[str, str]]) -> None:
        if self.visits.note(workers, self._node.clock.read_ms(), 1000 * self.minute):
            self._answers.forget()
        if workers:
            self._note_use(time.time(), Obstacle.CLIENTS)

    def _intercept(self, call: ClientRequest) -> Response | None:
        if call.method != "GET" or PASSIVE_SCOPE not in (call.scopes or ()):
            self._note_work(Obstacle.SEARCH if call.method == "GET" else Obstacle.WORK)
            return None
        answer = self._answers.find(call)
        return answer if self.is_dozing else None

    # Dozing -----------------------------------------------------------------------------------------------------------

    def _follow_idling(self) -> None:
        self._listen_to_log()
        if not self.is_dozing:
            logger.info("doze_ended")
            self.parts.view.expect_start()
            self._hold(1)
            self._answers.forget()
            self._child.earlier_visits = self.visits.list_all()
            self.parts.archiver.has_everything = False

    async def _check(self) -> None:
        self._follow_clock()
        self._look_for_work()
        self._look_for_clients()
        self._begin_due_check()
        self._extend_check()
        if self._find_own_obstacle():
            self._node.idling.end()
        elif self.is_dozing:
            await self._stay_dozing()
        elif time.time() >= self._awake_until:
            await self._try_to_doze()

    def _follow_clock(self) -> None:
        """After the system clock has gone back, the node must neither stay awake nor skip its checks for that long."""
        latest = time.time() + schedule.SLEEP_MINUTES * self.minute
        self._awake_until = min(self._awake_until, latest)
        self._needed_until = min(self._needed_until, latest)
        if max(self.record.worked_at, self.record.checked_at) > latest:
            self.record.worked_at = time.time()
            self.record.check_at = time.time()

    def _begin_due_check(self) -> None:
        record = self.record
        now = time.time()
        if record.check_at is not None and now >= record.check_at - schedule.WARM_UP_MINUTES * self.minute:
            record.checked_at = max(now, record.check_at)
            record.check_at = None
            self._awake_until = max(self._awake_until, record.checked_at + schedule.CHECK_MINUTES * self.minute)
            self._obstacle = Obstacle.CHECK
            self._node.idling.end()

    def _extend_check(self) -> None:
        """A check counts from when the view is current. Otherwise a slow start would leave no time for its alerts."""
        if self._obstacle is Obstacle.CHECK and self.parts.keeper.state not in ("off", "idle", "current"):
            self._hold(schedule.CHECK_MINUTES)

    def _find_own_obstacle(self) -> Obstacle | None:
        node = self._node
        if node.state != "serving" or node.capacity.shortage or node.is_held:
            return Obstacle.FAULT
        if self.parts.rotation.is_pending:
            return Obstacle.KEYS
        return None

    @property
    def _is_writing(self) -> bool:
        return any(replica.partition.has_unwritten for replica in self._node.replicas.values())

    def _to_wall(self, engine_ms: int | None) -> float:
        if engine_ms is None:
            return math.inf
        return (engine_ms - self._node.clock.ahead_ms) / 1000

    async def _ask_view(self) -> Duty:
        if self.parts.keeper.state in ("off", "idle"):
            return Duty()
        if self.parts.keeper.state == "current" and self._child.is_at_rest:
            with suppress(Unavailable, ChannelClosed, TimeoutError):
                async with asyncio.timeout(_ASKING_SECONDS):
                    duty = msgspec.msgpack.decode(await self._child.call(ReadDuty(), 0), type=Duty)
                    if not duty.obstacle:
                        await self._answers.renew()
                        # A dozing node's status repeats the view's last report, and a quiet view reports rarely.
                        await self._child.renew_report()
                    return duty
        return Duty(Obstacle.HISTORY)

    async def _try_to_doze(self) -> None:
        record = self.record
        timer_in = self._to_wall(self._node.find_next_due()) - time.time()
        if not record.is_used and timer_in < schedule.SLEEP_MINUTES * self.minute:
            # It has woken early for this timer, so that a region's log servers and views do not all start at midnight.
            self._obstacle = Obstacle.TIMER
            return
        worked_at = record.worked_at
        duty = await self._ask_view()
        # A history that is behind does not know what is left to do, and work may have come while it answered.
        if duty.obstacle is not Obstacle.HISTORY and worked_at == record.worked_at:
            self._is_work_done = duty.obstacle in (None, Obstacle.ALERT)
            self.has_senders = duty.has_senders
        if duty.obstacle:
            self._obstacle = duty.obstacle
            return
        record.check_at = schedule.find_next_check(
            worked_at=record.worked_at,
            checked_at=record.checked_at,
            deadline=self._to_wall(duty.due_at),
            has_waits=duty.has_waits,
        )
        # Anything may have happened while the view answered.
        self._look_for_work()
        self._begin_due_check()
        is_busy = self._is_writing or self.parts.view.open_calls or self._find_own_obstacle()
        if is_busy or time.time() < self._awake_until or not record.doze_seconds:
            return
        logger.info("doze_began")
        # Work and checks name themselves when they end the doze.
        self._obstacle = Obstacle.QUESTION
        self.visits.ended.clear()
        self._node.idling.begin()
        self._child.doze()
        await self._stay_dozing()
        if self.is_dozing:
            gc.collect()
            return_free_memory()

    async def _stay_dozing(self) -> None:
        archiver = self.parts.archiver
        server = self.parts.server
        if not archiver.has_everything:
            archiver.has_everything = await archiver.check_everything() and self.is_dozing
        if archiver.has_everything and not archiver.is_writing and not self._is_writing:
            await self._node.rest_log_server()
        if self.visits.present and time.monotonic() - self._saved_at > _SAVE_SECONDS:
            self.save()
        # A connection that has never shown a token must not keep the node from sleeping.
        if time.time() > max(self._needed_until, server.accepted_at + _MAX_TICK_SECONDS):
            server.drain_connections()
