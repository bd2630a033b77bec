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

    ids: Annotated[list[str], msgspec.Meta(min_length=1, max_length=1000)]


class DeletedDocuments(TypedDict):
    """How many of the documents existed."""

    count: int


class Removal(Input, kw_only=True):
    """Removes all that is there now, or what a dry run has counted."""

    dry_run: Annotated[bool, about("If true, only count what would go, and name some of it.", in_query=True)] = False
    preview_id: Annotated[str, about("From a dry run.", maxLength=1000)] | UnsetType = UNSET


class MessageDeletion(Removal, kw_only=True):
    """Which buffered messages go. A space is part of a name."""

    name: Annotated[str, msgspec.Meta(min_length=1), about(exact=True, maxLength=5000)]
    correlation_key: Annotated[str, about(exact=True, blank=True, maxLength=5000)] | UnsetType = UNSET


class Limits(TypedDict):
    """The limits that are set. Null means the default."""

    instance_megabytes: int | None
    chain_steps: int | None
    message_megabytes: int | None
    document_megabytes: int | None
    document_count: int | None
    defaults: dict[str, int]


class NodeCapacity(TypedDict):
    """The bytes of a node in the fullest cell, and the shortages of any node. `missing_cells` have not answered."""

    memory_size: int
    memory_limit: int | None
    disk_size: int
    disk_free_size: int
    shortages: list[str]
    missing_cells: NotRequired[list[int]]


class ProcessCost(TypedDict):
    """The CPU time that the nodes have spent on the steps of one process."""

    process_id: str
    cpu_ms: int


class ClusterLoad(TypedDict):
    """What the nodes of all cells have measured."""

    explanation: Annotated[str, about("The present bottleneck and its cure, and any job type without a worker.")]
    recent: Annotated[LoadPeriod, about("The last half minute.")]
    period_seconds: int
    periods: Annotated[list[LoadPeriod], about("The last day. A period in which no node ran is missing.")]
    minutes: NotRequired[Annotated[list[LoadPeriod], about("The last hour, in periods of one minute.")]]
    processes: Annotated[list[ProcessCost], about("The costliest processes of the last day.")]
    missing_nodes: Annotated[list[int], about("The figures leave out these nodes, which are down or not upgraded.")]


class LimitsWithUse(Limits):
    """The limits, and what uses the responding node's memory and disk, added to one node of each other cell."""

    shortages: list[str]
    use: ResourceUse


class Pause(TypedDict):
    """Whether a process is paused."""

    process_id: str
    is_paused: bool


class Removed(TypedDict):
    """How much was removed, or would be."""

    count: int
    preview_id: str
    samples: list[str]
