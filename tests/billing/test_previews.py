"""The price is known before a form or a request is sent."""

from datetime import timedelta

import pytest

from billing.enums import Meter
from billing.models import Subscription
from provisioning import services
from tenants.db_time import database_now
from tenants.roles import Role
from tests.billing.rows import PRICES, make_price_book
from tests.console.pages import page, size_options, text_of
from tests.factories import make_person
from tests.provisioning.api.conftest import cluster_body
from tests.provisioning.conftest import cluster_request, region

__all__ = ["region"]

pytestmark = pytest.mark.usefixtures("region")

# Running time and disk for 730 hours.
SMALL, SMALL_PLUS, RESILIENT = 730 * 7 + 10, 730 * 28 + 20, 730 * 28 + 30


@pytest.fixture
def orders(alice, region):
    return services.create_cluster(actor=alice.actor, request=cluster_request()).cluster_id


def sizes_of(client):
    return {size["slug"]: size for size in client.get("/api/v1/catalogue").json()["plan_types"]}


def test_every_change_of_cost_has_a_month_before_and_after(alice, orders):
    make_price_book(monthly_fee=900, commitment=10**6)
    target = {"actor": alice.actor, "cluster_id": orders}

    def months(change, **arguments):
        cost = services.preview(change, **arguments).cost
        return cost and (cost.before, cost.after, [rule.meter for rule in cost.on_top])

    by_use = [Meter.INSTANCES]
    assert months(services.create_cluster, actor=alice.actor, request=cluster_request(name="b")) == (0, SMALL, by_use)
    assert months(services.resize_cluster, size="small-plus", **target) == (SMALL, SMALL_PLUS, by_use)
    assert months(services.suspend_cluster, **target) == (SMALL, 10, [])
    assert months(services.request_deletion, **target) == (SMALL, 0, [])
    assert months(services.update_cluster, name="renamed", **target) is None
    services.suspend_cluster(**target)
    assert months(services.resume_cluster, **target) == (10, SMALL, by_use)
    services.request_deletion(**target)
    assert months(services.undo_deletion, **target) == (0, 10, [])


def test_other_clusters_use_up_the_allowance_first(api, alice, orders):
    make_price_book(prices=[(Meter.RUNNING_TIME, "small", 1000, 10, 1)], discount_percent=50)
    assert sizes_of(api(alice))["small"]["monthly_price"] == (2 * 730 - 1000) * 10 // 2
    assert services.preview(services.suspend_cluster, actor=alice.actor, cluster_id=orders).cost.before == 0


def test_whoever_may_create_a_cluster_sees_its_price_in_the_console(browser, bob, orders):
    make_price_book()
    Subscription.objects.create(
        organization=bob.organization, plan_id="free", trial_until=database_now() + timedelta(days=3)
    )
    session = browser(bob)
    assert size_options(text_of(session, page("cluster_new")))["640 MiB"] == ["€51.20"]
    assert size_options(text_of(session, page("cluster_resize", orders)))["1 GiB"][0].endswith("€204.60")
    preview = session.confirm(page("cluster_resize", orders) + "/plan", {"plan_type": "small-plus", "generation": 1})
    for text in ("€51.20", "€204.60", "10,000 instances a month included, then €0.05 per 1,000", "Your trial"):
        assert text in preview.content.decode()
    assert "Running time, Small plus</th><td>€0.28 per hour" in text_of(session, page("billing_prices"))


def test_the_rest_api_has_prices_in_the_catalogue_and_in_dry_runs(api, bob):
    make_price_book()
    client = api(bob)
    assert [sizes_of(client)["resilient"][key] for key in ("monthly_price", "currency")] == [RESILIENT, "EUR"]
    cost = client.post("/api/v1/clusters?dry_run=true", cluster_body(), format="json").json()["cost"]
    assert (cost["currency"], cost["monthly_before"], cost["monthly_after"]) == ("EUR", 0, SMALL)
    assert cost["on_top"][0]["tiers"] == [{"above": 0, "price": 0, "per": 1}, {"above": 10000, "price": 5, "per": 1000}]
    viewer = api(make_person(bob.organization, role=Role.VIEWER))
    assert sizes_of(viewer)["small"]["monthly_price"] is None


def test_each_organization_gets_its_own_price_list(api, bearer, alice, charlie):
    make_price_book()
    make_price_book(organization=alice.organization, prices=PRICES[1:2], commitment=5000)
    own = bearer(alice, "billing:read").get("/api/v1/billing/prices").json()["price_list"]
    assert (own["title"], own["monthly_minimum"], own["coupon"]) == ("Free EUR for Acorn, version 1", 5000, None)
    assert [(rule["plan_type"], rule["unit"], rule["description"]) for rule in own["rules"]] == [
        ("small", "hour", "€0.07 per hour")
    ]
    assert api(charlie).get("/api/v1/billing/prices").json()["price_list"]["title"] == "Free EUR, version 1"


def test_without_a_price_book_no_price_is_shown(api, browser, alice, orders):
    session, client = browser(alice), api(alice)
    for url in (page("cluster_new"), page("cluster_resize", orders), page("cluster_delete", orders)):
        assert "month" not in text_of(session, url)
    assert "nothing is charged" in text_of(session, page("billing_prices"))
    assert client.get("/api/v1/billing/prices").json() == {"price_list": None, "increases": []}
    assert client.post(f"/api/v1/clusters/{orders}/suspend?dry_run=true").json()["cost"] is None
    assert sizes_of(client)["small"]["monthly_price"] is None
