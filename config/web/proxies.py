"""Read a client's address and scheme from the proxies that FLOWPLANE_TRUSTED_PROXIES names."""

from __future__ import annotations

import logging
import re
from collections.abc import Callable
from ipaddress import IPv4Address, IPv6Address, ip_address

from django.conf import settings
from django.http import HttpRequest, HttpResponse

logger = logging.getLogger(__name__)

Address = IPv4Address | IPv6Address

# Some load balancers add the client's port.
_WITH_PORT = re.compile(r"\[(.+)\](?::\d+)?|([\d.]+):\d+")
# A peer on a unix socket has no address, and is on this machine.
_LOCAL = IPv4Address("127.0.0.1")


class TrustedProxyMiddleware:
    """Puts the client's address into REMOTE_ADDR, where rate limits, sessions and the audit trail read it."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response
        self._has_warned = False

    def __call__(self, request: HttpRequest) -> HttpResponse:
        """Use X-Forwarded-For and X-Forwarded-Proto only when a trusted proxy sent them."""
        peer = _parse(request.META.get("REMOTE_ADDR", "")) or _LOCAL
        forwarded_for = request.META.get("HTTP_X_FORWARDED_FOR", "")
        request.META["REMOTE_ADDR"] = str(_find_client(peer, forwarded_for))
        if _is_trusted(peer):
            if request.META.get("HTTP_X_FORWARDED_PROTO", "").partition(",")[0].strip().lower() == "https":
                request.META["wsgi.url_scheme"] = "https"
        elif forwarded_for and not self._has_warned:
            self._has_warned = True
            logger.warning(
                "%s sent X-Forwarded-For, which was ignored. If it is your proxy, add it to "
                "FLOWPLANE_TRUSTED_PROXIES: otherwise all clients share its address and its rate limits.",
                peer,
            )
        return self._get_response(request)


def _find_client(peer: Address, forwarded_for: str) -> Address:
    """Walk back through the trusted proxies. Each appends its peer, and the client can forge earlier entries."""
    client = peer
    for entry in reversed(forwarded_for.split(",")):
        if not _is_trusted(client) or (previous := _parse(entry.strip())) is None:
            break
        client = previous
    return client


def _is_trusted(address: Address) -> bool:
    return any(address in network for network in settings.TRUSTED_PROXIES)


def _parse(text: str) -> Address | None:
    if found := _WITH_PORT.fullmatch(text):
        text = found[1] or found[2]
    try:
        address = ip_address(text.partition("%")[0])
    except ValueError:
        return None
    # A dual-stack socket reports an IPv4 peer as ::ffff:192.0.2.1.
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address
