"""Makes TLS clients trust the same servers on every Python."""

from __future__ import annotations

import ssl


def make_client_context(ca_file: str | None = None) -> ssl.SSLContext:
    """Return a context that trusts this file's authorities, or else the system's."""
    context = ssl.create_default_context(cafile=ca_file)
    # Python 3.13 sets this flag, which refuses many companies' authorities for their lack of a key usage.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
