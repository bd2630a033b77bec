"""A cluster's tags, from the request to filters, pages and usage exports."""

import csv
import json
from datetime import timedelta

import pytest

from billing.models import Resource
from billing.selectors.reports import report_usage
from tests.billing.invoice_rows import make_invoice
from tests.billing.rows import NOVEMBER, make_price_book, make_span
from tests.console.pages import page, text_of
from tests.provisioning.api.conftest import CLUSTERS, cluster_body

pytestmark = [pytest.mark.product, pytest.mark.django_db]

TAGS = {"team": "payments", "Größe": '<b>;=1+"1"', "pci": ""}


@pytest.fixture
def token(alice, bearer):
    return bearer(alice, "clusters:read", "clusters:write", "billing:read")


@pytest.fixture
def tagged(token, region):
    return token.post(CLUSTERS, cluster_body(name="shop", tags=TAGS), format="json").json()["cluster"]["id"]


def test_tags_filter_the_list_and_are_replaced_as_a_whole(token, tagged, cluster):
    def find(*tags):
        return [it["name"] for it in token.get(CLUSTERS, {"tag": tags}).json()["items"]]

    def change(**body):
        return token.patch(f"{CLUSTERS}/{tagged}", body, format="json").json()

    assert find("team") == find(" team = payments", "pci=", f"Größe={TAGS['Größe']}") == ["shop"]
    assert find("team=") == find("team=pay") == find("team", "other") == []
    assert token.get(CLUSTERS, {"tag": ""}).status_code == 400
    too_many = dict.fromkeys(map(str, range(21)), "")
    for bad in {"": "a"}, {"a=b": ""}, {"a\0": ""}, {"a": "1\n2"}, {"a": "1", "a ": "2"}, {"a": None}, ["a"], too_many:
        assert change(tags=bad)["field"].startswith("tags"), bad
    change(stage="test")
    assert token.get(f"{CLUSTERS}/{tagged}").json()["tags"] == TAGS
    assert change(tags=TAGS)["changes"] == {}
    change(tags={"centre": 4711})
    assert Resource.objects.get(pk=tagged).tags == {"centre": "4711"}
    assert change(tags={})["changes"] == {"tags": [["centre=4711"], []]}


def test_tags_reach_usage_and_its_exports(token, tagged, alice, browser):
    make_price_book()
    make_span(Resource.objects.get(pk=tagged), NOVEMBER.since, NOVEMBER.since + timedelta(days=1))
    assert token.get(f"/api/v1/billing/usage?month={NOVEMBER}").json()["resources"][0]["tags"] == TAGS
    assert "team=payments" in text_of(browser(alice), f"{page('usage')}?month={NOVEMBER}")
    for name in "export", "focus":
        paths = (f"/api/v1/billing/usage/{name}.csv?month={NOVEMBER}{more}" for more in ("", "&with_tags=true"))
        plain, wide = (next(csv.DictReader(token.get(path).text.splitlines())) for path in paths)
        assert json.loads(wide.pop("Tags")) == TAGS
        assert wide == plain


def test_tags_of_an_invoiced_month_cost_no_statement(alice, django_assert_num_queries):
    make_price_book()
    make_invoice(alice.organization)
    Resource.objects.update(tags=TAGS)
    actor = alice.actor
    # The time, the invoice, its lines, the usage and its gaps.
    with django_assert_num_queries(5):
        assert report_usage(actor, str(NOVEMBER)).resources[0].tags == TAGS


def test_console_shows_finds_and_changes_tags(token, tagged, cluster, alice, browser):
    user, settings = browser(alice), page("cluster_settings", tagged)
    listed = user.get(page("clusters"), {"tag": "team=payments"}).text
    assert (f"cluster-{tagged}" in listed, f"cluster-{cluster.pk}" in listed, "<b>;" in listed) == (True, False, False)
    assert "Cluster, team=payments" in user.get(page("find"), {"q": "Payments"}).text
    assert "pci\nteam=payments</textarea>" in user.get(settings).text
    form = {"name": "shop", "stage": "dev", "generation": 1}
    assert "two values" in user.post(settings, form | {"tags": "a=1\r\na=2"}).text
    user.post(settings, form | {"tags": " team = ops \r\n\r\nurl=a=b\r\n"})
    assert token.get(f"{CLUSTERS}/{tagged}").json()["tags"] == {"team": "ops", "url": "a=b"}
