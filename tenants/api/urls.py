"""URLs under /api/v1/ for users and organizations."""

from __future__ import annotations

from django.urls import URLPattern, path

from tenants.api import (
    groups,
    identity_provider,
    scim_tokens,
    sign_in_policy,
    support_access,
    unconfirmed_accounts,
    views,
)
from tenants.api.views import PlanLookup, PlanOf
from tenants.services.ownership_limit import CountFree


def routes(*, plan_of: PlanOf, count_free: CountFree) -> list[URLPattern]:
    """Return the URL patterns. The lookups are injected because `tenants` must not import `billing`."""
    plans = PlanLookup(plan_of, count_free)
    credential = "api-credentials/<uuid:credential_id>"
    return [
        path("me", views.MeView.as_view()),
        path("organizations", views.OrganizationsView.as_view(plans=plans)),
        path("organizations/current", views.CurrentOrganizationView.as_view(plans=plans)),
        path("organizations/current/transfer", views.TransferView.as_view(plans=plans)),
        path("organizations/current/support-access", support_access.SupportAccessView.as_view()),
        path("organizations/current/sign-in-policy", sign_in_policy.SignInPolicyView.as_view()),
        path("members", views.MembersView.as_view()),
        path("members/<uuid:member_id>", views.MemberView.as_view()),
        path("members/<uuid:member_id>/confirm-account", unconfirmed_accounts.ConfirmAccountView.as_view()),
        path("members/<uuid:member_id>/replace-account", unconfirmed_accounts.ReplaceAccountView.as_view()),
        *identity_provider.urlpatterns,
        path("scim-tokens", scim_tokens.ScimTokensView.as_view()),
        path("scim-tokens/<uuid:scim_token_id>", scim_tokens.ScimTokenView.as_view()),
        path("groups", groups.GroupsView.as_view()),
        path("groups/<uuid:group_id>", groups.GroupView.as_view()),
        path("groups/<uuid:group_id>/members/<uuid:member_id>", groups.GroupMemberView.as_view()),
        path("invitations", views.InvitationsView.as_view(plans=plans)),
        path("invitations/accept", views.AcceptInvitationView.as_view(plans=plans)),
        path("invitations/<uuid:invitation_id>", views.InvitationView.as_view()),
        path("invitations/<uuid:invitation_id>/resend", views.ResendInvitationView.as_view()),
        path("api-credentials", views.ApiCredentialsView.as_view()),
        path(credential, views.ApiCredentialView.as_view()),
        path(f"{credential}/secrets", views.ApiCredentialSecretsView.as_view()),
        path(f"{credential}/secrets/<uuid:secret_id>", views.ApiCredentialSecretView.as_view()),
    ]
