"""Fixtures and helpers for the REST API tests."""

from __future__ import annotations

from typing import Any

import pytest

from provisioning import services
from provisioning.models import Cluster
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion

CLUSTERS = "/api/v1/clusters"
PROBLEM = "application/problem+json"


@pytest.fixture
def cluster(alice: Person, region: FakeRegion) -> Cluster:
    """A newly requested cluster of the Acorn organization."""
    return services.create_cluster(actor=alice.actor, request=cluster_request()).cluster


def cluster_body(**overrides: Any) -> dict[str, Any]:
    """Return the request body for creating a small cluster."""
    body = {"name": "orders", "stage": "dev", "region": "pretend", "plan_type": "small", "channel": "stable"}
    return {**body, **overrides}


def set_endpoint(cluster: Cluster) -> None:
    """Set the endpoints that a running engine would have."""
    Cluster.objects.filter(pk=cluster.pk).update(
        endpoint_grpc="localhost:26500", endpoint_rest="https://localhost:26503"
    )
