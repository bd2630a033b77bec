"""Knows which messages may still come back for another instance of their process.

A message goes to one instance, whose deadline may turn out to have passed. Until that is decided, the timers of the
other instances that wait for the same message must not fire. A topic here is the digest of a message's name, its
correlation key and a process. The message's partition asks in rounds, so a delivery needs no confirmation of its own.

Design: docs/design/order-of-events.md#waiting-for-other-partitions
"""

from __future__ import annotations

from heapq import heappop, heappush
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.paging.page_rows import digest
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.events import LoansQueried, LoansSettled, MessageLent, SharingChanged
from flowplane_engine.core.records.requests import AskLoans, DeliverMessage, Loan, TellLoans
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.core.tables.loans import merge_loans
from flowplane_engine.core.waits.backlogs import is_stopped
from flowplane_engine.core.waits.retention import find_next_round

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.events import Arrival
    from flowplane_engine.core.records.requests import Subscribe
    from flowplane_engine.core.tables.instances import MessageSubscription

_HURRIED_ROUND_MS: Final = 1000
# A salvage can discard a question or its answer.
_REPEAT_MS: Final = 10_000


def find_topic(named: MessageSubscription | Subscribe | DeliverMessage) -> int:
    """Return the topic of a subscription or delivery."""
    return digest(named.name, named.correlation_key, named.process_id)


def may_reach(loan: Loan | None, subscription: MessageSubscription, deadline: int) -> bool:
    """Return whether a subscription could have got one of a loan's messages before a deadline."""
    if loan is None:
        return False
    time, expires_at = loan
    return time < deadline and subscription.opened_at <= expires_at


class Lending:
    """One partition's loans to others, and the messages that its own subscriptions hold."""

    def __init__(self, tokens: Tokens) -> None:
        self._tokens = tokens
        self._state = tokens.state
        # For each topic, a heap with the time, subscription and message of each arrival. Entries are removed lazily.
        self._held: dict[int, list[tuple[int, int, int]]] = {}
        self._held_until: dict[int, int] = {}
        # The number and the topics of the last answer to each partition.
        self._told: dict[int, tuple[int, dict[int, Loan]]] = {}
        self._asked_at: dict[int, int] = {}
        self._last_round_at = 0
        self._next_round_at = 0
        for key, hold in self._state.holds.items():
            for arrival in hold.arrivals:
                self._index(key, arrival)

    def lend(self, receiver: int, delivery: DeliverMessage) -> None:
        """Note a delivery to another partition."""
        if self._state.format >= OUTAGES_FORMAT:
            self._plan_round()
            self._tokens.emit(MessageLent(receiver, find_topic(delivery), (delivery.sent_at, delivery.expires_at)))
            self._note_others(delivery)

    def note_arrival(self, key: int, arrival: Arrival) -> None:
        """Note what a subscription of this partition holds."""
        self._plan_round()
        self._index(key, arrival)
        if isinstance(content := arrival.content, DeliverMessage):
            self._state.pages.load_remote((content.name, content.correlation_key))
            self._note_others(content)

    def note_subscription(self, subscription: Subscribe) -> None:
        """Note that an instance on another partition has begun to wait."""
        if self._state.loans or self._held:
            topic = find_topic(subscription)
            if self._find_undecided(topic, without=partition_of_key(subscription.key)):
                self._share(topic)

    @property
    def has_undecided(self) -> bool:
        """Whether any message may be lent or held."""
        return bool(self._state.loans or self._held)

    def find_return_time(self, topic: int, subscription: MessageSubscription) -> int | None:
        """Return the time of the first message that is lent or held, and may still go to a subscription here."""
        loan = self._find_undecided(topic)
        if loan is None or not may_reach(loan, subscription, deadline=loan[0] + 1):
            return None
        return loan[0]

    def list_lent(self, asker: int) -> dict[int, Loan]:
        """Return the `lent` of a `TellProgress`. The asker knows what it holds itself."""
        topics = sorted(self._state.shared_topics)
        if topics:
            self.hurry()
        return {topic: loan for topic in topics if (loan := self._find_undecided(topic, without=asker))}

    def recall(self, deleted_keys: set[int]) -> None:
        """Have the other partitions drop their copies of deleted messages."""
        for partition in sorted(self._state.loans):
            self._ask(partition, sorted(deleted_keys))

    def is_recalled(self, message_key: int) -> bool:
        """Return whether a message that comes back was deleted meanwhile."""
        return any(message_key in loans.deleted_keys for loans in self._state.loans.values())

    def _index(self, key: int, arrival: Arrival) -> None:
        if isinstance(content := arrival.content, DeliverMessage) and self._state.outboxes and not content.only_for:
            topic = find_topic(content)
            heappush(self._held.setdefault(topic, []), (arrival.time, key, content.message_key))
            self._held_until[topic] = max(self._held_until.get(topic, 0), content.expires_at)

    def _note_others(self, delivery: DeliverMessage) -> None:
        waiting = self._state.remote_subscriptions.get((delivery.name, delivery.correlation_key), ())
        if len(waiting) > (delivery.subscription_key in waiting):
            self._share(find_topic(delivery))

    def _share(self, topic: int) -> None:
        if topic not in self._state.shared_topics:
            self._tokens.emit(SharingChanged(topic, is_shared=True))

    def _find_undecided(self, topic: int, without: int = 0) -> Loan | None:
        """Sum up a topic's messages that are held here, or lent to any but one partition."""
        found = self._find_held(topic) if topic in self._held else None
        for partition, loans in self._state.loans.items():
            if partition != without:
                for table in (loans.held, loans.asked, loans.recent):
                    if topic in table:
                        found = merge_loans(table[topic], found)
        return found

    def _find_held(self, topic: int) -> Loan | None:
        arrivals = self._held[topic]
        while arrivals:
            time, key, _ = arrivals[0]
            hold = self._state.holds.get(key)
            # A stopped tree may wait for a person for weeks. It holds only what it will use (`left_messages`).
            if hold is not None and hold.arrivals and hold.time <= time and not is_stopped(self._state, key):
                return time, self._held_until[topic]
            heappop(arrivals)
        del self._held[topic], self._held_until[topic]
        return None

    # Rounds -----------------------------------------------------------------------------------------------------------

    def find_next(self) -> int | None:
        """Return when `work` has something to do."""
        state = self._state
        if state.loans or state.shared_topics or self._held:
            return max(self._next_round_at, state.now)
        return None

    def work(self) -> None:
        """Ask the partitions that have loans, and forget what is decided."""
        state = self._state
        if self.find_next() != state.now:
            return
        self._last_round_at = state.now
        self._next_round_at = find_next_round(state.now)
        for partition, loans in sorted(state.loans.items()):
            has_arrived = state.outboxes[partition].delivered >= loans.question
            if not loans.question or (has_arrived and state.now - self._asked_at.get(partition, 0) >= _REPEAT_MS):
                self._ask(partition, [])
        for topic in sorted({*self._held, *state.shared_topics}):
            if not self._find_undecided(topic) and topic in state.shared_topics:
                self._tokens.emit(SharingChanged(topic, is_shared=False))

    def answer(self, sender: int, question: AskLoans) -> None:
        """Answer behind all messages that were returned."""
        topics = [topic for topic, arrivals in self._held.items() if partition_of_key(arrivals[0][2]) == sender]
        held = {topic: loan for topic in topics if (loan := self._find_held(topic))}
        answer = TellLoans(question.number, held, None)
        number, told = self._told.get(sender, (None, {}))
        if number == question.settled:
            # A long outage must not write the same topics to both logs in every round.
            answer.held = {topic: loan for topic, loan in held.items() if told.get(topic) != loan}
            answer.ended = [topic for topic in told if topic not in held]
        self._told[sender] = question.number, held
        self._tokens.send(sender, answer)

    def take_answer(self, sender: int, answer: TellLoans) -> None:
        """End the loans that the answer to the last question no longer has."""
        loans = self._state.loans.get(sender)
        if loans is not None and loans.question == answer.number:
            self._tokens.emit(LoansSettled(sender, answer))

    def _ask(self, partition: int, deleted_keys: list[int]) -> None:
        question = AskLoans(
            self._state.outboxes[partition].sent + 1, self._state.loans[partition].settled, deleted_keys
        )
        self._tokens.emit(LoansQueried(partition, question))
        self._tokens.send(partition, question)
        self._asked_at[partition] = self._state.now

    def _plan_round(self) -> None:
        if not self._state.loans and not self._held:
            self._next_round_at = find_next_round(self._state.now)

    def hurry(self) -> None:
        """Have the next round soon, because a timer waits for it."""
        self._next_round_at = min(self._next_round_at, self._last_round_at + _HURRIED_ROUND_MS)
