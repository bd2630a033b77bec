"""A token manages the budget and the billing details."""

import pytest

from tests.billing.budget_rows import OFFICE_HOURS, make_question
from tests.billing.rows import make_price_book
from tests.provisioning.api.conftest import cluster
from tests.provisioning.conftest import region

__all__ = ["cluster", "region"]

pytestmark = [pytest.mark.product, pytest.mark.django_db]

BUDGET = "/api/v1/billing/budget"


@pytest.fixture
def token(alice, bearer):
    return bearer(alice, "billing:read", "billing:write", "clusters:read", "clusters:write")


def test_budget_is_set_simulated_armed_and_removed(token, cluster):
    body = {"amount": 50_000, "thresholds": [{"percent": 100, "action": "suspend"}, {"percent": 80}]}
    saved = token.put(BUDGET, body, format="json").json()
    assert [(it["percent"], it["action"]) for it in saved["thresholds"]] == [(80, "tell"), (100, "suspend")]
    simulation = token.get(f"{BUDGET}/simulation").json()
    assert simulation["clusters"] == [str(cluster.pk)]
    arming = {"revision": simulation["revision"]}
    assert token.post(f"{BUDGET}/arm", arming, format="json").json()["is_armed"]
    assert token.put(BUDGET, body, format="json").json()["is_armed"]
    for bad in {"amount": 10**40}, {"time_zone": "Mars"}, {"night_ends": "8pm"}, {"thresholds": [{"percent": 0}]}:
        assert token.put(BUDGET, body | bad, format="json").json()["field"].startswith(*bad)
    assert not token.post(f"{BUDGET}/disarm").json()["is_armed"]
    token.put(BUDGET, body | {"amount": 1, "currency": "eur"}, format="json")
    assert token.post(f"{BUDGET}/arm", arming, format="json").status_code == 409
    assert (token.delete(BUDGET).status_code, token.get(BUDGET).status_code) == (204, 404)


def test_answer_suspends_the_chosen_clusters(token, alice, cluster):
    make_question(alice)
    assert token.get(BUDGET).json()["has_question"]
    assert not token.post(f"{BUDGET}/answer", {"clusters": [cluster.pk]}, format="json").json()["has_question"]
    assert token.get(f"/api/v1/clusters/{cluster.pk}").json()["lifecycle"] == "suspended"


def test_billing_details_change_one_by_one(token):
    path = "/api/v1/billing/account"
    token.patch(path, {"city": " Köln "}, format="json")
    assert token.patch(path, {"country": "XX"}, format="json").json()["field"] == "country"
    assert token.patch(path, {"country": "de"}, format="json").json().items() >= {("city", "Köln"), ("country", "DE")}


def test_cost_and_a_schedules_saving_can_be_read(token, cluster):
    path = f"/api/v1/clusters/{cluster.pk}"
    assert token.get(f"{path}/cost").json() == {"currency": None, "monthly": None, "so_far": None}
    make_price_book()
    preview = token.put(f"{path}/sleep-calendar?dry_run=true", OFFICE_HOURS, format="json").json()["preview"]
    assert 0 < preview["saving"] < token.get(f"{path}/cost").json()["monthly"]
    assert token.get(f"{path}/sleep-calendar").status_code == 404
