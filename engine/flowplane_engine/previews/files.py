"""Reads the files that a request has in Base64."""

from __future__ import annotations

from base64 import b64decode
from typing import TYPE_CHECKING

from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Iterable


def decode_files(files: Iterable[tuple[str, str]], max_bytes: int) -> dict[str, bytes]:
    """Return the contents by the files' names. Raises `Refused`."""
    decoded = {}
    for name, content_base64 in files:
        if name in decoded:
            raise Refused(f"Two files are named {name}. Rename or remove one.")
        try:
            # The command `base64` breaks its lines.
            decoded[name] = b64decode("".join(content_base64.split()), validate=True)
        except ValueError:
            raise Refused(f"The content of {name} is not in Base64.") from None
    if (size := sum(map(len, decoded.values()))) > max_bytes:
        raise Refused(f"The files have {size:,} bytes, and this request can have at most {max_bytes:,}.")
    return decoded
