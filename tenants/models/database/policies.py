"""Which rows of this app's tables the web role may reach. Its rights on a table are granted by migrations."""

# ruff: noqa: S608 - these conditions are made of constants

from __future__ import annotations

from tenants.models.database.row_security import IS_OWN, ORGANIZATION, PRESENTED, USER, Policy, per_command

_IS_OWN_CLOSURE = f"{IS_OWN} OR account_id = {USER}"
_IS_REQUESTED_CLOSURE = f"({_IS_OWN_CLOSURE}) AND state = 'scheduled' AND NOT is_by_operator"

POLICIES = {
    "tenants_audience": per_command(),
    "tenants_departure": per_command(),
    "tenants_formermember": per_command(),
    "tenants_groupmember": per_command(),
    "tenants_identityprovider": per_command(),
    "tenants_membergroup": per_command(),
    "tenants_webhook": per_command(),
    "tenants_webhookdelivery": per_command(),
    # A person also sees the organizations that they belong to, and the one whose invitation they present.
    "tenants_organization": per_command(
        own=f"id = {ORGANIZATION}",
        also_reads=f"""
            id IN (SELECT organization_id FROM tenants_membership WHERE user_id = {USER})
            OR id IN (SELECT organization_id FROM tenants_invitation WHERE token_digest = {PRESENTED})
        """,
    ),
    # A person also sees their own rows in other organizations.
    "tenants_membership": per_command(also_reads=f"user_id = {USER}"),
    "tenants_scimuser": per_command(also_reads=f"user_id = {USER}"),
    "tenants_formeraddress": per_command(also_reads=f"account_id = {USER}"),
    # What a person does outside every organization belongs to their account.
    "tenants_auditevent": per_command(own=f"{IS_OWN} OR (organization_id IS NULL AND actor_id = {USER}::text)"),
    "tenants_idempotencyrecord": per_command(
        own=f"{IS_OWN} OR (organization_id IS NULL AND principal_id = {USER}::text)"
    ),
    # A caller who is not yet authenticated reads the one row that they present.
    "tenants_credential": per_command(also_reads=f"client_id = {PRESENTED}"),
    "tenants_credentialsecret": per_command(
        also_reads=f"credential_id IN (SELECT id FROM tenants_credential WHERE client_id = {PRESENTED})"
    ),
    "tenants_trustrule": per_command(also_reads="EXISTS (SELECT FROM tenants_credentialsecret WHERE id = stand_in_id)"),
    "tenants_login": per_command(also_reads=f"family_digest = {PRESENTED}"),
    "tenants_scimtoken": per_command(also_reads=f"digest = {PRESENTED}"),
    # The sign-in page finds organizations by the domain of the address that a visitor presents.
    "tenants_domain": per_command(also_reads=f"(verified_at IS NOT NULL AND '@' || name = {PRESENTED})"),
    # An invitation is read with its link, or by the person who has confirmed its address.
    "tenants_invitation": (
        *per_command(also_reads=f"token_digest = {PRESENTED}"),
        Policy(
            "invited",
            "SELECT",
            using=f"email IN (SELECT lower(email) FROM account_emailaddress WHERE verified AND user_id = {USER})",
        ),
    ),
    # A request begins and undoes its own closure. Only the system advances one.
    "tenants_closure": (
        Policy("seen", "SELECT", using=f"{_IS_OWN_CLOSURE} OR id::text = current_setting('flowplane.presented', true)"),
        Policy("made", "INSERT", check=_IS_REQUESTED_CLOSURE),
        Policy("removed", "DELETE", using=_IS_REQUESTED_CLOSURE),
    ),
}
