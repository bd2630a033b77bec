"""REST views for an organization's domains and identity provider."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.urls import path
from drf_spectacular.utils import extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response

from tenants.api.base import StrictSerializer, actor_in, page_response, page_serializer, read_body
from tenants.api.fields import NameField
from tenants.api.idempotency import idempotent
from tenants.api.limits import AccessLimits
from tenants.api.queries import NameQuery
from tenants.api.response_schema import ResponseSchema
from tenants.api.serializers import EmptyBody
from tenants.api.strict import StrictView, accepts
from tenants.roles import Role
from tenants.services.federation import domains, identity_providers
from tenants.services.federation.warnings import warn_of_provider


def _text(help_text: str) -> serializers.CharField:
    return serializers.CharField(required=False, allow_blank=True, help_text=help_text)


class DomainBody(StrictSerializer):
    """A new domain."""

    name = serializers.CharField(help_text="Such as `example.com`. It does not include its subdomains.")


class DomainShape(ResponseSchema):
    """A domain of e-mail addresses."""

    id = serializers.UUIDField(help_text="Identifies the domain in the routes that verify or delete it.")
    name = serializers.CharField(help_text="The part of an address after the @, such as example.com.")
    record_name = serializers.CharField(help_text="Publish a TXT record with this name and `record_value`.")
    record_value = serializers.CharField(help_text="The text that the TXT record must have.")
    verified_at = serializers.DateTimeField(
        allow_null=True, help_text="When Flowplane found the TXT record. Null until then."
    )
    created_at = serializers.DateTimeField(help_text="When the domain was added.")


class GroupMapping(StrictSerializer):
    """Each sign-in adds the member to the group if the claim has one of its values, and removes them otherwise."""

    value = serializers.CharField(help_text="A group as the provider names it in `groups_claim`.")
    group_id = serializers.UUIDField(help_text="The organization's group that stands for it.")


class _Settings(StrictSerializer):
    name = NameField(required=False, help_text="Shown to anybody who enters an address at a verified domain.")
    issuer = _text("For SAML, the entity ID. A change ends the provider's sessions, and links members again.")
    client_id = _text("OIDC only. A change acts like one of `issuer`.")
    scopes = serializers.ListField(
        child=serializers.CharField(), required=False, help_text="Beside `openid email`. A new provider has `profile`."
    )
    trusts_addresses = serializers.BooleanField(required=False, help_text="OIDC only: ignore `email_verified`.")
    sign_in_url = _text("Set it only for SAML: the address for the HTTP-Redirect binding.")
    certificates = _text("SAML only: up to 5 signing certificates in PEM format.")
    requests_persistent_id = serializers.BooleanField(
        required=False, help_text="SAML only: ask for a persistent name ID at each sign-in. A new provider has `true`."
    )
    required_claims = serializers.DictField(
        child=serializers.CharField(), required=False, help_text="Each claim or attribute must be or list this value."
    )
    default_role = serializers.ChoiceField(
        [role.value for role in Role if role is not Role.OWNER],
        required=False,
        allow_null=True,
        help_text="For a first sign-in without an invitation. Null, the default, refuses that.",
    )
    default_limits = AccessLimits(
        help_text="The limits of a member who joins with `default_role`. Two empty lists admit only what the member's "
        "groups add. Null, the default, gives all clusters to a member who is in no limited group."
    )
    groups_claim = _text("The claim or attribute that lists groups. At first `groups`.")
    group_mappings = GroupMapping(
        many=True, required=False, help_text="Which of the provider's groups put a member into which group here."
    )
    is_required = serializers.BooleanField(required=False, help_text="For every member except the owner.")


class IdentityProviderChange(_Settings):
    """Settings to change. The others stay."""

    client_secret = _text("OIDC only. Required with a new `issuer`, and never shown.")
    metadata = _text("SAML only: the provider's XML, which sets `issuer`, `sign_in_url` and `certificates`.")


class IdentityProviderBody(IdentityProviderChange):
    """A new identity provider."""

    name = NameField(help_text="Shown to anybody who enters an address at a verified domain.")
    protocol = serializers.ChoiceField(
        list(identity_providers.FIELDS_OF_PROTOCOL), help_text="Whether members sign in by OpenID Connect or SAML."
    )


class IdentityProviderShape(_Settings):
    """An organization's identity provider."""

    id = serializers.UUIDField(help_text="Identifies the provider within Flowplane.")
    protocol = serializers.CharField(help_text="Whether members sign in by OpenID Connect or SAML.")
    start_url = serializers.CharField(help_text="Where members begin to sign in.")
    callback_url = serializers.CharField(help_text="The redirect URI or assertion consumer service.")
    entity_id = serializers.CharField(help_text="Flowplane's SAML entity ID, which also serves its metadata.")
    created_at = serializers.DateTimeField(help_text="When the provider was set up.")
    warnings = serializers.SerializerMethodField(
        help_text="Says if new members may get more clusters than you intend, if members are known only by a name, "
        "or if members have unconfirmed accounts."
    )

    def get_warnings(self, provider: Any) -> list[str]:
        """Return the provider's warnings."""
        return warn_of_provider(provider)


class DomainsView(StrictView):
    """The organization's domains."""

    @extend_schema(operation_id="list_domains", responses=page_serializer("Domain", DomainShape))
    @accepts(NameQuery)
    def get(self, request: Request) -> Response:
        """List domains, newest first."""
        return page_response(domains.domains_of(actor_in(request), self.page), lambda it: dict(DomainShape(it).data))

    @extend_schema(operation_id="add_domain", request=DomainBody, responses={201: DomainShape})
    @idempotent()
    def post(self, request: Request) -> Response:
        """Add a domain, which then has to be verified."""
        domain = domains.add_domain(actor=actor_in(request), **read_body(DomainBody, request))
        return Response(DomainShape(domain).data, status=status.HTTP_201_CREATED)


class DomainView(StrictView):
    """One domain."""

    @extend_schema(operation_id="get_domain", responses=DomainShape)
    def get(self, request: Request, domain_id: UUID) -> Response:
        """Get a domain."""
        return Response(DomainShape(domains.get_domain(actor_in(request), domain_id)).data)

    @extend_schema(operation_id="delete_domain", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, domain_id: UUID) -> Response:
        """Delete the domain. For a verified one, this ends the provider's sessions."""
        domains.delete_domain(actor=actor_in(request), domain_id=domain_id)
        return Response(status=status.HTTP_204_NO_CONTENT)


class VerifyDomainView(StrictView):
    """A domain's verification."""

    @extend_schema(operation_id="verify_domain", request=EmptyBody, responses=DomainShape)
    @idempotent()
    def post(self, request: Request, domain_id: UUID) -> Response:
        """Look for the domain's TXT record. The status is 409 until it is found."""
        read_body(EmptyBody, request)
        return Response(DomainShape(domains.verify_domain(actor=actor_in(request), domain_id=domain_id)).data)


class IdentityProviderView(StrictView):
    """The organization's only identity provider."""

    volatile = ("warnings",)

    @extend_schema(operation_id="get_identity_provider", responses=IdentityProviderShape)
    def get(self, request: Request) -> Response:
        """Get the identity provider."""
        return Response(IdentityProviderShape(identity_providers.get_provider(actor_in(request))).data)

    @extend_schema(
        operation_id="create_identity_provider", request=IdentityProviderBody, responses={201: IdentityProviderShape}
    )
    @idempotent()
    def post(self, request: Request) -> Response:
        """Set up the identity provider."""
        row = identity_providers.create_provider(actor=actor_in(request), **read_body(IdentityProviderBody, request))
        return Response(IdentityProviderShape(row).data, status=status.HTTP_201_CREATED)

    @extend_schema(
        operation_id="update_identity_provider", request=IdentityProviderChange, responses=IdentityProviderShape
    )
    @idempotent()
    def patch(self, request: Request) -> Response:
        """Change the identity provider. A new secret or certificate ends no session."""
        row = identity_providers.update_provider(actor=actor_in(request), **read_body(IdentityProviderChange, request))
        return Response(IdentityProviderShape(row).data)

    @extend_schema(operation_id="delete_identity_provider", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request) -> Response:
        """Delete the identity provider and end its sessions. Members stay."""
        identity_providers.delete_provider(actor=actor_in(request))
        return Response(status=status.HTTP_204_NO_CONTENT)


urlpatterns = [
    path("domains", DomainsView.as_view()),
    path("domains/<uuid:domain_id>", DomainView.as_view()),
    path("domains/<uuid:domain_id>/verify", VerifyDomainView.as_view()),
    path("organizations/current/identity-provider", IdentityProviderView.as_view()),
]
