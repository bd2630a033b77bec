"""Keeps a credential that is limited to some job types away from all other jobs.

A command declares with `admits_limited` what such a caller may do with it. The partition's leader checks that in the
same step in which it runs the command. A command that declares nothing refuses such a caller.

Design: docs/design/access.md#credentials-for-some-job-types
"""

from __future__ import annotations

from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Self

import msgspec

from flowplane_engine.core.tables.instances import Job
from flowplane_engine.node.gateway.declaration import DECLARED
from flowplane_engine.node.gateway.own_protocol import OwnMessage
from flowplane_engine.node.gateway.routing import ByKey, OfInnerRequest
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import ACTOR_PREFIX
from flowplane_shared.job_types import LIMITED_SCOPE

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable

    from flowplane_engine.core.state.state import State
    from flowplane_engine.node.gateway.declaration import Command
    from flowplane_engine.node.partitions.partition import Partition

# The lowest revision of its list that is not revoked travels among a token's scopes.
REVISION_PREFIX: Final = "job-types:"
_NO_LIST: Final = (
    "This credential is limited to a list of job types, but the cluster has no such list, as can happen after a "
    "restore. It gets no job until somebody enters its job types."
)
_NOT_LISTED: Final = "This credential is limited to some job types, and this request is not for a job of one of them."


class LimitedCaller(NamedTuple):
    """A credential that is limited to some job types."""

    client_id: str
    min_revision: int

    def find_job_types(self, state: State) -> tuple[str, ...]:
        """Return its job types. Raises `Refused` if there is no valid list."""
        listed = state.controls.job_type_lists.get(self.client_id)
        if listed is None or listed.revision < self.min_revision:
            raise Refused(_NO_LIST, RpcStatus.PERMISSION_DENIED)
        return listed.job_types


def find_limited_caller(scopes: frozenset[str] | None) -> LimitedCaller | None:
    """Return the holder of a token with these scopes, if it is limited."""
    if scopes is None or LIMITED_SCOPE not in scopes:
        return None
    return LimitedCaller(_find_value(scopes, ACTOR_PREFIX), int(_find_value(scopes, REVISION_PREFIX) or 0))


def _find_value(scopes: frozenset[str], prefix: str) -> str:
    return next((scope.removeprefix(prefix) for scope in scopes if scope.startswith(prefix)), "")


def refuse_job_types(job_types: Iterable[str]) -> Refused:
    """Return the refusal of a worker that has asked for these job types."""
    named = ", ".join(repr(job_type[:100]) for job_type in sorted(job_types)[:5])
    return Refused(f"This credential is limited to job types that do not include {named}.", RpcStatus.PERMISSION_DENIED)


def names_listed_job(state: State, request: Any, job_types: Collection[str]) -> bool:
    """Serve as `admits_limited` for a request with a job's `key`. Its handler answers for a key that is no job's."""
    job = state.find_wait(request.key)
    return not isinstance(job, Job) or job.type in job_types


def names_no_job(_state: State, _request: Any, _job_types: Collection[str]) -> bool:
    """Serve as `admits_limited` for a command that has nothing to do with jobs."""
    return True


class LimitedCall(OwnMessage):
    """A limited caller's request for the command with this name. Between nodes, the request is encoded on its own."""

    key: int
    name: str
    request: Any
    caller: LimitedCaller

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `OwnMessage`."""
        return msgspec.msgpack.encode(LimitedCall(self.key, self.name, self.request.SerializeToString(), self.caller))

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `OwnMessage`."""
        call = msgspec.msgpack.decode(content, type=cls)
        call.request = DECLARED[call.name].request_type.FromString(call.request)
        return call


def limit_call(command: Command[Any, Any], request: Any, caller: LimitedCaller) -> tuple[Command[Any, Any], Any]:
    """Return the command and the request that run in the place of a limited caller's. Raises `Refused`."""
    if command.admits_limited is names_no_job:
        return command, request
    checked = make_checked(command)
    if checked is None:
        raise Refused(_NOT_LISTED, RpcStatus.PERMISSION_DENIED)
    return checked, LimitedCall(request.key, command.name, request, caller)


@cache
def make_checked(command: Command[Any, Any]) -> Command[LimitedCall, Any] | None:
    """Return the form of a command that first checks the job's type, if it has one.

    It has its own name, so that a node which cannot make the check does not run it.
    """
    if command.admits_limited in (None, names_no_job):
        return None
    assert isinstance(command.home, ByKey)
    return replace(
        command,
        name=f"{command.name}IfListed",
        request_type=LimitedCall,
        home=OfInnerRequest(command.home),
        handler=partial(_check_and_run, command),
        waits=None if command.waits is None else partial(_pass_request, command.waits),
        kind=None if command.kind is None else partial(_classify, command.kind),
        admits_limited=None,
    )


def _check_and_run(command: Command[Any, Any], partition: Partition, call: LimitedCall) -> Any:
    assert command.admits_limited is not None
    partition.check_leading()
    state = partition.engine.state
    if not command.admits_limited(state, call.request, call.caller.find_job_types(state)):
        raise Refused(_NOT_LISTED, RpcStatus.PERMISSION_DENIED)
    return command.handler(partition, call.request)


def _pass_request(waits: Callable[[Any], bool], call: LimitedCall) -> bool:
    return waits(call.request)


def _classify(kind: Callable[[Partition, Any], Any], partition: Partition, call: LimitedCall) -> Any:
    return kind(partition, call.request)
