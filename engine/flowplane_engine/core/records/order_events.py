"""The events that keep the inputs of a tree in order. They need data format 7, and `WriteHeld` format 8.

Design: docs/design/order-of-events.md#one-inbox-for-each-tree
"""

from __future__ import annotations

import msgspec

from flowplane_engine.core.records.event_base import Event
from flowplane_engine.core.records.requests import AskLoans, DeliverMessage, DeliverSignal, Loan, TellLoans


class Arrival(msgspec.Struct, array_like=True, gc=False):
    """A message or signal for one subscription.

    Attributes:
        time: when the subscription would have got it without any delay.
        is_buffered: it was there when the subscription began.
    """

    time: int
    is_buffered: bool
    content: DeliverMessage | DeliverSignal


class Moment(msgspec.Struct, array_like=True, gc=False):
    """The time of a timer, message or signal that moves an instance tree.

    Attributes:
        message_key, signal_number: those of the cause. They order what was published within one millisecond.
        served: the `name` and `listens_since` of the subscription that a signal has ended.
        backdates_timers: new timers count from `time`. That is not wanted if a person has caused the delay.
        worked_since: as in `Delay`, if the steps follow late work.
    """

    time: int
    message_key: int = 0
    signal_number: int = 0
    served: tuple[str, int] | None = None
    is_of_timer: bool = False
    backdates_timers: bool = True
    worked_since: int = 0


class Delay(msgspec.Struct, array_like=True, gc=False, frozen=True):
    """A job, or a wait beside or after it, has begun at `began_at` instead of at `time` (`core.waits.late_jobs`).

    Attributes:
        worked_since: when the first late job on its way was created.
    """

    time: int
    began_at: int
    worked_since: int


class TimerHeld(Event, tag=85):
    """A due timer waits, because something else may have happened to its tree earlier.

    If that is late work, the timer waits for it `until` a time, and `due` is when the work should have begun.
    """

    key: int
    due: int
    until: int = 0


class ArrivalHeld(Event, tag=86):
    """A subscription has got a message or signal that must wait for its turn."""

    key: int
    owner_key: int
    arrival: Arrival


class ArrivalTaken(Event, tag=87):
    """A subscription's first arrival is delivered or passed on. The last one ends the hold."""

    key: int


class HoldEnded(Event, tag=88):
    """A timer or step is no longer held."""

    key: int


class HoldReleased(Event, tag=89):
    """A person has decided that a held timer or subscription waits for no other partition."""

    key: int


class MessageRestored(Event, tag=90):
    """A message was returned after it had been dropped. It is kept again, for subscriptions that began in time."""

    delivery: DeliverMessage
    received_by: tuple[str, ...]


class SignalKept(Event, tag=91):
    """A signal is kept for the instances that are late, and would otherwise be waiting for it."""

    signal: DeliverSignal


class SignalsDropped(Event, tag=92):
    """This many of the oldest kept signals are no longer needed."""

    count: int


class WorkDelayed(Event, tag=109):
    """An element instance has begun its waits late."""

    key: int
    delay: Delay


class BranchEnded(Event, tag=93):
    """A token has reached a join, or has ended in a scope, while other tokens go on."""

    key: int
    time: int


class StepDelayed(Event, tag=110):
    """A postponed step or check of a condition continues at an earlier moment.

    A step without a due time waits for the timers and events that come before it.

    Attributes:
        results: the variables of a completed job, which are written once it is the step's turn.
    """

    key: int
    root_key: int
    moment: Moment
    results: bytes | None = None


class WriteHeld(Event, tag=183):
    """A client's variables wait for their turn, in place of the step with `key`. That step's owner is their scope."""

    key: int
    root_key: int
    moment: Moment
    variables: bytes
    is_local: bool


class MessageLent(Event, tag=111):
    """A message has gone to another partition, which may return it. `topic` is a digest (`core.waits.lending`)."""

    partition: int
    topic: int
    loan: Loan


class LoansQueried(Event, tag=112):
    """A partition was asked which messages it still holds."""

    partition: int
    question: AskLoans


class LoansSettled(Event, tag=113):
    """A partition has used or returned all messages from before the last question, except for those it holds."""

    partition: int
    answer: TellLoans


class SharingChanged(Event, tag=114):
    """An instance on another partition may need a message that is lent or held, or no longer does."""

    topic: int
    is_shared: bool


class RemoteBacklogNoted(Event, tag=181):
    """Another partition has further buffered messages for a subscription.

    Attributes:
        is_stalled: something waits for these messages, but that partition does not answer. This is also noted for a
            subscription whose held message must follow those that the partition may have with its correlation key.
    """

    key: int
    partition: int
    is_stalled: bool = False


class RemoteBacklogEnded(Event, tag=182):
    """Those messages have arrived, or a person has decided that nothing waits for them."""

    key: int


class InstanceSuspended(Event, tag=140):
    """An instance tree stands still, and takes these holds with it. For the times, see `Suspension`."""

    key: int
    began_at: int
    behind_since: int
    hold_keys: list[int] = []


class ArrivalKept(Event, tag=141):
    """Like `ArrivalHeld`, for a subscription of a suspended tree."""

    key: int
    owner_key: int
    arrival: Arrival


class InstanceResumed(Event, tag=142):
    """A suspended tree continues, and these of its holds wait for their turns again. Any others are dropped."""

    key: int
    time: int
    hold_keys: list[int] = []


class MarksChanged(Event, tag=143):
    """These slots of `core.waits.suspension_marks` have new times. 0 empties a slot."""

    times: dict[int, int]


class KeptMessagesDeleted(Event, tag=144):
    """A suspended tree gives up its copies of these messages."""

    key: int
    message_keys: list[int]
