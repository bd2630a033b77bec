"""REST views for users, organizations, members and API credentials. The logic is in the services."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NoReturn, Protocol
from uuid import UUID

from django.core.exceptions import ImproperlyConfigured
from drf_spectacular.utils import extend_schema
from rest_framework import status
from rest_framework.exceptions import ValidationError
from rest_framework.request import Request
from rest_framework.response import Response

from tenants import selectors, services
from tenants.api import serializers as shapes
from tenants.api.base import actor_in, page_response, page_serializer, read_body
from tenants.api.idempotency import idempotent
from tenants.api.queries import InvitationQuery, MemberQuery, NameQuery
from tenants.api.strict import StrictView, accepts
from tenants.services import NewSecret
from tenants.services.access_review import rename_member
from tenants.services.invitations import update_invitation
from tenants.services.limits import limit_member
from tenants.services.ownership_limit import CountFree


class PlanLimits(Protocol):
    """A plan's limits. `tenants` must not import `billing`, so the URL configuration injects the lookup."""

    @property
    def max_members(self) -> int:
        """The one limit that this app enforces. `PlanShape` lists what else a plan has."""


PlanOf = Callable[[UUID], PlanLimits]


def _not_mounted(_key: UUID) -> NoReturn:
    raise ImproperlyConfigured("mount these views with tenants.api.urls.routes(plan_of=...)")


class PlanLookup:
    """Looks up an organization's plan for the views that need it."""

    def __init__(self, plan_of: PlanOf, count_free: CountFree) -> None:
        self.plan_of = plan_of
        self.count_free = count_free

    def member_limit(self, organization_id: UUID) -> int:
        """Return the number of members that the organization's plan allows."""
        return self.plan_of(organization_id).max_members


class PlanView(StrictView):
    """A view that needs the organization's plan."""

    plans = PlanLookup(_not_mounted, _not_mounted)


class MeView(StrictView):
    """The authenticated caller."""

    @extend_schema(operation_id="get_me", responses=shapes.MeShape)
    def get(self, request: Request) -> Response:
        """Get the current user or credential, its organization and its permissions."""
        actor = actor_in(request)
        return Response(
            {
                "kind": actor.kind.value,
                "label": actor.label,
                "organization_id": actor.organization_id,
                "permissions": sorted(actor.permissions),
                "limits": actor.limits and actor.limits.to_json(),
            }
        )


class OrganizationsView(PlanView):
    """The user's organizations."""

    @extend_schema(
        operation_id="list_organizations", responses=page_serializer("OrganizationEntry", shapes.OrganizationEntryShape)
    )
    @accepts(NameQuery)
    def get(self, request: Request) -> Response:
        """List organizations, ordered by name."""
        items = selectors.page_of_organizations(actor_in(request), self.page)
        return page_response(items, lambda entry: dict(shapes.OrganizationEntryShape(entry).data))

    @extend_schema(
        operation_id="create_organization",
        request=shapes.OrganizationBody,
        responses={201: shapes.OrganizationEntryShape},
    )
    @idempotent(is_personal=True)
    def post(self, request: Request) -> Response:
        """Create an organization owned by the current user."""
        body = read_body(shapes.OrganizationBody, request)
        created = services.create_organization(
            actor=actor_in(request), name=body["name"], count_free=self.plans.count_free
        )
        entry = selectors.OrganizationEntry(created.pk, created.name, "owner", created.created_at)
        return Response(shapes.OrganizationEntryShape(entry).data, status=status.HTTP_201_CREATED)


class CurrentOrganizationView(PlanView):
    """The current organization."""

    @extend_schema(operation_id="get_organization", responses=shapes.OrganizationShape)
    def get(self, request: Request) -> Response:
        """Get the organization's name and plan."""
        return self._respond(selectors.organization(actor_in(request)))

    @extend_schema(
        operation_id="rename_organization", request=shapes.OrganizationBody, responses=shapes.OrganizationShape
    )
    @idempotent()
    def patch(self, request: Request) -> Response:
        """Rename the organization."""
        body = read_body(shapes.OrganizationBody, request)
        return self._respond(services.rename_organization(actor=actor_in(request), name=body["name"]))

    def _respond(self, organization: Any) -> Response:
        data = {
            "id": organization.pk,
            "name": organization.name,
            "plan": self.plans.plan_of(organization.pk),
            "created_at": organization.created_at,
        }
        return Response(shapes.OrganizationShape(data).data)


class TransferView(PlanView):
    """Ownership of the current organization."""

    @extend_schema(operation_id="transfer_organization", request=shapes.TransferBody, responses={204: None})
    @idempotent()
    def post(self, request: Request) -> Response:
        """Transfer ownership to another member. The previous owner becomes an admin."""
        body = read_body(shapes.TransferBody, request)
        services.transfer_ownership(
            actor=actor_in(request), membership_id=body["member_id"], count_free=self.plans.count_free
        )
        return _no_content()


class MembersView(StrictView):
    """The organization's members."""

    @extend_schema(operation_id="list_members", responses=page_serializer("Member", shapes.MemberShape))
    @accepts(MemberQuery)
    def get(self, request: Request) -> Response:
        """List members, newest first."""
        items = selectors.members_of(actor_in(request), self.page)
        return page_response(items, shapes.MemberShape().to_representation)


class MemberView(StrictView):
    """One member."""

    volatile = ("last_sign_in_at",)

    @extend_schema(operation_id="get_member", responses=shapes.MemberShape)
    def get(self, request: Request, member_id: UUID) -> Response:
        """Get a member."""
        return Response(shapes.MemberShape(selectors.member(actor_in(request), member_id)).data)

    @extend_schema(operation_id="change_role", request=shapes.RoleBody, responses=shapes.MemberShape)
    @idempotent()
    def patch(self, request: Request, member_id: UUID) -> Response:
        """Change the member's role, name or limits."""
        body = read_body(shapes.RoleBody, request)
        if not body:
            raise ValidationError({"role": ["Send a role, a name or limits."]})
        if "name" in body:
            member = rename_member(actor=actor_in(request), membership_id=member_id, name=body["name"])
        if "role" in body:
            member = services.change_role(actor=actor_in(request), membership_id=member_id, role=body["role"])
        if "limits" in body:
            member = limit_member(actor=actor_in(request), membership_id=member_id, limits=body["limits"])
        return Response(shapes.MemberShape(member).data)

    @extend_schema(operation_id="remove_member", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, member_id: UUID) -> Response:
        """Remove the member. Remove your own membership to leave the organization."""
        services.remove_member(actor=actor_in(request), membership_id=member_id)
        return _no_content()


class InvitationsView(PlanView):
    """Open invitations."""

    @extend_schema(
        operation_id="list_invitations",
        responses=page_serializer("Invitation", shapes.InvitationShape),
    )
    @accepts(InvitationQuery)
    def get(self, request: Request) -> Response:
        """List open invitations, newest first."""
        items = selectors.invitations_of(actor_in(request), self.page)
        return page_response(items, shapes.InvitationShape().to_representation)

    @extend_schema(operation_id="invite_member", request=shapes.InvitationBody, responses={201: shapes.InvitationShape})
    @idempotent()
    def post(self, request: Request) -> Response:
        """Invite a member. The link is sent only to their e-mail address."""
        body = read_body(shapes.InvitationBody, request)
        created = services.invite_member(actor=actor_in(request), member_limit=self.plans.member_limit, **body)
        return Response(shapes.InvitationShape(created).data, status=status.HTTP_201_CREATED)


class InvitationView(StrictView):
    """One open invitation."""

    @extend_schema(operation_id="get_invitation", responses=shapes.InvitationShape)
    def get(self, request: Request, invitation_id: UUID) -> Response:
        """Get an invitation. Once it is accepted or revoked, the status is 404."""
        return Response(shapes.InvitationShape(selectors.invitation(actor_in(request), invitation_id)).data)

    @extend_schema(
        operation_id="update_invitation", request=shapes.InvitationChangeBody, responses=shapes.InvitationShape
    )
    @idempotent()
    def patch(self, request: Request, invitation_id: UUID) -> Response:
        """Change the role or limits with which the invited person will join. The link stays valid."""
        body = read_body(shapes.InvitationChangeBody, request)
        row = update_invitation(actor=actor_in(request), invitation_id=invitation_id, **body)
        return Response(shapes.InvitationShape(row).data)

    @extend_schema(operation_id="revoke_invitation", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, invitation_id: UUID) -> Response:
        """Revoke the invitation and invalidate its link."""
        services.revoke_invitation(actor=actor_in(request), invitation_id=invitation_id)
        return _no_content()


class ResendInvitationView(StrictView):
    """Resends an open invitation."""

    @extend_schema(operation_id="resend_invitation", request=shapes.EmptyBody, responses={200: shapes.InvitationShape})
    @idempotent()
    def post(self, request: Request, invitation_id: UUID) -> Response:
        """Send a new invitation link and invalidate the old one."""
        read_body(shapes.EmptyBody, request)
        invitation = services.resend_invitation(actor=actor_in(request), invitation_id=invitation_id)
        return Response(shapes.InvitationShape(invitation).data)


class AcceptInvitationView(PlanView):
    """Lets a signed-in user join an organization."""

    @extend_schema(operation_id="accept_invitation", request=shapes.AcceptBody, responses=shapes.OrganizationEntryShape)
    @idempotent(is_personal=True)
    def post(self, request: Request) -> Response:
        """Accept an invitation with the token from its link."""
        body = read_body(shapes.AcceptBody, request)
        actor = actor_in(request)
        organization = services.accept_invitation(
            actor=actor, token=body["token"], member_limit=self.plans.member_limit
        )
        entry = next(item for item in selectors.organizations_of(actor) if item.id == organization.pk)
        return Response(shapes.OrganizationEntryShape(entry).data)


class ApiCredentialsView(StrictView):
    """Credentials for this API."""

    @extend_schema(
        operation_id="list_api_credentials",
        responses=page_serializer("Credential", shapes.CredentialShape),
    )
    @accepts(NameQuery)
    def get(self, request: Request) -> Response:
        """List credentials that have not been revoked, newest first."""
        items = selectors.credentials_of(actor_in(request), None, self.page)
        return page_response(items, shapes.CredentialShape().to_representation)

    @extend_schema(
        operation_id="create_api_credential",
        request=shapes.ApiCredentialBody,
        responses={201: shapes.NewCredentialShape},
    )
    @idempotent(secret_fields=("client_secret",))
    def post(self, request: Request) -> Response:
        """Create a credential. Its secret appears only in this response."""
        body = read_body(shapes.ApiCredentialBody, request)
        created = services.create_credential(actor=actor_in(request), **body)
        return Response(serialize_new_credential(actor_in(request), created), status=status.HTTP_201_CREATED)


class ApiCredentialView(StrictView):
    """One credential for this API."""

    @extend_schema(operation_id="get_api_credential", responses=shapes.CredentialShape)
    def get(self, request: Request, credential_id: UUID) -> Response:
        """Get the credential, without the values of its secrets."""
        return _credential_response(request, credential_id)

    @extend_schema(
        operation_id="update_api_credential", request=shapes.CredentialChangeBody, responses=shapes.CredentialShape
    )
    @idempotent()
    def patch(self, request: Request, credential_id: UUID) -> Response:
        """Rename, disable or enable the credential, or change its expiry or limits."""
        body = read_body(shapes.CredentialChangeBody, request)
        services.update_credential(actor=actor_in(request), credential_id=credential_id, audience_id=None, **body)
        return _credential_response(request, credential_id)

    @extend_schema(operation_id="revoke_api_credential", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, credential_id: UUID) -> Response:
        """Permanently revoke the credential and its tokens."""
        services.revoke_credential(actor=actor_in(request), credential_id=credential_id, audience_id=None)
        return _no_content()


class ApiCredentialSecretsView(StrictView):
    """The secrets of one credential."""

    @extend_schema(
        operation_id="add_api_credential_secret", request=shapes.EmptyBody, responses={201: shapes.NewSecretShape}
    )
    @idempotent(secret_fields=("client_secret",))
    def post(self, request: Request, credential_id: UUID) -> Response:
        """Create a second secret for rotation. It is shown only once."""
        read_body(shapes.EmptyBody, request)
        created = services.add_secret(actor=actor_in(request), credential_id=credential_id, audience_id=None)
        return Response(shapes.NewSecretShape(created).data, status=status.HTTP_201_CREATED)


class ApiCredentialSecretView(StrictView):
    """One secret."""

    @extend_schema(operation_id="revoke_api_credential_secret", request=None, responses={204: None})
    @idempotent()
    def delete(self, request: Request, credential_id: UUID, secret_id: UUID) -> Response:
        """Immediately revoke the secret and the tokens issued for it."""
        services.revoke_secret(
            actor=actor_in(request), credential_id=credential_id, secret_id=secret_id, audience_id=None
        )
        return _no_content()


def serialize_new_credential(actor: Any, created: NewSecret) -> dict[str, Any]:
    """Serialize a new credential with its secret."""
    credential = selectors.credential(actor, created.credential.pk)
    return dict(shapes.CredentialShape(credential).data) | {
        "client_secret": created.secret or None,
        "secret_prefix": created.prefix,
    }


def _credential_response(request: Request, credential_id: UUID) -> Response:
    credential = selectors.credential(actor_in(request), credential_id, None)
    return Response(shapes.CredentialShape(credential).data)


def _no_content() -> Response:
    return Response(status=status.HTTP_204_NO_CONTENT)
