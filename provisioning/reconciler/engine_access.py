"""Brings revocations to engines, and their changes into the audit trail (ADR 38).

The clock process delivers a new revocation, whatever the queue holds. A reconciliation serves each node whose status
shows that it lacks one, or has changes. Neither a pause nor maintenance holds this up, and it holds up nothing.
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
from provisioning.backends.base import ClusterBackend
from provisioning.backends.engine.access import EngineChange, delete_changes, read_changes, send_revocations
from provisioning.backends.engine.client import NodeClient
from provisioning.domain.enums import ConditionType
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import Lifecycle, ObservedCluster
from provisioning.models import Cluster
from provisioning.planner import Action, RemoveCluster, RetireNodes, StopEngine
from provisioning.workflows.audit_rules import RULES
from tenants import audit
from tenants.actor import SYSTEM, Actor, PrincipalKind
from tenants.db_time import database_now
from tenants.models import Audience, Credential
from tenants.services.revocations import list_revocations

logger = logging.getLogger(__package__)

BATCH = 16
RETRY_AFTER = timedelta(seconds=10)
# The attempts never end, because a node that Flowplane cannot reach may still take clients.
FAST_RETRIES_FOR = timedelta(hours=1)
SLOW_RETRY_AFTER = timedelta(minutes=1)
# No further request begins after this, because the lease must last.
SYNC_SECONDS = 3.0
# A later release may have further operations.
UNKNOWN_CHANGE = "cluster.setting_changed"
CONTINUED_AFTER_LOSS = "cluster.continued_after_loss"
_SETTINGS = {"wh": "webhook", "ex": "export", "so": "source", "er": "erasure", "sk": "sender_key"}


def _due() -> QuerySet[Cluster]:
    # A later time than a retry's means that the clock has gone back.
    is_due = Q(audience__delivery_due_at__lte=Now()) | Q(audience__delivery_due_at__gt=Now() + SLOW_RETRY_AFTER)
    return Cluster.objects.filter(is_due)


def has_due() -> bool:
    """Return whether a revocation waits for its delivery."""
    return _due().exists()


def deliver_due() -> None:
    """Send the waiting revocations to all their nodes, the newest first. Safe to run concurrently."""
    due = _due().select_related("audience", "region", "size").order_by("-audience__revocation_number")
    while rows := list(due[:BATCH]):
        with ThreadPoolExecutor(BATCH, thread_name_prefix="revocations") as pool:
            sent = []
            for row in rows:
                revocations = list_revocations(row.audience_id)
                nodes = row.size.nodes if supports(row.release_id, Feature.SCOPES) and not row.deleted_at else 0
                sent.append([pool.submit(_deliver, row, node_id, revocations) for node_id in range(nodes)])
        now = database_now()
        for row, outcomes in zip(rows, sent, strict=True):
            has_failed = any(outcome.exception() for outcome in outcomes)
            _record_delivery(row, now, has_failed=has_failed)


def _record_delivery(row: Cluster, now: datetime, *, has_failed: bool) -> None:
    """Schedule the next attempt, and have the cluster's conditions updated if they are out of date."""
    since = (row.revocation_undelivered_since or now) if has_failed else None
    if since != row.revocation_undelivered_since:
        Cluster.objects.filter(pk=row.pk).update(revocation_undelivered_since=since)
    due_at = None
    is_overdue = False
    if since is not None and row.lifecycle == Lifecycle.RUNNING:
        logger.warning("a revocation has not reached every node yet", extra={"cluster_id": row.pk})
        due_at = now + (RETRY_AFTER if now - since < FAST_RETRIES_FOR else SLOW_RETRY_AFTER)
        is_overdue = now - since >= conditions.MAX_REVOCATION_DELAY
    unchanged = Audience.objects.filter(pk=row.audience_id, revocation_number=row.audience.revocation_number)
    unchanged.update(delivery_due_at=due_at)
    is_shown = bool(conditions.message_of(conditions.from_json(row.conditions), ConditionType.REVOCATIONS_DELIVERED))
    if is_shown != is_overdue:
        workqueue.enqueue(row.pk)


def _resume_delivery(row: Cluster) -> None:
    """Send what was revoked during a suspension. A node with an unreachable port cannot show that it lacks this."""
    is_interrupted = row.revocation_undelivered_since is not None and row.audience.delivery_due_at is None
    if is_interrupted and row.lifecycle == Lifecycle.RUNNING:
        Cluster.objects.filter(pk=row.pk).update(revocation_undelivered_since=Now())
        Audience.objects.filter(pk=row.audience_id).update(delivery_due_at=Now())


def _deliver(row: Cluster, node_id: int, revocations: Sequence[tuple[str, int]]) -> None:
    send_revocations(executor.backend_of(row.region_id, row.region.backend).reach_node(row.pk, node_id), revocations)


def sync_nodes(row: Cluster, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Serve the nodes that need it. Otherwise this takes neither a statement nor a request."""
    _resume_delivery(row)
    deadline, number = time.monotonic() + SYNC_SECONDS, row.audience.revocation_number
    behind = [it.node_id for it in observed.nodes if number and it.revoked_through not in (None, number)]
    revocations = list_revocations(row.audience_id) if behind else []
    try:
        while behind and time.monotonic() < deadline:
            send_revocations(backend.reach_node(row.pk, behind[-1]), revocations)
            behind.pop()
    except (Temporary, Permanent) as error:
        logger.warning("sending revocations failed: %s", error.message, extra={"cluster_id": row.pk})
    if behind:
        Audience.objects.filter(pk=row.audience_id, delivery_due_at=None).update(delivery_due_at=Now())
    for node in observed.nodes:
        # A frozen node is about to be left behind, and its status may be seconds old.
        if node.unaudited_changes or (node.is_frozen and node.revoked_through is not None):
            _collect_or_warn(row, backend.reach_node(row.pk, node.node_id), deadline)


def collect_before(action: Action, row: Cluster, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Ask the nodes that this action stops or removes, because their status may be seconds old."""
    deadline = time.monotonic() + SYNC_SECONDS
    named = action.node_ids if isinstance(action, StopEngine | RetireNodes) else ()
    for node in observed.nodes:
        ends = isinstance(action, RemoveCluster) or node.node_id in named
        if ends and node.revoked_through is not None and not node.stopping:
            _collect_or_warn(row, backend.reach_node(row.pk, node.node_id), deadline)


def collect_unobserved(row: Cluster, backend: ClusterBackend, observed: ObservedCluster) -> None:
    """Ask all nodes of a cluster whose removal begins. On Kubernetes, its observation lists none."""
    used = Credential.objects.filter(audience=row.audience_id, last_used_at__isnull=False)
    if observed.nodes or not supports(row.release_id, Feature.SCOPES) or not used.exists():
        return
    deadline = time.monotonic() + SYNC_SECONDS
    for node_id in range(row.size.nodes):
        # After an undo window, they have stopped.
        with suppress(Temporary, Permanent):
            _collect(row, backend.reach_node(row.pk, node_id), deadline)


def _collect_or_warn(row: Cluster, client: NodeClient, deadline: float) -> None:
    try:
        _collect(row, client, deadline)
    except (Temporary, Permanent) as error:
        logger.warning("collecting changes failed: %s", error.message, extra={"cluster_id": row.pk})


def _collect(row: Cluster, client: NodeClient, deadline: float) -> None:
    """Outside of a transaction, so that a node forgets only what is committed."""
    while time.monotonic() < deadline and (changes := read_changes(client)):
        found = Credential.objects.filter(audience=row.audience_id, client_id__in={it.client_id for it in changes})
        credentials = {it.client_id: it for it in found}
        reports = {uuid5(row.pk, it.id.hex): _describe(it, credentials.get(it.client_id)) for it in changes}
        audit.record_reported(row, reports)
        delete_changes(client, changes)


def _describe(change: EngineChange, credential: Credential | None) -> tuple[Actor, str, audit.Changes]:
    """The event has the time of its arrival, so that a reader who follows the trail misses none."""
    if change.operation == "continue_after_loss":
        # No credential is involved. The operator's decision has its own event.
        return SYSTEM, CONTINUED_AFTER_LOSS, {"made_at": (None, change.at)}
    names = (str(credential.pk), credential.name) if credential else ("", change.client_id)
    details: dict[str, object] = {"made_at": change.at}
    if change.setting_id:
        details[_SETTINGS[change.setting_id[:2]]] = change.setting_id
    if not change.is_confirmed:
        details["confirmed"] = False
    if change.covers_repeats:
        details["repeats_omitted"] = True
    action = RULES[change.operation].action if change.operation in RULES else UNKNOWN_CHANGE
    return Actor(PrincipalKind.CREDENTIAL, *names), action, {name: (None, value) for name, value in details.items()}
