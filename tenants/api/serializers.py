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

    name = NameField(help_text="What the console and mails call the organization.")


class RoleBody(StrictSerializer):
    """A member's new role, name or limits. Omitted fields are unchanged."""

    role = _GrantableRole(required=False, help_text="The member's new set of scopes. Only a transfer makes an owner.")
    name = serializers.CharField(required=False, allow_blank=True, help_text="Members can set their own.")
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")


class TransferBody(StrictSerializer):
    """The member who becomes the owner."""

    member_id = serializers.UUIDField(help_text="The member who becomes the owner. The present owner becomes an admin.")


class InvitationBody(StrictSerializer):
    """The address and role of a new member."""

    email = _Email(max_length=254, help_text="Where the link is sent. The invitation is valid only for this address.")
    role = _GrantableRole(help_text="The set of scopes that the new member gets.")
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")
    is_same_person = serializers.BooleanField(
        required=False,
        help_text="True if the former member who last had this address returns. By default, the invited person "
        "gets none of that member's tasks, and cannot reset that member's password.",
    )


class InvitationChangeBody(StrictSerializer):
    """An invitation's new role or limits. Omitted fields are unchanged."""

    role = _GrantableRole(required=False, help_text="The set of scopes that the new member gets.")
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")


class AcceptBody(StrictSerializer):
    """The token of an invitation's link."""

    token = serializers.CharField(max_length=200, help_text="The secret in the link of the invitation's mail.")


class ApiCredentialBody(StrictSerializer):
    """A new credential for this API."""

    name = NameField(help_text="Who uses the credential, for people.")
    scopes = _Scopes(
        child=serializers.CharField(max_length=40),
        max_length=40,
        help_text="What its tokens may do. You can give only scopes that you have.",
    )
    has_secret = serializers.BooleanField(default=True, help_text="False for one that will only have trust rules.")
    expires_at = ExpiryField()
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")


class CredentialChangeBody(StrictSerializer):
    """Changes to a credential. Omitted fields are unchanged. A null `expires_at` means no expiry."""

    name = NameField(required=False, help_text="Who uses the credential, for people.")
    is_disabled = serializers.BooleanField(
        required=False, help_text="If true, it gets no tokens until it is enabled again."
    )
    expires_at = ExpiryField()
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")


class EmptyBody(StrictSerializer):
    """An empty body."""


# --- Responses --------------------------------------------------------------------------------------------------------


class MeShape(ResponseSchema):
    """The caller and its permissions."""

    kind = serializers.ChoiceField(
        ["person", "credential", "operator", "system"], help_text="What has made this request."
    )
    label = serializers.CharField(help_text="The caller's address or name, as the audit trail shows it.")  # type: ignore[assignment]  # shadows REST framework's `Field.label`
    organization_id = serializers.UUIDField(
        allow_null=True, help_text="The organization in which the caller acts. Null if there is none."
    )
    permissions = serializers.ListField(child=serializers.CharField(), help_text="The scopes that the caller has now.")
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")


class PlanShape(ResponseSchema):
    """The organization's plan and its limits, with any exceptions that an operator has made."""

    slug = serializers.CharField(help_text="The plan's permanent id, by which requests name it.")
    name = serializers.CharField(help_text="What the console calls the plan.")
    max_clusters = serializers.IntegerField(help_text="How many clusters the organization may have.")
    max_members = serializers.IntegerField(help_text="How many members the organization may have.")
    max_credentials_per_cluster = serializers.IntegerField(
        help_text="How many active credentials each cluster may have."
    )
    max_memory_mib = serializers.IntegerField(allow_null=True, help_text="For all nodes together. Null: no limit.")
    max_disk_mib = serializers.IntegerField(allow_null=True, help_text="For all nodes together. Null: no limit.")


class OrganizationEntryShape(ResponseSchema):
    """One of the user's organizations; `role` is empty for a credential."""

    id = serializers.UUIDField(help_text="Send it as the header `X-Organization` to act in this organization.")
    name = serializers.CharField(help_text="What the console and mails call the organization.")
    role = serializers.CharField(help_text="Your role there. Empty for a credential.")
    created_at = serializers.DateTimeField(help_text="When the organization was set up.")


class OrganizationShape(ResponseSchema):
    """The current organization."""

    id = serializers.UUIDField(help_text="Identifies the organization, as in the header `X-Organization`.")
    name = serializers.CharField(help_text="What the console and mails call the organization.")
    plan = PlanShape(help_text="What the organization pays for, and its limits.")
    created_at = serializers.DateTimeField(help_text="When the organization was set up.")


class MemberShape(ResponseSchema):
    """A member of the organization."""

    id = serializers.UUIDField(help_text="Identifies the membership in routes. It is not the user's id.")
    email = serializers.EmailField(source="user.email", help_text="The primary address of the member's account.")
    name = serializers.CharField(
        source="display_name",
        allow_blank=True,
        help_text="What the member is called in this organization. It may be empty.",
    )
    last_sign_in_at = serializers.DateTimeField(
        source="user.last_login", allow_null=True, help_text="When the account last signed in. Null if it never has."
    )
    has_second_factor = serializers.BooleanField(help_text="Whether the member's account has set up a second factor.")
    is_account_unconfirmed = serializers.BooleanField(
        help_text="Whether an earlier holder of the member's address may be able to sign in to the account. "
        "It stays true until the owner confirms or replaces the account."
    )
    role = serializers.ChoiceField(_ROLES, help_text="The member's set of scopes.")
    created_at = serializers.DateTimeField(help_text="When the member joined the organization.")
    limits = AccessLimits(help_text="The member's own limits, without those of their groups. Null sets none.")
    effective_limits = AccessLimits(help_text="The member's own limits, united with those of their groups.")


class InvitationShape(ResponseSchema):
    """An open invitation. Its token appears only in the e-mail."""

    id = serializers.UUIDField(help_text="Identifies the invitation in routes. It cannot be used to accept it.")
    email = serializers.EmailField(help_text="Where the link was sent. The invitation is valid only for this address.")
    role = serializers.ChoiceField(_ROLES, help_text="The set of scopes that the new member gets.")
    created_at = serializers.DateTimeField(help_text="When the person was invited.")
    expires_at = serializers.DateTimeField(help_text="When the link stops working.")
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")


class AuditActorShape(ResponseSchema):
    """The actor that caused the event."""

    kind = serializers.CharField(source="actor_kind", help_text="`person`, `credential`, `operator` or `system`.")
    id = serializers.CharField(
        source="actor_id", help_text="The id of the user or the credential. Empty for Flowplane itself."
    )
    label = serializers.CharField(source="actor_label", help_text="The actor's address or name at that time.")  # type: ignore[assignment]  # as above


class AuditTargetShape(ResponseSchema):
    """The object that the event affected."""

    kind = serializers.CharField(source="target_kind", help_text="The type of the object, such as `cluster`.")
    id = serializers.CharField(source="target_id", help_text="Identifies the object among those of its kind.")


class AuditEventShape(ResponseSchema):
    """An audit event. `changes` maps each field to its value before and after."""

    id = serializers.UUIDField(help_text="Send the last one as `after` to follow the trail.")
    at = serializers.DateTimeField(help_text="When Flowplane recorded the event.")
    actor = AuditActorShape(source="*", help_text="Who has caused the event.")
    source_address = serializers.CharField(help_text="The IP address from which the request came. It may be empty.")
    request_id = serializers.CharField(help_text="Finds the request in Flowplane's log. It may be empty.")
    action = serializers.CharField(help_text="What was done, such as `credential.created`.")
    target = AuditTargetShape(source="*", help_text="The object that the event affected.")
    changes = serializers.DictField(
        child=serializers.ListField(child=serializers.JSONField(allow_null=True)),
        help_text="Each changed field, with its values before and after. Never secrets or workflow data.",
    )


class SecretShape(ResponseSchema):
    """An active secret, identified by its prefix."""

    id = serializers.UUIDField(help_text="Identifies the secret in the route that revokes it.")
    prefix = serializers.CharField(help_text="The secret's first characters, by which you can recognize it.")
    created_at = serializers.DateTimeField(help_text="When the secret was issued.")
    last_used_at = serializers.DateTimeField(
        allow_null=True, help_text="When it last got a token, approximately. Null if it never has."
    )


class CredentialShape(ResponseSchema):
    """A credential, without the values of its secrets."""

    id = serializers.UUIDField(help_text="Identifies the credential in routes. Clients use `client_id` instead.")
    name = serializers.CharField(help_text="Who uses the credential, for people.")
    client_id = serializers.CharField(help_text="What the client sends to the token endpoint, with a secret.")
    scopes = serializers.ListField(
        child=serializers.CharField(),
        help_text="What its tokens may do. A cluster's credential with none is unrestricted.",
    )
    created_at = serializers.DateTimeField(help_text="When the credential was added.")
    created_by = serializers.CharField(help_text="The address or name of whoever has added it.")
    parent_id = serializers.UUIDField(
        allow_null=True, help_text="The API credential that created it. It ends with that."
    )
    expires_at = serializers.DateTimeField(
        allow_null=True, help_text="From this time on, it gets no tokens. Null is never."
    )
    is_disabled = serializers.SerializerMethodField(help_text="If true, it gets no tokens until it is enabled again.")
    last_used_at = serializers.DateTimeField(
        allow_null=True, help_text="When it last got a token, approximately. Null if it never has."
    )
    last_used_address = serializers.CharField(help_text="The IP address of that use. Empty if there was none.")
    secrets = SecretShape(source="active_secrets", many=True, help_text="Its active secrets, without their values.")
    limits = AccessLimits(help_text="The clusters and stages to which access is limited. Null sets no limits.")

    def get_is_disabled(self, credential: Any) -> bool:
        """Return whether the credential is blocked from getting tokens until it is enabled again."""
        return credential.disabled_at is not None


class NewSecretShape(ResponseSchema):
    """A new secret. It is shown only once."""

    id = serializers.UUIDField(source="secret_row.id", help_text="Identifies the secret in the route that revokes it.")
    client_id = serializers.CharField(
        source="credential.client_id", help_text="What the client sends to the token endpoint, with a secret."
    )
    client_secret = serializers.CharField(
        source="secret", allow_null=True, help_text="Store it now. Null in a repeated response."
    )
    secret_prefix = serializers.CharField(
        source="secret_row.prefix", help_text="The secret's first characters, by which lists show it."
    )
    created_at = serializers.DateTimeField(source="secret_row.created_at", help_text="When the secret was issued.")


class NewCredentialShape(CredentialShape):
    """A new credential with its secret, which is shown only once."""

    client_secret = serializers.CharField(
        allow_null=True, help_text="Store it now. Null if the credential has none, or in a repeated response."
    )
    secret_prefix = serializers.CharField(help_text="The secret's first characters, by which lists show it.")
