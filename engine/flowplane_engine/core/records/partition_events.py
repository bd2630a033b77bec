"""The events that concern a whole partition. The rules of `core.records.events` apply, which also exports them."""

from __future__ import annotations

from flowplane_engine.core.records.event_base import Event
from flowplane_engine.core.records.freeze import Freeze
from flowplane_engine.core.records.requests import (
    AddResource,
    Controls,
    DeliverSignal,
    GrantShare,
    PartitionRequest,
    ReportShare,
    SetClusterVariables,
    Subscribe,
)

# Only data with several partitions has the following events.


class RequestSent(Event, tag=30):
    """This partition asks something of another one, or of all others (`core.partitioning.ALL_OTHERS`)."""

    receiver: int
    request: PartitionRequest


class RequestReceived(Event, tag=31):
    """The sender's request with this number takes effect, by the events that follow."""

    sender: int
    number: int


class RequestsDelivered(Event, tag=32):
    """The receiver has recorded all requests up to this number."""

    receiver: int
    number: int


class RemoteSubscribed(Event, tag=33):
    """An instance on another partition waits for a message that belongs to this one."""

    subscription: Subscribe


class RemoteUnsubscribed(Event, tag=34):
    """An instance on another partition no longer waits for a message of this partition."""

    key: int
    name: str
    correlation_key: str


class MessageReturned(Event, tag=35):
    """The instance of this process did not take the message after all."""

    key: int
    process_id: str


# Only data of format 3 or later has the following events.


class FormatRaised(Event, tag=36):
    """The data now needs a release that reads this format. An earlier one stops here, before it misreads a model."""

    format: int


class ResourceDeployed(Event, tag=37):
    """A version of a DMN file or a form. Its key is higher than those of its decisions."""

    resource: AddResource


# Only data of format 5 or later has the following events.


class ControlsChanged(Event, tag=41):
    """A process was paused or resumed, or a limit has changed. These are all controls."""

    controls: Controls
    # A replica learns the time of a batch only after its events. Release 1.8.0 leaves this at 0.
    changed_at: int = 0


class LogPurged(Event, tag=42):
    """Data was erased, and is to leave the log. Without `padding`, every replica takes a snapshot."""

    padding: bytes


class SignalPostponed(Event, tag=43):
    """A signal is delivered in portions: it has too many receivers on disk, or follows a signal that has.

    The subscriptions with keys above `after` and up to `until` are still to get it. `until` is 0 while the signal waits
    for earlier signals. Those may open subscriptions with keys beyond `last_key`. Such a subscription gets this signal
    too, unless its tree was started later, or is the `thrower` of this signal.
    """

    signal: DeliverSignal
    after: int
    until: int
    last_key: int
    thrower: int


class SignalContinued(Event, tag=44):
    """The first postponed signal has reached the subscriptions up to the key `after`."""

    after: int
    until: int


class BacklogPostponed(Event, tag=73):
    """A subscription, here or on another partition, is owed the buffered messages after the key `after`.

    Attributes:
        since: it is owed none that expired before this time of this partition's clock. Release 1.8.0 leaves it at 0.
    """

    key: int
    name: str
    correlation_key: str
    after: int
    since: int = 0


class BacklogEnded(Event, tag=74):
    """A subscription has got all messages of its backlog, or has ended."""

    key: int


class PartitionAdded(Event, tag=45):
    """The cluster has this partition, and all with lower numbers. The first partition sends it all definitions."""

    partition: int
    last_key: int


class FreezeChanged(Event, tag=46):
    """The partition was frozen for a move, or the freeze was lifted."""

    freeze: Freeze


class ResourceDeleted(Event, tag=47):
    """A version of a process, a DMN file with its decisions, or a form is gone. Each partition's log has this.

    `is_in_use`: an instance has started here meanwhile. It keeps its model, which a repetition of this event frees.
    """

    key: int
    is_in_use: bool = False


# Only data of format 6 or later has the following events.


class ShareReceived(Event, tag=80):
    """This partition has a new share of a job limit (`core.flow.job_limits`)."""

    grant: GrantShare


class ShareReported(Event, tag=81):
    """This partition has reported on its share."""

    report: ReportShare


class ShareUsed(Event, tag=82):
    """Jobs were activated whose type has a limit of jobs a second."""

    job_type: str
    time: int
    count: int


class ShareRecorded(Event, tag=83):
    """The first partition notes its last grant to a partition, and that partition's last report."""

    grant: GrantShare
    report: ReportShare


class ClusterVariablesSet(Event, tag=84):
    """Cluster variables were created, changed or deleted."""

    change: SetClusterVariables


# Only data of format 7 or later has the following events.


class StartKeysExpired(Event, tag=95):
    """The idempotency keys that are too old at this time are forgotten."""

    time: int


class KeyHomesChanged(Event, tag=96):
    """Idempotency keys are spread over more partitions (`core.tables.start_keys.KeyHomes`)."""

    time: int
    count: int
    settled: int


class RequestDeferred(Event, tag=115):
    """A request has failed unexpectedly, or depends on one that has. It is tried again later."""

    sender: int
    request: PartitionRequest
    time: int


class DeferralEnded(Event, tag=116):
    """The deferred request at this index has taken effect, or a later request has replaced it."""

    index: int
