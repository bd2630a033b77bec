"""REST views for the trust rules of both kinds of credentials."""

from __future__ import annotations

from typing import Any

from django.urls import URLPattern, path
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from provisioning.services import trust_rules
from tenants.api.base import StrictSerializer, actor_in, page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import PageQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.strict import StrictView, accepts


class TrustRuleBody(StrictSerializer):
    """Which tokens of another issuer stand in for the credential's secret. A credential can have 10 rules."""

    issuer = serializers.CharField(help_text="The token's `iss`.")
    audience = serializers.CharField(
        required=False, help_text="The token's `aud`. Default: this installation's API URL."
    )
    claims = serializers.DictField(
        child=serializers.CharField(),
        help_text="1 to 10 claims that must all match exactly. GitHub needs `repository_id` or `repository_owner_id`, "
        "and gitlab.com `project_id` or `namespace_id`.",
    )
    jwks = serializers.DictField(
        required=False, allow_null=True, help_text="The issuer's public keys. Null: found by OpenID Connect discovery."
    )


class TrustRuleChangeBody(TrustRuleBody):
    """Changes to a rule. Omitted members stay."""

    issuer = serializers.CharField(required=False, help_text="The token's `iss`.")
    claims = serializers.DictField(child=serializers.CharField(), required=False, help_text="Replaces all claims.")


class TrustRuleShape(ResponseSchema):
    """A trust rule."""

    id = serializers.UUIDField(source="pk", help_text="Identifies the rule within its credential.")
    issuer = serializers.CharField(help_text="The `iss` that a token must have.")
    audience = serializers.CharField(help_text="The `aud` that a token must have.")
    claims = serializers.DictField(child=serializers.CharField(), help_text="The claims that must all match exactly.")
    jwks = serializers.DictField(
        allow_null=True, help_text="The issuer's public keys. Null: found by OpenID Connect discovery."
    )
    created_at = serializers.DateTimeField(help_text="When the rule was added.")
    last_used_at = serializers.DateTimeField(
        source="stand_in.last_used_at",
        allow_null=True,
        help_text="When a token was last exchanged by it, approximately. Null if none was.",
    )


_PAGE = page_serializer("TrustRule", TrustRuleShape)


def _routes(kind: str, credential: str) -> list[URLPattern]:
    class TrustRulesView(StrictView):
        @extend_schema(operation_id=f"list_{kind}_trust_rules", responses=_PAGE)
        @accepts(PageQuery)
        def get(self, request: Request, **ids: Any) -> Response:
            """List the credential's trust rules, newest first."""
            rules = trust_rules.list_rules(actor_in(request), self.page, **ids)
            return page_response(rules, lambda it: dict(TrustRuleShape(it).data))

        @extend_schema(operation_id=f"add_{kind}_trust_rule", request=TrustRuleBody, responses={201: TrustRuleShape})
        @idempotent()
        def post(self, request: Request, **ids: Any) -> Response:
            """Add a trust rule. This needs the same rights as adding a secret."""
            rule = trust_rules.add_rule(actor=actor_in(request), **ids, **read_body(TrustRuleBody, request))
            return Response(TrustRuleShape(rule).data, status=status.HTTP_201_CREATED)

    class TrustRuleView(StrictView):
        volatile = ("last_used_at",)

        @extend_schema(operation_id=f"get_{kind}_trust_rule", responses=TrustRuleShape)
        def get(self, request: Request, **ids: Any) -> Response:
            """Get a trust rule."""
            return Response(TrustRuleShape(trust_rules.get_rule(actor_in(request), **ids)).data)

        @extend_schema(operation_id=f"update_{kind}_trust_rule", request=TrustRuleChangeBody, responses=TrustRuleShape)
        @idempotent()
        def patch(self, request: Request, **ids: Any) -> Response:
            """Change the trust rule. That revokes its tokens, unless it only gains a key."""
            rule = trust_rules.change_rule(actor=actor_in(request), **ids, **read_body(TrustRuleChangeBody, request))
            return Response(TrustRuleShape(rule).data)

        @extend_schema(operation_id=f"delete_{kind}_trust_rule", request=None, responses={204: None})
        @idempotent()
        def delete(self, request: Request, **ids: Any) -> Response:
            """Delete the trust rule, and revoke its tokens."""
            trust_rules.delete_rule(actor=actor_in(request), **ids)
            return Response(status=status.HTTP_204_NO_CONTENT)

    rules = f"{credential}/<uuid:credential_id>/trust-rules"
    return [path(rules, TrustRulesView.as_view()), path(f"{rules}/<uuid:rule_id>", TrustRuleView.as_view())]


urlpatterns = [*_routes("api", "api-credentials"), *_routes("cluster", "clusters/<uuid:cluster_id>/credentials")]
