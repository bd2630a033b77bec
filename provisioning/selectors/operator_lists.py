"""Read the rows of all organizations for the operator API. A page takes a constant number of statements."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from django.db.models import OuterRef, Prefetch, QuerySet, Subquery, prefetch_related_objects

from billing.models import Invoice, Payment
from billing.selectors.payments import load_payment_states
from common.errors import InvalidRequest, NotFound
from provisioning.models import (
    Announcement,
    Cluster,
    FleetUpgrade,
    Operation,
    Region,
    SanctionCase,
    SelfTest,
    WaveMember,
)
from provisioning.selectors.clusters import with_operation
from provisioning.selectors.operations import operations_across_organizations
from tenants.actor import Actor
from tenants.models import AuditEvent, Closure, Credential, Membership, Organization, User
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import OperatorRole, Role


@dataclass(frozen=True, slots=True)
class OperatorList:
    """One kind of row. Without a `time_field`, it is ordered by key. `complete` adds to the rows of a page."""

    select: Callable[[], QuerySet[Any]]
    time_field: str = "created_at"
    complete: Callable[[Sequence[Any]], None] = lambda _rows: None

    def page(self, actor: Actor, page: Page) -> Slice[Any]:
        """Return a page of the rows. Raises `InvalidRequest` for its cursor."""
        actor.require_role(OperatorRole.VIEWER)
        rows = self.select()
        found = (
            slice_newest_first(rows, page, time_field=self.time_field) if self.time_field else _slice_by_key(rows, page)
        )
        self.complete(found.items)
        return found

    def get(self, actor: Actor, key: object) -> Any:
        """Return one row. Raises `NotFound`."""
        for row in self.page(actor, Page(filters={"pk": str(key)})):
            return row
        raise NotFound(f"There is no such {self.select().model._meta.verbose_name}.")


def _slice_by_key(rows: QuerySet[Any], page: Page) -> Slice[Any]:
    found = list(rows.filter(**page.filters, pk__gte=page.cursor).order_by("pk")[: page.limit + 1])
    if page.cursor and (not found or found[0].pk != page.cursor):
        raise InvalidRequest("This cursor is not valid. Start again without it.", field="cursor")
    return Slice(found[: page.limit], found[-1].pk if len(found) > page.limit else "")


def _select_organizations() -> QuerySet[Any]:
    owners = Membership.objects.filter(organization=OuterRef("pk"), role=Role.OWNER)
    return Organization.objects.annotate(owner_email=Subquery(owners.values("user__email")))


def _add_details(rows: Sequence[Any]) -> None:
    by_id = {row.pk: row for row in rows}
    for detail in operations_across_organizations(Operation.objects.filter(pk__in=by_id)):
        by_id[detail.id].detail = detail


def _add_self_tests(rows: Sequence[Any]) -> None:
    latest = {test.region_id: test for test in SelfTest.objects.filter(region__in=rows).order_by("created_at")}
    for row in rows:
        row.self_test = latest.get(row.pk)


def _add_payment_states(rows: Sequence[Any]) -> None:
    prefetch_related_objects(rows, Prefetch("payments", Payment.objects.order_by("created_at", "pk")))
    states = load_payment_states(rows)
    for row in rows:
        row.payment_state = states[row.pk]


ORGANIZATIONS = OperatorList(_select_organizations)
USERS = OperatorList(User.objects.all, time_field="date_joined")
CLOSURES = OperatorList(Closure.objects.all)
CLUSTERS = OperatorList(lambda: with_operation(Cluster.objects.live()))
NOTICES = OperatorList(Announcement.objects.all)
CREDENTIALS = OperatorList(Credential.objects.all)
REGIONS = OperatorList(Region.objects.all, time_field="", complete=_add_self_tests)
OPERATIONS = OperatorList(Operation.objects.all, complete=_add_details)
INVOICES = OperatorList(lambda: Invoice.objects.select_related("credits"), complete=_add_payment_states)
AUDIT_EVENTS = OperatorList(AuditEvent.objects.all, time_field="at")
FLEET_UPGRADES = OperatorList(FleetUpgrade.objects.all)
WAVE_MEMBERS = OperatorList(lambda: WaveMember.objects.select_related("maintenance"))
CASES = OperatorList(SanctionCase.objects.all)
