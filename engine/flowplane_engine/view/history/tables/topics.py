"""How the table `topics` recognizes a correlation key without keeping its text.

A topic outlasts its instance, and may be in another cell. So an erasure of that instance cannot always find it.
"""

from __future__ import annotations

from hashlib import blake2b
from typing import Final

# Whether an instance has waited for a row of `messages`. Releases up to 1.7.0 have stored the key's text.
WAS_AWAITED: Final = """EXISTS (SELECT 1 FROM topics WHERE topics.name = messages.name
    AND topics.correlation_key IN (hash_key(messages.correlation_key), messages.correlation_key))"""


def hash_key(key: str) -> bytes:
    """Return what a topic has in place of a correlation key. SQL has this function too."""
    return blake2b(key.encode(), digest_size=8).digest()
