"""Django's SMTP backend, with Flowplane's rules for certificates."""

from __future__ import annotations

import ssl

from django.core.mail.backends import smtp
from django.utils.functional import cached_property

from common.tls_clients import make_client_context


class EmailBackend(smtp.EmailBackend):
    """Accepts the same mail servers on every Python."""

    @cached_property
    def ssl_context(self) -> ssl.SSLContext:
        """The context for STARTTLS and implicit TLS."""
        return make_client_context()
