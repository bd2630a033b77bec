"""The certificates of authorities that tenants paste."""

from __future__ import annotations

import ssl


def clean_certificate(text: str) -> str:
    """Return PEM text without indentation. It may be empty. Raises `ValueError`."""
    text = "\n".join(line.strip() for line in text.strip().splitlines())
    try:
        if text:
            ssl.create_default_context(cadata=text)
    except (ssl.SSLError, TypeError, ValueError):
        raise ValueError("The CA certificate must be PEM text, from BEGIN CERTIFICATE to END CERTIFICATE.") from None
    return text
