"""Read service notices, and whom they concern."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import F, OuterRef, Q, QuerySet
from django.db.models.functions import Now
from django.utils import timezone

from provisioning.domain.notices import HISTORY, MAX_OPEN_NOTICES, STATUS_PATH, NoticeKind, state_at
from provisioning.models import Announcement, Cluster, Move, Region
from tenants.actor import Actor
from tenants.models import Closure, ClosureState, MailKind, Membership, Organization, OutgoingMail, User
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission, Role


@dataclass(frozen=True, slots=True)
class NoticeUpdate:
    """What an operator has added to a notice."""

    id: str
    at: datetime
    text: str


@dataclass(frozen=True, slots=True)
class NoticeDetail:
    """A notice as people read it. The newest update is first. `is_reserved` says that one of its regions is."""

    row: Announcement
    title: str
    updates: Sequence[NoticeUpdate]
    is_reserved: bool = False

    @property
    def state(self) -> str:
        """See `state_of`."""
        return state_of(self.row)

    @property
    def mark(self) -> str:
        """The class of its banner."""
        marks: dict[str, str] = {NoticeKind.OUTAGE: "stops", NoticeKind.DISRUPTION: "waits"}
        return marks.get(self.row.kind, "")

    @property
    def path(self) -> str:
        """Its place on the status page, or "" if it is not public."""
        return f"{STATUS_PATH}#notice-{self.row.pk}" if self.row.published_at and not self.is_reserved else ""


def state_of(row: Announcement) -> str:
    """Return `draft`, `scheduled`, `ongoing` or `ended`."""
    return "draft" if row.is_draft else state_at(timezone.now(), row.starts_at, row.ends_at)


def describe_notices(found: Iterable[Announcement]) -> list[NoticeDetail]:
    """Return the details of notices. One query if any has regions."""
    rows = list(found)
    regions = Region.objects.filter(pk__in={slug for row in rows for slug in row.regions})
    names = {region.pk: region.name for region in regions}
    reserved = {region.pk for region in regions if region.reserved_for}
    details = []
    for row in rows:
        where = ", ".join(names.get(slug, slug) for slug in row.regions)
        updates = [NoticeUpdate(it["id"], datetime.fromisoformat(it["at"]), it["text"]) for it in row.updates]
        is_reserved = row.is_private or not reserved.isdisjoint(row.regions)
        details.append(NoticeDetail(row, row.kind.capitalize() + (where and f" in {where}"), updates, is_reserved))
    return details


def current_notices(actor: Actor) -> list[NoticeDetail]:
    """Return the banners of the actor's organization. One query, unless there is a notice."""
    if not Announcement.objects.filter(is_draft=False).exclude(ends_at__lte=Now()).exists():
        return []
    return describe_notices(_query_current(actor.organization_id).order_by("-created_at"))


def page_of_notices(actor: Actor, page: Page) -> Slice[Announcement]:
    """Return a page of the notices that `current_notices` has."""
    actor.require(Permission.ORGANIZATION_READ)
    return slice_newest_first(_query_current(actor.organization), page, time_field="created_at")


def public_notices(*, with_ended: bool = False) -> list[NoticeDetail]:
    """Return what anybody may read. Those that have ended come last."""
    rows = Announcement.objects.exclude(published_at=None).exclude(
        ends_at__lte=Now() - HISTORY if with_ended else Now()
    )
    reserved = ArraySubquery(Region.objects.exclude(reserved_for=[]).values("pk"))
    rows = rows.filter(is_private=False).exclude(regions__overlap=reserved)
    return describe_notices(rows.order_by(F("ends_at").desc(nulls_first=True), "-published_at")[: 2 * MAX_OPEN_NOTICES])


def _query_current(organization_id: UUID | None) -> QuerySet[Announcement]:
    is_concerned = Q(regions=[])
    if organization_id:
        own = Cluster.objects.for_organization(organization_id).named()
        is_concerned |= Q(regions__overlap=ArraySubquery(own.values("region")))
        left = _query_recoveries(OuterRef("published_at")).filter(organization=organization_id)
        is_concerned |= Q(regions__overlap=ArraySubquery(left.values("old_region")))
    return Announcement.objects.filter(is_concerned, is_draft=False).exclude(ends_at__lte=Now())


def _query_recoveries(since: datetime | OuterRef) -> QuerySet[Move]:
    """A lost region's notice tells of repeated jobs, so it still concerns the clusters that were recovered from it."""
    return Move.objects.filter(is_recovery=True, switched_at__gte=since)


def query_affected(row: Announcement) -> QuerySet[Organization]:
    """Return the organizations that get a notice's banner."""
    if not row.regions:
        closed = Closure.objects.filter(state=ClosureState.COMPLETED, account_id=None)
        return Organization.objects.exclude(pk__in=closed.values("organization"))
    is_affected = Q(pk__in=Cluster.objects.named().filter(region__in=row.regions).values("organization"))
    if row.published_at:
        left = _query_recoveries(row.published_at).filter(old_region__in=row.regions)
        is_affected |= Q(pk__in=left.values("organization"))
    return Organization.objects.filter(is_affected)


def query_recipients(row: Announcement) -> QuerySet[User]:
    """Return the accounts of `query_readers`."""
    return User.objects.filter(pk__in=query_readers(row).values("user"))


def query_readers(row: Announcement) -> QuerySet[Membership]:
    """Return the owners and admins to mail. Those who were told before stay, even if their cluster has moved since."""
    told = OutgoingMail.objects.filter(kind=MailKind.SERVICE_NOTICE, subject_id__startswith=str(row.pk))
    members = Membership.objects.filter(
        Q(organization__in=query_affected(row)) | Q(user__in=told.values("user")), role__in=(Role.OWNER, Role.ADMIN)
    )
    return members.filter(user__is_active=True)
