"""A healthy cluster whose workflow pages a real engine serves."""

import pytest

from tests.provisioning.rows import make_healthy


@pytest.fixture
def cluster(orders):
    return make_healthy(orders.row)


@pytest.fixture
def view(cluster, view_engine):
    view_engine.serve(cluster)
    return f"/clusters/{cluster.pk}/view"
