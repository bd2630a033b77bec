"""The operator site. It shows every organization, so only operators have access.

Views run in the request's transaction as the system role, but only after the permission check. Operators use the
product's sign-in page, and their session must have shown a second factor.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial, wraps
from typing import Any, cast
from uuid import uuid4

from django.contrib.admin import AdminSite
from django.contrib.auth.views import redirect_to_login
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase
from django.template.response import SimpleTemplateResponse, TemplateResponse
from django.urls import URLPattern, URLResolver, path, reverse

from common.errors import NotPermitted
from config.web.operator_tabs import build_tabs
from tenants.auth import second_factor
from tenants.auth.operators import operator_of, require_writer
from tenants.scoping import as_system

_PERMISSION_KEY = "flowplane.may_operate"


class OperatorSite(AdminSite):
    """Django's admin site in the console's frame."""

    site_header = "Flowplane operators"
    site_title = "Flowplane"
    index_title = "Overview"
    index_template = "admin/fleet.html"
    enable_nav_sidebar = False

    def index(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> TemplateResponse:
        """Show what needs attention."""
        from provisioning.admin import fleet  # noqa: PLC0415 - that package registers its pages with this site

        return super().index(request, fleet.overview() | (extra_context or {}))

    def get_urls(self) -> list[URLPattern | URLResolver]:
        """Add the pages that belong to no model."""
        from billing.admin import journal  # noqa: PLC0415 - as above
        from provisioning.admin import actions  # noqa: PLC0415 - as above

        return [
            path("revenue/", self.admin_view(self.revenue), name="revenue"),
            path("busiest/", self.admin_view(self.busiest), name="busiest"),
            path("upgrades/", self.admin_view(self.upgrades), name="upgrades"),
            path("periodic-jobs/", self.admin_view(self.periodic_jobs), name="periodic_jobs"),
            *journal.list_urls(self),
            *actions.list_urls(self),
            *super().get_urls(),
        ]

    def busiest(self, request: HttpRequest) -> TemplateResponse:
        """Show the clusters that use most CPU."""
        from provisioning.admin import fleet  # noqa: PLC0415 - as above

        return TemplateResponse(request, "admin/busiest.html", self.each_context(request) | fleet.busiest())

    def upgrades(self, request: HttpRequest) -> TemplateResponse:
        """Show the releases in use, and the changes between them."""
        from provisioning.admin import fleet  # noqa: PLC0415 - as above

        return TemplateResponse(request, "admin/upgrades.html", self.each_context(request) | fleet.upgrades(request))

    def periodic_jobs(self, request: HttpRequest) -> TemplateResponse:
        """Show how each of the clock process's jobs is going."""
        from provisioning.admin import periodic_jobs  # noqa: PLC0415 - as above

        context = self.each_context(request) | periodic_jobs.list_jobs()
        return TemplateResponse(request, "admin/periodic_jobs.html", context)

    def revenue(self, request: HttpRequest) -> TemplateResponse:
        """Show a month's revenue, usage and margin by region."""
        from provisioning.admin import revenue  # noqa: PLC0415 - as above

        context = self.each_context(request) | revenue.overview(
            request.GET.get("month"), is_fresh="fresh" in request.GET
        )
        return TemplateResponse(request, "admin/revenue.html", context)

    def each_context(self, request: HttpRequest) -> dict[str, Any]:
        """Link to the console only for members: it would ask any other operator to create an organization."""
        is_member = request.user.is_authenticated and request.user.memberships.exists()
        tabs = build_tabs(self, request) if self.has_permission(request) else {}
        own = {"site_url": self.site_url if is_member else None, "submission": uuid4()}
        return super().each_context(request) | tabs | own

    def get_app_list(self, request: HttpRequest, app_label: str | None = None) -> list[Any]:
        """List models only on an app's own page. Django would build the list for every page."""
        return super().get_app_list(request, app_label) if app_label else []

    def autocomplete_view(self, request: HttpRequest) -> Any:
        """Return the choices of a search field."""
        from tenants.admin.choices import ChoicesView  # noqa: PLC0415 - as above

        return ChoicesView.as_view(admin_site=self)(request)

    def has_permission(self, request: HttpRequest) -> bool:
        """Allow only operators, and only with their second factor."""
        # A page asks several times for each model in its menu.
        if _PERMISSION_KEY not in request.META:
            request.META[_PERMISSION_KEY] = _is_operator(request) and not second_factor.is_missing(request)
        return bool(request.META[_PERMISSION_KEY])

    def admin_view[View: Callable[..., HttpResponseBase]](self, view: View, cacheable: bool = False) -> View:
        """Wrap a view of the site: permission first, then the system role, then the view and its page.

        The page is rendered here because a lazy query of its template would otherwise run after the transaction,
        under a role that sees nothing.
        """
        from tenants.repeats import respond_once  # noqa: PLC0415 - as above

        @wraps(view)
        def as_operator(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponseBase:
            if request.method not in ("GET", "HEAD"):
                require_writer(request)
            as_system()
            respond = partial(view, request, *args, **kwargs)
            response = respond_once(request, operator_of(request), respond) if request.POST else respond()
            return response.render() if isinstance(response, SimpleTemplateResponse) else response

        return super().admin_view(cast(View, as_operator), cacheable)

    def login(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> HttpResponse:
        """Redirect to the product's page for sign-in or the second factor. Deny a user who is not an operator."""
        if request.user.is_authenticated and not _is_operator(request):
            raise NotPermitted(
                "You are signed in with an account that is no operator's. Sign out in the console, or use a private "
                "window, and then sign in as an operator."
            )
        target = request.GET.get("next") or reverse(f"{self.name}:index")
        return redirect_to_login(target, "operator_second_factor" if _is_operator(request) else "account_login")


def _is_operator(request: HttpRequest) -> bool:
    return bool(request.user.is_active and request.user.is_staff)
