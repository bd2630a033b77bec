"""The engine's way to the token endpoint, for HTTP Basic. These tests only render."""

import pytest

from tests.charts.cases import get_object, minimal, render
from tests.charts.engine_objects import container_of

pytestmark = pytest.mark.kubernetes

URL = "https://api.example/oauth/token"
PEERS = [{"ipBlock": {"cidr": "10.0.8.15/32"}}]


def render_with(helm, url=URL, version="1.8.0", **policy):
    return render(helm, minimal(release={"version": version}, auth={"tokenUrl": url}, networkPolicy=policy))


def find_rules(objects, name="token-endpoint"):
    return get_object(objects, "NetworkPolicy", name)["spec"]["egress"]


@pytest.mark.parametrize(("url", "port"), [(URL, 443), ("http://a.example/t", 80), ("https://a.example:8443/t", 8443)])
def test_nodes_reach_the_port_of_the_url_at_public_addresses(helm, url, port):
    objects = render_with(helm, url)
    assert {"name": "FLOWPLANE_ENGINE_TOKEN_URL", "value": url} in container_of(objects)["env"]
    public = find_rules(objects, "webhooks")[0]["to"]
    assert find_rules(objects) == [{"to": public, "ports": [{"port": port, "protocol": "TCP"}]}]


def test_named_peers_replace_the_public_addresses(helm):
    objects = render_with(helm, tokenEndpoint={"peers": PEERS, "port": 8000}, webhooks={"enabled": False})
    assert find_rules(objects) == [{"to": PEERS, "ports": [{"port": 8000, "protocol": "TCP"}]}]


def test_public_addresses_that_an_operator_has_closed_stay_closed(helm):
    assert "token-endpoint" not in [it["metadata"]["name"] for it in render_with(helm, webhooks={"enabled": False})]


def test_an_earlier_release_stays_as_it_is(helm):
    assert render_with(helm, version="1.7.0") == render_with(helm, url="", version="1.7.0")
