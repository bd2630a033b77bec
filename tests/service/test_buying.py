"""From the public offer to a change of plan, and what a plan requires."""

import re
from datetime import time
from functools import partial
from html import unescape

import pytest
from django.urls import reverse

from billing.entitlements import plan_of
from billing.errors import CardRequired, TermsNotAccepted
from billing.models import Payer, Plan, ServiceRules, Subscription, TermsAcceptance
from billing.pricing.hours import WeeklyHours
from provisioning import services
from provisioning.services import buying
from provisioning.services.cluster import suspension_requests
from tenants.models import AuditEvent, User
from tests.billing.rows import make_price_book
from tests.console.pages import PASSWORD, text_of
from tests.factories import make_person
from tests.periodic_jobs import run_jobs
from tests.provisioning.api.conftest import cluster_body
from tests.service.market import RULES, operate

pytestmark = pytest.mark.django_db

PLAN = "/api/v1/billing/plan"


@pytest.fixture
def ada(market):
    return market.sign_up()


@pytest.fixture
def payer(market, ada):
    market.add_card(ada)
    return ada


def post(client, path, **body):
    """Return the error's code, or else the status."""
    response = client.post(path, body, format="json")
    return response.json().get("code", response.status_code)


def test_a_visitor_sees_the_offered_plans_the_seller_and_support(market, client, anonymous, ada):
    Plan.objects.create(slug="secret", name="Secret", max_clusters=1, max_members=1, max_credentials_per_cluster=1)
    make_price_book("team", organization=ada.organization, monthly_fee=1234)

    text = text_of(client, "/plans")
    offer = anonymous.get("/api/v1/billing/offer").json()

    for expected in ("€29.00 a month", "€0.07 per hour", "Engines GmbH", *RULES.values()):
        assert expected in text
    assert "Secret" not in text
    assert [(it["plan"]["slug"], it["price_list"]["monthly_fee"]) for it in offer["plans"]] == [
        ("free", 0),
        ("team", 2900),
    ]
    assert 'href="/plans"' in text_of(client, "/accounts/signup/")


def test_without_the_rules_nothing_is_offered_or_required(market, client, api, ada):
    ServiceRules.objects.all().delete()

    assert client.get("/plans").status_code == 404
    assert "terms" not in text_of(client, "/accounts/signup/")
    assert post(api(ada), PLAN, plan="team") == "invalid_request"
    assert market.runs(market.create(ada))


@pytest.mark.parametrize(("sent", "recorded"), [("", []), ("2040-07", []), ("2041-01", ["2041-01"])])
def test_sign_up_needs_and_records_the_present_terms(market, client, sent, recorded):
    client.post("/accounts/signup/", {"email": "ada@example.com", "password1": PASSWORD, "terms_version": sent})

    assert [it.terms_version for it in User.objects.all()] == recorded
    assert [it.changes["version"][1] for it in AuditEvent.objects.filter(action="account.terms_accepted")] == recorded


def test_an_account_that_has_seen_no_terms_accepts_them_with_its_organization(market, alice, browser):
    client = browser(alice)
    assert client.post("/organizations/new", {"name": "Birch"}).status_code == 422

    client.post("/organizations/new", {"name": "Birch", "terms_version": "2041-01"})

    assert list(TermsAcceptance.objects.values_list("organization__name", "version")) == [("Birch", "2041-01")]


def test_nothing_priced_is_sold_without_any_terms(market, alice, api):
    market.add_card(alice)
    with pytest.raises(TermsNotAccepted):
        market.create(alice)

    assert post(api(alice), "/api/v1/billing/terms", version="2041-01") == 200
    assert market.create(alice)


def test_new_terms_stop_only_a_change_of_plan(market, payer, api, browser):
    ServiceRules.objects.update(terms_version="2041-06")

    assert market.create(payer)
    assert "accept the terms" in text_of(browser(payer), "/notifications")
    assert post(api(payer), PLAN, plan="team") == "terms_not_accepted"
    assert post(api(payer), PLAN, plan="team", terms_version="2041-01") == "conflict"
    assert post(api(payer), PLAN, plan="team", terms_version="2041-06") == 200
    assert TermsAcceptance.objects.count() == 2


def test_a_preview_has_cost_and_limits_and_changes_nothing(market, payer, api, browser):
    market.create(payer, "micro")

    preview = api(payer).post(f"{PLAN}?dry_run=true", {"plan": "team"}, format="json").json()

    assert preview["monthly_before"] == 0
    assert preview["monthly_after"] == 2900 + 730 * 4 + 10
    assert preview["limits_before"]["max_clusters"] == 2
    assert preview["limits_after"]["max_clusters"] == 10
    assert "€58.30" in text_of(browser(payer), "/plan/change?plan=team")
    assert api(payer).get(PLAN).json()["plan"]["slug"] == "free"


def test_only_the_owner_changes_the_plan_and_only_at_the_shown_prices(payer, api, browser):
    assert post(api(make_person(payer.organization, role="admin")), PLAN, plan="team") == "not_permitted"
    assert post(api(payer), PLAN, plan="team", quote="earlier") == "conflict"

    assert browser(payer).post("/plan/change", {"plan": "team"}).status_code == 422

    browser(payer).confirm("/plan/change", {"plan": "team"})

    assert plan_of(payer.organization.pk).slug == "team"
    assert AuditEvent.objects.get(action="organization.plan_changed").changes["plan"] == ["Free", "Team"]


@pytest.mark.parametrize("obstacle", ["clusters", "free organizations", "contract", "changes"])
def test_a_change_of_plan_evades_no_limit_or_contract(market, payer, api, settings, monkeypatch, obstacle):
    buying.change_plan(actor=payer.actor, plan="team")
    if obstacle == "clusters":
        Plan.objects.filter(pk="free").update(max_clusters=0)
        market.create(payer)
    elif obstacle == "free organizations":
        settings.FREE_ORGANIZATIONS = 1
        market.sign_up("Second", payer.user)
    elif obstacle == "contract":
        make_price_book("team", organization=payer.organization, commitment=100_000)
    else:
        for plan in ("free", "team") * 5:
            Subscription.objects.update(plan=plan)

    assert post(api(payer), PLAN, plan="free") in ("entitlement_exceeded", "conflict")
    assert plan_of(payer.organization.pk).slug == "team"


def test_a_message_about_a_limit_leads_to_the_plans(ada, browser):
    Plan.objects.update(max_members=1)

    response = browser(ada).post("/members", {"email": "bob@example.com", "role": "developer"})

    assert f'<a href="/plan?organization={ada.organization.pk}">Plan</a>' in response.text


def test_without_a_card_only_what_is_free_is_admitted(market, ada, api):
    client, path = api(ada), f"/api/v1/clusters/{market.create(ada, 'micro').pk}"

    assert post(client, "/api/v1/clusters", **cluster_body(name="second", plan_type="micro")) == "card_required"
    assert post(client, f"{path}/resize", plan_type="small") == "card_required"
    assert post(client, PLAN, plan="team") == "card_required"
    assert [post(client, f"{path}/{action}") for action in ("backups", "suspend", "resume")] == [202] * 3


def test_every_part_of_a_new_clusters_overview_loads_without_its_engine(market, ada, browser):
    client = browser(ada)
    html = text_of(client, f"/clusters/{market.create(ada, 'micro').pk}")
    parts = re.findall(r'hx-get="([^"]+)" hx-trigger="(?:load|every)', html)

    statuses = {path: client.get(unescape(path), headers={"HX-Request": "true"}).status_code for path in parts}

    assert any("/view/overview" in path for path in parts)
    assert statuses == dict.fromkeys(parts, 200)


def test_an_undone_deletion_gives_no_second_free_cluster(market, ada):
    first = market.create(ada, "micro")
    services.request_deletion(actor=ada.actor, cluster_id=first.pk)
    market.create(ada, "micro", "second")

    with pytest.raises(CardRequired):
        services.undo_deletion(actor=ada.actor, cluster_id=first.pk)


def test_a_cluster_with_a_schedule_cannot_grow_unchecked(market, ada):
    cluster = market.create(ada, "micro")
    nights = WeeklyHours(frozenset({1}), time(1), time(2), "UTC")
    suspension_requests.save_schedule(actor=ada.actor, cluster_id=cluster.pk, hours=nights, now=market.now)
    run_jobs("budgets", "automatic_suspensions")
    market.reconcile()
    assert not market.runs(cluster)

    with pytest.raises(CardRequired):
        services.resize_cluster(actor=ada.actor, cluster_id=cluster.pk, size="small")


def test_a_card_is_no_approval(market, payer, api):
    Plan.objects.update(requirement="approval")
    assert post(api(payer), "/api/v1/clusters", **cluster_body()) == "approval_required"

    operate("approve", payer.organization)

    assert market.create(payer)


def test_an_operator_changes_the_plan(ada):
    run = operate("change-plan", ada.organization, plan="team")

    assert run.notes == ["A month with its present clusters costs €29.00 instead of €0.00."]
    assert plan_of(ada.organization.pk).slug == "team"


def test_a_card_can_be_removed_once_nothing_needs_it(market, payer, api):
    cluster = market.create(payer)
    assert api(payer).delete("/api/v1/billing/card").json()["code"] == "card_required"
    market.pass_days(2)
    services.request_deletion(actor=payer.actor, cluster_id=cluster.pk)
    for days in (30, 4):
        assert "has yet to pay" in api(payer).delete("/api/v1/billing/card").json()["detail"]
        market.pass_days(days)

    assert api(payer).delete("/api/v1/billing/card").status_code == 204

    assert not Payer.objects.get().has_card
    market.tick()
    assert market.bank.cards == {}


TERMS_EVENT = ("organization.terms_accepted", "version", [None, "2041-06"])
PLAN_EVENT = ("organization.plan_changed", "plan", ["Free", "Team"])


@pytest.mark.parametrize(
    ("path", "body", "expected"),
    [
        ("/api/v1/billing/terms", {"version": "2041-06"}, [TERMS_EVENT]),
        ("/plan", {"terms_version": "2041-06"}, [TERMS_EVENT]),
        (PLAN, {"plan": "team", "terms_version": "2041-06"}, [PLAN_EVENT, TERMS_EVENT]),
        ("/plan/change", {"plan": "team", "terms_version": "2041-06"}, [PLAN_EVENT, TERMS_EVENT]),
        (f"{PLAN}?dry_run=true", {"plan": "team", "terms_version": "2041-06"}, []),
    ],
)
def test_accepted_terms_and_a_change_of_plan_are_audited(payer, api, browser, path, body, expected):
    ServiceRules.objects.update(terms_version="2041-06")
    send = partial(api(payer).post, format="json") if path.startswith("/api/") else browser(payer).confirm
    earlier = list(AuditEvent.objects.values_list("pk", flat=True))

    assert send(path, body).status_code in (200, 302)

    events = AuditEvent.objects.exclude(pk__in=earlier).order_by("action")
    for event, (action, field, change) in zip(events, expected, strict=True):
        assert event.action == action
        assert event.changes[field] == change
        assert event.organization == payer.organization
        assert event.actor_label == payer.user.email


@pytest.mark.parametrize("path", ["/api/v1/billing/card", "/payment/card/remove"])
def test_the_removal_of_a_card_is_audited(payer, api, browser, path):
    label = Payer.objects.get().card_label
    send = api(payer).delete if path.startswith("/api/") else browser(payer).confirm

    send(path)

    event = AuditEvent.objects.get(action="card.removed")
    assert event.organization == payer.organization
    assert event.actor_label == payer.user.email
    assert event.changes == {"card": [label, None]}


def test_the_operator_site_warns_of_open_sign_up_until_all_steps_are_done(market, site):
    assert "open-sign-up" not in text_of(site, reverse("admin:index"))

    Plan.objects.filter(pk="free").update(requirement="")

    assert "open-sign-up" in text_of(site, reverse("admin:index"))
    assert "run up costs on: Free." in text_of(site, reverse("admin:billing_servicerules_changelist"))


def test_approvals_without_stripe_promise_no_collection_and_need_no_warning(market, site, client, settings):
    settings.STRIPE = None
    Plan.objects.update(requirement="approval")

    assert "open-sign-up" not in text_of(site, reverse("admin:index"))
    assert "does not pay" not in text_of(client, "/plans")
