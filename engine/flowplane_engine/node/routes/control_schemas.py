"""The requests and responses about load, limits, pauses and removals."""

from typing import Annotated, NotRequired, TypeAlias, TypedDict

import msgspec
from msgspec import UNSET, UnsetType

from flowplane_engine.protocol.messages import ResourceUse
from flowplane_engine.protocol.types import Input, about
from flowplane_shared.load import LoadPeriod

_Megabytes: TypeAlias = Annotated[int, msgspec.Meta(ge=1, le=1_000_000), about(nullable=True)] | UnsetType | None
_Count: TypeAlias = _Megabytes
_Steps: TypeAlias = Annotated[int, msgspec.Meta(ge=10_000, le=10**12), about(nullable=True)] | UnsetType | None


class EngineLimits(Input, kw_only=True):
    """The limits to change. Null means the default."""

    instance_megabytes: Annotated[_Megabytes, about("The memory of one instance with all that it has called.")] = UNSET
    chain_steps: Annotated[_Steps, about("The steps that may follow from one command or timer.")] = UNSET
    message_megabytes: Annotated[_Megabytes, about("The memory of all buffered messages that nobody has received.")] = (
        UNSET
    )
    document_megabytes: Annotated[_Megabytes, about("All documents. Allow eight times as much disk.")] = UNSET
    document_count: Annotated[_Count, about("The number of documents.")] = UNSET


class DocumentDeletion(Input, kw_only=True):
    """Which documents go. An unknown id is skipped."""

    ids: Annotated[
        list[str],
        msgspec.Meta(min_length=1, max_length=1000),
        about("The documents to delete. An unknown id is skipped."),
    ]


class DeletedDocuments(TypedDict):
    """How many of the documents existed."""

    count: Annotated[int, about("How many of the named documents existed.")]


class Removal(Input, kw_only=True):
    """Removes all that is there now, or what a dry run has counted."""

    dry_run: Annotated[bool, about("If true, only count what would go, and name some of it.", in_query=True)] = False
    preview_id: Annotated[str, about("From a dry run.", maxLength=1000)] | UnsetType = UNSET


class MessageDeletion(Removal, kw_only=True):
    """Which buffered messages go. A space is part of a name."""

    name: Annotated[
        str,
        msgspec.Meta(min_length=1),
        about("All buffered messages with exactly this name are deleted.", exact=True, maxLength=5000),
    ]
    correlation_key: (
        Annotated[
            str,
            about(
                "Deletes only the messages with this key. By default, the key does not matter.",
                exact=True,
                blank=True,
                maxLength=5000,
            ),
        ]
        | UnsetType
    ) = UNSET


class Limits(TypedDict):
    """The limits that are set. Null means the default."""

    instance_megabytes: Annotated[int | None, about("The memory of one instance, with all that it has called.")]
    chain_steps: Annotated[int | None, about("The steps that may follow from one command or timer without a wait.")]
    message_megabytes: Annotated[int | None, about("The size of all messages that no instance has received.")]
    document_megabytes: Annotated[int | None, about("The size of all documents together.")]
    document_count: Annotated[int | None, about("How many documents the cluster keeps at most.")]
    defaults: Annotated[dict[str, int], about("The value that applies to each of these limits while it is null.")]


class NodeCapacity(TypedDict):
    """The bytes of a node in the fullest cell, and the shortages of any node. `missing_cells` have not answered."""

    memory_size: Annotated[int, about("The bytes of memory that the node uses.")]
    memory_limit: Annotated[int | None, about("The bytes at which its memory counts as full. Null without a limit.")]
    disk_size: Annotated[int, about("The bytes that the node's files take.")]
    disk_free_size: Annotated[int, about("The bytes that are left on the node's disk.")]
    shortages: Annotated[list[str], about("What any node lacks now, such as `memory_low` or `disk_full`.")]
    missing_cells: NotRequired[
        Annotated[list[int], about("The cells that have not answered, and that the figures leave out.")]
    ]


class ProcessCost(TypedDict):
    """The CPU time that the nodes have spent on the steps of one process."""

    process_id: Annotated[str, about("The process's id in its model.")]
    cpu_ms: Annotated[int, about("The milliseconds of CPU time that its steps have taken.")]


class ClusterLoad(TypedDict):
    """What the nodes of all cells have measured."""

    explanation: Annotated[str, about("The present bottleneck and its cure, and any job type without a worker.")]
    recent: Annotated[LoadPeriod, about("The last half minute.")]
    period_seconds: Annotated[int, about("The length of each entry of `periods`.")]
    periods: Annotated[list[LoadPeriod], about("The last day. A period in which no node ran is missing.")]
    minutes: NotRequired[Annotated[list[LoadPeriod], about("The last hour, in periods of one minute.")]]
    processes: Annotated[list[ProcessCost], about("The costliest processes of the last day.")]
    missing_nodes: Annotated[list[int], about("The figures leave out these nodes, which are down or not upgraded.")]


class LimitsWithUse(Limits):
    """The limits, and what uses the responding node's memory and disk, added to one node of each other cell."""

    shortages: Annotated[list[str], about("What any node lacks now, such as `memory_low` or `disk_full`.")]
    use: Annotated[ResourceUse, about("What takes the memory and the disk.")]


class Pause(TypedDict):
    """Whether a process is paused."""

    process_id: Annotated[str, about("The process's id in its model.")]
    is_paused: Annotated[bool, about("If true, the process gives no jobs to workers, and its timers wait.")]


class Removed(TypedDict):
    """How much was removed, or would be."""

    count: Annotated[int, about("How many instances or messages were removed, or would be.")]
    preview_id: Annotated[str, about("Send it with the real request, which then spares what has arrived since.")]
    samples: Annotated[list[str], about("A few examples of what is removed. Empty without `workflows:read`.")]
