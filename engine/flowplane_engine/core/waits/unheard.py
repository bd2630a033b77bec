"""Finds the partitions and instances that may still have an earlier message or signal for a wait's rivals (ADR 54)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.tables.instances import MessageSubscription, SignalSubscription, Timer
from flowplane_engine.core.waits.lending import find_topic, may_reach
from flowplane_engine.core.waits.rivals import list_rivals, shares_key, takes_every_message
from flowplane_engine.core.waits.wakeups import RETRY

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.waits.lending import Lending
    from flowplane_engine.core.waits.progress import Progress
    from flowplane_engine.core.waits.rivals import Receiver, Rival


class Unheard:
    """Compares a wait's turn with the other partitions' answers, and with the messages that are lent."""

    def __init__(self, tokens: Tokens, progress: Progress, lending: Lending) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._progress = progress
        self._lending = lending

    def find(self, wait: Rival, time: int, rivals: list[Rival], published_until: int) -> list[int]:
        """Ask the partitions that may still have something earlier for a rival, and return what to wait for."""
        state = self._state
        if not rivals or not state.outboxes or not self._tokens.can_use_format(OUTAGES_FORMAT):
            return []
        progress = self._progress
        is_timer = isinstance(wait, Timer)
        # After an outage, the partitions deliver one by one. A short wait for the others restores the order.
        needs_time = is_timer or self._tokens.moments.is_late(time)
        blockers: list[int] = []
        for rival in rivals:
            is_same_key = shares_key(wait, rival) or (rival is wait and isinstance(wait, MessageSubscription))
            is_patient = is_timer or is_same_key
            if not is_patient:
                blockers = blockers or self.find_buffered(rival)
            if isinstance(rival, Timer) or not (needs_time or is_same_key):
                continue
            for partition in self._list_sources(rival):
                peer = progress.peers[partition]
                is_unserved = isinstance(rival, MessageSubscription) and rival.key > peer.served_key
                if is_unserved or (not is_same_key and peer.delivered_until < published_until):
                    progress.wanted.add(partition)
                    if is_patient:
                        blockers = self._await_backlog(wait, rival, partition)
                    elif not progress.is_unreachable(partition):
                        blockers = [partition, RETRY]
                elif is_patient and rival.key in state.remote_backlogs and rival.key not in state.holds:
                    # The next retry asks again. Asking at once would spin while the backlog stands still.
                    blockers = self._await_backlog(wait, rival, partition)
            signals = (it.signal for it in state.signals)
            if is_timer and any(it.name == rival.name and it.sent_at < published_until for it in signals):
                blockers = [rival.key, RETRY]
            if is_timer and isinstance(rival, MessageSubscription):
                blockers = blockers or self._find_lenders(rival, time)
        return blockers

    def find_buffered(self, rival: Rival) -> list[int]:
        """Return what to wait for if another partition may have buffered messages for a non-interrupting event.

        Delivering them can take much longer than a difference between two clocks, even without any outage. A known
        backlog is awaited throughout an outage. A possible one is not, or that outage would stop all such instances.
        """
        state = self._state
        tokens = self._tokens
        if not takes_every_message(rival) or rival.key in state.holds:
            return []
        home = state.find_remote_home(rival.correlation_key)
        is_unsent = tokens.new_subscriptions and rival.key >= tokens.new_subscriptions[0].key
        if not home or is_unsent:
            return []
        if rival.key in state.remote_backlogs:
            return self._await_backlog(rival, rival, home)
        if self._progress.peers[home].has_reported(rival.key):
            return []
        self._progress.wanted.add(home)
        if self._progress.is_unreachable(home):
            return []
        return [rival.key, home, RETRY]

    def _await_backlog(self, wait: Rival, rival: Rival, partition: int) -> list[int]:
        """Return the blockers of a wait without a limit. A held timer shows as a problem of its own."""
        if isinstance(wait, Timer):
            return [rival.key, partition]
        if not self._progress.note_stall(wait.key, partition):
            return [rival.key, partition, RETRY]
        # The backlogs beside it would be awaited next, and one release should free the instance.
        for other in list_rivals(wait, with_all_branches=True):
            if (backlog := self._state.remote_backlogs.get(other.key)) is not None:
                self._progress.note_stall(other.key, backlog.partition)
        return [rival.key, partition]

    def _find_lenders(self, rival: MessageSubscription, time: int) -> list[int]:
        """Return what to wait for if another instance has an earlier message, which it may still pass on."""
        if self._lending.may_return(rival, time):
            return [rival.key, RETRY]
        for home in self._list_sources(rival):
            peer = self._progress.peers[home]
            if peer.lent or peer.returned:
                topic = find_topic(rival)
                if topic in peer.returned:
                    self._progress.wanted.add(home)
                if topic in peer.returned or may_reach(peer.lent.get(topic), rival, time):
                    return [rival.key, home]
        return []

    def _list_sources(self, receiver: Receiver) -> Iterable[int]:
        if isinstance(receiver, SignalSubscription):
            return self._state.outboxes
        home = self._state.find_remote_home(receiver.correlation_key)
        return (home,) if home else ()
