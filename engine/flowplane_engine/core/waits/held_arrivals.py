"""Delivers the messages and signals that `core.waits.turns` has held, or passes them on if their wait has ended."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import ArrivalTaken
from flowplane_engine.core.records.requests import DeliverMessage, DeliverSignal
from flowplane_engine.core.tables.instances import MessageSubscription, SignalSubscription
from flowplane_engine.core.waits.rivals import Receiver

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.waits.catching import EventCatcher
    from flowplane_engine.core.waits.messages import MessageBroker

# One command checks this many holds, and leaves the others to the due items.
CHECKS_AT_ONCE: Final = 100


class HeldArrivals:
    """Continues the holds of subscriptions."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher, messages: MessageBroker) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher
        self._messages = messages
        self._turns = catcher.turns

    def follow_ended_waits(self) -> None:
        """Pass on what ended subscriptions have left. This must precede the requests of the new subscriptions."""
        ended = self._tokens.ended_waits
        while ended:
            key = ended.popleft()
            self._turns.dismiss(key)
            if key not in self._state.waits:
                self._pass_on(key)

    def continue_woken(self) -> None:
        """Check the next hold that the present command has affected. A timer only ever fires as a due item."""
        key, _ = self._turns.wakeups.woken.popitem(last=False)
        self._tokens.on_rollback(self._turns.wakeups.ready.setdefault, key)
        hold = self._state.holds.get(key)
        if hold is not None and hold.due:
            self._turns.wakeups.ready[key] = None
        elif hold is not None:
            self.deliver_next(key)

    def deliver_next(self, key: int) -> None:
        """Deliver a subscription's first arrival, if its turn has come."""
        receiver = self._state.find_wait(key)
        if not isinstance(receiver, Receiver):
            self._pass_on(key)
            return
        arrival = self._state.holds[key].arrivals[0]
        if self._turns.is_early(receiver, arrival):
            return
        self._tokens.emit(ArrivalTaken(key))
        self._turns.wakeups.woken[key] = None
        self._turns.wakeups.wake(key)
        content = arrival.content
        if not self._catcher.check_room(receiver, content.variables):
            if isinstance(content, DeliverMessage):
                self._messages.give_back(content)
            return
        self._turns.begin_moment(receiver, arrival)
        if isinstance(content, DeliverMessage):
            assert isinstance(receiver, MessageSubscription)
            self._messages.receive(receiver, content.variables, content.message_key)
        else:
            self._tokens.chains.receive(content)
            self._tokens.chains.note_receiver(receiver.owner.root.key, content)
            self._catcher.receive(receiver, content.variables)

    def set_aside(self, key: int) -> None:
        """Empty a hold that always fails. Its messages are buffered again until the incident is resolved."""
        self._turns.dismiss(key)
        for content in self._take_all(key):
            if isinstance(content, DeliverMessage):
                self._messages.put_back(content)

    def _take_all(self, key: int) -> Iterator[DeliverMessage | DeliverSignal]:
        while (hold := self._state.holds.get(key)) is not None:
            content = hold.arrivals[0].content
            self._tokens.emit(ArrivalTaken(key))
            yield content

    def _pass_on(self, key: int) -> None:
        if key not in self._state.holds:
            return
        owner = self._state.instances.get(self._state.holds[key].owner_key)
        for content in self._take_all(key):
            if isinstance(content, DeliverMessage):
                self._messages.pass_on(content)
            elif owner is not None:
                # A migration has replaced the subscription. Any other successor finds the signal among the kept ones.
                for wait in owner.waits:
                    if isinstance(wait, SignalSubscription) and wait.name == content.name and wait.key > key:
                        self._turns.hold(wait, content)
