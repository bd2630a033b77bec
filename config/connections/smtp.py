"""Django's SMTP backend, with Flowplane's rules for certificates, and with OAuth."""

from __future__ import annotations

import smtplib
import ssl
from typing import Any

from django.core.mail.backends import smtp
from django.utils.functional import cached_property

from common.tls_clients import make_client_context
from config.connections import mail_tokens
from config.connections.mail import OAuthClient


class EmailBackend(smtp.EmailBackend):
    """Accepts the same mail servers on every Python."""

    def __init__(self, *, password: str = "", oauth: OAuthClient | None = None, **options: Any) -> None:
        self._oauth = oauth
        self._secret = password
        # Django must not send the client's secret to the mail server.
        super().__init__(password="" if oauth else password, **options)

    def open(self) -> bool | None:
        """Connect and log in. Raises `OSError`."""
        is_new = super().open()
        if is_new and self._oauth and self.connection:
            token = mail_tokens.provide_token(self._oauth, self._secret)
            login = f"user={self.username}\x01auth=Bearer {token}\x01\x01"
            self.connection.ehlo_or_helo_if_needed()
            try:
                # A token can be too long for the command's own line. A challenge with content is a refusal.
                self.connection.auth(
                    "XOAUTH2", lambda challenge=b"": "" if challenge else login, initial_response_ok=False
                )
            except smtplib.SMTPException:
                mail_tokens.forget_token(self._oauth)
                raise
        return is_new

    @cached_property
    def ssl_context(self) -> ssl.SSLContext:
        """The context for STARTTLS and implicit TLS."""
        return make_client_context()
