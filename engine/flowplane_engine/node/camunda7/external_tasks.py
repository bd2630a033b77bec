"""The routes of workers."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, Final, Literal, TypeAlias

import msgspec

from flowplane_engine.core.commands.external_tasks import ExternalAction, ExternalWork
from flowplane_engine.core.commands.jobs import MAX_WORKER_NAME_LENGTH
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE
from flowplane_engine.node.camunda7.polling import Poll
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Variables, make_router, read_object
from flowplane_engine.node.camunda7.tenants import selects_tenant
from flowplane_engine.node.gateway.arguments import limit_duration
from flowplane_engine.node.gateway.camunda7.commands import Fetch, Lock, ReadErrorDetails, Report
from flowplane_engine.node.gateway.limited_callers import refuse_job_types
from flowplane_engine.node.server.http import HttpResponse
from flowplane_engine.protocol.camunda7.names import LOGGED_DETAILS_PATH
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import WORKER_SCOPES, Scope
from flowplane_engine.protocol.routes.declaration import FIRST_APPLICATIONS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from flowplane_engine.protocol.types import Json
    from flowplane_engine.support.replies import Reply

_MAX_WAIT_MS: Final = 1_800_000
_MAX_TASKS: Final = 1000
_MAX_TOPICS: Final = 1000

_Duration: TypeAlias = Annotated[int, msgspec.Meta(gt=0)]
_Count: TypeAlias = Annotated[int, msgspec.Meta(ge=0, lt=2**31)]

route = make_router(*WORKER_SCOPES)


class _WorkerBody(Body):
    unfollowed = ()

    # The Python client sends a number when it completes, which `convert_member` turns into its text.
    worker_id: Annotated[str, msgspec.Meta(min_length=1, max_length=MAX_WORKER_NAME_LENGTH)]


class _Topic(Body):
    unfollowed = ()

    topic_name: Annotated[str, msgspec.Meta(min_length=1)]
    lock_duration: _Duration
    variables: frozenset[str] | None = None
    local_variables: bool = False
    deserialize_values: bool = False
    include_extension_properties: bool = False
    tenant_id_in: list[str] = []
    without_tenant_id: bool = False
    business_key: str | None = None
    process_definition_id: str | None = None
    process_definition_id_in: list[str] = []
    process_definition_key: str | None = None
    process_definition_key_in: list[str] = []
    process_definition_version_tag: str | None = None
    process_variables: dict[str, str | int | float | bool | None] = {}

    def list_filters(self) -> Json:
        filters = {
            "businessKey": self.business_key,
            "processDefinitionId": self.process_definition_id,
            "processDefinitionIdIn": self.process_definition_id_in,
            "processDefinitionKey": self.process_definition_key,
            "processDefinitionKeyIn": self.process_definition_key_in,
            "processDefinitionVersionTag": self.process_definition_version_tag,
            "anyProcessVariable": self.process_variables,
        }
        # As in Camunda 7, an empty text is a value to match, whereas an empty list is no filter.
        return {name: value for name, value in filters.items() if value not in (None, [], {})}


class _Order(Body):
    sort_by: Literal["createTime"]
    sort_order: Literal["asc", "desc"]


class _FetchBody(_WorkerBody):
    max_tasks: _Count
    topics: Annotated[list[msgspec.Raw], msgspec.Meta(max_length=_MAX_TOPICS)] = []
    async_response_timeout: Annotated[int, msgspec.Meta(ge=0, le=_MAX_WAIT_MS)] = 0
    use_priority: bool = False
    sorting: list[_Order] = []


class _CompletionBody(_WorkerBody):
    variables: Variables = {}
    local_variables: Variables = {}


class _FailureBody(_CompletionBody):
    error_message: str = ""
    error_details: str = ""
    retries: _Count = 0
    retry_timeout: Annotated[int, msgspec.Meta(ge=0)] = 0


class _ErrorBody(_WorkerBody):
    error_code: str
    error_message: str = ""
    variables: Variables = {}


class _LockBody(_WorkerBody):
    lock_duration: _Duration


class _ExtensionBody(_WorkerBody):
    new_duration: _Duration


class RetriesBody(Body):
    """The retries of an external task or a job."""

    retries: _Count


@route("POST", "/external-task/fetchAndLock")
async def _fetch_and_lock(request: Camunda7Request) -> bytes:
    body = request.read(_FetchBody)
    limit = min(body.max_tasks, _MAX_TASKS)
    topics = [read_object(bytes(content), _Topic) for content in body.topics]
    # As in Camunda 7, the last entry for a topic counts.
    by_name = {topic.topic_name: topic for topic in topics}
    if NATIVE_USER_TASK_TYPE in by_name:
        raise Refused("User tasks are not external tasks. Find them at /task.")
    if not limit:
        return b"[]"
    commands = request.cluster.commands
    unlisted: set[str] = set()
    if commands.caller is not None:
        unlisted = by_name.keys() - await commands.select_job_types(by_name)
        by_name = {name: topic for name, topic in by_name.items() if name not in unlisted}
        if unlisted and not by_name:
            raise refuse_job_types(unlisted)
    for name, topic in list(by_name.items()):
        if not await selects_tenant(request.cluster, topic.tenant_id_in, without_tenant=topic.without_tenant_id):
            del by_name[name]
    order = msgspec.to_builtins(body.sorting)
    if body.use_priority or not order:
        order.insert(0, {"sortBy": "priority", "sortOrder": "desc"})
    fetches = []
    queries = {}
    for name, topic in by_name.items():
        fetches.append(_make_fetch(topic, body.worker_id, limit))
        filters = topic.list_filters()
        if filters or body.sorting:
            queries[name] = filters | {"topicName": name, "sorting": order}
    with request.cluster.presence.waiting(by_name, body.worker_id):
        await commands.yield_to_view(by_name)
        tasks = await Poll(request.cluster, fetches, queries, limit).run(body.async_response_timeout)
    # Clients ask for all their topics at once, so the refusal of some must not keep the tasks of the others waiting.
    if unlisted and not tasks:
        raise refuse_job_types(unlisted)
    return b"[%b]" % b",".join(task.content for task in tasks)


def _make_fetch(topic: _Topic, worker: str, limit: int) -> Fetch:
    return Fetch(
        topic.topic_name,
        worker,
        limit_duration(topic.lock_duration),
        limit,
        names=topic.variables,
        is_local=topic.local_variables,
        deserializes=topic.deserialize_values,
        has_properties=topic.include_extension_properties,
    )


@route("POST", "/external-task/{id}/complete")
def _complete(request: Camunda7Request) -> Awaitable[bytes]:
    body = request.read(_CompletionBody)
    make_work = partial(ExternalWork, ExternalAction.COMPLETE, body.worker_id)
    return request.run_with_stored(partial(_report, request, make_work), body.variables, body.local_variables)


@route("POST", "/external-task/{id}/failure")
def _fail(request: Camunda7Request) -> Awaitable[bytes]:
    body = request.read(_FailureBody)
    make_work = partial(
        ExternalWork,
        ExternalAction.FAIL,
        body.worker_id,
        retries=body.retries,
        duration_ms=limit_duration(body.retry_timeout),
        message=body.error_message,
        details=body.error_details,
    )
    return request.run_with_stored(partial(_report, request, make_work), body.variables, body.local_variables)


@route("POST", "/external-task/{id}/bpmnError")
def _throw_error(request: Camunda7Request) -> Awaitable[bytes]:
    body = request.read(_ErrorBody)
    make_work = partial(
        ExternalWork, ExternalAction.THROW, body.worker_id, code=body.error_code, message=body.error_message
    )
    return request.run_with_stored(partial(_report, request, make_work), body.variables)


def _report(request: Camunda7Request, make_work: Callable[..., ExternalWork], *variables: bytes) -> Reply[bytes]:
    return request.cluster.run(request.key, Report(make_work(*variables)))


@route("POST", "/external-task/{id}/lock")
def _lock(request: Camunda7Request) -> Reply[bytes]:
    body = request.read(_LockBody)
    return request.cluster.run(request.key, Lock(body.worker_id, limit_duration(body.lock_duration)))


@route("POST", "/external-task/{id}/extendLock")
def _extend_lock(request: Camunda7Request) -> Reply[bytes]:
    body = request.read(_ExtensionBody)
    work = ExternalWork(ExternalAction.EXTEND, body.worker_id, duration_ms=limit_duration(body.new_duration))
    return request.cluster.run(request.key, Report(work))


@route("POST", "/external-task/{id}/unlock")
def _unlock(request: Camunda7Request) -> Reply[bytes]:
    return request.cluster.run(request.key, Report(ExternalWork(ExternalAction.UNLOCK)))


# This resolves incidents, which a worker's scope does not allow.
@route("PUT", "/external-task/{id}/retries", scopes=(Scope.WRITE_INSTANCES,))
def _set_retries(request: Camunda7Request) -> Reply[bytes]:
    work = ExternalWork(ExternalAction.SET_RETRIES, retries=request.read(RetriesBody).retries)
    return request.cluster.run(request.key, Report(work))


@route("GET", "/external-task/{id}/errorDetails", scopes=(Scope.READ_INSTANCES, *WORKER_SCOPES))
def _get_error_details(request: Camunda7Request) -> Reply[HttpResponse | None]:
    return request.cluster.run(request.key, ReadErrorDetails()).convert(_describe_details)


@route("GET", "/history/external-task-log/{id}/error-details", scopes=(Scope.READ_INSTANCES,), since=FIRST_APPLICATIONS)
async def _get_logged_details(request: Camunda7Request) -> HttpResponse | None:
    entry = await request.cluster.read_view(f"GET {LOGGED_DETAILS_PATH}", request.names[0])
    return _describe_details((entry["details"] or "").encode())


def _describe_details(details: bytes) -> HttpResponse | None:
    if details:
        headers = (("x-content-type-options", "nosniff"),)
        return HttpResponse(HTTPStatus.OK, details, "text/plain; charset=utf-8", headers)
    return None
