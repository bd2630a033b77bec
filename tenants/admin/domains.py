"""The operator site's page for organizations' domains."""

from __future__ import annotations

from functools import partial
from uuid import UUID

from django.contrib import admin
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import URLPattern, path

from tenants.admin.base import OperatorAdmin, operator_of
from tenants.admin.forms import ReasonForm
from tenants.models import Domain
from tenants.services.federation.domains import set_verified


@admin.register(Domain)
class DomainAdmin(OperatorAdmin):
    """Domains. A superuser verifies one where DNS cannot, and revokes that when a domain changes hands."""

    list_display = fields = readonly_fields = ("name", "organization", "created_at", "verified_at")
    search_fields = ("name", "organization__name")
    list_select_related = ("organization",)
    ordering = ("name", "id")

    def get_urls(self) -> list[URLPattern]:
        """Add both actions ahead of Django's catch-all object URL."""
        view = self.admin_site.admin_view(self.decide)
        return [
            path("<uuid:object_id>/verify/", view, {"is_verified": True}, "tenants_domain_verify"),
            path("<uuid:object_id>/revoke/", view, {"is_verified": False}, "tenants_domain_revoke"),
            *super().get_urls(),
        ]

    def decide(self, request: HttpRequest, object_id: UUID, is_verified: bool) -> HttpResponse:
        """Ask for a reason, then verify the domain or revoke that."""
        row = get_object_or_404(Domain, pk=object_id)
        return self.confirm(
            request,
            row,
            partial(set_verified, actor=operator_of(request), domain=row, is_verified=is_verified),
            title="Verify domain" if is_verified else "Revoke verification",
            explanation=(
                f"While the domain is verified, “{row.organization.name}” can create accounts for its addresses, and "
                "make them members. The organization’s audit trail records your name and your reason."
            ),
            success="The domain is verified." if is_verified else "The domain is no longer verified.",
            form_class=ReasonForm,
        )
