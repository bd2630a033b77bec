"""Decides which connections a server keeps, and knows whose they are.

Clients share a fixed number of places. A connection that finds them taken enters a small reserve, because only its
first request shows whose it is. Flowplane's own connections stay there. Any other one gets a place that is free, or
with a credential one that is held without any, and is refused otherwise. In a full reserve, the oldest connection that
is not Flowplane's makes way, so no client can hold the reserve.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from time import monotonic
from typing import Any, Final, TypeAlias

from flowplane_engine.node.server.limits import Limits
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from flowplane_shared.client_limits import ClientLimit

# Holders that are no credential. No client id has a space.
NOBODY: Final = ""
FLOWPLANE: Final = "Flowplane itself"
# Returns the holder of an authorization header, or None if that may be known later.
Identify: TypeAlias = Callable[[str], str | None]

_REPORTED_HOLDERS: Final = 3
# Time for a handshake and a request in a crowded reserve. Further clients wait in the system's queue meanwhile.
_SHORTEST_STAY_SECONDS: Final = 0.2
_POLL_SECONDS: Final = 0.01


def _do_nothing() -> None:
    pass


def _never() -> bool:
    return False


class Place:
    """One connection's share of the server.

    Attributes:
        header: the authorization header that was last admitted. A request with another one must call `admit`.
        holder: whose the connection is, as `Identify` says of the header `proof`.
        is_busy: returns whether a call is in progress, which `drop` would leave without its response.
        drop: closes the connection at once.
    """

    def __init__(self, admission: Admission | None = None) -> None:
        self._admission = admission
        self.header: str | None = None
        self.holder: str | None = NOBODY
        self.proof = ""
        self.since = monotonic()
        self.is_busy: Callable[[], bool] = _never
        self.drop: Callable[[], object] = _do_nothing

    def admit(self, header: str) -> None:
        """Note whose request has arrived. Raises `Refused` if the connection must end."""
        if self._admission is not None:
            self._admission.admit(self, header)
        self.header = header

    def release(self) -> None:
        """Give the place back, once the connection has ended."""
        self.is_busy = _never
        self.drop = _do_nothing
        if self._admission is not None:
            self._admission.leave(self)

    def note_refusal(self, limit: ClientLimit) -> None:
        """Report a limit of this one connection, unless a stranger has merely run into it."""
        if self.holder or self._admission is None or self._admission.identify is None:
            REFUSED_CLIENTS.note(limit)


class Admission:
    """The places and the reserve of one server. Without `identify`, it has no reserve."""

    def __init__(self, limits: Limits, descriptors: int, identify: Identify | None) -> None:
        self.identify = identify
        self._limits = limits
        self._reserve_size = min(limits.reserved_connections, descriptors // 4) if identify else 0
        self._size = min(limits.connections, descriptors - self._reserve_size)
        self._limit = ClientLimit.CONNECTIONS if self._size == limits.connections else ClientLimit.OPEN_FILES
        # Both are ordered by age.
        self._places: dict[Place, None] = {}
        self._reserve: dict[Place, asyncio.TimerHandle] = {}
        self._has_refused = False

    async def wait_for_room(self) -> None:
        """Return once `enter` would drop no connection that has only just begun."""
        while self._is_full and 0 < self._reserve_size <= len(self._reserve):
            oldest = self._find_oldest_guest()
            if oldest is not None and monotonic() - oldest.since >= _SHORTEST_STAY_SECONDS:
                return
            await asyncio.sleep(_POLL_SECONDS)

    def enter(self) -> Place | None:
        """Return the place of a new connection, or None if it is refused."""
        place = Place(self)
        if not self._is_full:
            self._places[place] = None
            return place
        if len(self._reserve) >= self._reserve_size:
            oldest = self._find_oldest_guest()
            if oldest is None:
                self._note_refusal()
                return None
            self._end_stay(oldest)
        self._move_to_reserve(place)
        return place

    def leave(self, place: Place) -> None:
        """Take a connection out of the places and the reserve."""
        self._places.pop(place, None)
        if timer := self._reserve.pop(place, None):
            timer.cancel()

    def admit(self, place: Place, header: str) -> None:
        """See `Place`."""
        if self.identify is None:
            return
        holder = self.identify(header)
        # A worker's health checks carry no token, and its token may expire.
        if holder or not place.holder:
            place.holder = holder
            place.proof = header
        if place in self._places or place.holder == FLOWPLANE:
            return
        if not self._promote(place):
            self._note_refusal()
            raise Refused(
                f"This node has reached its limit of {self._size:,} client connections. Nothing was done. Close some "
                "connections, or let workers share one. The cluster's status names the credentials that hold them.",
                RpcStatus.RESOURCE_EXHAUSTED,
            )

    def forget_holders(self, explain_refusal: Callable[[str], str]) -> None:
        """Count the connections whose token was revoked as nobody's, so that they make way for other clients."""
        for place in self._places:
            if place.proof and explain_refusal(place.proof):
                place.header = None
                place.proof = ""
                place.holder = NOBODY

    def list_reached_limits(self) -> set[ClientLimit]:
        """Return the limits of recent refusals. That of the connections counts for as long as all places stay taken."""
        self._has_refused &= self._is_full
        limits = set(REFUSED_CLIENTS.list_recent())
        if self._has_refused:
            limits.add(self._limit)
        return limits

    def describe(self) -> dict[str, Any]:
        """Return the connections' part of the node's status."""
        holders = Counter(map(self._find_holder, self._places))
        anonymous = holders.pop(NOBODY, 0)
        holders.pop(FLOWPLANE, 0)
        return {
            "connections": len(self._places),
            "max_connections": self._size,
            "anonymous_connections": anonymous,
            "connections_by_credential": dict(holders.most_common(_REPORTED_HOLDERS)),
        }

    @property
    def _is_full(self) -> bool:
        return len(self._places) >= self._size

    def _find_holder(self, place: Place) -> str:
        if place.holder is None and place.proof and self.identify:
            place.holder = self.identify(place.proof)
        return place.holder or NOBODY

    def _find_oldest_guest(self) -> Place | None:
        return next((place for place in self._reserve if place.holder != FLOWPLANE), None)

    def _move_to_reserve(self, place: Place) -> None:
        # Its next request is admitted anew.
        place.header = None
        place.since = monotonic()
        loop = asyncio.get_running_loop()
        self._reserve[place] = loop.call_later(self._limits.handshake_seconds, self._end_stay, place)

    def _end_stay(self, place: Place) -> None:
        if place.holder != FLOWPLANE and not self._promote(place):
            self._note_refusal()
            self.leave(place)
            place.drop()

    def _promote(self, place: Place) -> bool:
        """Give a connection of the reserve a place, and return whether there was one."""
        displaced = None
        if self._is_full:
            displaced = self._find_stranger() if place.holder else None
            if displaced is None:
                return False
        self.leave(place)
        self._places[place] = None
        if displaced is not None:
            self.leave(displaced)
            self._move_to_reserve(displaced)
        return True

    def _find_stranger(self) -> Place | None:
        """Return the oldest idle connection that has had time to show a credential, and has not."""
        opened_before = monotonic() - self._limits.handshake_seconds
        for place in self._places:
            if place.holder or place.since > opened_before or place.is_busy():
                continue
            # Its token may have arrived before the key that has signed it.
            place.holder = None
            if not self._find_holder(place):
                return place
        return None

    def _note_refusal(self) -> None:
        self._has_refused = True
        REFUSED_CLIENTS.note(self._limit)
