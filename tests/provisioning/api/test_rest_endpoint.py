"""Clusters report a REST endpoint while their release serves REST."""

import pytest

from provisioning import reconciler
from provisioning.models import Channel, Release
from tests.engine_releases import CURRENT_RELEASE
from tests.provisioning.api.conftest import CLUSTERS
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy, make_due

pytestmark = pytest.mark.django_db
WITHOUT_REST = "1.2.0"


@pytest.fixture
def client(api, alice, region):
    Release.objects.filter(pk=WITHOUT_REST).update(is_offered=True)
    Channel.objects.get(pk="stable").releases.add(WITHOUT_REST)
    return api(alice)


def test_the_catalogue_says_which_releases_serve_rest(client):
    channels = {channel["slug"]: channel for channel in client.get("/api/v1/catalogue").json()["channels"]}
    served = {release["version"]: release["serves_rest"] for release in channels["stable"]["releases"]}
    assert served == {WITHOUT_REST: False, CURRENT_RELEASE: True}


@pytest.mark.parametrize("is_rolled_back", [False, True])
def test_the_rest_endpoint_follows_an_upgrade_and_its_rollback(client, alice, region, is_rolled_back):
    cluster = create_healthy(alice, cluster_request(release=WITHOUT_REST))
    url = f"{CLUSTERS}/{cluster.pk}"
    before = client.get(url).json()["endpoint"]
    assert before["rest"] is None

    region.crashing_release = CURRENT_RELEASE if is_rolled_back else ""
    client.post(f"{url}/upgrade", {"release": CURRENT_RELEASE}, format="json")
    for _ in range(40):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)

    after = client.get(url).json()
    assert after["release"] == (WITHOUT_REST if is_rolled_back else CURRENT_RELEASE)
    assert after["endpoint"] == before | {"rest": None if is_rolled_back else f"https://{before['grpc']}"}
