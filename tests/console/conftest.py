"""Console fixtures: a cluster of the Acorn organization in a region that never starts an engine."""

from __future__ import annotations

import pytest

from provisioning import selectors, services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Region
from provisioning.selectors import ClusterDetail
from tests.engine_releases import CURRENT_RELEASE
from tests.factories import Person

# These tests never reconcile, so the region's backend is never called.
REGION = "nowhere"


@pytest.fixture(autouse=True)
def region(db: None) -> Region:
    """Create an open region."""
    return Region.objects.create(slug=REGION, name="Nowhere", backend="pretend", domain="nowhere.example")


@pytest.fixture
def orders(alice: Person) -> ClusterDetail:
    """Request a cluster for Alice."""
    request = ClusterRequest("orders", "dev", REGION, "small", "stable")
    operation = services.create_cluster(actor=alice.actor, request=request)
    return selectors.cluster(alice.actor, operation.cluster_id)


@pytest.fixture
def form_data() -> dict[str, str]:
    """Return valid data for the new cluster form."""
    return {
        "name": "payments",
        "stage": "dev",
        "region": REGION,
        "plan_type": "small",
        "release": f"stable/{CURRENT_RELEASE}",
    }
