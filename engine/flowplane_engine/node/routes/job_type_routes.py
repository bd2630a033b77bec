"""The routes with which Flowplane limits a credential to job types.

They are not in the contract, because Flowplane offers them only together with its own changes to that credential.
"""

from typing import Annotated, Final, TypeAlias, TypedDict

import msgspec

from flowplane_engine.node.gateway.calls import job_type_lists
from flowplane_engine.node.gateway.own_protocol import Done
from flowplane_engine.node.routes.node_requests import GatewayRequest
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.protocol.routes.declaration import Process, Router, Since, Spread
from flowplane_engine.protocol.types import Input
from flowplane_shared.job_types import MAX_JOB_TYPE_LENGTH, MAX_JOB_TYPES, WRITE_SCOPE

_JobType: TypeAlias = Annotated[str, msgspec.Meta(min_length=1, max_length=MAX_JOB_TYPE_LENGTH)]
_Revision: TypeAlias = Annotated[int, msgspec.Meta(ge=0, lt=10**13)]
# A list is spared for this long, because its credential may be newer than the request's `other_client_ids`.
_GRACE_MS: Final = 600_000

route = Router[GatewayRequest](Since("1.10.0"), process=Process.NODE, spread=Spread.OWN_CELL)


class NewJobTypes(Input, kw_only=True):
    """A credential's whole list.

    Attributes:
        next_revision: the time in milliseconds. The list gets at least this revision.
        other_client_ids: all other limited credentials. A cluster from a backup may have the lists of strangers.
    """

    job_types: Annotated[list[_JobType], msgspec.Meta(min_length=1, max_length=MAX_JOB_TYPES)]
    next_revision: _Revision = 0
    other_client_ids: set[str] | None = None


class JobTypes(TypedDict):
    """A credential's list, which is empty if the cluster has none."""

    job_types: tuple[str, ...]
    revision: int


@route("GET", "job-type-lists/{client_id}")
async def get_job_type_list(request: GatewayRequest) -> JobTypes:
    """Read the job types of a credential."""
    found = (await request.commands.run(job_type_lists.read_lists, Done())).lists.get(request.name)
    if found is None:
        return {"job_types": (), "revision": 0}
    return {"job_types": found.job_types, "revision": found.revision}


@route("PUT", "job-type-lists/{client_id}", scopes=None, audit_name=None)
async def store_job_type_list(request: GatewayRequest, body: NewJobTypes) -> JobTypes:
    """Replace the job types of a credential."""
    if request.scopes is not None and (Scope.CREDENTIAL in request.scopes or WRITE_SCOPE not in request.scopes):
        raise Refused("Only somebody who manages credentials can change their job types.", RpcStatus.PERMISSION_DENIED)
    if body.other_client_ids is not None:
        lists = (await request.commands.run(job_type_lists.read_lists, Done())).lists
        if strangers := lists.keys() - body.other_client_ids - {request.name}:
            outdated = job_type_lists.MinRevisions(dict.fromkeys(strangers, body.next_revision - _GRACE_MS))
            await request.commands.run(job_type_lists.drop_lists, outdated)
    new = job_type_lists.NewJobTypeList(request.name, body.job_types, body.next_revision)
    stored = (await request.commands.run(job_type_lists.store_list, new)).lists[request.name]
    return {"job_types": stored.job_types, "revision": stored.revision}
