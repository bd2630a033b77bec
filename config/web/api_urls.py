"""The routes under /api/v1/. Each app lists its own."""

from __future__ import annotations

from django.urls import include, path
from drf_spectacular.views import SpectacularJSONAPIView

from billing.entitlements import count_free_organizations, plan_of
from config.web.openapi import OperatorSchemaGenerator
from tenants.api.strict import StrictView
from tenants.api.urls import routes


class OpenApiView(StrictView, SpectacularJSONAPIView):
    """The OpenAPI document."""


urlpatterns = [
    *routes(plan_of=plan_of, count_free=count_free_organizations),
    path("", include("provisioning.api.urls")),
    path("", include("tenants.api.logins")),
    path("", include("tenants.api.webhooks")),
    path("", include("provisioning.api.trust_rules")),
    path("", include("console.api.urls")),
    path("billing/", include("billing.api.urls")),
    path("openapi.json", OpenApiView.as_view(), name="openapi"),
    path("operator/", include("provisioning.api.operator.urls")),
    path(
        "operator/openapi.json", OpenApiView.as_view(generator_class=OperatorSchemaGenerator), name="operator-openapi"
    ),
]
