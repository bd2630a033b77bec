"""Services that change organizations, members and credentials."""

from __future__ import annotations

from tenants.services.accounts import record_account_change
from tenants.services.credentials import (
    NewSecret,
    add_secret,
    close_audience,
    create_credential,
    ensure_signing_key,
    increment_token_version,
    open_audience,
    revoke_credential,
    revoke_secret,
    rotate_signing_key,
    set_audience_suspended,
    update_credential,
)
from tenants.services.invitations import accept_invitation, invite_member, resend_invitation, revoke_invitation
from tenants.services.mails import queue_mail, queue_member_mail, send_overdue_mail
from tenants.services.notifications import mark_notifications_read
from tenants.services.organizations import (
    change_role,
    create_organization,
    leave_organization,
    remove_member,
    rename_organization,
    transfer_ownership,
)

__all__ = [
    "NewSecret",
    "accept_invitation",
    "add_secret",
    "change_role",
    "close_audience",
    "create_credential",
    "create_organization",
    "ensure_signing_key",
    "increment_token_version",
    "invite_member",
    "leave_organization",
    "mark_notifications_read",
    "open_audience",
    "queue_mail",
    "queue_member_mail",
    "record_account_change",
    "remove_member",
    "rename_organization",
    "resend_invitation",
    "revoke_credential",
    "revoke_invitation",
    "revoke_secret",
    "rotate_signing_key",
    "send_overdue_mail",
    "set_audience_suspended",
    "transfer_ownership",
    "update_credential",
]
