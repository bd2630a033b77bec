"""Finds out whether another partition or instance may still have something earlier for a tree.

A timer waits for every source of its tree's subscriptions, however long that takes. So does a message for the partition
of its own correlation key, and any input for a backlog that has begun. Otherwise an input that is late gives the
sources five seconds, and one that is punctual does not ask them: one cell's outage must not stop the others.

Design: docs/design/order-of-events.md#waiting-for-other-partitions
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.requests import DeliverMessage
from flowplane_engine.core.tables.instances import MessageSubscription, Timer
from flowplane_engine.core.waits.lending import may_reach
from flowplane_engine.core.waits.progress import PATIENCE_MS
from flowplane_engine.core.waits.reasons import WaitCause, WaitReason

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.waits.inbox import Inbox, Input
    from flowplane_engine.core.waits.lending import Lending
    from flowplane_engine.core.waits.progress import Progress
    from flowplane_engine.core.waits.wait_indexes import OpenSubscriptions


class Sources:
    """Compares an input's time with the other partitions' answers, and with the messages that are lent."""

    def __init__(self, tokens: Tokens, progress: Progress, lending: Lending) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._progress = progress
        self._lending = lending

    def find_reason(self, inbox: Inbox, first: Input, published_until: int) -> WaitReason | None:
        """Return what a tree's earliest input must wait for, and have the partitions asked that are unheard."""
        state = self._state
        subscriptions = inbox.subscriptions
        if state.outboxes:
            # The partitions are asked side by side, whichever of them the tree waits for.
            reason = self._find_unheard(inbox, first, published_until)
            if state.remote_backlogs:
                reason = self._find_backlog(subscriptions, first) or reason
            if reason is None and isinstance(first.wait, Timer):
                reason = self._find_lender(subscriptions, first.time)
            if reason is not None:
                return reason
        for postponed in state.signals:
            keys = subscriptions.by_signal.get(postponed.signal.name)
            if postponed.signal.sent_at < first.time and keys and subscriptions.find_newest(keys):
                return WaitReason(WaitCause.CATCHING_UP)
        return None

    def _find_unheard(self, inbox: Inbox, first: Input, published_until: int) -> WaitReason | None:
        subscriptions = inbox.subscriptions
        progress = self._progress
        is_timer = isinstance(first.wait, Timer)
        is_late = is_timer or self._tokens.moments.is_late(first.time)
        # The partition of a message has sent it behind all that it had for the subscriptions which it knew.
        sender = 0
        served_receiver = 0
        if isinstance(first.content, DeliverMessage):
            assert first.wait is not None
            sender = partition_of_key(first.content.message_key)
            if first.content.subscription_key == first.wait.key:
                served_receiver = first.wait.key
        has_signals = bool(subscriptions.find_newest(subscriptions.signals))
        reason = None
        for partition in self._state.outboxes if has_signals else subscriptions.by_home:
            newest = subscriptions.find_newest(subscriptions.by_home.get(partition, []), without=served_receiver)
            if not (newest or has_signals):
                continue
            peer = progress.peers[partition]
            is_unserved = newest > peer.served_key or inbox.root_key in peer.backdated
            if is_late:
                is_unheard = is_unserved or (partition != sender and peer.delivered_until < published_until)
            else:
                is_unheard = inbox.root_key in peer.backdated or self._may_have_backlog(subscriptions, partition, first)
            if is_unserved and partition == sender and self._may_follow_same_key(inbox, first, served_receiver):
                progress.wanted.add(partition)
                assert first.wait is not None
                return self._await_messages(subscriptions, first.wait.key, partition)
            if not is_unheard:
                continue
            progress.wanted.add(partition)
            if is_timer:
                reason = reason or WaitReason(WaitCause.PARTITION, partition)
            elif not progress.is_unreachable(partition):
                asked_at = peer.silent_since or self._state.now
                reason = reason or WaitReason(WaitCause.PARTITION, partition, until=asked_at + PATIENCE_MS)
        return reason

    def _may_follow_same_key(self, inbox: Inbox, first: Input, served_receiver: int) -> bool:
        """Return whether a message's partition may have an older one with its correlation key for the tree."""
        receiver = first.wait
        assert isinstance(receiver, MessageSubscription)
        home = self._state.find_remote_home(receiver.correlation_key)
        if not home:
            return False
        keys = [other.key for other in inbox.subscriptions.list_with_same_key(receiver)]
        if not served_receiver:
            keys.append(receiver.key)
        peer = self._progress.peers[home]
        return bool(keys) and (max(keys) > peer.served_key or inbox.root_key in peer.backdated)

    def _may_have_backlog(self, subscriptions: OpenSubscriptions, partition: int, first: Input) -> bool:
        """Return whether a partition has yet to say if it has buffered messages for a non-interrupting event.

        Delivering them can take much longer than a difference between two clocks, even without any outage.
        """
        keys = subscriptions.repeated_by_home.get(partition)
        if not keys:
            return False
        newest = subscriptions.find_newest(keys, without=first.wait.key if first.wait else 0)
        unsent = self._tokens.new_subscriptions
        if not newest or (unsent and newest >= unsent[0].key):
            return False
        return not self._progress.peers[partition].has_reported(newest)

    def _find_backlog(self, subscriptions: OpenSubscriptions, first: Input) -> WaitReason | None:
        """The time of a backlog's next message is unknown until it has arrived, so it may precede any input."""
        state = self._state
        for key in subscriptions.list_with_remote_backlog():
            if key in state.holds or (first.wait is not None and key == first.wait.key):
                continue
            partition = state.remote_backlogs[key].partition
            # A restored partition may not know of the backlog any more.
            self._progress.ask_again(partition)
            if isinstance(first.wait, Timer):
                # A held timer shows as a problem of its own.
                return WaitReason(WaitCause.PARTITION, partition)
            return self._await_messages(subscriptions, key, partition)
        return None

    def _await_messages(self, subscriptions: OpenSubscriptions, key: int, partition: int) -> WaitReason:
        """Wait without a limit, which shows as a problem at a subscription once the partition is unreachable."""
        progress = self._progress
        if progress.note_stall(key, partition):
            # The tree's other backlogs would be awaited next, and one release should free it.
            for other in subscriptions.list_with_remote_backlog():
                progress.note_stall(other, self._state.remote_backlogs[other].partition)
            return WaitReason(WaitCause.PARTITION, partition)
        asked_at = progress.peers[partition].silent_since or self._state.now
        return WaitReason(WaitCause.PARTITION, partition, until=asked_at + PATIENCE_MS)

    def _find_lender(self, subscriptions: OpenSubscriptions, time: int) -> WaitReason | None:
        """Return a reason if another instance has an earlier message, which it may still pass on."""
        if self._lending.has_undecided:
            lent_at = subscriptions.find_first_loan(self._lending.find_return_time)
            if lent_at is not None and lent_at < time:
                self._lending.hurry()
                return WaitReason(WaitCause.SHARED_MESSAGE)
        for home in subscriptions.by_home:
            peer = self._progress.peers[home]
            if not (peer.lent or peer.returned):
                continue
            topics = subscriptions.by_topic.keys()
            if any(map(subscriptions.find_oldest, topics & peer.returned.keys())):
                self._progress.wanted.add(home)
                return WaitReason(WaitCause.SHARED_MESSAGE, home)
            for topic in topics & peer.lent.keys():
                oldest = subscriptions.find_oldest(topic)
                if oldest is not None and may_reach(peer.lent[topic], oldest, time):
                    return WaitReason(WaitCause.SHARED_MESSAGE, home)
        return None
