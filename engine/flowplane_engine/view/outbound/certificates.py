"""The certificate authority that a tenant names for a server."""

from __future__ import annotations

import re
import ssl
from typing import Annotated, TypeAlias

import msgspec

from flowplane_engine.protocol.types import about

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
    except ssl.SSLError, TypeError, ValueError:
        raise ValueError("The CA certificate must be PEM text, from BEGIN CERTIFICATE to END CERTIFICATE.") from None
    return cleaned


def find_pem(text: str, kind: str) -> list[str]:
    """Return the blocks whose label ends with `kind`, also if indented, quoted, escaped or put on one line."""
    blocks = []
    text = re.sub(r"\\+[nr]", "\n", text)
    for label, content in re.findall(rf"-----BEGIN ((?:[A-Z]+ )?{kind})-----(.*?)-----END \1-----", text, re.DOTALL):
        # OpenSSL's older format names its cipher before the data.
        cipher = re.search(r"DEK-Info: [\w-]+,\w+", content)
        head = []
        if cipher:
            head = ["Proc-Type: 4,ENCRYPTED", cipher[0], ""]
        lines = re.findall(".{1,64}", re.sub("[^A-Za-z0-9+/=]", "", content[cipher.end() if cipher else 0 :]))
        blocks.append("\n".join([f"-----BEGIN {label}-----", *head, *lines, f"-----END {label}-----"]))
    return list(dict.fromkeys(blocks))
