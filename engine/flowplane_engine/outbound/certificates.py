"""The certificate authority that a tenant names for a server."""

from __future__ import annotations

import ssl
from typing import Annotated, TypeAlias

import msgspec

from flowplane_engine.contract.types import about

Certificate: TypeAlias = Annotated[
    str,
    msgspec.Meta(max_length=20_000),
    about("In PEM. It is trusted instead of the system's authorities.", blank=True),
]


def clean_certificate(text: str) -> str:
    """Return PEM text without the indentation that pasting adds. It may be empty. Raises `ValueError`."""
    cleaned = "\n".join(line.strip() for line in text.strip().splitlines())
    try:
        if cleaned:
            ssl.create_default_context(cadata=cleaned)
    except (ssl.SSLError, TypeError, ValueError):
        raise ValueError("The CA certificate must be PEM text, from BEGIN CERTIFICATE to END CERTIFICATE.") from None
    return cleaned
