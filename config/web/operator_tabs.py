"""The operator site's navigation: a tab for each job, and the pages that the job needs."""

from __future__ import annotations

from django.apps import apps
from django.contrib.admin import AdminSite
from django.http import HttpRequest
from django.urls import reverse
from django.utils.text import capfirst

from console.navigation import Link

# A page is a model's label, or the URL name of a page without a model. A tab opens its first page.
TABS = {
    "Overview": ("index", "periodic_jobs"),
    "Clusters": (
        "provisioning.Cluster",
        "busiest",
        "provisioning.Operation",
        "provisioning.Backup",
        "provisioning.Orphan",
    ),
    "Organizations": (
        "tenants.Organization",
        "tenants.User",
        "tenants.Invitation",
        "tenants.Domain",
        "tenants.Credential",
        "tenants.Closure",
        "provisioning.SanctionCase",
        "billing.LimitException",
        "provisioning.Announcement",
    ),
    "Regions": ("provisioning.Region",),
    "Upgrades": (
        "upgrades",
        "provisioning.FleetUpgrade",
        "provisioning.WaveMember",
        "provisioning.Release",
        "provisioning.Channel",
    ),
    "Billing": (
        "revenue",
        "journal",
        "billing.Invoice",
        "billing.Receivable",
        "billing.Payment",
        "billing.Adjustment",
        "billing.Subscription",
        "billing.BillingAccount",
        "billing.Payer",
        "billing.RegionCost",
        "billing.Seller",
        "billing.VatRate",
        "billing.ExchangeRate",
        "billing.NumberSeries",
    ),
    "Catalogue": ("provisioning.Size", "billing.Plan", "billing.PriceBook", "billing.Coupon", "billing.ServiceRules"),
    "Audit": (
        "tenants.AuditEvent",
        "tenants.OutgoingMail",
        "tenants.OperatorToken",
        "tenants.SigningKey",
        "provisioning.Installation",
    ),
}
_PAGE_TITLES = {"index": "Fleet", "periodic_jobs": "Periodic jobs"}


def build_tabs(site: AdminSite, request: HttpRequest) -> dict[str, list[Link]]:
    """Return the tabs and the current tab's pages, without those that the operator may not view."""
    tabs: list[Link] = []
    current: list[Link] = []
    for title, names in TABS.items():
        if pages := [link for name in names if (link := _link_to(name, site, request))]:
            is_current = any(page.is_current for page in pages)
            tabs.append(Link(title, pages[0].url, is_current))
            current += pages if is_current else []
    return {"tabs": tabs, "tab_pages": current}


def _link_to(name: str, site: AdminSite, request: HttpRequest) -> Link | None:
    if "." not in name:
        url = reverse(f"admin:{name}")
        return Link(_PAGE_TITLES.get(name, name.capitalize()), url, request.path == url)
    page = site.get_model_admin(apps.get_model(name))
    if not page.has_view_permission(request):
        return None
    url = reverse(f"admin:{page.opts.app_label}_{page.opts.model_name}_changelist")
    return Link(str(capfirst(page.opts.verbose_name_plural)), url, request.path.startswith(url))
