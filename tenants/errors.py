"""Errors for users, organizations and credentials, each with a stable code."""

from __future__ import annotations

from common.errors import Conflict, InvalidRequest, NotPermitted


class InvalidTime(InvalidRequest):
    """A time is malformed or has no zone. The `field` detail identifies it."""

    code = "invalid_time"


class InvalidName(InvalidRequest):
    """A name is empty, too long, or contains misleading characters."""

    code = "invalid_name"


class InvalidMember(InvalidRequest):
    """The user or role is not valid for this membership."""

    code = "invalid_member"


class InvitationUnusable(Conflict):
    """The invitation is already accepted, revoked or expired, or is for another address."""

    code = "invitation_unusable"


class LastOwner(Conflict):
    """An organization must keep exactly one owner."""

    code = "last_owner"


class CredentialLimit(Conflict):
    """The credential already has the maximum number of active secrets."""

    code = "credential_limit"


class IdempotencyMismatch(InvalidRequest):
    """The idempotency key was already used for a different request."""

    code = "idempotency_key_reused"
    http_status = 422


class InvalidClient(NotPermitted):
    """The client is unknown, disabled or expired, or its secret is wrong."""

    code = "invalid_client"
    http_status = 401


class InvalidTarget(InvalidRequest):
    """The requested audience is closed or does not belong to this client."""

    code = "invalid_target"


class InvalidScope(InvalidRequest):
    """A token was requested with a scope that its credential does not have."""

    code = "invalid_scope"


class InvalidGrant(InvalidRequest):
    """A device code or a refresh token was already used, or its login has ended."""

    code = "invalid_grant"


class UnsupportedTokenType(InvalidRequest):
    """This token cannot be revoked by itself."""

    code = "unsupported_token_type"


class InvalidToken(NotPermitted):
    """An access token is forged, expired, for another audience, or its credential is no longer active."""

    code = "invalid_token"
    http_status = 401


class SignInNeeded(NotPermitted):
    """No user is signed in, or the account is deactivated."""

    code = "sign_in_needed"
    http_status = 401


class RequirementUnmet(NotPermitted):
    """The session does not meet the organization's rules for sign-in. `url` and `action` say how to meet them."""

    code = "sign_in_requirement_unmet"


class ProviderRequired(RequirementUnmet):
    """The organization requires a sign-in through its identity provider."""

    code = "identity_provider_required"


class CompanyAddressRequired(RequirementUnmet):
    """The member's account is unconfirmed, and the session has not opened a link that was mailed to their address."""

    code = "company_address_required"


class SessionConfined(NotPermitted):
    """A session from an organization's identity provider opens neither the account nor other organizations."""

    code = "session_confined"


class SignInRefused(NotPermitted):
    """An identity provider's answer is not valid, or its user may not enter the organization."""

    code = "sign_in_refused"


class DomainUnverified(Conflict):
    """The domain's TXT record was not found."""

    code = "domain_unverified"


class SecondFactorRequired(RequirementUnmet):
    """The organization requires a second factor."""

    code = "second_factor_required"


class NameTaken(Conflict):
    """Another active object of the same kind has this name."""

    code = "name_taken"


# The reason of a suspension or closure for debt, which payment lifts. No operator can give this one.
DEBT_REASON = "Its charges have stayed unpaid after several reminders."
_STATUS_HINT = "The page “Payment” and GET /api/v1/billing/status say what lifts that, and what happens next."


class OrganizationSuspended(NotPermitted):
    """The organization is suspended, by an operator or for an unpaid invoice."""

    code = "organization_suspended"

    @classmethod
    def because(cls, reason: str) -> OrganizationSuspended:
        """Return the error with its reason, and with who can lift the suspension."""
        if reason == DEBT_REASON:
            return cls(f"This organization is suspended. {reason} {_STATUS_HINT}")
        return cls(f"An operator has suspended this organization, and only an operator can lift that. Reason: {reason}")


class BeingClosed(NotPermitted):
    """The organization or the account is being closed."""

    code = "being_closed"

    @classmethod
    def of(cls, kind: str) -> BeingClosed:
        """Return the error for an `organization` or an `account`."""
        return cls(f"This {kind} is being closed. The console shows whether that can still be undone.")
