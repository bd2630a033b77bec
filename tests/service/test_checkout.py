"""The way from a plan's card through address, card and confirmation, as a browser takes it."""

import re
from html import unescape
from urllib.parse import urlencode
from uuid import uuid4

import pytest
from django.conf import settings
from django.core import mail as django_mail

from billing.entitlements import plan_of
from billing.models import BillingAccount, Payer, Plan, Subscription
from provisioning.models import Cluster
from provisioning.services import buying
from tenants.errors import DEBT_REASON
from tenants.models import AuditEvent, MailKind, Organization, OutgoingMail
from tests.billing.rows import make_price_book
from tests.conftest import WebClient
from tests.console.pages import PASSWORD, page, text_of
from tests.factories import make_person, make_user

pytestmark = pytest.mark.django_db

ADDRESS = {"street": "Kai 2", "city": "Hamburg", "country": "DE"}
POLLS = 'id="live" data-poll'
ORIGIN = "/clusters/new?name=tills&size=resilient"
CHECKOUT = f"/plan/change?{urlencode({'plan': 'team', 'next': ORIGIN})}"


@pytest.fixture
def ada(market):
    return market.sign_up()


@pytest.fixture
def payer(market, ada):
    market.add_card(ada)
    return ada


def find_link(html, text):
    return unescape(re.search(rf'href="([^"]+)">{text}</a>', html)[1])


def press(client, html, button, **typed):
    """Send the form that has this button, with its hidden fields."""
    (form,) = (it for it in re.findall(r"<form.*?</form>", html, re.DOTALL) if f">{button}</button>" in it)
    hidden = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', form))
    return client.post(unescape(re.search(r'action="([^"]+)"', form)[1]), hidden | typed)


def leave_stripe(market, client, person, *, has_card):
    """Return from Stripe's page, which sends no event."""
    with_card, without_card = market.bank.ways_back
    if has_card:
        market.bank.enter_card(str(person.organization.pk))
    return client.get((with_card if has_card else without_card).removeprefix(settings.PUBLIC_URL), follow=True)


def preview_cluster(client, size):
    values = client.get(f"/clusters/new?name=tills&size={size}").context["form"].read_values()
    return client.post(page("cluster_preview"), {name: it for name, it in values.items() if it}).text


def read_confirmations(market):
    market.tick()
    return [it for it in django_mail.outbox if "has changed to the plan" in it.subject]


def test_a_purchase_is_one_flow_that_returns_to_its_origin_and_ends_with_one_mail(market, ada, browser):
    market.create(ada, "micro")
    client = browser(ada)
    plans = text_of(client, f"/plan?{urlencode({'next': ORIGIN})}")

    press(client, text_of(client, find_link(plans, "Choose Team")), "Continue to card", **ADDRESS)
    waiting = leave_stripe(market, client, ada, has_card=True)
    assert POLLS in waiting.text
    market.collect()
    ready = text_of(client, waiting.redirect_chain[-1][0])
    assert plan_of(ada.organization.pk).slug == "free"
    bought = press(client, ready, "Buy plan Team")

    assert POLLS not in ready
    assert "€69.38" in ready  # 29 + 730 * 0.04 + 0.10, and 19 % VAT
    assert bought["Location"] == ORIGIN
    assert plan_of(ada.organization.pk).slug == "team"
    assert AuditEvent.objects.filter(action__in=("billing_details.changed", "card.setup_started")).count() == 2
    (mail,) = read_confirmations(market)
    assert mail.to == [ada.user.email]
    for words in ("from Free to Team on 1 January 2041", "Monthly fee: €29.00", "€58.30 instead of €0.00"):
        assert words in mail.body


def test_an_abandoned_visit_to_stripe_keeps_the_address_and_buys_nothing(market, ada, browser):
    client = browser(ada)
    press(client, text_of(client, CHECKOUT), "Continue to card", **ADDRESS)

    html = leave_stripe(market, client, ada, has_card=False).text

    assert "No card was added" in html
    assert "Kai 2" in html
    assert "Buy plan" not in html
    assert find_link(html, "Keep Free") == ORIGIN
    assert client.confirm(CHECKOUT).status_code == 422
    assert "Refresh" in press(client, html, "Add card").headers
    assert read_confirmations(market) == []


def test_a_refused_card_has_to_be_replaced(market, payer, browser):
    Payer.objects.update(is_card_refused=True)
    client = browser(payer)
    html = text_of(client, CHECKOUT)
    assert "The bank has refused your card" in html

    press(client, html, "Add card")
    leave_stripe(market, client, payer, has_card=True)
    market.collect()

    assert press(client, text_of(client, CHECKOUT), "Buy plan Team")["Location"] == ORIGIN


def test_a_wrong_address_and_an_outage_of_stripe_lose_nothing(market, ada, browser):
    client = browser(ada)
    wrong = press(client, text_of(client, CHECKOUT), "Continue to card", **ADDRESS, vat_id="DE1")
    assert "This is not a VAT ID of Germany" in wrong.text
    assert 'value="Kai 2"' in wrong.text
    market.bank.is_down = True

    html = text_of(client, press(client, wrong.text, "Continue to card", **ADDRESS)["Location"])

    assert "Stripe is down" in html
    assert "Kai 2" in html
    assert find_link(html, "Keep Free") == ORIGIN


def test_a_second_tab_buys_nothing_again(market, payer, browser):
    client = browser(payer)
    html = text_of(client, CHECKOUT)

    assert [press(client, html, "Buy plan Team")["Location"] for _ in range(2)] == [ORIGIN, ORIGIN]
    assert len(read_confirmations(market)) == 1


@pytest.mark.parametrize("change", ["price", "increase", "cluster", "plan", "tax", "limit"])
def test_only_the_shown_offer_is_bought(market, payer, browser, change):
    client = browser(payer)
    html = text_of(client, CHECKOUT)
    if change in ("price", "increase"):
        since = market.now.replace(year=2040 if change == "price" else 2042)
        make_price_book("team", version=2, valid_from=since, monthly_fee=3900)
    elif change == "cluster":
        market.create(payer)
    elif change == "plan":
        Plan.objects.create(
            slug="solo", name="Solo", max_clusters=1, max_members=1, max_credentials_per_cluster=1, is_offered=True
        )
        Subscription.objects.create(organization=payer.organization, plan_id="solo")
    elif change == "tax":
        BillingAccount.objects.update(country="FR")
    else:
        Plan.objects.filter(pk="team").update(max_clusters=3)

    refused = press(client, html, "Buy plan Team")

    assert "you had not seen this preview" in refused.text
    assert plan_of(payer.organization.pk).slug != "team"
    assert not OutgoingMail.objects.filter(kind=MailKind.PLAN_CHANGED).exists()
    assert press(client, refused.text, "Buy plan Team")["Location"] == ORIGIN


def test_a_colleague_adds_address_and_card_and_the_owners_stale_form_overwrites_nothing(market, ada, browser):
    owner, admin = browser(ada), browser(make_person(ada.organization, role="admin"))
    stale = text_of(owner, CHECKOUT)
    press(admin, text_of(admin, CHECKOUT), "Continue to card", **ADDRESS)
    leave_stripe(market, admin, ada, has_card=True)
    market.collect()

    refused = press(owner, stale, "Continue to card", **ADDRESS | {"street": "Other 1"})

    assert "Only the owner can confirm" in text_of(admin, CHECKOUT)
    assert admin.post(CHECKOUT).status_code == 403
    assert "the billing details have changed" in refused.text
    assert BillingAccount.objects.get().street == "Kai 2"
    ready = text_of(owner, press(owner, refused.text, "Save address", **ADDRESS)["Location"])
    assert press(owner, ready, "Buy plan Team")["Location"] == ORIGIN


def test_a_card_for_the_present_plan_returns_to_the_origin_too(market, ada, browser):
    client = browser(ada)
    plans = text_of(client, f"/plan?{urlencode({'next': ORIGIN})}")
    press(client, text_of(client, find_link(plans, "Add card")), "Continue to card", **ADDRESS)
    waiting = leave_stripe(market, client, ada, has_card=True)
    market.collect()

    poll = client.get(waiting.redirect_chain[-1][0], headers={"HX-Request": "true"})

    assert poll["HX-Redirect"] == ORIGIN
    assert market.create(ada, "small")
    assert read_confirmations(market) == []


@pytest.mark.parametrize("title", ["Payment", "Billing details"])
def test_a_refusal_for_lack_of_a_card_leads_through_the_checkout_and_back_to_the_form(market, ada, browser, title):
    client = browser(ada)
    refusal = preview_cluster(client, "small")
    press(client, text_of(client, find_link(refusal, title)), "Continue to card", **ADDRESS)
    waiting = leave_stripe(market, client, ada, has_card=True)
    market.collect()

    poll = client.get(waiting.redirect_chain[-1][0], headers={"HX-Request": "true"})

    assert poll["HX-Redirect"] == "/clusters/new?size=small&name=tills&stage=dev"


def test_a_refusal_for_a_debt_leads_to_the_payments_and_not_to_the_checkout(payer, browser):
    client = browser(payer)
    values = client.get("/clusters/new?name=tills&size=small").context["form"].read_values()
    Organization.objects.update(suspension_reason=DEBT_REASON)

    refusal = client.post(page("cluster_preview"), {name: it for name, it in values.items() if it}).text

    assert find_link(refusal, "Payment").startswith(page("billing_payment"))


def test_a_refusal_for_lack_of_memory_leads_to_the_plans_and_back_to_the_form(payer, browser):
    Plan.objects.filter(pk="free").update(max_memory_mib=1)
    client = browser(payer)

    plans = text_of(client, find_link(preview_cluster(client, "small"), "Plan"))

    assert find_link(plans, "Go back") == "/clusters/new?size=small&name=tills&stage=dev"


def test_what_no_step_can_mend_is_said_before_any_step(market, ada, browser):
    Plan.objects.update(requirement="approval")

    html = text_of(browser(ada), CHECKOUT)

    assert "requires an operator’s approval" in html
    assert "Billing address" not in html


def test_a_plan_that_is_no_longer_offered_leads_to_the_others(payer, browser):
    client = browser(payer)
    html = text_of(client, CHECKOUT)
    Plan.objects.filter(pk="team").update(is_offered=False)

    plans = text_of(client, press(client, html, "Buy plan Team")["Location"])

    assert "That plan is not offered" in plans
    assert find_link(plans, "Go back") == ORIGIN


def test_only_a_page_of_this_console_is_an_origin_and_no_workflow_state_is_passed_on(payer, browser):
    client, cluster = browser(payer), f"/clusters/{uuid4()}"
    foreign = ["https://other.example/clusters", "//other.example/clusters", "/\\other.example", "/\t/other.example"]
    foreign += ["javascript:1", "clusters", "/nowhere", "/accounts/logout/", "/api/v1/clusters", "/find?q=order-7"]
    foreign += [f"/clusters?q={'x' * 2000}"]
    expected = dict.fromkeys(foreign, f"/plan?organization={payer.organization.pk}")
    expected[f"{cluster}/view/find?q=order-7"] = cluster

    for origin, last_page in expected.items():
        html = text_of(client, f"/plan/change?{urlencode({'plan': 'team', 'next': origin})}")
        assert find_link(html, "Keep Free") == last_page, origin


def test_a_change_by_rest_is_confirmed_once_to_each_recipient_and_a_dry_run_is_not(market, payer, api):
    BillingAccount.objects.update(email="invoices@example.com")
    for query in ("?dry_run=true", "", ""):
        assert api(payer).post(f"/api/v1/billing/plan{query}", {"plan": "team"}, format="json").status_code == 200

    assert sorted(it.to[0] for it in read_confirmations(market)) == sorted([payer.user.email, "invoices@example.com"])


def test_a_late_mail_tells_of_its_own_change(market, payer):
    for plan in ("team", "free"):
        buying.change_plan(actor=payer.actor, plan=plan)
        market.skip()

    subjects = [it.subject for it in read_confirmations(market)]

    assert subjects == ["“Acorn” has changed to the plan Team", "“Acorn” has changed to the plan Free"]


def test_a_visitor_keeps_the_chosen_plan_through_a_sign_up_that_ends_in_another_browser(market, client):
    form = text_of(client, find_link(text_of(client, "/plans"), "Choose Team"))
    press(client, form, "Sign up", email="ada@example.com", password1=PASSWORD, terms_version="2041-01")
    market.tick()
    phone = WebClient()
    phone.post(re.search(r"/accounts/confirm-email/\S+", django_mail.outbox[-1].body)[0])
    phone.post("/accounts/login/", {"login": "ada@example.com", "password": PASSWORD})

    first = phone.post("/organizations/new", {"name": "Acorn"}, follow=True)

    assert "Change to Team" in first.text
    assert find_link(first.text, "Keep Free") == "/clusters"
    assert phone.post("/organizations/new", {"name": "Birch"})["Location"] == "/clusters"


def test_an_account_without_an_organization_keeps_the_chosen_plan(market, client):
    client.force_login(make_user())
    assert client.get("/plan/change?plan=team")["Location"] == "/organizations/new"

    form = {"name": "Acorn", "terms_version": "2041-01", "run_sample": "yes"}
    first = client.post("/organizations/new", form, follow=True)

    assert "Change to Team" in first.text
    assert find_link(first.text, "Keep Free") == f"/clusters/{Cluster.objects.get().pk}/view/sample"
