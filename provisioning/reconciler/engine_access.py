"""Send revocations to engines, and copy the changes that clients made there into the audit trail.

The clock process delivers each new revocation, so that it does not wait in the workers' queue. In addition, a
reconciliation contacts each node whose status shows a missing revocation or unaudited changes. Both also happen while
the cluster is paused or its region is in maintenance, and a failure does not block the reconciliation.

Design: docs/design/access.md#revocations
"""

from __future__ import annotations

import logging
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime, timedelta
from uuid import uuid5

from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from common.errors import Permanent, Temporary
from provisioning import conditions, executor, workqueue
from provisioning.backends.base import CanSleep, ClusterBackend, KeepsRevocations
from provisioning.backends.engine.access import (
    EngineChange,
    delete_changes,
    encode_revocations,
    read_changes,
    send_revocations,
)
from provisioning.backends.engine.client import NodeClient
from provisioning.domain.cells import cell_of, is_majority_of_each_cell
from provisioning.domain.enums import OPEN_STATES, ConditionType
from provisioning.domain.releases import Feature, supports
from provisioning.domain.revocations import has_token_version
from provisioning.domain.sleep import MAX_WAKE_SECONDS, explain_inability
from provisioning.domain.spec import DesiredCluster, Lifecycle, ObservedCluster
from provisioning.models import Cluster, Operation
from provisioning.planner import Action, RemoveCluster, RetireNodes, StopEngine
from provisioning.policy.kinds import list_kinds
from provisioning.selectors.desired_state import desired_of
from provisioning.workflows.audit_rules import RULES
from tenants import audit
from tenants.actor import SYSTEM, Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.models import Audience, Credential
from tenants.periodic import checkpoint
from tenants.services.revocations import confirm_token_version, list_revocations, raise_token_version

logger = logging.getLogger(__package__)

BATCH = 16
RETRY_AFTER = timedelta(seconds=10)
WAKING_RETRY_AFTER = timedelta(seconds=1)
# The attempts never end, because a node that Flowplane cannot reach may still take clients.
FAST_RETRIES_FOR = timedelta(hours=1)
SLOW_RETRY_AFTER = timedelta(minutes=1)
# A reconciliation begins no further request to a node after this time, so that its lease does not expire.
SYNC_SECONDS = 3.0
# The audit action for an unknown operation, which a later engine release may report.
UNKNOWN_CHANGE = "cluster.setting_changed"
CONTINUED_AFTER_LOSS = "cluster.continued_after_loss"
# The kinds of setting, by the first two letters of a setting's id.
_SETTINGS = {"wh": "webhook", "ex": "export", "so": "source", "er": "erasure", "sk": "sender_key"}


def query_due() -> QuerySet[Cluster]:
    """Return the clusters for which a revocation waits for its delivery."""
    # If a delivery is due later than the slowest retry would be, the database's clock has gone back.
    is_due = Q(audience__delivery_due_at__lte=Now()) | Q(audience__delivery_due_at__gt=Now() + SLOW_RETRY_AFTER)
    return Cluster.objects.filter(is_due)


def deliver_due() -> None:
    """Send the waiting revocations to all their nodes, the newest first. Safe to run concurrently."""
    due = query_due().select_related("audience", "region", "size").order_by("-audience__revocation_number")
    while rows := list(due[:BATCH]):
        checkpoint()
        # Each node gets a thread, so that none waits for one that is down.
        with ThreadPoolExecutor(sum(row.size.nodes for row in rows), thread_name_prefix="revocations") as pool:
            sent = []
            for row in rows:
                revocations = list_revocations(row.audience_id)
                node_ids = _list_receiving_nodes(row)
                sleeper = desired_of(row, lifecycle=Lifecycle.RUNNING) if _may_be_asleep(row) else None
                sent.append(
                    {node_id: pool.submit(_deliver, row, node_id, revocations, sleeper) for node_id in node_ids}
                )
        now = database_now()
        for row, outcomes in zip(rows, sent, strict=True):
            told = [node_id for node_id, outcome in outcomes.items() if not outcome.exception()]
            is_delivered = len(told) == len(outcomes) or _will_others_learn(row, told)
            _record_delivery(row, now, has_failed=not is_delivered)
            if _is_revoking_access(row):
                workqueue.enqueue(row.pk)


def _may_be_asleep(row: Cluster) -> bool:
    """The row may not show yet that the cluster has fallen asleep."""
    return row.lifecycle == Lifecycle.RUNNING and (row.is_asleep or (row.sleeps_when_unused and not row.sleep_obstacle))


def _will_others_learn(row: Cluster, told: Sequence[int]) -> bool:
    """Return whether each other node gets the revocations from one of these before it accepts a token."""
    releases = {row.release_id, row.previous_release_id or row.release_id}
    asks_majority = all(supports(release, Feature.LIVE_REVOCATION) for release in releases)
    return asks_majority and is_majority_of_each_cell(row.size, told)


def _is_revoking_access(row: Cluster) -> bool:
    kinds = list_kinds(lambda declared: declared.revokes_tokens)
    return Operation.objects.filter(cluster=row, kind__in=kinds, state__in=OPEN_STATES).exists()


def _list_receiving_nodes(row: Cluster) -> Sequence[int]:
    if supports(row.release_id, Feature.SCOPES) and not row.deleted_at:
        return range(row.size.nodes)
    return ()


def _record_delivery(row: Cluster, now: datetime, *, has_failed: bool) -> None:
    """Schedule the next attempt, and have the cluster's conditions updated if they are out of date."""
    since = None
    if has_failed:
        since = row.revocation_undelivered_since or now
    if since != row.revocation_undelivered_since:
        Cluster.objects.filter(pk=row.pk).update(revocation_undelivered_since=since)
    due_at = None
    is_overdue = False
    if since is not None and row.lifecycle == Lifecycle.RUNNING:
        logger.warning("a revocation has not reached every node yet", extra={"cluster_id": row.pk})
        if _may_be_asleep(row) and (now - since).total_seconds() < MAX_WAKE_SECONDS:
            due_at = now + WAKING_RETRY_AFTER
        elif now - since < FAST_RETRIES_FOR:
            due_at = now + RETRY_AFTER
        else:
            due_at = now + SLOW_RETRY_AFTER
        is_overdue = now - since >= conditions.MAX_REVOCATION_DELAY
    unchanged = Audience.objects.filter(pk=row.audience_id, revocation_number=row.audience.revocation_number)
    unchanged.update(delivery_due_at=due_at)
    is_shown = bool(conditions.message_of(conditions.from_json(row.conditions), ConditionType.REVOCATIONS_DELIVERED))
    if is_shown != is_overdue:
        workqueue.enqueue(row.pk)


def _resume_delivery(row: Cluster) -> None:
    """Schedule the delivery of the revocations that were made while the cluster was suspended.

    The nodes' statuses are not enough: a node whose management port is unreachable cannot report what it lacks.
    """
    is_interrupted = row.revocation_undelivered_since is not None and row.audience.delivery_due_at is None
    if is_interrupted and row.lifecycle == Lifecycle.RUNNING:
        Cluster.objects.filter(pk=row.pk).update(revocation_undelivered_since=Now())
        Audience.objects.filter(pk=row.audience_id).update(delivery_due_at=Now())


def _reach(backend: ClusterBackend, row: Cluster, node_id: int) -> NodeClient:
    return backend.reach_node(row.pk, node_id, cell_of(row.size, node_id))


def _deliver(
    row: Cluster, node_id: int, revocations: Sequence[tuple[str, int]], sleeper: DesiredCluster | None
) -> None:
    backend = executor.backend_of(row.region_id, row.region.backend)
    try:
        send_revocations(_reach(backend, row, node_id), revocations)
    except Temporary:
        leave_revocations(row, backend, revocations)
        # Only the node can confirm them.
        if sleeper is not None and isinstance(backend, CanSleep):
            backend.wake(sleeper, fencing_token=row.fencing_token)
        raise


def leave_revocations(row: Cluster, backend: ClusterBackend, revocations: Sequence[tuple[str, int]]) -> None:
    """Keep a single node from serving a revoked token between its next start and the delivery."""
    if not isinstance(backend, KeepsRevocations) or explain_inability(row.release_id, row.size.nodes):
        return
    try:
        backend.leave_revocations(row.pk, encode_revocations(revocations))
    except (Temporary, Permanent) as error:
        logger.warning("leaving revocations failed: %s", error.message, extra={"cluster_id": row.pk})


def sync_nodes(row: Cluster, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Send revocations to the nodes that lack some, and collect the nodes' unaudited changes.

    If no node needs either, this sends no SQL statement and no request.
    """
    _resume_delivery(row)
    _adopt_token_version(row, observed)
    _confirm_token_version(row, observed)
    deadline = time.monotonic() + SYNC_SECONDS
    _send_missing_revocations(row, backend, observed, deadline)
    for node in observed.nodes:
        # Always ask a frozen node: its cluster is about to move away, and its status may be seconds old.
        if node.unaudited_changes or (node.is_frozen and node.revoked_through is not None):
            _collect_or_warn(row, _reach(backend, row, node.node_id), deadline)


def _adopt_token_version(row: Cluster, observed: ObservedCluster) -> None:
    """Catch up with a revocation that a restored database, or an adopted cluster's manifest, does not know."""
    version = max((node.revoked_below_version or 0 for node in observed.nodes), default=0)
    if version <= row.audience.token_version:
        return
    # Access may have been revoked since the row was read.
    if Audience.objects.filter(pk=row.audience_id, token_version__lt=version).exists():
        # An open revocation must also end the tokens of the forgotten version.
        raise_token_version(row.audience_id, version + 1 if _is_revoking_access(row) else version)


def _confirm_token_version(row: Cluster, observed: ObservedCluster) -> None:
    if row.audience.oldest_running_version is None:
        return
    desired = desired_of(row, lifecycle=Lifecycle.RUNNING)
    nodes = [*observed.nodes, *map(observed.node, desired.node_ids)]
    if all(has_token_version(desired, node) for node in nodes):
        confirm_token_version(row.audience_id, row.audience.token_version)


def _send_missing_revocations(
    row: Cluster, backend: ClusterBackend, observed: ObservedCluster, deadline: float
) -> None:
    """Update the nodes that lack a revocation. The clock process takes over after a failure or the deadline."""
    latest = row.audience.revocation_number
    behind = [node.node_id for node in observed.nodes if node.revoked_through not in (None, latest)]
    if not latest or not behind:
        return
    revocations = list_revocations(row.audience_id)
    for node_id in list(behind):
        if time.monotonic() >= deadline:
            break
        try:
            send_revocations(_reach(backend, row, node_id), revocations)
            behind.remove(node_id)
        except (Temporary, Permanent) as error:
            logger.warning("sending revocations failed: %s", error.message, extra={"cluster_id": row.pk})
    if behind:
        Audience.objects.filter(pk=row.audience_id, delivery_due_at=None).update(delivery_due_at=Now())


def collect_before(action: Action, row: Cluster, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Collect the changes of each node that this action stops or removes, because its status may be seconds old."""
    deadline = time.monotonic() + SYNC_SECONDS
    for node in observed.nodes:
        is_stopped = isinstance(action, StopEngine | RetireNodes) and node.node_id in action.node_ids
        is_ending = is_stopped or isinstance(action, RemoveCluster)
        if is_ending and node.revoked_through is not None and not node.stopping:
            _collect_or_warn(row, _reach(backend, row, node.node_id), deadline)


def collect_unobserved(row: Cluster, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Collect all nodes' changes before a removal. On Kubernetes, a deleted cluster's observation lists no nodes."""
    used = Credential.objects.filter(audience=row.audience_id, last_used_at__isnull=False)
    if observed.nodes or not supports(row.release_id, Feature.SCOPES) or not used.exists():
        return
    deadline = time.monotonic() + SYNC_SECONDS
    for node_id in range(row.size.nodes):
        # Errors are expected, because the nodes have already stopped if the deletion had an undo window.
        with suppress(Temporary, Permanent):
            _collect(row, _reach(backend, row, node_id), deadline)


def _collect_or_warn(row: Cluster, client: NodeClient, deadline: float) -> None:
    try:
        _collect(row, client, deadline)
    except (Temporary, Permanent) as error:
        logger.warning("collecting changes failed: %s", error.message, extra={"cluster_id": row.pk})


def _collect(row: Cluster, client: NodeClient, deadline: float) -> None:
    """Move a node's changes into the audit trail.

    Call this outside of a transaction, so that the node deletes only changes whose audit events are committed.
    """
    while time.monotonic() < deadline:
        changes = read_changes(client)
        if not changes:
            return
        client_ids = {change.client_id for change in changes}
        found = Credential.objects.filter(audience=row.audience_id, client_id__in=client_ids)
        credentials = {credential.client_id: credential for credential in found}
        reports = {}
        for change in changes:
            event_id = uuid5(row.pk, change.id.hex)
            reports[event_id] = _describe(change, credentials.get(change.client_id))
        audit.record_reported(row, reports)
        delete_changes(client, changes)


def _describe(change: EngineChange, credential: Credential | None) -> tuple[Actor, str, audit.Changes]:
    """Return the actor, the action and the details of a change's audit event.

    The event gets the time of its arrival, so that a reader who follows the trail misses no event. The time of the
    change itself is the detail `made_at`.
    """
    if change.operation == "continue_after_loss":
        # No credential is involved. The operator's decision has its own event.
        return SYSTEM, CONTINUED_AFTER_LOSS, {"made_at": (None, change.at)}
    if credential:
        actor = Actor(PrincipalKind.CREDENTIAL, str(credential.pk), credential.name)
    else:
        actor = Actor(PrincipalKind.CREDENTIAL, "", change.client_id)
    details: dict[str, object] = {"made_at": change.at}
    if change.setting_id:
        details[_SETTINGS[change.setting_id[:2]]] = change.setting_id
    if not change.is_confirmed:
        details["confirmed"] = False
    if change.covers_repeats:
        details["repeats_omitted"] = True
    action = UNKNOWN_CHANGE
    if change.operation in RULES:
        action = RULES[change.operation].action
    return actor, action, {name: (None, value) for name, value in details.items()}
