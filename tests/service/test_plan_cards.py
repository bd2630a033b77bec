"""The cards of the plans, for any catalogue."""

import re
from datetime import timedelta

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils.html import strip_tags

from billing.enums import Meter
from billing.models import BillingAccount, LimitException, Plan
from provisioning.models import Size
from tests.billing.rows import make_price_book
from tests.console.pages import text_of
from tests.factories import make_person

pytestmark = pytest.mark.django_db


def read_cards(client, path="/plans"):
    """Return each card's text under its plan, in the page's order."""
    found = re.findall(r'"plan-card" aria-labelledby="plan-(.+?)">(.*?)</section>', text_of(client, path), re.DOTALL)
    return {slug: " ".join(strip_tags(html.replace("<dd>", " ").replace("<div>", " ")).split()) for slug, html in found}


def read_priced_sizes(html):
    return set(re.findall(r">Running time, (.+?)</th>", html))


def read_price_list(client, plan, path="/plans"):
    return re.search(rf'id="prices-{plan}">(.*?)</details>', text_of(client, path), re.DOTALL)[1]


def offer(slug, **limits):
    limits = {"max_clusters": 20, "max_members": 9, "max_credentials_per_cluster": 9} | limits
    return Plan.objects.create(slug=slug, name=slug.title(), is_offered=True, **limits)


def test_each_plan_has_an_example_month_and_a_button(market, client):
    Plan.objects.filter(pk="free").update(max_clusters=99)

    cards = read_cards(client)

    assert list(cards) == ["free", "team"]
    assert "Choose Free An example month 1 cluster: Micro Included" in cards["free"]
    assert cards["free"].endswith("Total, without tax €0.00")
    assert "A running cluster from €29.30 a month" in cards["team"]
    # 730 hours at €0.11, 3 GiB at €0.10, 10 GiB at €0.02, and 200 times €0.05.
    assert cards["team"].endswith(
        "Choose Team An example month Plan Team €29.00 1 cluster: Resilient €80.30 3 GiB of disk €0.30 "
        "10 GiB of backups €0.20 200,000 started instances €10.00 Total, without tax €119.80"
    )


def test_the_api_has_the_example_months_of_the_cards(market, client, api):
    offer("dollars")
    make_price_book("dollars", currency="USD", monthly_fee=900)

    public = client.get("/api/v1/billing/offer").json()["example_months"]
    own = api(market.sign_up()).get("/api/v1/billing/plan").json()["example_months"]

    assert [(it["plan"], it["currency"], it["total"]) for it in public] == [("free", "EUR", 0), ("team", "EUR", 11980)]
    assert public[1]["lines"][:2] == [
        {"title": "Plan Team", "amount": 2900},
        {"title": "1 cluster: Resilient", "amount": 8030},
    ]
    assert own == public


def test_unusual_plans_have_true_cards(market, client):
    offer("tiny", max_memory_mib=1)
    make_price_book("tiny", monthly_fee=500)
    offer("minimum")
    make_price_book("minimum", commitment=100_000, discount_percent=10)
    offer("gift")
    offer("dollars")
    make_price_book("dollars", currency="USD", monthly_fee=900)

    cards = read_cards(client)

    assert list(cards) == ["free", "gift", "tiny", "team", "minimum", "dollars"]
    assert "No available size of cluster fits" in cards["tiny"]
    assert cards["tiny"].endswith("An example month Plan Tiny €5.00 Total, without tax €5.00")
    assert cards["minimum"].endswith("Total, without tax €1,000.00")
    assert "Free of charge" in cards["gift"]
    assert "No prices in EUR" in cards["dollars"]
    assert not re.search("Free of charge|Choose|€", cards["dollars"])


def test_a_price_list_has_only_the_sizes_that_its_plan_allows(market, client, browser):
    ada = market.sign_up()
    market.add_card(ada)
    market.create(ada, "small")
    Plan.objects.filter(pk="free").update(max_memory_mib=Size.objects.get(pk="micro").memory_mib)
    Size.objects.filter(pk="resilient").update(is_offered=False)

    assert read_priced_sizes(read_price_list(client, "free")) == {"Micro"}
    assert read_priced_sizes(read_price_list(client, "team")) == {
        it.name for it in Size.objects.filter(is_offered=True)
    }
    assert read_priced_sizes(text_of(browser(ada), "/billing/prices")) == {"Micro", "Small"}


def test_a_card_announces_only_the_increases_of_its_sizes(market, client):
    Plan.objects.filter(pk="team").update(max_memory_mib=384)
    later = market.now + timedelta(days=40)
    for plan, size in (("free", "micro"), ("team", "small")):
        make_price_book(plan, [(Meter.RUNNING_TIME, size, 0, 99, 1)], version=2, valid_from=later)

    cards = read_cards(client)

    assert "Running time, Micro: €0.99 per hour" in cards["free"]
    assert "Higher prices" not in cards["team"]


def test_members_see_their_own_currency_limits_and_contract_but_a_viewer_no_contract(market, browser):
    ada = market.sign_up()
    BillingAccount.objects.update_or_create(organization=ada.organization, defaults={"currency": "JPY"})
    LimitException.objects.create(organization=ada.organization, max_clusters=33)
    make_price_book("team", currency="JPY", monthly_fee=5000)
    make_price_book("team", currency="JPY", monthly_fee=1234, organization=ada.organization)

    owners = read_cards(browser(ada), "/plan")
    viewers = read_cards(browser(make_person(ada.organization, role="viewer")), "/plan")

    assert "Your plan" in owners["free"]
    assert "¥1,234 a month" in owners["team"]
    assert "Up to 33 clusters" in owners["team"]
    assert list(viewers) == ["team"]
    assert "¥5,000 a month" in viewers["team"]
    assert "Choose" not in viewers["team"]


@pytest.mark.parametrize(("role", "has_button"), [("billing", True), ("developer", False), ("task_worker", False)])
def test_a_public_card_leads_no_member_to_a_refusal(market, browser, role, has_button):
    member = make_person(market.sign_up().organization, role=role)

    assert ("Choose Team" in read_cards(browser(member))["team"]) == has_button


def test_the_page_of_plans_reads_the_prices_once_and_no_clusters_disk(market, browser):
    client = browser(market.sign_up())

    with CaptureQueriesContext(connection) as captured:
        assert "Add card" in text_of(client, "/plan")

    statements = [it["sql"] for it in captured]
    assert sum('FROM "billing_price"' in it for it in statements) == 1
    assert not any("expanded_disk_mib" in it for it in statements)
