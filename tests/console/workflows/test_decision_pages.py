"""The pages of decisions and their results, with a real engine behind them."""

import re
from html import unescape

import pytest

from provisioning.models import Cluster
from tenants.roles import Role
from tests.console.pages import page, text_of
from tests.decision_models import DECISIONS, GOLD, PRICING
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"{page('cluster', orders.row.pk)}/view"


def matched(html):
    return re.findall(r'class="matched" id="rule-\d+-(\d+)"', html)


def inputs(html):
    return set(unescape(re.search(r"<textarea[^>]*>([^<]*)", html)[1]).strip("\n").splitlines())


def follow(user, url, text):
    return user.get(re.search(f'href="([^"]+)">{text}', text_of(user, url))[1], follow=True).text


def test_an_incident_leads_to_overlapping_rules_and_a_try_leaves_no_result(browser, alice, orders, view, view_engine):
    user, name = browser(alice), unique("price")
    view_engine.add_decision(name)
    view_engine.command("deployments", files={"resources": ("price.bpmn", PRICING.format(id=name))})
    instance = f"{view}/instances/{view_engine.start(name, total=150, **GOLD)}"
    corrected = DECISIONS.format(id=name).replace("&lt;= 200", "&lt; 100")
    view_engine.command("deployments", files={"resources": ("price.dmn", corrected)})
    for url, link in (
        (f"{view}/attention", "Show the decision’s"),
        (instance, "Show the decision’s"),
        (instance, "Show the result"),
    ):
        html = follow(user, url, link)
        assert (matched(html), "Fix the decision table" in html, "<b>" in html) == (["1", "2"], True, False)
    assert inputs(html) == {"total = 150", "postage = 4", 'customer = {"tier": "gold"}'}

    before = view_engine.request("GET", "/view/v1/decision-results").json()["items"]
    latest = re.search('formaction="([^"]+)">Try latest', html)[1]
    tried = user.post(latest, {"variables": "\n".join(inputs(html))}).text
    assert (matched(tried), "<code>139</code>" in tried) == (["2"], True)
    assert "No rule has matched" in user.post(latest, {"variables": "total = 150"}).text
    refused = user.post(latest, {"variables": "total = 1,5"})
    assert (refused.status_code, inputs(refused.text)) == (422, {"total = 1,5"})
    assert view_engine.request("GET", "/view/v1/decision-results").json()["items"] == before

    assert text_of(user, f"{view}/decisions").count(f">{name}<") == 1
    assert text_of(user, f"{view}/decisions?decision={name}").count(f">{name}<") == 2
    for query, count in (("", 2), ("&state=failed", 1), ("&instance=x", 0)):
        assert text_of(user, f"{view}/decision-results?decision={name}-discount{query}").count("results/") == count
    Cluster.objects.filter(pk=orders.row.pk).update(release="1.6.0")
    assert "decision-results?step=" not in text_of(user, instance)
    assert "1.7.0" in user.get(f"{view}/decisions").text


def test_a_clients_result_needs_variables_and_outlasts_its_version(browser, api, alice, view, view_engine):
    user, viewer = browser(alice), browser(make_person(alice.organization, role=Role.VIEWER))
    ids = view_engine.add_decision(unique("price"))
    decision, result = f"{view}/decisions/{ids['decision_key']}", f"{view}/decision-results/{ids['result_key']}"
    assert inputs(text_of(user, result)) == {"total = 300", "postage = ", 'customer = {"tier": "gold"}'}
    assert ["<code>274<" in text_of(it, f"{view}/decision-results") for it in (user, viewer)] == [True, False]
    assert "Try decision" not in text_of(viewer, decision)
    assert (viewer.get(result).status_code, viewer.post(decision).status_code) == (403, 403)

    client = api(alice)
    for variables, status in (([], 400), ("{", 400), ('{"a": 1e9999}', 400), (GOLD | {"total": 0.1}, 200)):
        response = client.post(f"/api/v1{decision}/try", {"variables": variables}, format="json")
        assert response.status_code == status
    assert response.json()["steps"][-1]["result"] == "4.1"

    view_engine.command(f"resources/{client.get(f'/api/v1{decision}').json()['resource_key']}/deletion", {})
    assert user.get(decision).status_code == 404
    assert re.search("has been deleted.*Rule 2.*discount = 30", text_of(user, result), re.DOTALL)
