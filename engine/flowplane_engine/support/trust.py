"""Which servers a node trusts when it connects to them."""

from __future__ import annotations

import ssl


def make_client_context(authority: str = "") -> ssl.SSLContext:
    """Return a context that trusts these PEM certificates, or else the system's, in the same way on every Python."""
    context = ssl.create_default_context(cadata=authority or None)
    # Python 3.13 sets both flags. The first refuses what `openssl req -x509` makes: an authority without a key usage.
    context.verify_flags &= ~(ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN)
    return context
