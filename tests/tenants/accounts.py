"""A test account's password, one-time codes and audit events."""

from __future__ import annotations

from allauth.mfa.totp.internal import auth as totp

from tenants.models import AuditEvent, User

PASSWORD = "a-Very-l0ng-passphrase"


def actions_of(user: User) -> list[str]:
    events = AuditEvent.objects.filter(target_kind="user", target_id=str(user.pk)).order_by("at", "id")
    return sorted(events.values_list("action", flat=True))


def code_of(secret: str) -> dict[str, str]:
    return {"code": totp.format_hotp_value(totp.hotp_value(secret, 1))}
