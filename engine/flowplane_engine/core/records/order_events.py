"""The events that keep timers, messages and signals in order (ADR 54). They need data format 7."""

from __future__ import annotations

import msgspec

from flowplane_engine.core.records.event_base import Event
from flowplane_engine.core.records.requests import DeliverMessage, DeliverSignal


class Arrival(msgspec.Struct, array_like=True, gc=False):
    """A message or signal for one subscription.

    Attributes:
        time: when the subscription would have got it without any delay.
        is_buffered: it was there when the subscription began.
    """

    time: int
    is_buffered: bool
    content: DeliverMessage | DeliverSignal


class TimerHeld(Event, tag=85):
    """A due timer waits, because something that competes with it may have happened earlier."""

    key: int
    due: int


class ArrivalHeld(Event, tag=86):
    """A subscription has got a message or signal that must wait for its turn."""

    key: int
    owner_key: int
    arrival: Arrival


class ArrivalTaken(Event, tag=87):
    """A subscription's first arrival is delivered or passed on. The last one ends the hold."""

    key: int


class HoldEnded(Event, tag=88):
    """A timer is no longer held."""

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


class BranchEnded(Event, tag=93):
    """A token has reached a join, or has ended in a scope, while other tokens go on."""

    key: int
    time: int
