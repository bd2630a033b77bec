"""How many requests of each kind a web process runs at a time, from its pools."""

from __future__ import annotations

from collections.abc import Iterator

from common.pools import sizes
from common.pools.sizes import Pool
from tools.manual.markup import table

# A new pool without an entry fails `make docs`.
_PURPOSES = {
    sizes.AUTHENTICATED: "use only Flowplane's database",
    sizes.CLUSTERS: "call a cluster",
    sizes.STORES: "call a backup store",
    sizes.OUTSIDE_SERVERS: "call an organization's identity provider, token issuer or DNS server",
    sizes.PAYMENTS: "call the payment provider",
    sizes.PDFS: "create a PDF",
    sizes.DOWNLOADS: "download workflow data, an export, the audit trail or a list of instances",
}
_TARGETS = {sizes.CLUSTERS: "one cluster's history", sizes.STORES: "one store"}


def describe_concurrent_requests() -> Iterator[str]:
    """Yield the section about concurrent requests, for the page of limits."""
    yield "## Concurrent requests"
    yield (
        "Each of Flowplane's web processes runs this many requests at a time. "
        "[Further requests wait](control-plane.md#concurrent-requests), "
        f"up to {sizes.MAX_QUEUED_PER_ORGANIZATION} for each organization."
    )
    header = ("requests that", "for one organization", "for all organizations", "further limits", "longest wait")
    yield table(header, (_describe(pool) for pool in (sizes.AUTHENTICATED, *sizes.WAITING_POOLS)))


def _describe(pool: Pool) -> tuple[str, ...]:
    further = []
    if pool.per_target:
        further.append(f"{pool.per_target} for {_TARGETS[pool]}")
    if pool.per_region:
        further.append(f"{pool.per_region} for one region")
    wait = f"{pool.wait_seconds:g} s"
    return _PURPOSES[pool], str(pool.per_organization), str(pool.size), ", and ".join(further), wait
