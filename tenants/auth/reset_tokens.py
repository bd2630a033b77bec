"""The tokens in the links that reset a password."""

from __future__ import annotations

from typing import Any

from allauth.account.forms import EmailAwarePasswordResetTokenGenerator

from tenants.recovery import confirmed_addresses, may_recover


class ResetTokenGenerator(EmailAwarePasswordResetTokenGenerator):
    """Ends the links that are already in a mailbox when that mailbox stops opening the account."""

    def _make_hash_value(self, user: Any, timestamp: int) -> str:
        blocked = sorted(it for it in confirmed_addresses(user) if not may_recover(user, it))
        return " ".join([super()._make_hash_value(user, timestamp), *blocked])
