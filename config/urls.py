"""The root URL configuration."""

from __future__ import annotations

from django.contrib import admin
from django.urls import include, path

from billing.api.events import stripe_event
from billing.entitlements import count_free_organizations, plan_of
from config.monitoring import health, metrics
from provisioning.api.moves import placement
from provisioning.api.view.task_members import task_counter
from tenants.api.scim.view import scim
from tenants.api.views import PlanLookup

urlpatterns = [
    path("healthz", health.healthz, name="healthz"),
    path("readyz", health.readyz, name="readyz"),
    path("metrics", metrics.metrics, name="metrics"),
    path("placement", placement, name="placement"),
    path("task-counter", task_counter, name="task_counter"),
    path("api/v1/", include("config.web.api_urls")),
    path("", include("tenants.api.token_urls")),
    *(
        path(f"scim/v2/{rest}", scim, {"plans": PlanLookup(plan_of, count_free_organizations)})
        for rest in ("", "<path:resource>")
    ),
    path("stripe/events", stripe_event, name="stripe_event"),
    path("operator/", admin.site.urls),
    path("accounts/", include("console.account_urls")),
    path("", include("console.urls")),
]

handler400 = "config.web.problems.on_400"
handler403 = "config.web.problems.on_403"
handler404 = "config.web.problems.on_404"
handler500 = "config.web.problems.on_500"
