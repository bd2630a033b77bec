"""The scope that each gRPC call needs. A call that is not listed needs a token without scopes."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

from flowplane_engine.protocol.requests import Scope

# Gets an authorization header, and returns its scopes, or None if it allows everything. Raises `Refused`.
Authorize: TypeAlias = Callable[[str], frozenset[str] | None]

_CALLS: Final = {
    Scope.CREDENTIAL: ("Topology",),
    Scope.WORK_JOBS: (
        "ActivateJobs",
        "StreamActivatedJobs",
        "CompleteJob",
        "FailJob",
        "ThrowError",
        "UpdateJobRetries",
        "UpdateJobTimeout",
    ),
    Scope.WRITE_INSTANCES: (
        "CreateProcessInstance",
        "CreateProcessInstanceWithResult",
        "CancelProcessInstance",
        "ModifyProcessInstance",
        "MigrateProcessInstance",
        "SetVariables",
        "ResolveIncident",
        "EvaluateDecision",
    ),
    Scope.PUBLISH: ("PublishMessage", "BroadcastSignal"),
    Scope.DEPLOY: ("DeployResource", "DeployProcess"),
    Scope.DELETE_MODELS: ("DeleteResource",),
}


def _index_by_call() -> dict[str, tuple[Scope, ...]]:
    by_call: dict[str, tuple[Scope, ...]] = {}
    for scope, names in _CALLS.items():
        by_call |= dict.fromkeys(names, (scope,))
    return by_call


CALL_SCOPES: Final = _index_by_call()
