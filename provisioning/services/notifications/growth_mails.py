"""Mails to owners and admins: when a cluster has grown by itself, and once when something prevents that."""

from __future__ import annotations

from collections.abc import Mapping

from provisioning.domain.enums import OperationKind, OperationState
from provisioning.domain.sizing import GROWTH_ACTOR, MIB_PER_GIB, Obstacle, Resource
from provisioning.models import Cluster, Operation, Size
from tenants import mail
from tenants import services as tenancy
from tenants.models import MailKind, Membership, OutgoingMail
from tenants.roles import Role

_READERS = (Role.OWNER, Role.ADMIN)
_RESOURCES: dict[str, Resource] = {OperationKind.EXPAND_DISK: Resource.DISK, OperationKind.RESIZE: Resource.MEMORY}


def announce_growth(row: Cluster, operation: Operation) -> None:
    """Forget the obstacle of a resource that has just changed, and mail the change if nobody has asked for it."""
    if operation.state != OperationState.SUCCEEDED or operation.kind not in _RESOURCES:
        return
    if row.growth_obstacles:
        record_obstacle(Cluster.objects.get(pk=row.pk), _RESOURCES[operation.kind], None)
    if operation.actor_label == GROWTH_ACTOR:
        _queue(MailKind.CLUSTER_GROWN, row, str(operation.pk))


def record_obstacle(row: Cluster, resource: Resource, obstacle: Obstacle | None) -> None:
    """Store why a locked cluster cannot grow, and mail a reason that is new."""
    if row.growth_obstacles.get(resource) == obstacle:
        return
    if obstacle is None:
        del row.growth_obstacles[resource]
    else:
        row.growth_obstacles[resource] = obstacle
        _queue(MailKind.GROWTH_BLOCKED, row, str(row.pk))
    row.save(update_fields=["growth_obstacles"])


def _queue(kind: MailKind, row: Cluster, subject_id: str) -> None:
    members = Membership.objects.filter(organization=row.organization_id, role__in=_READERS, user__is_active=True)
    for member in members.select_related("user"):
        tenancy.queue_member_mail(kind=kind, member=member, subject_id=subject_id)


def register_topics() -> None:
    """Tell the mail queue how to describe a growth and an obstacle."""
    mail.TOPIC_FINDERS[MailKind.CLUSTER_GROWN] = _find_growth
    mail.TOPIC_FINDERS[MailKind.GROWTH_BLOCKED] = _find_obstacles


def _find_growth(queued: OutgoingMail) -> mail.MailTopic | None:
    operation = Operation.objects.select_related("cluster").filter(pk=queued.subject_id).first()
    if operation is None:
        return None
    if operation.kind == OperationKind.EXPAND_DISK:
        before, after = (f"{mib / MIB_PER_GIB:g} GiB" for mib in operation.changes["disk_mib"])
    else:
        names = dict(Size.objects.values_list("slug", "name"))
        before, after = (names.get(slug, slug) for slug in operation.changes["plan_type"])
    details = {"resource": _RESOURCES[operation.kind].value, "before": before, "after": after}
    return _describe(queued, operation.cluster, details)


def _find_obstacles(queued: OutgoingMail) -> mail.MailTopic | None:
    row = Cluster.objects.filter(pk=queued.subject_id).first()
    if row is None or not row.growth_warnings:
        return None
    return _describe(queued, row, {"warnings": row.growth_warnings})


def _describe(queued: OutgoingMail, row: Cluster, details: Mapping[str, object]) -> mail.MailTopic | None:
    """Return the topic, unless the reader may not see the cluster."""
    reader = (
        Membership.objects.for_organization(row.organization_id).filter(user=queued.user, role__in=_READERS).first()
    )
    if reader is None or not Cluster.objects.named().within(reader.effective_limits).filter(pk=row.pk).exists():
        return None
    return mail.MailTopic(row.name, f"/clusters/{row.pk}/size?organization={row.organization_id}", details)
