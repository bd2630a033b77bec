"""The requests and responses about retention and erasures."""

from datetime import datetime
from typing import Annotated, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.types import Input, Key, Tagged, about
from flowplane_engine.view.history.elements import MAX_BUSINESS_ID_LENGTH


class Retention(Tagged):
    """How many days the view keeps each kind of data. A full disk deletes it sooner."""

    completed_days: Annotated[int, about("Instances that completed without an incident.")]
    troubled_days: Annotated[int, about("Instances that were cancelled or had an incident.")]
    message_days: Annotated[int, about("Messages that were received or have expired.")]
    event_days: Annotated[int, about("Outside events, and the cases of monitors.")]


class NewErasure(Input, kw_only=True):
    """A business key, instances or documents."""

    business_key: Annotated[
        str,
        msgspec.Meta(max_length=MAX_BUSINESS_ID_LENGTH),
        about(
            "The exact business id, key of a monitor's case, subject of events or correlation key of messages. "
            "From engine 1.8.0 on, it also matches a value in a direct evaluation of a decision."
        ),
    ] = ""
    instances: Annotated[
        list[Key], msgspec.Meta(max_length=1000), about("Each is erased with its callers, and all that these called.")
    ] = []
    documents: Annotated[list[str], msgspec.Meta(max_length=1000), about("Their ids, also after a deletion.")] = []
    keep_evaluations: Annotated[
        bool, about("Leave the direct evaluations of decisions that have the business key as a value.", since="1.9.0")
    ] = False
    cancel_running: Annotated[bool, about("Cancel instances that run. Otherwise they make the request fail.")] = False
    max_instances: Annotated[int, msgspec.Meta(ge=0), about("The request fails if more instances match.")] | None = None
    dry_run: Annotated[bool, about("If true, only count.", in_query=True)] = False
    requested_by: Annotated[str, msgspec.Meta(max_length=300), about(internal=True)] = ""


class NewValueErasure(Input, kw_only=True):
    """The erasure of a setting's logged values. The path says which."""

    requested_by: Annotated[str, msgspec.Meta(max_length=300), about(internal=True)] = ""


class ErasedCounts(TypedDict):
    """What the view had when the erasure was requested."""

    instance_count: Annotated[int, about("The process instances that the erasure covers.")]
    running_count: Annotated[int, about("Those of them that were still running.")]
    message_count: Annotated[int, about("The published messages that the erasure covers.")]
    event_count: Annotated[int, about("The outside events that the erasure covers.")]
    case_count: Annotated[int, about("The monitors' cases that the erasure covers.")]
    document_count: Annotated[int, about("The uploaded files that the erasure covers.")]
    evaluation_count: NotRequired[Annotated[int, about("Direct evaluations of decisions, from engine 1.8.0 on.")]]


class ErasurePreview(ErasedCounts):
    """What an erasure would delete."""

    samples: Annotated[list[str], about("The keys of some top-level instances.")]
    shared_documents: Annotated[
        list[str], about("Up to 1,000 ids of those that stay, because other instances use them.")
    ]


class RemainingBackups(TypedDict):
    """What the backup store may still have of the data. A restore erases it again."""

    is_clean: Annotated[bool, about("True once neither the cluster's files nor a backup has the data.")]
    clean_at: Annotated[datetime | None, about("When all that expires by itself is expected to be gone.")]
    expiring_count: Annotated[int, about("The backups that the schedule will delete.")]
    to_delete: Annotated[list[str], about("The ids of the backups that stay until you delete them.")]


class ErasureReport(ErasedCounts):
    """An erasure's progress. It does not say what was erased."""

    id: Annotated[str, about("Identifies the erasure in routes.")]
    change_count: NotRequired[Annotated[int, about("Only if it has erased the values of entries in the change log.")]]
    state: Annotated[str, about("`erasing`, then `erased` from the view, and `clean` when no file has it.")]
    requested_by: Annotated[str, about("Who has asked for the erasure.")]
    created_at: Annotated[datetime, about("When the erasure was requested.")]
    erased_at: Annotated[datetime | None, about("When the view no longer had the data. Null until then.")]
    log_clean_at: Annotated[datetime, about("An estimate until the state is `clean`.")]
    notes: Annotated[list[str], about("What the erasure waits for, and what it does not reach.")]
    backups: NotRequired[Annotated[RemainingBackups, about("Only Flowplane's API adds this, with `clusters:read`.")]]


class ErasureReports(TypedDict):
    """All erasures, the newest first."""

    items: Annotated[list[ErasureReport], about("The erasures, the newest first.")]
    total: Annotated[int, about("How many there are in all.")]
