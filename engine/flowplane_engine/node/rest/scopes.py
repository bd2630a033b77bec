"""The scopes of which each route below /v2 needs one. A route that is not listed needs a token without scopes."""

from __future__ import annotations

from typing import Final

from flowplane_engine.node.rest import (
    attachments,
    decisions,
    events,
    instances,
    jobs,
    modifications,
    reads,
    user_task_reads,
    user_tasks,
)
from flowplane_engine.protocol.requests import Scope

_EVALUATION: Final = "POST /decision-definitions/evaluation"
_FORMS: Final = ("GET /process-definitions/{key}/form", "GET /forms/{key}")
_MODELS: Final = ("GET /process-definitions/{key}/xml", *_FORMS)
_BATCH_READS: Final = (
    "POST /batch-operations/search",
    "GET /batch-operations/{name}",
    "POST /batch-operation-items/search",
)
_ROUTES: Final = {
    Scope.CREDENTIAL: ("GET /topology",),
    Scope.WORK_JOBS: (*jobs.ROUTES, *attachments.ROUTES),
    Scope.WRITE_INSTANCES: (
        *instances.ROUTES,
        *modifications.ROUTES,
        *attachments.ROUTES,
        _EVALUATION,
        "POST /process-instances/{key}/incident-resolution",
    ),
    Scope.READ_INSTANCES: (
        *reads.ROUTES,
        *user_task_reads.ROUTES,
        *(decisions.ROUTES.keys() - {_EVALUATION}),
        *_MODELS,
        *_BATCH_READS,
        "GET /documents/{name}",
        # An expression can read an instance's variables.
        "POST /expression/evaluation",
    ),
    Scope.PUBLISH: (*events.ROUTES,),
    Scope.WORK_USER_TASKS: (*user_tasks.ROUTES, *user_task_reads.ROUTES, *attachments.ROUTES, *_FORMS),
    Scope.DEPLOY: ("POST /deployments", *_MODELS),
    Scope.DELETE_MODELS: ("POST /resources/{key}/deletion",),
    Scope.WRITE: (
        *_BATCH_READS,
        *(
            f"POST /process-instances/{it}"
            for it in ("cancellation", "migration", "modification", "incident-resolution")
        ),
        *(f"POST /batch-operations/{{name}}/{it}" for it in ("cancellation", "suspension", "resumption")),
    ),
    Scope.ERASE: tuple(
        f"POST /{it}-instances/{key}deletion" for it in ("process", "decision") for key in ("", "{key}/")
    ),
}
ROUTE_SCOPES: Final = {
    route: tuple(scope for scope in _ROUTES if route in _ROUTES[scope])
    for routes in _ROUTES.values()
    for route in routes
}
# Their filters can test variables, so they need the scope for searches too.
FILTERING_ROUTES: Final = frozenset(
    it for it in (*_ROUTES[Scope.WRITE], *_ROUTES[Scope.ERASE]) if "{" not in it and it not in _BATCH_READS
)
