"""The upper bound for a burst: a client that only applies objects.

    python -m tools.bench.k8s_sides.bare KUBECONFIG TEMPLATE TENANTS [THREADS]

Uses server-side apply, raw JSON, one connection pool and 8 threads. A tenant's objects are the template's with the id
replaced. It keeps no state, issues no certificates and reads nothing. Prints its resource usage as JSON.
"""

from __future__ import annotations

import json
import resource
import sys
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID, uuid4

from provisioning.backends.kubernetes.client.connection import connect
from provisioning.backends.kubernetes.objects.kinds import NAMESPACE, kind_of

THREADS = 8
# The cluster id in the template's objects.
TEMPLATE_ID = UUID("0c0ffee0-0000-4000-8000-000000000005")


@dataclass(frozen=True, slots=True)
class _RequestTemplate:
    """A request whose path and body contain the template's id."""

    method: str
    path: str
    body: str
    content_type: str


class BareClient:
    """Applies tenants' objects. Thread-safe."""

    def __init__(self, kubeconfig: Path, template: Path) -> None:
        self._connection = connect(kubeconfig)
        self._requests = [_build_request(manifest) for manifest in json.loads(template.read_text(encoding="utf-8"))]

    def apply(self, tenant: str) -> None:
        """Apply one tenant's objects in sequence."""
        for request in self._requests:
            path, body = (text.replace(str(TEMPLATE_ID), tenant) for text in (request.path, request.body))
            headers = {**self._connection.headers(), "Content-Type": request.content_type}
            response = self._connection.http.request(
                request.method, self._connection.host + path, body=body.encode(), headers=headers
            )
            if response.status >= 300:
                raise RuntimeError(f"{request.method} {path} returned {response.status}: {response.data[:500]!r}")


def _build_request(manifest: dict[str, object]) -> _RequestTemplate:
    namespace = f"fp-{TEMPLATE_ID}"
    kind, name = kind_of(manifest), str(manifest["metadata"]["name"])  # type: ignore[index]
    if kind.name == NAMESPACE.name:
        return _RequestTemplate("POST", kind.path(), json.dumps(manifest), "application/json")
    path = f"{kind.path(namespace, name)}?fieldManager=bare&force=true"
    return _RequestTemplate("PATCH", path, json.dumps(manifest), "application/apply-patch+yaml")


def apply_all(bare: BareClient, tenants: Iterable[str], threads: int = THREADS) -> None:
    """Apply the objects of all tenants, `threads` tenants at a time."""
    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(bare.apply, tenants))


def main() -> None:
    """Create the given number of tenants and print the resource usage."""
    kubeconfig, template, count, *threads = sys.argv[1:]
    bare = BareClient(Path(kubeconfig), Path(template))
    tenants = [str(uuid4()) for _ in range(int(count))]
    started, used = time.monotonic(), time.process_time()
    apply_all(bare, tenants, int(threads[0]) if threads else THREADS)
    usage = {
        "seconds": time.monotonic() - started,
        "cpu_seconds": time.process_time() - used,
        "peak_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024 / 1e6,
        "tenants": tenants,
    }
    print(json.dumps(usage))


if __name__ == "__main__":
    main()
