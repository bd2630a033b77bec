"""Operator site page for organizations, with their clusters' resource totals."""

from __future__ import annotations

from typing import Any

from django.contrib import admin
from django.db.models import OuterRef, QuerySet, Subquery
from django.db.models.functions import Coalesce
from django.http import HttpRequest
from django.urls import reverse
from django.utils.html import format_html_join
from django.utils.safestring import SafeString
from django.utils.text import capfirst

from billing.entitlements import plan_of
from billing.models import Invoice, LimitException, Subscription
from billing.selectors.service import find_acceptance, is_approved
from provisioning.admin.actions import SuspensionFilter
from provisioning.admin.rooms import format_gib
from provisioning.models import Cluster, Operation
from provisioning.monitoring.capacity import ALLOTTED
from provisioning.selectors.quota import measure_quota
from provisioning.services.operator.region_access import list_confining, list_reserved
from tenants.admin import people
from tenants.admin.display import link, list_of, page_of
from tenants.models import AuditEvent, Credential, Organization


@admin.register(Organization)
class OrganizationUsageAdmin(people.OrganizationAdmin):
    """Adds cluster totals, which the `tenants` app cannot import."""

    list_display = ("label", "owner", "members", "clusters", "memory", "disk", "created_at")
    list_filter = (SuspensionFilter, "created_at")
    readonly_fields = ("id", "created_at", "clusters", "memory", "disk", "limits", "terms", "regions", "related")
    fields = ("name", *readonly_fields)

    def get_queryset(self, request: HttpRequest) -> QuerySet[Organization]:
        """Annotate each organization with its cluster totals, excluding the temporary copies of restore tests."""
        own = Cluster.objects.live().filter(organization=OuterRef("pk"), drill_of=None).values("organization")
        sums = {name: Coalesce(Subquery(own.annotate(sum=total).values("sum")), 0) for name, total in ALLOTTED.items()}
        rows: QuerySet[Organization] = super().get_queryset(request).annotate(**sums)
        return rows

    @admin.display(description="name", ordering="name")
    def label(self, row: Organization) -> str:
        """Return the name with the start of the id."""
        return str(row)

    @admin.display(description="see also")
    def related(self, row: Organization) -> SafeString:
        """Return links to the organization's rows on other pages, and to the form that changes its limits."""
        exception = LimitException.objects.filter(organization=row).first()
        new = f"{reverse('admin:billing_limitexception_add')}?organization={row.pk}"
        links = [link(page_of(exception) if exception else new, "Limit exception")]
        for model in (Subscription, Invoice, Operation, Credential, AuditEvent):
            links.append(
                link(list_of(model, organization__id__exact=row.pk), capfirst(model._meta.verbose_name_plural))
            )
        return format_html_join(" · ", "{}", zip(links))

    @admin.display(ordering="cluster_count")
    def clusters(self, row: Any) -> SafeString:
        """Return the number of clusters, linked to their list."""
        return link(list_of(Cluster, organization__id__exact=row.pk), row.cluster_count)

    @admin.display(description="allotted memory", ordering="memory_mib")
    def memory(self, row: Any) -> str:
        """Return the total memory of the running clusters."""
        return format_gib(row.memory_mib)

    @admin.display(description="allotted disk", ordering="disk_mib")
    def disk(self, row: Any) -> str:
        """Return the total disk space of all clusters."""
        return format_gib(row.disk_mib)

    def terms(self, row: Organization) -> str:
        """Return which terms of service it has accepted, and whether it is approved."""
        accepted = find_acceptance(row.pk)
        text = (
            f"Accepted version {accepted.version} on {accepted.accepted_at:%Y-%m-%d}." if accepted else "None accepted."
        )
        return f"{text} An operator has approved it." if is_approved(row.pk) else text

    def regions(self, row: Organization) -> str:
        """Return the regions to which it is confined, and those that are reserved for it."""
        confining, reserved = list_confining(row), list_reserved(row)
        text = f"Confined to {', '.join(confining)}." if confining else "Not confined."
        return f"{text} Reserved for it: {', '.join(reserved)}." if reserved else text

    def limits(self, row: Organization) -> str:
        """Return the limits in force, with exceptions, and how much of them the clusters use."""
        plan = plan_of(row.pk)
        quota = measure_quota(row.pk, plan)
        used = [f"{quota.used} of {quota.limit} clusters"]
        used += [f"{each.used_mib:,} of {each.limit_mib:,} MiB of {each.resource}" for each in quota.limited]
        others = f"up to {plan.max_members} members, and {plan.max_credentials_per_cluster} credentials per cluster"
        return f"Plan {plan.name}: {', '.join(used)}; {others}"
