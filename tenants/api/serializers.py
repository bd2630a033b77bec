"""Request and response serializers. Names are validated by the services, which give specific error messages."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from tenants.api.base import StrictSerializer
from tenants.api.fields import ExpiryField, NameField, documented, one_of
from tenants.api.limits import AccessLimits
from tenants.api.response_schema import ResponseSchema
from tenants.roles import API_SCOPES, Role

_ROLES = [role.value for role in Role]
_GrantableRole = one_of(role for role in Role if role is not Role.OWNER)
_Email = documented(serializers.CharField, type="string", format="email")
_Scopes = documented(
    serializers.ListField, type="array", minItems=1, items={"type": "string", "enum": sorted(map(str, API_SCOPES))}
)


# --- Bodies -----------------------------------------------------------------------------------------------------------


class OrganizationBody(StrictSerializer):
    """A new organization, or a new name for one."""

    name = NameField()


class RoleBody(StrictSerializer):
    """A member's new role, name or limits. Omitted fields are unchanged."""

    role = _GrantableRole(required=False)
    name = serializers.CharField(required=False, allow_blank=True, help_text="Members can set their own.")
    limits = AccessLimits()


class TransferBody(StrictSerializer):
    """The member who becomes the owner."""

    member_id = serializers.UUIDField()


class InvitationBody(StrictSerializer):
    """The address and role of a new member."""

    email = _Email(max_length=254)
    role = _GrantableRole()
    limits = AccessLimits()
    is_same_person = serializers.BooleanField(
        required=False,
        help_text="True if the former member who last had this address returns. By default, the invited person "
        "gets none of that member's tasks, and cannot reset that member's password.",
    )


class InvitationChangeBody(StrictSerializer):
    """An invitation's new role or limits. Omitted fields are unchanged."""

    role = _GrantableRole(required=False)
    limits = AccessLimits()


class AcceptBody(StrictSerializer):
    """The token of an invitation's link."""

    token = serializers.CharField(max_length=200)


class ApiCredentialBody(StrictSerializer):
    """A new credential for this API."""

    name = NameField()
    scopes = _Scopes(child=serializers.CharField(max_length=40), max_length=40)
    has_secret = serializers.BooleanField(default=True, help_text="False for one that will only have trust rules.")
    expires_at = ExpiryField()
    limits = AccessLimits()


class CredentialChangeBody(StrictSerializer):
    """Changes to a credential. Omitted fields are unchanged. A null `expires_at` means no expiry."""

    name = NameField(required=False)
    is_disabled = serializers.BooleanField(required=False)
    expires_at = ExpiryField()
    limits = AccessLimits()


class EmptyBody(StrictSerializer):
    """An empty body."""


# --- Responses --------------------------------------------------------------------------------------------------------


class MeShape(ResponseSchema):
    """The caller and its permissions."""

    kind = serializers.ChoiceField(["person", "credential", "operator", "system"])
    label = serializers.CharField()  # type: ignore[assignment]  # shadows REST framework's `Field.label`
    organization_id = serializers.UUIDField(allow_null=True)
    permissions = serializers.ListField(child=serializers.CharField())
    limits = AccessLimits()


class PlanShape(ResponseSchema):
    """The organization's plan and its limits, with any exceptions that an operator has made."""

    slug = serializers.CharField()
    name = serializers.CharField()
    max_clusters = serializers.IntegerField()
    max_members = serializers.IntegerField()
    max_credentials_per_cluster = serializers.IntegerField()
    max_memory_mib = serializers.IntegerField(allow_null=True, help_text="For all nodes together. Null: no limit.")
    max_disk_mib = serializers.IntegerField(allow_null=True, help_text="For all nodes together. Null: no limit.")


class OrganizationEntryShape(ResponseSchema):
    """One of the user's organizations; `role` is empty for a credential."""

    id = serializers.UUIDField()
    name = serializers.CharField()
    role = serializers.CharField()
    created_at = serializers.DateTimeField()


class OrganizationShape(ResponseSchema):
    """The current organization."""

    id = serializers.UUIDField()
    name = serializers.CharField()
    plan = PlanShape()
    created_at = serializers.DateTimeField()


class MemberShape(ResponseSchema):
    """A member of the organization."""

    id = serializers.UUIDField()
    email = serializers.EmailField(source="user.email")
    name = serializers.CharField(source="display_name", allow_blank=True)
    last_sign_in_at = serializers.DateTimeField(source="user.last_login", allow_null=True)
    has_second_factor = serializers.BooleanField()
    role = serializers.ChoiceField(_ROLES)
    created_at = serializers.DateTimeField()
    limits = AccessLimits()
    effective_limits = AccessLimits(help_text="The member's own limits, united with those of their groups.")


class InvitationShape(ResponseSchema):
    """An open invitation. Its token appears only in the e-mail."""

    id = serializers.UUIDField()
    email = serializers.EmailField()
    role = serializers.ChoiceField(_ROLES)
    created_at = serializers.DateTimeField()
    expires_at = serializers.DateTimeField()
    limits = AccessLimits()


class AuditActorShape(ResponseSchema):
    """The actor that caused the event."""

    kind = serializers.CharField(source="actor_kind")
    id = serializers.CharField(source="actor_id")
    label = serializers.CharField(source="actor_label")  # type: ignore[assignment]  # as above


class AuditTargetShape(ResponseSchema):
    """The object that the event affected."""

    kind = serializers.CharField(source="target_kind")
    id = serializers.CharField(source="target_id")


class AuditEventShape(ResponseSchema):
    """An audit event. `changes` maps each field to its value before and after."""

    id = serializers.UUIDField()
    at = serializers.DateTimeField()
    actor = AuditActorShape(source="*")
    source_address = serializers.CharField()
    request_id = serializers.CharField()
    action = serializers.CharField()
    target = AuditTargetShape(source="*")
    changes = serializers.DictField(child=serializers.ListField(child=serializers.JSONField(allow_null=True)))


class SecretShape(ResponseSchema):
    """An active secret, identified by its prefix."""

    id = serializers.UUIDField()
    prefix = serializers.CharField()
    created_at = serializers.DateTimeField()
    last_used_at = serializers.DateTimeField(allow_null=True)


class CredentialShape(ResponseSchema):
    """A credential, without the values of its secrets."""

    id = serializers.UUIDField()
    name = serializers.CharField()
    client_id = serializers.CharField()
    scopes = serializers.ListField(child=serializers.CharField())
    created_at = serializers.DateTimeField()
    created_by = serializers.CharField()
    parent_id = serializers.UUIDField(
        allow_null=True, help_text="The API credential that created it. It ends with that."
    )
    expires_at = serializers.DateTimeField(allow_null=True)
    is_disabled = serializers.SerializerMethodField()
    last_used_at = serializers.DateTimeField(allow_null=True)
    last_used_address = serializers.CharField()
    secrets = SecretShape(source="active_secrets", many=True)
    limits = AccessLimits()

    def get_is_disabled(self, credential: Any) -> bool:
        """Return whether the credential is blocked from getting tokens until it is enabled again."""
        return credential.disabled_at is not None


class NewSecretShape(ResponseSchema):
    """A new secret. It is shown only once."""

    id = serializers.UUIDField(source="secret_row.id")
    client_id = serializers.CharField(source="credential.client_id")
    client_secret = serializers.CharField(source="secret", allow_null=True)
    secret_prefix = serializers.CharField(source="secret_row.prefix")
    created_at = serializers.DateTimeField(source="secret_row.created_at")


class NewCredentialShape(CredentialShape):
    """A new credential with its secret, which is shown only once."""

    client_secret = serializers.CharField(allow_null=True)
    secret_prefix = serializers.CharField()
