"""An engine that Flowplane does not manage is listed but never changed."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest

from common.errors import Permanent
from provisioning.backends.kubernetes import fence, inventory
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.fence import labels_for
from provisioning.backends.kubernetes.objects.kinds import OWNED
from provisioning.backends.kubernetes.objects.manifest import unmanaged_release
from tests.provisioning.backends.apiserver import Reply, client_of, kubeconfig, scripted

FORMER = UUID("00000000-0000-4000-8000-000000000001")
MANAGED = UUID("00000000-0000-4000-8000-000000000002")


def namespace(cluster_id: UUID, manifest: str) -> dict[str, Any]:
    metadata = {
        "name": f"fp-{cluster_id}",
        "uid": "u",
        "resourceVersion": "7",
        "creationTimestamp": "2026-11-28T12:00:00Z",
    }
    annotations = {"flowplane.dev/card": manifest, "flowplane.dev/epoch": "3"}
    return {"metadata": {**metadata, "labels": dict(labels_for(cluster_id)), "annotations": annotations}}


BOTH = [namespace(FORMER, '{"release": "8.6.0"}'), namespace(MANAGED, '{"release": "1.2.0"}')]


@pytest.mark.parametrize(
    ("manifest", "release"),
    [('{"release": "8.5.8"}', "8.5.8"), ('{"release": "1.2.0"}', ""), ("{}", ""), ("", ""), ("[]", ""), ("torn", "")],
)
def test_manifest_shows_whether_a_cluster_is_managed(manifest: str, release: str) -> None:
    assert unmanaged_release(namespace(FORMER, manifest)) == release


@pytest.mark.parametrize(
    "call",
    [
        lambda api: fence.acquire(api, FORMER, 9, {"flowplane.dev/removing": "true"}),
        lambda api: list(inventory.list_cluster_resources(api, OWNED, FORMER)),
    ],
    ids=["change", "list"],
)
def test_unmanaged_namespace_is_refused_without_a_write(tmp_path: Path, call: Callable[[Api], object]) -> None:
    with scripted(Reply(body=BOTH[0])) as server:
        with pytest.raises(Permanent, match=r"runs release 8\.6\.0, which Flowplane does not manage"):
            call(client_of(kubeconfig(tmp_path, server.port)))
        assert [request.method for request in server.requests] == ["GET"]


def test_inventory_includes_unmanaged_clusters(tmp_path: Path) -> None:
    with scripted(Reply(body={"items": []}), by_path={"/namespaces?": Reply(body={"items": BOTH})}) as server:
        found = list(inventory.take_inventory(client_of(kubeconfig(tmp_path, server.port))))

    assert [cluster.cluster_id for cluster in found] == [FORMER, MANAGED]
