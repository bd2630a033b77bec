"""Sorts calls into kinds of similar cost, which take turns when the node is busy (`node.partitions.time_sharing`)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Hashable

    from flowplane_engine.node.partitions.partition import Partition


def classify_start(process_id: str, process_key: int, variables: str | bytes) -> Hashable:
    """Tell starts apart by their process and their rough size. A hash keeps a client's long text out of memory."""
    return hash(process_id), process_key, len(variables).bit_length() // 2


def classify_job(partition: Partition, key: int) -> Hashable:
    """Tell jobs apart by their element. This loads no job from the disk."""
    waits = partition.engine.state.waits
    if key in waits:
        return id(waits[key].owner.element)
    return None


def _classify_creation(request: Any) -> Hashable:
    return classify_start(request.bpmnProcessId, request.processDefinitionKey, request.variables)


# The calls of one kind keep their order, so the messages of one name must be of one kind.
_CLASSIFIERS: Final[dict[str, Callable[[Partition, Any], Hashable]]] = {
    "CreateProcessInstance": lambda _, request: _classify_creation(request),
    "CreateProcessInstanceWithResult": lambda _, request: _classify_creation(request.request),
    "CompleteJob": lambda partition, request: classify_job(partition, request.jobKey),
    "CompleteUserTask": lambda partition, request: classify_job(partition, request.key),
    # Decision tables are checked apart, so their calls seem cheap.
    "DeployResource": lambda _, request: any(it.name.endswith(".dmn") for it in request.resources),
    "EvaluateDecision": lambda _, request: hash((request.decisionId, request.decisionKey)),
    "PublishMessage": lambda _, request: hash(request.name),
    "CorrelateMessage": lambda _, request: hash(request.name),
    "BroadcastSignal": lambda _, request: hash(request.signalName),
}


def taking_turns(
    partition: Partition, name: str, handler: Callable[[Any], Awaitable[Any]]
) -> Callable[[Any], Awaitable[Any]]:
    """Return a handler that waits for its turn before it reads the state, so that its checks hold for its command."""
    classify: Callable[[Partition, Any], Hashable] = _CLASSIFIERS.get(name, lambda *_: None)

    async def handle_later(kind: Hashable, request: Any) -> Any:
        await partition.take_turn(kind, request)
        return await handler(request)

    def handle(request: Any) -> Awaitable[Any]:
        kind = name, classify(partition, request)
        # Most calls need not wait, and two further coroutines for each would slow down every instance.
        if partition.time_sharing.try_admit(kind):
            return handler(request)
        return handle_later(kind, request)

    return handle
