"""Asks a cluster's view with the actor's own rights, and keeps nothing of the question or the answer.

The view's sentences may quote workflow state. Show an error's message to the caller, and never store or log it.

A call runs in the request's transaction, because that carries the row-level security scope. The transaction has locked
no row at that point, and the client's timeouts end the call before the database would end the transaction.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from http import HTTPStatus
from typing import Any
from urllib.parse import quote, urlencode

from django.conf import settings
from django.db import transaction

from common.errors import Conflict, ControlPlaneError, InvalidRequest, NotFound
from provisioning import policy, trust
from provisioning.backends.engine.client import NodeResponse
from provisioning.backends.engine.view import NoResponse, ViewClient
from provisioning.errors import NoView, OutcomeUnknown, SearchTooBroad, ViewUnreachable
from provisioning.selectors import ClusterDetail
from tenants import audit, tokens
from tenants.actor import Actor
from tenants.roles import Permission

REPAIR_TYPES = ("retry", "cancel", "set_variables", "move", "migrate")
STALL_REASONS = (
    "incident",
    "no_worker",
    "overdue_timer",
    "unmatched_message",
    "long_wait",
    "lagging_view",
    "lagging_export",
)
EXPORT_KINDS = ("search",)

_COUNTS = ("pending_count", "succeeded_count", "failed_count", "skipped_count")
_GENERATED_IDS = {"webhook": "wh_[0-9a-f]{16}", "export": "ex_[0-9a-f]{16}"}
_REFUSALS: Mapping[int, type[ControlPlaneError]] = {
    HTTPStatus.BAD_REQUEST: InvalidRequest,
    HTTPStatus.NOT_FOUND: NotFound,
    HTTPStatus.METHOD_NOT_ALLOWED: NotFound,
    HTTPStatus.CONFLICT: Conflict,
    HTTPStatus.UNPROCESSABLE_ENTITY: SearchTooBroad,
}
_TOO_LARGE = (
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    HTTPStatus.REQUEST_URI_TOO_LONG,
    HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE,
)
_UNREACHABLE = (
    "Flowplane cannot reach this cluster’s view. Try again soon. If the cluster is healthy and this goes on, an "
    "operator has to check the connection from Flowplane to the cluster’s address."
)
_NOT_ACCEPTED = (
    "The engine does not accept Flowplane’s access token. That is expected during an upgrade, and while its tokens "
    "are being revoked. Try again soon. If this goes on, an operator has to check the engine’s clock."
)
_UNCONFIRMED = (
    "The view did not confirm this request, but may have carried it out. Check the cluster’s repairs, alerts or "
    "export before you send it again."
)


def ask(
    actor: Actor, cluster: ClusterDetail, path: str, parameters: Mapping[str, str | Sequence[str]] | None = None
) -> dict[str, Any]:
    """Return the view's answer. `path` is relative to /view/v1/, with its variable parts quoted. One statement.

    Raises:
        NotPermitted: the actor may not read workflows, or the question needs `variables:read`.
        InvalidRequest, NotFound, Conflict: the view refused, and the message is its sentence.
        ViewUnavailable: the cluster has no view, or it cannot be asked now.
    """
    actor.require(Permission.WORKFLOWS_READ)
    query = urlencode(parameters or {}, doseq=True, errors="replace")
    target = quote(path, safe="/%", errors="replace") + (f"?{query}" if query else "")
    return _send(actor, cluster, "GET", target)


def start_repair(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Start a repair in the actor's name and return it, or with `dry_run` only count its instances.

    Raises as `ask`. After `OutcomeUnknown` the transaction has an audit event, and should be committed.
    """
    actor.require(Permission.WORKFLOWS_WRITE)
    action, is_dry_run = body.get("action"), body.get("dry_run", False)
    kind = action.get("type") if isinstance(action, Mapping) else None
    # The audit trail depends on these two, so the view must not read them in another way.
    if kind not in REPAIR_TYPES:
        raise InvalidRequest(f"“action.type” must be one of: {', '.join(REPAIR_TYPES)}.", field="action")
    if not isinstance(is_dry_run, bool):
        raise InvalidRequest("“dry_run” must be true or false.", field="dry_run")
    content = _encode({**body, "requested_by": actor.label})
    if is_dry_run:
        return _send(actor, cluster, "POST", "repairs", content)
    action_name = "cluster.repair_started"
    repair = _change(actor, cluster, "repairs", content, action=action_name, known={"type": (None, kind)})
    audit.record(actor, action=action_name, target=cluster.row, changes=_summarize(repair))
    return repair


def stop_repair(*, actor: Actor, cluster: ClusterDetail, repair_id: int) -> dict[str, Any]:
    """Skip the instances that a repair has not begun with, and return the repair. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action = "cluster.repair_stopped"
    repair = _change(actor, cluster, f"repairs/{repair_id:d}/stop", b"{}", action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_summarize(repair))
    return repair


def rebuild_view(*, actor: Actor, cluster: ClusterDetail) -> dict[str, Any]:
    """Make the view read the engine's log again, which loses older history. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action = "cluster.view_rebuilt"
    answer = _change(actor, cluster, "rebuild", b"{}", action=action, known={})
    audit.record(actor, action=action, target=cluster.row)
    return answer


def create_webhook(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Create a webhook, and return it with its secret. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    # Its messages show what the view does.
    actor.require(Permission.WORKFLOWS_READ)
    action = "cluster.webhook_created"
    webhook = _change(actor, cluster, "webhooks", _encode(body), action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_name("webhook", webhook["id"]))
    return webhook


def delete_webhook(*, actor: Actor, cluster: ClusterDetail, webhook_id: str) -> None:
    """Delete a webhook with its deliveries. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action, known = "cluster.webhook_deleted", _name("webhook", webhook_id)
    _change(actor, cluster, f"webhooks/{webhook_id}", b"{}", action=action, known=known, method="DELETE")
    audit.record(actor, action=action, target=cluster.row, changes=known)


def send_webhook_test(*, actor: Actor, cluster: ClusterDetail, webhook_id: str) -> dict[str, Any]:
    """Queue a test message, and return its delivery. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action, known = "cluster.webhook_tested", _name("webhook", webhook_id)
    delivery = _change(actor, cluster, f"webhooks/{webhook_id}/test", b"{}", action=action, known=known)
    audit.record(actor, action=action, target=cluster.row, changes=known)
    return delivery


def replay_delivery(*, actor: Actor, cluster: ClusterDetail, delivery_id: int) -> dict[str, Any]:
    """Queue a delivery's message again, and return the pending delivery. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action = "cluster.delivery_replayed"
    delivery = _change(actor, cluster, f"deliveries/{delivery_id:d}/replay", b"{}", action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_name("webhook", delivery["webhook_id"]))
    return delivery


def create_export(*, actor: Actor, cluster: ClusterDetail, body: Mapping[str, Any]) -> dict[str, Any]:
    """Create an export, and return it. With variables, that needs `variables:read`. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    actor.require(Permission.WORKFLOWS_READ)
    action = "cluster.export_created"
    export = _change(actor, cluster, "exports", _encode(body), action=action, known={})
    audit.record(actor, action=action, target=cluster.row, changes=_name("export", export["id"]))
    return export


def delete_export(*, actor: Actor, cluster: ClusterDetail, export_id: str) -> None:
    """Delete an export. Its destination keeps what it has. Raises as `start_repair`."""
    actor.require(Permission.WORKFLOWS_WRITE)
    action, known = "cluster.export_deleted", _name("export", export_id)
    _change(actor, cluster, f"exports/{export_id}", b"{}", action=action, known=known, method="DELETE")
    audit.record(actor, action=action, target=cluster.row, changes=known)


def _name(kind: str, generated_id: str) -> audit.Changes:
    """Return all that the audit trail may know of a webhook or an export. Raises `NotFound` for any other text."""
    if not re.fullmatch(_GENERATED_IDS[kind], generated_id):
        raise NotFound(f"This cluster has no such {kind}.")
    return {kind: (None, generated_id)}


def _change(
    actor: Actor,
    cluster: ClusterDetail,
    path: str,
    body: bytes,
    *,
    action: str,
    known: audit.Changes,
    method: str = "POST",
) -> dict[str, Any]:
    """Send a request that no rollback can undo. Audit it here if its outcome stays unknown."""
    # A database that cannot take the audit event must refuse now, while nothing has changed.
    with transaction.atomic():
        audit.record(actor, action=action, target=cluster.row)
        transaction.set_rollback(True)
    try:
        return _send(actor, cluster, method, path, body, is_change=True)
    except OutcomeUnknown:
        audit.record(actor, action=action, target=cluster.row, changes={**known, "confirmed": (None, False)})
        raise


def _summarize(repair: Mapping[str, Any]) -> audit.Changes:
    """Return all that the audit trail may know of a repair."""
    return {
        "type": (None, repair["type"] if repair["type"] in REPAIR_TYPES else "other"),
        "repair": (None, int(repair["id"])),
        "instances": (None, sum(int(repair[name]) for name in _COUNTS)),
    }


def _encode(body: Mapping[str, Any]) -> bytes:
    try:
        return json.dumps(body, allow_nan=False).encode()
    except (ValueError, RecursionError):
        raise InvalidRequest("The repair has a number that is not finite, or is nested too deeply.") from None


def _send(
    actor: Actor,
    cluster: ClusterDetail,
    method: str,
    target: str,
    body: bytes | None = None,
    *,
    is_change: bool = False,
) -> dict[str, Any]:
    row, is_about_exports = cluster.row, target.startswith("exports")
    has_endpoint = bool(row.endpoint_grpc)
    policy.enforce(policy.view_refusal(cluster.situation, has_endpoint=has_endpoint, is_about_exports=is_about_exports))
    if not (authority := trust.read_certificates(settings.CA_CERT_FILE)):
        raise ViewUnreachable(_UNREACHABLE, internal="this process cannot read FLOWPLANE_CA_CERT_FILE")
    token = tokens.issue_view_token(actor, row.audience_id)
    try:
        response = ViewClient(row.endpoint_grpc, authority=authority).request(method, target, token=token, body=body)
    except NoResponse as error:
        if is_change and error.was_sent:
            raise OutcomeUnknown(_UNCONFIRMED, internal=str(error)) from None
        raise ViewUnreachable(_UNREACHABLE, internal=str(error)) from None
    if response.status == HTTPStatus.OK and isinstance(answer := response.content, dict):
        return answer
    if response.status == HTTPStatus.FORBIDDEN:
        # The callers have checked the other two scopes.
        actor.require(Permission.VARIABLES_READ)
    raise _error_of(response, is_change=is_change)


def _error_of(response: NodeResponse, *, is_change: bool) -> ControlPlaneError:
    problem, status = response.content, response.status
    sentence = str(problem.get("detail", "")) if isinstance(problem, dict) else ""
    internal = f"the view's endpoint responded with {status}"
    if sentence and status in _REFUSALS:
        return _REFUSALS[status](sentence)
    if status in _TOO_LARGE:
        return InvalidRequest("The request is too large for the view. Use shorter filters, or fewer instances.")
    if status == HTTPStatus.UNAUTHORIZED:
        return ViewUnreachable(_NOT_ACCEPTED, internal=internal)
    if status == HTTPStatus.NOT_IMPLEMENTED:
        return NoView("This cluster’s engine was started without its view. An operator can turn the view on.")
    # A node also responds with 503 when its view is slow, and the request may then have arrived.
    if is_change and not (sentence and problem.get("title") == "NOT_CURRENT"):
        return OutcomeUnknown(_UNCONFIRMED, internal=internal)
    is_explained = sentence and status == HTTPStatus.SERVICE_UNAVAILABLE
    return ViewUnreachable(sentence if is_explained else _UNREACHABLE, internal=internal)
