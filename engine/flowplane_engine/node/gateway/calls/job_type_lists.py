"""The calls about the job types to which credentials are limited."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.records.requests import JobTypeList
from flowplane_engine.node.gateway.authors import find_author
from flowplane_engine.node.gateway.declaration import command
from flowplane_engine.node.gateway.own_protocol import Done, OwnMessage
from flowplane_engine.node.gateway.routing import AllCells, FirstPartition

if TYPE_CHECKING:
    from flowplane_engine.node.partitions.partition import Partition


class NewJobTypeList(OwnMessage):
    """See `core.commands.job_type_lists.store_list`."""

    client_id: str
    job_types: list[str]
    next_revision: int


class JobTypeLists(OwnMessage):
    """Lists by the client ids of their credentials."""

    lists: dict[str, JobTypeList]


class MinRevisions(OwnMessage):
    """The lowest valid revisions, by client ids."""

    revisions: dict[str, int]


@command("ReadJobTypeLists", Done, JobTypeLists, home=FirstPartition())
def read_lists(partition: Partition, _: Done) -> JobTypeLists:
    """Return all lists."""
    return JobTypeLists(partition.engine.state.controls.job_type_lists)


@command("StoreJobTypeList", NewJobTypeList, JobTypeLists, home=AllCells())
def store_list(partition: Partition, request: NewJobTypeList) -> JobTypeLists:
    """Replace one credential's list, and return that list."""
    stored = partition.begin(
        partition.engine.store_job_type_list,
        request.client_id,
        request.job_types,
        request.next_revision,
        partition.host.find_common_format(),
        author=find_author(),
        is_finishing=True,
    )
    return JobTypeLists({request.client_id: stored})


@command("DropJobTypeLists", MinRevisions, Done, home=FirstPartition())
def drop_lists(partition: Partition, request: MinRevisions) -> Done:
    """Delete the lists that are no longer valid."""
    max_format = partition.host.find_common_format()
    partition.begin(partition.engine.drop_job_type_lists, request.revisions, max_format, is_finishing=True)
    return Done()
