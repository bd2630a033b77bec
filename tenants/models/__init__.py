"""Models for users, organizations, credentials and the audit trail."""

from tenants.models.closures import Closure, ClosureState
from tenants.models.credentials import Audience, Credential, CredentialSecret, FirstPepper, SigningKey
from tenants.models.departures import AddressLoss, Departure, FormerAddress
from tenants.models.logins import Login
from tenants.models.mails import MailKind, OutgoingMail
from tenants.models.organizations import (
    GroupMember,
    Invitation,
    MemberGroup,
    Membership,
    Organization,
    OwnedByOrganization,
)
from tenants.models.records import AuditEvent, CacheEntry, IdempotencyRecord
from tenants.models.scim import ScimToken, ScimUser
from tenants.models.sign_in import Domain, FormerMember, IdentityProvider
from tenants.models.trust_rules import TrustRule
from tenants.models.users import OperatorToken, User, UserManager, all_operator_roles
from tenants.models.webhooks import Webhook, WebhookDelivery

__all__ = [
    "AddressLoss",
    "Audience",
    "AuditEvent",
    "CacheEntry",
    "Closure",
    "ClosureState",
    "Credential",
    "CredentialSecret",
    "Departure",
    "Domain",
    "FirstPepper",
    "FormerAddress",
    "FormerMember",
    "GroupMember",
    "IdempotencyRecord",
    "IdentityProvider",
    "Invitation",
    "Login",
    "MailKind",
    "MemberGroup",
    "Membership",
    "OperatorToken",
    "Organization",
    "OutgoingMail",
    "OwnedByOrganization",
    "ScimToken",
    "ScimUser",
    "SigningKey",
    "TrustRule",
    "User",
    "UserManager",
    "Webhook",
    "WebhookDelivery",
    "all_operator_roles",
]
