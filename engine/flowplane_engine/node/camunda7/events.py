"""Messages and signals. The view finds who waits for a message, and the receiver's partition then triggers it."""

from __future__ import annotations

import asyncio
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, Final

import msgspec

from flowplane_engine.core.flow.command_limits import find_excess
from flowplane_engine.core.records.requests import DirectMessage
from flowplane_engine.languages.variable_json import join, split
from flowplane_engine.node.camunda7.files import discard_files
from flowplane_engine.node.camunda7.instances import BusinessKey
from flowplane_engine.node.camunda7.messages_to_all import send_to_all
from flowplane_engine.node.camunda7.request import Body, Camunda7Request, Cluster, Variables, make_router
from flowplane_engine.node.camunda7.tenants import selects_known_tenant, selects_tenant
from flowplane_engine.node.gateway.calls.events import broadcast_signal
from flowplane_engine.node.gateway.camunda7.commands import Deliver, SendToAll, Start
from flowplane_engine.node.gateway.grpc_messages.events import Signal
from flowplane_engine.node.gateway.statuses import NODE_ERRORS
from flowplane_engine.node.rest.problems import describe_error
from flowplane_engine.node.server.trace_context import TRACEPARENT
from flowplane_engine.protocol.camunda7.names import RECEIVERS_PATH
from flowplane_engine.protocol.camunda7.variables import read_value
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Scope, require_any

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from flowplane_engine.protocol.types import Json

_MAX_RECEIVERS: Final = 1000
_MAX_LOOKUPS: Final = 10
_OVERTAKEN: Final = "Other messages kept reaching the receiver first. Try again."

route = make_router(Scope.PUBLISH)


class _MessageBody(Body):
    unfollowed = ("processVariablesLocal", "processVariablesToTriggeredScope")

    message_name: Annotated[str, msgspec.Meta(min_length=1, max_length=999)]
    business_key: BusinessKey | None = None
    process_instance_id: str | None = None
    correlation_keys: Variables = {}
    local_correlation_keys: Variables = {}
    process_variables: Variables = {}
    all: bool = False
    result_enabled: bool = False
    variables_in_result_enabled: bool = False
    tenant_id: str | None = None
    without_tenant_id: bool = False


class _SignalBody(Body):
    unfollowed = ("executionId",)

    name: str
    variables: Variables = {}
    tenant_id: str | None = None
    without_tenant_id: bool = False


class _Correlation:
    """One message on its way. It is never buffered, but with `all`, a suspended receiver keeps it."""

    def __init__(self, cluster: Cluster, body: _MessageBody, variables: bytes) -> None:
        self._cluster = cluster
        self._body = body
        self.has_receivers = True
        self._business_key = body.business_key or ""
        self._variables = variables

    async def send_to_one(self) -> list[Json]:
        """A waiting instance goes before a start event."""
        for _ in range(_MAX_LOOKUPS):
            subscriptions, processes = await self._find_receivers(2)
            if len(subscriptions or processes) > 1:
                raise self._refuse("Several receivers match it. Narrow it down, or set `all`")
            if not subscriptions:
                if processes:
                    return await self._start(processes[0])
                raise self._refuse("No waiting instance and no start event matches it")
            # If the instance has moved on since the lookup, it may wait for the same message again.
            if results := await self._deliver(subscriptions[0]["id"]):
                return results
        raise Refused(_OVERTAKEN, HTTPStatus.SERVICE_UNAVAILABLE)

    async def send_to_all(self) -> list[Json]:
        """All receivers get the message, or none does."""
        subscriptions, processes = await self._find_receivers(_MAX_RECEIVERS + 1)
        if len(subscriptions) > _MAX_RECEIVERS:
            raise self._refuse(f"More than {_MAX_RECEIVERS:,} receivers match it. Narrow it down, or use a signal")
        self.has_receivers = bool(subscriptions or processes)
        if not self.has_receivers:
            return []
        if not self._cluster.is_upgraded or find_excess(self._variables, len(subscriptions) + len(processes)):
            # A client that leaves must not stop the message halfway, since nobody would learn of that.
            return await asyncio.shield(self._cluster.background.start(self._reach_each(subscriptions, processes)))
        body = self._body
        receivers: dict[int, list[int]] = {}
        for subscription in subscriptions:
            receivers.setdefault(subscription["instance"], []).append(subscription["id"])
        message = DirectMessage(
            body.message_name,
            self._variables,
            _join_conditions(body.correlation_keys),
            _join_conditions(body.local_correlation_keys),
            self._business_key,
            TRACEPARENT.get(),
        )
        command = SendToAll(message, receivers, processes, body.variables_in_result_enabled)
        executions, instances = await send_to_all(self._cluster, command, wants_results=body.result_enabled)
        results = [_describe_result("Execution", "execution", it) for it in executions]
        return results + [_describe_result("ProcessDefinition", "processInstance", it) for it in instances]

    async def _reach_each(self, subscriptions: list[Json], processes: list[str]) -> list[Json]:
        """Send what a leader of release 1.8.0, or one command, cannot take at once. An error says how far it got."""
        results: list[Json] = []
        reached = set()
        try:
            for subscription in subscriptions:
                instance = subscription["instance"]
                delivered = await self._deliver(subscription["id"])
                if not delivered and instance not in reached:
                    # It has moved on since the lookup, and may wait for the message again.
                    later, _ = await self._find_receivers(1, instance)
                    delivered = await self._deliver(later[0]["id"]) if later else []
                reached.add(instance)
                results += delivered
            for process_id in processes:
                results += await self._start(process_id)
        except (Refused, *NODE_ERRORS) as error:
            if not results:
                raise
            progress = f"{len(results)} of {len(subscriptions) + len(processes)} receivers, and perhaps one more"
            detail = f"The message has reached only {progress}: {describe_error(error, 'message').detail}"
            raise Refused(detail, HTTPStatus.INTERNAL_SERVER_ERROR) from None
        return results

    async def _find_receivers(self, limit: int, instance: int | None = None) -> tuple[list[Json], list[str]]:
        body = self._body
        if not await selects_tenant(self._cluster, body.tenant_id, without_tenant=body.without_tenant_id):
            return [], []
        query = {
            "eventName": body.message_name,
            "businessKey": body.business_key,
            "processInstanceId": instance or body.process_instance_id,
            "correlationKeys": _list_conditions(body.correlation_keys),
            "localCorrelationKeys": _list_conditions(body.local_correlation_keys),
            "maxResults": limit,
        }
        found = await self._cluster.read_view(f"POST {RECEIVERS_PATH}", body.message_name, query)
        if not body.all and any(it.get("suspended") for it in found["subscriptions"]):
            # As in Camunda 7, the one receiver is an active instance if there is any. A suspended one refuses.
            active = await self._cluster.read_view(
                f"POST {RECEIVERS_PATH}", body.message_name, query | {"active": True}
            )
            found["subscriptions"] = active["subscriptions"] or found["subscriptions"]
        if body.process_instance_id is not None:
            return found["subscriptions"], []
        return found["subscriptions"], found["processes"]

    async def _deliver(self, key: int) -> list[Json]:
        command = Deliver(self._body.variables_in_result_enabled)
        if execution := await self._cluster.run(key, command, self._variables):
            return [_describe_result("Execution", "execution", execution)]
        return []

    async def _start(self, process_id: str) -> list[Json]:
        body = self._body
        command = Start(process_id, 0, self._business_key, body.variables_in_result_enabled, message=body.message_name)
        instance = await self._cluster.run(0, command, self._variables)
        return [_describe_result("ProcessDefinition", "processInstance", instance)]

    def _refuse(self, reason: str) -> Refused:
        """Applications recognize this error by the name of Camunda 7's exception in its text."""
        detail = f"MismatchingMessageCorrelationException: Cannot correlate message {self._body.message_name!r}."
        return Refused(f"{detail} {reason}.", title="RestException")


def _list_conditions(keys: Variables) -> list[Json]:
    return [
        {"name": name, "operator": "eq", "value": msgspec.Raw(read_value(name, variable)[0])}
        for name, variable in keys.items()
    ]


def _join_conditions(keys: Variables) -> bytes:
    return join({condition["name"]: condition["value"] for condition in _list_conditions(keys)})


def _describe_result(kind: str, member: str, content: bytes) -> Json:
    receiver = split(content)
    result: Json = {"resultType": kind, "execution": None, "processInstance": None, member: receiver}
    if "variables" in receiver:
        result["variables"] = receiver.pop("variables")
    return result


@route("POST", "/message")
async def _correlate(request: Camunda7Request) -> list[Json] | None:
    body = request.read(_MessageBody)
    if body.variables_in_result_enabled:
        require_any(request.scopes, (Scope.READ_INSTANCES,))
        if not body.result_enabled:
            raise Refused("variablesInResultEnabled needs resultEnabled.")
    if body.tenant_id is not None and body.without_tenant_id:
        raise Refused("Give either tenantId or withoutTenantId.")
    correlation = _Correlation(request.cluster, body, await request.store(body.process_variables))
    if body.all:
        results = await correlation.send_to_all()
    else:
        results = await correlation.send_to_one()
    if request.uploads and not correlation.has_receivers:
        await discard_files(request.cluster.commands, request.uploads)
    if body.result_enabled:
        return results
    return None


@route("POST", "/signal")
def _broadcast(request: Camunda7Request) -> Awaitable[None]:
    body = request.read(_SignalBody)
    return request.run_with_stored(partial(_send_signal, request, body), body.variables)


def _send_signal(request: Camunda7Request, body: _SignalBody, variables: bytes) -> Awaitable[None]:
    signal = Signal(body.name, variables.decode())
    if selects_known_tenant(request.cluster, body.tenant_id, without_tenant=body.without_tenant_id):
        return request.call_for_no_content(broadcast_signal, signal)
    return _send_if_selected(request, body, signal)


async def _send_if_selected(request: Camunda7Request, body: _SignalBody, signal: Signal) -> None:
    if await selects_tenant(request.cluster, body.tenant_id, without_tenant=body.without_tenant_id):
        await request.call(broadcast_signal, signal)
