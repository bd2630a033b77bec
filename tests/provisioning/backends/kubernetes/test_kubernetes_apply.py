"""The requests sent to apply and repair objects. faults/test_every_object.py covers a real API server."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any
from uuid import UUID

import pytest

from common.errors import Permanent
from provisioning.backends.kubernetes import apply, fence
from provisioning.backends.kubernetes.fence import FencedNamespace, labels_for
from tests.provisioning.backends.apiserver import Reply, client_of, kubeconfig, scripted

CLUSTER_ID = UUID("00000000-0000-4000-8000-000000000001")
NAME = f"fp-{CLUSTER_ID}"
FENCED = FencedNamespace(CLUSTER_ID, NAME, "u", "1", {})
GRPC_PORT = {"name": "grpc", "port": 26500}
SERVICE: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "gateway"},
    "spec": {"ports": [GRPC_PORT], "selector": {"a": "b"}},
}


def applied(*ports: dict[str, Any]) -> Reply:
    """Return the response to an apply: the resulting object, with the server's defaults."""
    ports = tuple({**port, "protocol": "TCP"} for port in ports)
    metadata = {"name": "gateway", "resourceVersion": "7", "annotations": {"their": "note"}}
    return Reply(body={"metadata": metadata, "spec": {**SERVICE["spec"], "ports": ports, "clusterIP": "10.0.0.1"}})


def test_apply_takes_one_request_if_the_result_matches(tmp_path: Path) -> None:
    with scripted(applied(GRPC_PORT)) as server:
        apply.apply_objects(client_of(kubeconfig(tmp_path, server.port)), FENCED, [SERVICE])

    assert [request.content_type for request in server.requests] == ["application/apply-patch+yaml"]


def test_extended_list_is_overwritten_at_the_observed_version(tmp_path: Path) -> None:
    with scripted(applied(GRPC_PORT, {"name": "theirs", "port": 1}), applied(GRPC_PORT)) as server:
        apply.apply_objects(client_of(kubeconfig(tmp_path, server.port)), FENCED, [SERVICE])

    assert [request.content_type for request in server.requests] == [
        "application/apply-patch+yaml",
        "application/merge-patch+json",
    ]
    assert json.loads(server.requests[1].body) == {"metadata": {"resourceVersion": "7"}, "spec": SERVICE["spec"]}


def test_acquiring_the_fence_restores_the_namespace_labels(tmp_path: Path) -> None:
    enforce = "pod-security.kubernetes.io/enforce"
    metadata = {"name": NAME, "uid": "u", "resourceVersion": "7", "annotations": {"flowplane.dev/epoch": "3"}}
    opened = {**metadata, "labels": {**labels_for(CLUSTER_ID), enforce: "privileged", "their": "label"}}
    with scripted(Reply(body={"metadata": opened}), Reply(body={"metadata": metadata})) as server:
        fence.acquire(client_of(kubeconfig(tmp_path, server.port)), CLUSTER_ID, 3)

    assert [request.method for request in server.requests] == ["GET", "PATCH"]
    assert json.loads(server.requests[1].body)["metadata"]["labels"] == {enforce: "restricted"}


def test_policy_rejection_of_a_deletion_record_is_raised_with_its_reason(tmp_path: Path) -> None:
    """A failed JSON patch test has the same status, but in that case the field's value has changed."""
    denied = Reply(422, {"message": "ValidatingAdmissionPolicy 'strict' denied request", "reason": "Invalid"})
    records = Reply(body={"data": {"about": "", str(CLUSTER_ID): "3"}})
    with scripted(*(records, denied) * fence.ATTEMPTS, records) as server, pytest.raises(Permanent) as caught:
        fence.record_deletion(client_of(kubeconfig(tmp_path, server.port)), CLUSTER_ID, 4, is_first=False)

    assert "'strict' denied" in caught.value.internal
    assert [request.method for request in server.requests] == ["GET", "PATCH"] * fence.ATTEMPTS + ["GET"]
