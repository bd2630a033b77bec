"""Calls that start process instances."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.core.engine import CommandRejected, RejectionCode
from flowplane_engine.core.flow.business_ids import find_id_home
from flowplane_engine.core.partitioning import list_added_homes
from flowplane_engine.core.tables.instances import ElementInstance, Incident
from flowplane_engine.core.tables.start_keys import FirstStart, make_fingerprint
from flowplane_engine.core.variables.values import select
from flowplane_engine.node.errors import KeyPassedOn
from flowplane_engine.node.gateway.arguments import (
    check_tenant,
    invalid_argument,
    limit_duration,
    read_variables,
)
from flowplane_engine.node.gateway.declaration import Timing, always, command
from flowplane_engine.node.gateway.grpc_messages.instances import (
    AwaitedStart,
    InstanceResult,
    InstanceStart,
    StartedInstance,
)
from flowplane_engine.node.gateway.routing import (
    OfStart,
)
from flowplane_engine.node.gateway.work_kinds import classify_start
from flowplane_engine.node.partitions.own_requests import find_pending_of_start
from flowplane_engine.node.partitions.waiters import MAX_RESPONSE_BYTES
from flowplane_engine.node.server.trace_context import IDEMPOTENCY_KEY, TRACEPARENT
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.support.equal_json import read_comparable
from flowplane_engine.support.replies import Reply

if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

    from flowplane_engine.core.engine import FinishedInstance
    from flowplane_engine.node.partitions.partition import Partition


DEFAULT_RESULT_TIMEOUT_MS: Final = 15_000
# These are far beyond the official protocol's limits, because release 1.6.0 has accepted any value.
_MAX_TAGS: Final = 100
_MAX_LABEL_LENGTH: Final = 1000


def _classify_start(_partition: Partition, request: InstanceStart) -> Hashable:
    return classify_start(request.process_id, request.process_key, request.variables)


def _read_timeout_ms(request: AwaitedStart) -> int:
    if request.timeout_ms > 0:
        return limit_duration(request.timeout_ms)
    return DEFAULT_RESULT_TIMEOUT_MS


@command(
    "CreateProcessInstance",
    InstanceStart,
    StartedInstance,
    home=OfStart(),
    scope=Scope.WRITE_INSTANCES,
    kind=_classify_start,
    timing=Timing.DURATION,
    starts=always,
)
def create_instance(partition: Partition, request: InstanceStart) -> StartedInstance | Reply[StartedInstance]:
    """Start an instance, or name the one that the same request has started."""
    arguments = _read_creation(request)
    first = _find_first(partition, request, arguments)
    response = _start(partition, StartedInstance, arguments, first)
    if first:
        return partition.hold(response, find_pending_of_start(partition.engine.state, first.instance_key))
    return response


@command(
    "CreateProcessInstanceWithResult",
    AwaitedStart,
    InstanceResult,
    home=OfStart(),
    scope=Scope.WRITE_INSTANCES,
    kind=_classify_start,
    timing=Timing.COUNT,
    starts=always,
    waiting_ms=_read_timeout_ms,
)
def create_with_result(partition: Partition, request: AwaitedStart) -> Reply[InstanceResult]:
    """Start an instance, and respond with its variables once it has completed. A repeat waits for the first."""
    arguments = _read_creation(request)
    first = _find_first(partition, request, arguments)
    if first and not partition.engine.state.find_instance(first.instance_key):
        reason = (
            f"This Idempotency-Key has started the process instance {first.instance_key}, which has ended. "
            "Search its variables for the result."
        )
        raise CommandRejected(RejectionCode.ALREADY_EXISTS, reason)
    response = _start(partition, InstanceResult, arguments, first)
    key = response.key
    timeout_ms = _read_timeout_ms(request)
    end = partition.ends.watch(key, timeout_ms / 1000, partial(_refuse_late_result, partition, key, timeout_ms))
    ended: Reply[FinishedInstance] = Reply(end)
    return ended.convert(partial(_add_result, response, frozenset(request.variable_names)))


def _add_result(response: InstanceResult, names: frozenset[str], end: FinishedInstance) -> InstanceResult:
    # Avoid a status that clients retry, because a retry would start another instance.
    if not end.is_completed:
        raise Refused(f"The process instance {end.key} was cancelled, so it has no result.", RpcStatus.ABORTED)
    variables = select(end.variables, names)
    if len(variables) > MAX_RESPONSE_BYTES:
        raise Refused(
            f"The process instance {end.key} has completed, but its result takes {len(variables)} bytes, and a "
            f"client can receive {MAX_RESPONSE_BYTES}. Name the variables that you need in fetchVariables.",
            RpcStatus.ABORTED,
        )
    response.variables = variables
    return response


async def _refuse_late_result(partition: Partition, key: int, timeout_ms: int) -> Refused:
    # The caller may act on these keys, so they must be on disk.
    progress = await partition.run(lambda: _describe_progress(partition.engine.state.find_instance(key)))
    message = f"The process instance {key} has not completed within {timeout_ms} ms. {progress}"
    return Refused(message, RpcStatus.DEADLINE_EXCEEDED)


def _find_first(partition: Partition, request: InstanceStart, arguments: dict[str, Any]) -> FirstStart | None:
    """Find the start with the same idempotency key. This runs no command, so it also works during a shortage.

    Raises:
        KeyPassedOn: see `node.gateway.homes`.
    """
    if "fingerprint" not in arguments:
        return None
    state = partition.engine.state
    keys = state.start_keys
    now = partition.read_ms()
    try:
        first = keys.find(arguments["fingerprint"], now)
    except CommandRejected:
        # Release 1.7.0 has stored digests in which every fraction is a float, and a retry may span the upgrade.
        with suppress(CommandRejected, msgspec.DecodeError):
            return keys.find(_make_fingerprint(request, arguments, msgspec.json.decode), now)
        raise
    if first is not None:
        return first
    later_homes = list_added_homes(
        IDEMPOTENCY_KEY.get(), max(state.partition, state.message_partitions), keys.homes.count
    )
    if later_homes and not request.is_key_new:
        raise KeyPassedOn(later_homes[0])
    # This goes on after uniqueness is turned off, because a retry must still find the key that the id's home has.
    if request.business_id and state.controls.unique_business_ids is not None:
        home = find_id_home(state, request.business_id)
        if home != state.partition:
            raise KeyPassedOn(home, is_last=True)
    return None


def _start[Started: StartedInstance](
    partition: Partition, response_type: type[Started], arguments: dict[str, Any], first: FirstStart | None
) -> Started:
    """Start an instance and describe it, or describe the one that the `first` request has started."""
    if first:
        key, process_key = first
        process_id, version = partition.engine.state.catalogue.identify(process_key)
    else:
        instance = partition.begin(partition.engine.create_instance, **arguments)
        process = instance.element.process
        key, process_key = instance.key, process.key
        process_id, version = process.id, process.version
    return response_type(key, process_key, process_id, version, arguments["tags"], arguments["business_id"])


def _describe_progress(instance: ElementInstance | None) -> str:
    """Describe an incident that blocks a process instance, if there is one."""
    pending = [instance] if instance else []
    while pending:
        current = pending.pop()
        for wait in current.waits:
            if isinstance(wait, Incident):
                return f"It has the incident {wait.key} at {current.element.id!r}: {wait.message}"
        pending += current.children
    return "It is still running."


def _read_creation(request: InstanceStart) -> dict[str, Any]:
    """Return the arguments for `Engine.create_instance`."""
    check_tenant(request.tenant_id)
    if not request.process_id and not request.process_key:
        raise invalid_argument("Name the process, by bpmnProcessId or processDefinitionKey.")
    tags = tuple(dict.fromkeys(request.tags))
    if tags or request.business_id:
        _check_labels(tags, request.business_id)
    arguments: dict[str, Any] = {
        "process_id": request.process_id,
        "version": request.version,
        "process_key": request.process_key,
        "variables": read_variables(request.variables),
        "start_at": list(request.start_at),
        "traceparent": TRACEPARENT.get(),
        "business_id": request.business_id,
        "tags": tags,
        "ends_after": tuple(dict.fromkeys(request.ends_after)),
    }
    if IDEMPOTENCY_KEY.get():
        arguments["fingerprint"] = _make_fingerprint(request, arguments, read_comparable)
    return arguments


def _make_fingerprint(request: InstanceStart, arguments: dict[str, Any], decode: Callable[[bytes], object]) -> bytes:
    """The digest is stored, so a later release must describe a request in the same way."""
    process = request.process_key or (request.process_id, max(request.version, 0))
    content = decode(arguments["variables"]), arguments["business_id"], sorted(arguments["tags"])
    return make_fingerprint(IDEMPOTENCY_KEY.get(), (process, content, arguments["start_at"], arguments["ends_after"]))


def _check_labels(tags: tuple[str, ...], business_id: str) -> None:
    if len(tags) > _MAX_TAGS:
        raise invalid_argument(f"An instance can have at most {_MAX_TAGS} tags.")
    for label in (business_id, *tags):
        if len(label) > _MAX_LABEL_LENGTH:
            raise invalid_argument(f"A businessId or a tag can have at most {_MAX_LABEL_LENGTH:,} characters.")
