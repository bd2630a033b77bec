"""The routes under /api/v1/. Each app lists its own."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

from django.urls import include, path
from drf_spectacular.views import SpectacularJSONAPIView
from rest_framework.request import Request
from rest_framework.response import Response

from billing.entitlements import count_free_organizations, plan_of
from common import pools
from config.web.openapi import OperatorSchemaGenerator
from tenants.api.strict import StrictView
from tenants.api.urls import routes


@cache
def _generate_document(generator_class: Callable[[], Any]) -> Any:
    """Generating takes seconds of the CPU that all organizations share, and the result depends only on the code."""
    return generator_class().get_schema(public=True)


class OpenApiView(StrictView, SpectacularJSONAPIView):
    """The OpenAPI document."""

    def initial(self, request: Request, *args: Any, **kwargs: Any) -> None:
        """Leave the threads of tokens and probes, because anybody can ask for this large document."""
        super().initial(request, *args, **kwargs)
        pools.enter(pools.DOWNLOADS)

    def _get_schema_response(self, request: Request) -> Response:
        headers = {"Content-Disposition": 'inline; filename="Flowplane.json"'}
        generator_class: Callable[[], Any] = self.generator_class
        return Response(_generate_document(generator_class), headers=headers)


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
