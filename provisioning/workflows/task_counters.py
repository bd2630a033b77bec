"""Reads a subscriber's counter of new work from their cluster.

On Kubernetes only the web process may reach a cluster's view. So the clock process asks the web process, with a signed
ticket that is good for one subscription's counter and nothing else.
"""

from __future__ import annotations

from http import HTTPStatus
from urllib.parse import urlsplit
from uuid import UUID

import urllib3
from django.conf import settings
from django.core import signing
from django.db import transaction

from common.errors import NotFound, NotPermitted
from provisioning import selectors
from provisioning.domain.releases import Feature, supports
from provisioning.errors import ViewUnreachable
from provisioning.models import TaskSubscription
from provisioning.selectors.alerts import query_task_subscriptions
from provisioning.workflows.calls import ViewTokens
from provisioning.workflows.reads import query
from tenants.actor import Actor, PrincipalKind
from tenants.roles import Permission
from tenants.scoping import scope

TICKET_HEADER = "Flowplane-Ticket"
_SALT = "task-counter"
_TICKET_SECONDS = 120
# Longer than the web process waits for a cluster.
_TIMEOUT_SECONDS = 20


def fetch_counter(row: TaskSubscription) -> int:
    """Return a subscription's counter, through the web process if its address is known. Raises `ControlPlaneError`."""
    if not settings.STATUS_WEB_URL:
        return _read_counter(row)
    headers = {"Host": urlsplit(settings.PUBLIC_URL).netloc, TICKET_HEADER: issue_ticket(row)}
    try:
        with urllib3.PoolManager(headers=headers, timeout=_TIMEOUT_SECONDS, retries=False) as pool:
            response = pool.request("GET", f"{settings.STATUS_WEB_URL}/task-counter", redirect=False)
    except urllib3.exceptions.HTTPError:
        raise ViewUnreachable("The web process does not respond.") from None
    if response.status != HTTPStatus.OK or not response.data.isdigit():
        raise ViewUnreachable("The web process has not returned the counter.")
    return int(response.data)


def issue_ticket(row: TaskSubscription) -> str:
    """Return a short-lived ticket for a subscription's counter."""
    return signing.dumps([str(row.organization_id), str(row.membership.user_id), str(row.pk)], salt=_SALT)


@transaction.atomic
def redeem_ticket(ticket: str) -> int:
    """Return the counter that a ticket names. Raises `ControlPlaneError`."""
    try:
        organization_id, user_id, row_id = map(UUID, signing.loads(ticket, salt=_SALT, max_age=_TICKET_SECONDS))
    except signing.BadSignature:
        raise NotPermitted("This route is only for Flowplane’s own clock process.") from None
    scope(organization_id=organization_id, user_id=user_id)
    row = query_task_subscriptions().select_related("membership__user").filter(pk=row_id).first()
    if row is None:
        return 0
    return _read_counter(row)


def _read_counter(row: TaskSubscription) -> int:
    user = row.membership.user
    # Without `tasks:manage`, an admin too hears only of the tasks that name them or their groups.
    permissions = frozenset({Permission.TASKS_WORK})
    limits = row.membership.effective_limits
    actor = Actor(PrincipalKind.PERSON, str(user.pk), user.email, row.organization_id, permissions, limits=limits)
    try:
        cluster = selectors.cluster(actor, row.cluster_id, for_tasks=True)
    except NotFound:
        return 0
    if cluster.row.is_asleep:
        # It wakes for a new task, and for one that becomes overdue.
        return row.counter
    wanted = {"postponed": "no"} if supports(cluster.situation.release, Feature.TASK_QUEUES) else {}
    return int(query(actor, cluster, "task-counter", wanted, view_tokens=ViewTokens(is_passive=True))["counter"])
