"""The outbound proxy in both charts. These tests only render."""

import pytest

from tests.charts import cases, product_cases
from tests.charts.cases import get_object, minimal
from tests.charts.engine_objects import container_of, variables
from tests.charts.product_objects import pod, pods, secrets

pytestmark = pytest.mark.kubernetes

PEERS = [{"ipBlock": {"cidr": "198.51.100.7/32"}}]
PROXY = {"existingSecret": "proxy", "exceptions": [".corp.example", "10.0.0.0/8"], "peers": PEERS}
EGRESS = [{"to": PEERS, "ports": [{"port": 3128, "protocol": "TCP"}]}]


def test_an_engine_gets_the_proxy_unless_its_release_is_too_old(helm):
    new, old = (cases.render(helm, minimal(outboundProxy=PROXY, release={"version": it})) for it in ("1.7.0", "1.6.0"))
    found = {it["name"].removeprefix("FLOWPLANE_ENGINE_"): it for it in container_of(new)["env"]}
    assert found["OUTBOUND_PROXY"]["valueFrom"] == {"secretKeyRef": {"name": "proxy", "key": "url"}}
    assert found["OUTBOUND_PROXY_EXCEPTIONS"]["value"] == ".corp.example,10.0.0.0/8"
    assert get_object(new, "NetworkPolicy", "outbound-proxy")["spec"]["egress"] == EGRESS
    assert old == cases.render(helm, minimal(release={"version": "1.6.0"}))


def test_only_web_and_clock_get_the_proxy(helm):
    values = product_cases.external(outboundProxy=PROXY, region={"values": {"outboundProxy": PROXY}})
    objects = product_cases.render(helm, values)
    assert {name for name, spec in pods(objects) if "proxy" in secrets(spec)} == {"web", "clock"}
    names = variables(pod(objects, "web")["containers"][0]).keys()
    assert {"FLOWPLANE_OUTBOUND_PROXY_FILE", "FLOWPLANE_OUTBOUND_PROXY_EXCEPTIONS"} <= names
    assert get_object(objects, "NetworkPolicy", "outbound-proxy")["spec"]["egress"] == EGRESS


@pytest.mark.parametrize(("url", "words"), [("http://a:hidden@proxy", "existingSecret"), ("http://proxy:80", "peers")])
def test_a_password_in_the_values_and_a_closed_network_are_refused(helm, url, words):
    error = cases.run_helm(helm, "template", str(cases.CHART), values=minimal(outboundProxy={"url": url})).stderr
    assert (words in error, "hidden" in error) == (True, False)


@pytest.mark.parametrize(
    ("url", "port", "opened"), [("http://proxy:8080/", 0, 8080), ("proxy", 0, 80), ("proxy:1", 2, 2)]
)
def test_the_network_policy_opens_the_port_of_the_url_unless_one_is_given(helm, url, port, opened):
    values = minimal(outboundProxy={"url": url, "port": port, "peers": PEERS}, release={"version": "1.7.0"})
    (rule,) = get_object(cases.render(helm, values), "NetworkPolicy", "outbound-proxy")["spec"]["egress"]
    assert rule["ports"] == [{"port": opened, "protocol": "TCP"}]
