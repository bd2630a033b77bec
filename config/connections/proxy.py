"""Read the proxy for requests to customers' servers."""

from __future__ import annotations

from django.core.exceptions import ImproperlyConfigured

from config.env import PREFIX, Environment
from flowplane_shared.proxy import Proxy


def read_proxy(env: Environment) -> Proxy:
    """Return the proxy, whose host is empty if there is none."""
    names = ("OUTBOUND_PROXY", "OUTBOUND_PROXY_EXCEPTIONS", "OUTBOUND_PROXY_HOSTS")
    try:
        return Proxy.parse(*(env.text(name, "") for name in names))
    except ValueError as error:
        raise ImproperlyConfigured(f"{PREFIX}OUTBOUND_PROXY: {error}") from None
