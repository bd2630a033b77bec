"""Lets a node accept tokens only while it has recently fetched the revocations of its cell's majority.

Heartbeats cannot prove that: a process that was paused reads old ones. A node asks only when clients come, so an idle
cluster pays nothing.

Design: docs/design/access.md#revocations
"""

from __future__ import annotations

import asyncio
import math
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Final, TypeAlias

import msgspec

from flowplane_engine.node.errors import NotLeader, Unavailable
from flowplane_engine.support.idling import IDLE_TICK_SECONDS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.node.audit.access_routes import AccessRoutes
    from flowplane_engine.node.gateway.access.revocations import Revocations
    from flowplane_engine.node.partitions.node import Node

ACCESS_TOPIC: Final = "access"
CallPeer: TypeAlias = "Callable[[bytes, float], Awaitable[bytes]]"
LEASE_SECONDS: Final = 2.0
# A busy node renews this early, so that no client waits.
_RENEW_SECONDS: Final = 0.5
_RETRY_SECONDS: Final = 0.05
# While enough nodes are alive, a late answer only means that one of them is busy. So requests wait for a prompt one.
_MAX_WAIT_SECONDS: Final = 30.0
# A process that has not run for this long was paused, and its whole cell may have been.
_PAUSE_SECONDS: Final = IDLE_TICK_SECONDS + 2
# A cell that returns waits this long for another. After that it serves alone, as it does when the others fail.
_CELL_WAIT_SECONDS: Final = 5.0


class _Answer(msgspec.Struct):
    revocations: bytes = b""
    is_returning: bool = False


class AccessLease:
    """Renews the lease, and answers the other nodes' renewals.

    Attributes:
        is_valid: whether the requests that `find_wait` has just let through may be admitted.
    """

    def __init__(self, node: Node, revocations: Revocations, access: AccessRoutes) -> None:
        self.is_valid = False
        self._node = node
        self._revocations = revocations
        self._access = access
        self._needed_peers = node.layout.replicas // 2 + (0 if node.layout.has_log_server else 1)
        self._renewal: asyncio.Task[None] | None = None
        self._renewed_at = -math.inf
        self._ran_at = -math.inf
        # From a start or a pause until it has heard what happened meanwhile.
        self._is_returning = True
        self._awaits_cells_until = math.inf
        node.first_replica.partition.time_sharing.awaited_exchanges.append(self._is_renewing)

    def find_wait(self) -> asyncio.Task[None] | None:
        """Return what the requests that arrive now must wait for, or None. Without a majority, they are refused."""
        age = monotonic() - self._renewed_at
        self.is_valid = age < LEASE_SECONDS
        if age < _RENEW_SECONDS or not self._has_majority():
            return None
        if not self._is_renewing():
            self._renewal = asyncio.create_task(self._renew())
            self._renewal.add_done_callback(partial(self._admit_waiting, self._renewed_at))
        return None if self.is_valid else self._renewal

    def answer(self, fingerprint: bytes) -> bytes:
        """Return this node's revocations, unless the node that asks has the same."""
        self._notice_pause()
        revocations = b"" if fingerprint == self._revocations.fingerprint else self._revocations.encode()
        return msgspec.msgpack.encode(_Answer(revocations, self._is_returning))

    async def run(self) -> None:
        """Catch up after a start or a pause without waiting for a request, since streams may be open. Never returns."""
        try:
            while True:
                self._notice_pause()
                if self._is_returning:
                    self.find_wait()
                await self._node.idling.pause(_RENEW_SECONDS)
        finally:
            if self._renewal is not None:
                self._renewal.cancel()

    def _has_majority(self) -> bool:
        return len(self._node.list_log_peers()) >= self._needed_peers

    def _is_renewing(self) -> bool:
        return self._renewal is not None and not self._renewal.done()

    def _admit_waiting(self, renewed_before: float, _: asyncio.Task[None]) -> None:
        """This runs just before the requests that have waited. A later one may have found the lease expired again."""
        self.is_valid = self._renewed_at > renewed_before

    def _notice_pause(self) -> None:
        now = monotonic()
        if now - self._ran_at > _PAUSE_SECONDS:
            self._is_returning = True
            self._awaits_cells_until = math.inf
        self._ran_at = now

    async def _renew(self) -> None:
        deadline = monotonic() + _MAX_WAIT_SECONDS
        while (asked_at := monotonic()) < deadline and self._has_majority():
            self._notice_pause()
            if await self._catch_up() and monotonic() - asked_at < LEASE_SECONDS:
                self._renewed_at = asked_at
                self._is_returning = False
                return
            await asyncio.sleep(_RETRY_SECONDS)

    async def _catch_up(self) -> bool:
        """Fetch other nodes' revocations, and return whether enough of them have answered."""
        peers = self._node.list_log_peers()
        calls: list[CallPeer] = [partial(self._node.call_access, peer) for peer, shares in peers.items() if shares]
        # A node before 1.7.0 has no revocations to tell.
        needed = self._needed_peers - (len(peers) - len(calls))
        answers = await self._ask_until(needed, calls)
        if len(answers) < needed:
            return False
        if self._is_returning and all(answer.is_returning for answer in answers):
            return await self._catch_up_with_cells()
        return True

    async def _catch_up_with_cells(self) -> bool:
        node = self._node
        self._awaits_cells_until = min(self._awaits_cells_until, monotonic() + _CELL_WAIT_SECONDS)
        missing = {node.layout.find_cell(partition) for partition in node.list_used_partitions()} - {node.layout.cell}
        majority = node.layout.replicas // 2 + 1
        for cell in sorted(missing):
            linked = [node_id for node_id, report in node.cells.reports.items() if report.cell == cell]
            calls: list[CallPeer] = [partial(node.cells.ask_node, node_id, ACCESS_TOPIC) for node_id in linked]
            answers = await self._ask_until(majority, calls)
            if not all(answer.is_returning for answer in answers):
                return True
            if len(answers) >= majority:
                missing.remove(cell)
        return not missing or monotonic() >= self._awaits_cells_until

    async def _ask_until(self, needed: int, calls: list[CallPeer]) -> list[_Answer]:
        """Ask all at once and return the first answers, so that a node that hangs delays nothing."""
        answers: list[_Answer] = []
        pending = {asyncio.create_task(self._ask(call)) for call in calls}
        try:
            while pending and len(answers) < needed:
                done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
                answers += [answer for task in done if (answer := task.result()) is not None]
        finally:
            for task in pending:
                task.cancel()
        return answers

    async def _ask(self, call: CallPeer) -> _Answer | None:
        question = msgspec.msgpack.encode({"fingerprint": self._revocations.fingerprint})
        try:
            answer = msgspec.msgpack.decode(await call(question, LEASE_SECONDS), type=_Answer)
        except NotLeader, Unavailable:
            return None
        except msgspec.MsgspecError:
            # A node before 1.9.0 only acknowledges. It sends its revocations by itself.
            return _Answer()
        if answer.revocations:
            with self._access.revoking():
                self._revocations.merge(answer.revocations)
        return answer
