"""DNS records for moved clusters, as ExternalName Services that external-dns publishes as CNAME records.

They belong in a Kubernetes cluster outside the regions, because a lost region could not give a name up.
"""

from __future__ import annotations

from functools import partial
from pathlib import Path
from uuid import UUID

from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.connection import connect
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.objects.kinds import SERVICE, meta
from provisioning.backends.kubernetes.objects.names import namespace_of
from provisioning.backends.kubernetes.settings import RequestBudget

DNS_NAMESPACE = "flowplane-dns"
TTL_SECONDS = 15
_EXTERNAL_DNS = "external-dns.alpha.kubernetes.io"


class ExternalNameRecords:
    """The `DnsRecords` in one namespace."""

    def __init__(self, kubeconfig: Path | None) -> None:
        self._api = Api(partial(connect, kubeconfig), Throttle(RequestBudget()))

    def check(self) -> None:
        """See `DnsRecords`. Writes a Service that has no host name, and so makes no record."""
        self._apply("write-check", "flowplane.invalid", {})

    def point(self, cluster_id: UUID, host_name: str, target: str) -> None:
        """See `DnsRecords`."""
        name = namespace_of(cluster_id)
        if target:
            self._apply(
                name, target, {f"{_EXTERNAL_DNS}/hostname": host_name, f"{_EXTERNAL_DNS}/ttl": str(TTL_SECONDS)}
            )
        elif found := self._api.get(SERVICE, DNS_NAMESPACE, name):
            self._api.delete(SERVICE, DNS_NAMESPACE, name, uid=str(meta(found)["uid"]))

    def _apply(self, name: str, target: str, annotations: dict[str, str]) -> None:
        service = {
            "apiVersion": "v1",
            "kind": SERVICE.name,
            "metadata": {"name": name, "annotations": annotations},
            "spec": {"type": "ExternalName", "externalName": target},
        }
        self._api.apply(SERVICE, DNS_NAMESPACE, service)
