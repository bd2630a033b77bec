"""Shows what a former member has left in the organization and its clusters, and settles it in one step."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import islice
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now
from django.utils import timezone

from common.errors import ControlPlaneError, InvalidRequest
from provisioning import selectors
from provisioning.errors import NoView
from provisioning.models import Cluster
from provisioning.selectors import ClusterDetail
from provisioning.workflows.calls import make_task_mover
from provisioning.workflows.left_settings import find_settings, list_handed_over, settle_setting
from provisioning.workflows.task_moves import TaskMover
from provisioning.workflows.task_people import check_assignee, placeholder_of
from tenants import audit
from tenants.actor import Actor
from tenants.models import Credential, Departure, FormerAddress, Membership, ScimToken, Webhook
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission
from tenants.services.credentials import revoke_credential
from tenants.services.departures import Item, get_departure, list_items
from tenants.services.federation.scim_tokens import revoke_token
from tenants.services.former_addresses import former_addresses
from tenants.services.webhooks.subscriptions import delete_webhook

MAX_COUNTED = 500
CLUSTERS_PER_PAGE = 20
# Small enough that a cluster's state is still recent at its turn.
_LOADED_AT_ONCE = 100
_SECONDS = 15
# A model can go on naming the person, so a much later request does not rely on what an earlier one found.
_MAX_ROUND = timedelta(minutes=30)
_UNFINISHED = "Some tasks are not moved yet. Send the request again."
_NEEDS_UPGRADE = "If they name the person as a candidate user, complete them or upgrade the cluster first."
_NO_TIME = "There was no time left to ask this cluster. Try again."
_MAY_GO_BACK = "This cluster is being restored or upgraded, which could undo a settlement. Try again afterwards."
_HAS_CHANGED = "This cluster was created, restored or moved during the settlement. Try again."
# Each kind of item, with the permissions to see it and to decide on it.
_RIGHTS = {
    "api_credential": (Permission.CREDENTIALS_READ, Permission.API_CREDENTIALS_WRITE),
    "cluster_credential": (Permission.CREDENTIALS_READ, Permission.CREDENTIALS_WRITE),
    "webhook": (Permission.WEBHOOKS_READ, Permission.WEBHOOKS_WRITE),
    "scim_token": (Permission.MEMBERS_WRITE, Permission.SIGN_IN_WRITE),
}


@dataclass(frozen=True, slots=True)
class Leftover:
    """A credential, a webhook or a SCIM token, or something in the cluster that `id` and `name` then stand for."""

    kind: str
    id: UUID
    name: str
    last_used_at: datetime | None = None
    task_count: int | None = None
    problem: str = ""
    setting_id: str = ""

    @property
    def is_in_cluster(self) -> bool:
        """Whether a cluster stores it. Its problem may then quote workflow state."""
        return self.kind not in _RIGHTS


@dataclass(frozen=True, slots=True)
class _Search:
    """What one request needs in every cluster.

    Attributes:
        own: the addresses that the former member had.
        holders: all earlier holders of those addresses.
        deadline: a monotonic time.
    """

    actor: Actor
    departure: Departure
    own: list[FormerAddress]
    holders: list[FormerAddress]
    deadline: float


def list_leftovers(actor: Actor, departure: Departure, clusters: Iterable[Cluster] | None = None) -> list[Leftover]:
    """Return what the actor may see of a former member's leftovers. Calls these clusters, or all."""
    found = [_describe(actor, item) for item in list_items(actor.organization, departure.item_ids)]
    search = _begin_search(actor, departure)
    in_clusters: list[Leftover] = []
    for cluster in _load_details(actor, _list_clusters(actor) if clusters is None else clusters):
        in_clusters += _visit_cluster(search, cluster, None, None)
    return found + sorted(in_clusters, key=lambda it: (it.name, it.id))


def slice_clusters(actor: Actor, cursor: str) -> Slice[Cluster]:
    """Return the clusters that one page asks, newest first. Each question may wake its cluster."""
    return slice_newest_first(_list_clusters(actor), Page(CLUSTERS_PER_PAGE, cursor))


def settle_departure(
    *, actor: Actor, departure_id: UUID, successor_id: UUID | None = None, keeps_credentials: bool = False
) -> list[Leftover]:
    """Hand the tasks to a successor or release them, and revoke the credentials or hand those over too.

    Return what is left, each with its problem. A cluster that does not answer must not keep a credential alive.
    Raises `InvalidRequest`, `NotFound`, `NotPermitted`.
    """
    departure = get_departure(actor, departure_id)
    members = Membership.objects.for_organization(actor.organization)
    successor = members.filter(pk=successor_id).first() if successor_id else None
    if successor is None and (successor_id or keeps_credentials):
        raise InvalidRequest("Choose a member of the organization as the successor.", field="successor_id")
    address = successor.user.email if successor else ""
    heir = successor if keeps_credentials else None
    # The clusters come first, so that no credential stays locked while one of them is slow.
    left = _settle_clusters(actor, departure, address, heir)
    for item in list_items(actor.organization, departure.item_ids):
        try:
            _settle_item(actor.for_revoking(), item, heir)
        except ControlPlaneError as error:
            left.append(_describe(actor, item, error.message))
    changes = {"email": (departure.email, None), "successor": (None, address or None), "complete": (None, not left)}
    audit.record(actor, action="departure.settled", target=departure, changes=changes)
    stored = Departure.objects.filter(pk=departure.pk)
    if left:
        stored.update(item_ids=[it.id for it in left if not it.is_in_cluster])
    else:
        # What was handed over is the successor's from now on, also in later copies of its cluster.
        setting_ids = sorted(set(departure.setting_ids) - list_handed_over(actor, departure))
        stored.update(item_ids=[], setting_ids=setting_ids, settled_in=[], settling_since=None, settled_at=Now())
    return left


@transaction.atomic
def _settle_item(actor: Actor, item: Item, successor: Membership | None) -> None:
    actor.require(_RIGHTS[_kind_of(item)][1])
    if successor:
        changes = {"email": (None, successor.user.email), "account": (None, successor.user_id)}
        audit.record(actor, action="departure.item_handed_over", target=item, changes=changes)
    elif isinstance(item, Webhook):
        delete_webhook(actor=actor, webhook_id=item.pk)
    elif isinstance(item, ScimToken):
        revoke_token(actor=actor, token_id=item.pk)
    # It may have ended with the credential that created it.
    elif Credential.objects.filter(pk=item.pk, revoked_at=None).exists():
        revoke_credential(actor=actor, credential_id=item.pk)


def _list_clusters(actor: Actor) -> QuerySet[Cluster]:
    # A random order lets a repeated request get past a cluster that uses up the time.
    return Cluster.objects.for_actor(actor).filter(deleted_at=None).order_by("?")


def _load_details(actor: Actor, rows: Iterable[Cluster]) -> Iterator[ClusterDetail]:
    """Yield these clusters in their order. The caller decides what the actor learns of them."""
    reader = replace(actor, permissions=frozenset({Permission.CLUSTERS_READ}))
    remaining = (row.pk for row in rows)
    while ids := list(islice(remaining, _LOADED_AT_ONCE)):
        details = {it.row.pk: it for it in selectors.clusters_with_ids(reader, ids)}
        yield from (details[key] for key in ids if key in details)


def _begin_search(actor: Actor, departure: Departure) -> _Search:
    known = former_addresses(actor.organization)
    holders = list(known.filter(address__in=known.filter(membership_id=departure.pk).values("address")))
    own = [row for row in holders if row.membership_id == departure.pk]
    return _Search(actor, departure, own, holders, time.monotonic() + _SECONDS)


def _name_cluster(actor: Actor, row: Cluster) -> str:
    return row.name if Permission.CLUSTERS_READ in actor.permissions else ""


def _settle_clusters(actor: Actor, departure: Departure, successor: str, heir: Membership | None) -> list[Leftover]:
    """Return what remains in the clusters, and note the progress if they need more than one request."""
    search = _begin_search(actor, departure)
    since = timezone.now()
    settled: set[str] = set()
    if departure.settling_since and since - departure.settling_since < _MAX_ROUND:
        since = departure.settling_since
        settled = set(departure.settled_in)
    left: list[Leftover] = []
    for cluster in _load_details(actor, _list_clusters(actor)):
        if cluster.row.timeline_name in settled:
            continue
        if found := list(_visit_cluster(search, cluster, successor, heir)):
            left += found
        else:
            settled.add(cluster.row.timeline_name)
    if not left:
        # A quick restore may have begun and ended meanwhile, while there was no settlement for it to reopen.
        changed = [row for row in _list_clusters(actor) if row.timeline_name not in settled]
        left = [Leftover("tasks", row.pk, _name_cluster(actor, row), problem=_HAS_CHANGED) for row in changed]
    stored = Departure.objects.filter(pk=departure.pk)
    if time.monotonic() < search.deadline:
        stored.update(settled_in=[], settling_since=None)
    else:
        stored.update(settled_in=sorted(settled), settling_since=since)
    return left


def _visit_cluster(
    search: _Search, cluster: ClusterDetail, successor: str | None, heir: Membership | None
) -> Iterator[Leftover]:
    """Yield what remains or may remain in a cluster. Without a `successor`, change nothing."""
    actor = search.actor
    row = cluster.row
    name = _name_cluster(actor, row)
    if row.may_lose_changes:
        yield Leftover("tasks", row.pk, name, problem=_MAY_GO_BACK)
        return
    if search.departure.setting_ids:
        unread = Leftover("cluster_settings", row.pk, name, problem=_NO_TIME)
        if time.monotonic() < search.deadline:
            yield from _visit_settings(search, cluster, unread, heir, is_settling=successor is not None)
        else:
            yield unread
    count, problem = None, _NO_TIME
    try:
        actor.require(Permission.TASKS_MANAGE)
        actor.require(Permission.TASKS_WORK)
        if time.monotonic() < search.deadline:
            count, problem = _visit(search, make_task_mover(actor, cluster, search.deadline), successor)
    except NoView:
        return
    except ControlPlaneError as error:
        problem = error.message
    if count or problem:
        yield Leftover("tasks", row.pk, name, task_count=count, problem=problem)


def _visit_settings(
    search: _Search, cluster: ClusterDetail, unread: Leftover, heir: Membership | None, *, is_settling: bool
) -> Iterator[Leftover]:
    """Yield the settings that remain in one cluster, or `unread` if the cluster fails."""
    actor = search.actor
    try:
        actor.require(Permission.CLUSTERS_READ)
        for kind, setting_id in find_settings(actor, cluster, search.departure):
            if is_settling:
                settle_setting(actor, cluster, kind, setting_id, heir)
            else:
                yield replace(unread, kind=f"cluster_{kind}", setting_id=setting_id, problem="")
    except NoView:
        return
    except ControlPlaneError as error:
        yield replace(unread, problem=error.message)


def _visit(search: _Search, mover: TaskMover, successor: str | None) -> tuple[int | None, str]:
    unfinished = _UNFINISHED if mover.moves_candidates else f"{_UNFINISHED} {_NEEDS_UPGRADE}"
    if mover.clear(search.holders):
        return None, unfinished
    assignees = [placeholder_of(row) if row.reused_at else row.address for row in search.own]
    lists = ("mine", "groups")
    keys = {task["key"] for name in lists for task in islice(mover.list_tasks(assignees, name), MAX_COUNTED)}
    count = min(len(keys), MAX_COUNTED)
    if successor is None or not count:
        return count, ""
    if successor:
        check_assignee(search.actor, mover.cluster.pk, successor, mover.clear)
    is_complete = mover.move(assignees, successor) and mover.replace_candidates(assignees, successor)
    return None, "" if is_complete else unfinished


def _kind_of(item: Item) -> str:
    if isinstance(item, Credential):
        return "cluster_credential" if item.audience_id else "api_credential"
    return "webhook" if isinstance(item, Webhook) else "scim_token"


def _describe(actor: Actor, item: Item, problem: str = "") -> Leftover:
    kind = _kind_of(item)
    if _RIGHTS[kind][0] not in actor.for_revoking().permissions:
        return Leftover(kind, item.pk, "", problem=problem)
    return Leftover(kind, item.pk, item.name, getattr(item, "last_used_at", None), problem=problem)
