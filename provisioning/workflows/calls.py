"""Sends a request to a cluster's view, and turns its refusals into errors.

A call runs in the request's transaction, because that carries the row-level security scope. The transaction has locked
no row at that point, and the client's timeouts end the call before the database would end the transaction.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import replace
from enum import Enum, auto
from http import HTTPStatus
from typing import Any
from uuid import UUID

from django.conf import settings

from common.errors import Conflict, ControlPlaneError, InvalidRequest, NotFound, StaleGeneration
from flowplane_shared.sleep import PASSIVE_SCOPE
from provisioning import policy, trust
from provisioning.backends.engine.client import NodeResponse, RequestTimeouts
from provisioning.backends.engine.endpoint import CLOSED_AT_ONCE
from provisioning.backends.engine.view import TIMEOUTS, ClosedAtOnce, NoResponse, ViewClient
from provisioning.domain.releases import Feature, is_at_least, supports
from provisioning.errors import NoView, OutcomeUnknown, SearchTooBroad, ViewUnreachable
from provisioning.policy.kinds import declaration_of
from provisioning.selectors import ClusterDetail
from provisioning.workflows.contract import ViewRoute, members_of
from provisioning.workflows.task_moves import TaskMover
from provisioning.workflows.task_people import identify
from tenants import tokens
from tenants.actor import Actor
from tenants.errors import IdempotencyMismatch
from tenants.roles import Permission

# A new token's statement also keeps the transaction from being idle for too long.
_REUSE_SECONDS = 10
_MOVING_SECONDS = 5
_WAKING_TIMEOUTS = RequestTimeouts(connect=10.0, read=TIMEOUTS.read)
_REFUSALS: Mapping[int, type[ControlPlaneError]] = {
    HTTPStatus.BAD_REQUEST: InvalidRequest,
    HTTPStatus.NOT_FOUND: NotFound,
    HTTPStatus.METHOD_NOT_ALLOWED: NotFound,
    HTTPStatus.CONFLICT: Conflict,
    HTTPStatus.PRECONDITION_FAILED: StaleGeneration,
    HTTPStatus.UNPROCESSABLE_ENTITY: SearchTooBroad,
    HTTPStatus.INSUFFICIENT_STORAGE: Conflict,
}
_TOO_LARGE = (
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    HTTPStatus.REQUEST_URI_TOO_LONG,
    HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE,
)
_WAKING = "This cluster is waking up."
_UNREACHABLE = (
    "Flowplane cannot reach this cluster’s history. Try again soon. If the cluster is healthy and this goes on, an "
    "operator has to check the connection from Flowplane to the cluster’s address."
)
_NOT_ACCEPTED = (
    "The engine does not accept Flowplane’s access token. That is expected during an upgrade, and while its tokens "
    "are being revoked. Try again soon. If this goes on, an operator has to check the engine’s clock."
)
_UNCONFIRMED = (
    "The cluster did not confirm this request, but may have carried it out. Check that before you send it again."
)


class Restarting(ViewUnreachable):
    """The view does not answer, and its engine wakes, or an open operation starts or restarts it."""


class Asleep(ViewUnreachable):
    """The cluster sleeps, and this request is not worth waking it."""


class Refresh(Enum):
    """A request that a page has sent by itself. It neither wakes a cluster nor keeps it awake."""

    ATTENDED = auto()
    # Nobody has touched the page for minutes.
    UNATTENDED = auto()


_refresh: ContextVar[Refresh | None] = ContextVar("refresh", default=None)


@contextmanager
def refreshing(refresh: Refresh | None) -> Iterator[None]:
    """Make every question in the block passive, unless `refresh` is None."""
    token = _refresh.set(refresh)
    try:
        yield
    finally:
        _refresh.reset(token)


class ViewTokens:
    """Lets one page's questions share a token, which costs a statement and a signature.

    With `is_passive`, the questions neither wake a cluster nor keep it awake.
    """

    def __init__(self, *, is_passive: bool = False) -> None:
        self.is_passive = is_passive or _refresh.get() is not None
        self._issued: dict[tuple[Actor, UUID, bool], tuple[float, str]] = {}

    def provide(self, actor: Actor, cluster: ClusterDetail, *, with_identity: bool) -> str:
        """Return a recent token."""
        key, now = (actor, cluster.row.audience_id, with_identity), time.monotonic()
        if key not in self._issued or now - self._issued[key][0] > _REUSE_SECONDS:
            identity = identify(actor, make_task_mover(actor, cluster).clear) if with_identity else ()
            if self.is_passive and cluster.row.sleeps_when_unused:
                identity = [*identity, PASSIVE_SCOPE]
            self._issued[key] = now, tokens.issue_view_token(actor, cluster.row.audience_id, identity)
        return self._issued[key][1]


def make_task_mover(actor: Actor, cluster: ClusterDetail, deadline: float | None = None) -> TaskMover:
    """Return a mover that manages all tasks, whatever the actor may do. Its caller decides what the actor learns."""
    manager = replace(actor, permissions=frozenset({Permission.TASKS_WORK, Permission.TASKS_MANAGE}))

    def call(route: ViewRoute, target: str, body: dict[str, Any] | None, identity: Sequence[str]) -> dict[str, Any]:
        token = tokens.issue_view_token(manager, cluster.row.audience_id, identity)
        return send(manager, cluster, route, target, encode(body) if body else None, token=token)

    # During an upgrade, a node of the previous release would ignore the replacement.
    rollout = cluster.situation.rollout
    previous = rollout.previous_release if rollout and not rollout.is_committed else ""
    since = members_of("TaskUpdate")["replace_candidate"]["since"]
    moves_candidates = all(is_at_least(it, since) for it in (cluster.situation.release, previous) if it)
    return TaskMover(cluster.row, call, deadline or time.monotonic() + _MOVING_SECONDS, moves_candidates)


def encode(body: Mapping[str, Any]) -> bytes:
    """Return a body as JSON. Raises `InvalidRequest`."""
    try:
        return json.dumps(body, allow_nan=False).encode()
    except ValueError, RecursionError:
        raise InvalidRequest("The request has a number that is not finite, or is nested too deeply.") from None


def send(
    actor: Actor,
    cluster: ClusterDetail,
    route: ViewRoute,
    target: str,
    body: bytes | None = None,
    *,
    is_change: bool = False,
    view_tokens: ViewTokens | None = None,
    idempotency_key: str = "",
    traceparent: str = "",
    token: str = "",
) -> dict[str, Any]:
    """Return the view's response. The caller has checked the actor's right to read or to write."""
    row = cluster.row
    refusal = policy.view_refusal(
        cluster.situation, has_endpoint=bool(row.endpoint_grpc), since=route.since, lack=route.lack
    )
    policy.enforce(refusal)
    view_tokens = view_tokens or ViewTokens()
    if row.is_asleep and view_tokens.is_passive:
        raise Asleep("This cluster is asleep. Open one of its workflow pages to wake it.")
    if row.asleep_since and _refresh.get() is Refresh.UNATTENDED:
        # Each new question would start its history again, and so put off its sleep.
        raise Asleep("Nobody uses this cluster, so it is falling asleep. Open one of its workflow pages to use it.")
    if not (authority := trust.read_certificates(settings.CA_CERT_FILE)):
        raise ViewUnreachable(_UNREACHABLE, internal="this process cannot read FLOWPLANE_CA_CERT_FILE")
    token = token or view_tokens.provide(actor, cluster, with_identity=route.is_about_tasks)
    edge = settings.INTERNAL_EDGES.get(row.region_id)
    # A slow wake has its own circuit breaker, or it would keep calls away from the cluster that has woken.
    timeouts, part = (_WAKING_TIMEOUTS, "wake") if row.is_asleep else (TIMEOUTS, "view")
    client = ViewClient(
        row.endpoint_grpc, authority=authority, timeouts=timeouts, region=row.region_id, part=part, edge=edge
    )
    try:
        response = client.request(
            route.method, target, token=token, body=body, idempotency_key=idempotency_key, traceparent=traceparent
        )
    except NoResponse as error:
        if is_change and error.was_sent:
            raise OutcomeUnknown(_UNCONFIRMED, internal=str(error)) from None
        raise _explain_restart(cluster, str(error)) or ViewUnreachable(
            _explain_silence(cluster, error), internal=str(error)
        ) from None
    if response.status == HTTPStatus.OK and isinstance(answer := response.content, dict):
        return answer | {"is_replay": True} if response.is_replay else answer
    if response.status == HTTPStatus.FORBIDDEN:
        _require_permissions(actor, route, response)
    failure = _error_of(response, is_change=is_change)
    restart = _explain_restart(cluster, f"the view's endpoint responded with {response.status}")
    is_down = isinstance(failure, ViewUnreachable) and response.status != HTTPStatus.UNAUTHORIZED
    raise restart if restart and is_down else failure


def _require_permissions(actor: Actor, route: ViewRoute, response: NodeResponse) -> None:
    """Raise `NotPermitted` with the permission for whose lack the engine has refused a request."""
    problem = response.content
    if not isinstance(problem, dict) or problem.get("title") != "PERMISSION_DENIED":
        return
    for scope in route.scopes:
        actor.require(Permission(scope))
    # The actor may use the route, so the content is the reason: a model has connectors, or a request reveals variables.
    if route.id in ("get_resource", "get_bundle"):
        actor.require(Permission.WORKFLOWS_WRITE)
    else:
        actor.require(Permission.VARIABLES_READ)


def _explain_restart(cluster: ClusterDetail, internal: str) -> Restarting | None:
    row = cluster.row
    cause = declaration_of(cluster.situation.operation).pause_notice
    doubt = ""
    if not cause and row.is_asleep:
        cause = _WAKING
    elif not cause and row.asleep_since is not None and cluster.is_available:
        # Its node answers Flowplane before it answers clients, and `asleep_since` lasts until it has served one. So
        # this is also how a cluster looks whose clients can never connect.
        cause = _WAKING
        doubt = " If that takes more than five minutes, an operator has to check the connection to the cluster."
    if not cause:
        return None
    return Restarting(f"{cause} Its workflows show again when its engine is ready.{doubt}", internal=internal)


def _explain_silence(cluster: ClusterDetail, error: NoResponse) -> str:
    has_reserve = supports(cluster.situation.release, Feature.CONNECTION_RESERVE)
    if isinstance(error, ClosedAtOnce) and cluster.is_answering and not has_reserve:
        return f"Flowplane cannot reach this cluster’s history. {CLOSED_AT_ONCE}"
    if cluster.is_available:
        return _UNREACHABLE
    return "Flowplane cannot reach this cluster’s history, and the cluster is not healthy. Its overview says why."


def _error_of(response: NodeResponse, *, is_change: bool) -> ControlPlaneError:
    problem, status = response.content, response.status
    sentence = str(problem.get("detail", "")) if isinstance(problem, dict) else ""
    internal = f"the view's endpoint responded with {status}"
    if sentence and status in _REFUSALS:
        is_reused = problem.get("title") == "IDEMPOTENCY_KEY_REUSED"
        return IdempotencyMismatch(sentence) if is_reused else _REFUSALS[status](sentence)
    if status in _TOO_LARGE:
        return InvalidRequest("The request is too large for the history. Use shorter filters, or fewer instances.")
    if status == HTTPStatus.UNAUTHORIZED:
        return ViewUnreachable(_NOT_ACCEPTED, internal=internal)
    if status == HTTPStatus.NOT_IMPLEMENTED:
        # The history runs, but refuses this request in a cluster with several cells.
        if sentence and problem.get("title") == "UNIMPLEMENTED":
            return NoView(sentence)
        return NoView("This cluster’s engine was started without its history. An operator can turn it on.")
    # A node also responds with 503 when its view is slow, and the request may then have arrived.
    if is_change and not (sentence and problem.get("title") == "NOT_CURRENT"):
        return OutcomeUnknown(_UNCONFIRMED, internal=internal)
    is_explained = sentence and status == HTTPStatus.SERVICE_UNAVAILABLE
    return ViewUnreachable(sentence if is_explained else _UNREACHABLE, internal=internal)
