"""An overdue invoice brings a warning, then stops new clusters, and never touches an existing one."""

import pytest
from django.urls import reverse

from billing.errors import InArrears
from billing.models import Payment, Receivable
from billing.selectors.payments import list_organizations_in_arrears
from provisioning import services
from provisioning.models import Cluster
from tenants.db_time import database_now
from tenants.models import AuditEvent
from tests.automation import make_webhook
from tests.billing.payments.steps import APRIL, DAY, add_card, credit, issue, render_mails, run_clock, state_of, warn
from tests.console.pages import page, text_of
from tests.provisioning.api.conftest import cluster_body
from tests.provisioning.conftest import cluster_request
from tests.provisioning.rows import make_backup, make_healthy

pytestmark = [pytest.mark.django_db, pytest.mark.usefixtures("stripe", "region")]


def create(person, name="orders"):
    return services.create_cluster(actor=person.actor, request=cluster_request(name=name)).cluster


def act(site, invoice, action, **fields):
    """Send an operator's form, and return its errors."""
    response = site.post(reverse(f"admin:billing_receivable_{action}", args=[invoice.pk]), fields)
    return "" if response.status_code == 302 else str(response.context["form"].errors)


@pytest.fixture
def overdue(alice):
    """An invoice whose stated time has passed."""
    invoice = issue(alice)
    warn(ago=15 * DAY)
    return invoice


def test_the_warning_comes_the_day_after_the_due_date_and_states_the_time(alice, bob, charlie, browser):
    invoice = issue(alice)
    assert warn(ago=database_now().date() - invoice.due_on) == 0
    assert create(alice)
    webhook = make_webhook(alice, events=["invoice.overdue"])
    assert (warn(), warn()) == (1, 0)
    assert webhook.deliveries.get().data["invoice"]["number"] == invoice.number

    deadline = Receivable.objects.get().restricted_from
    assert (deadline - database_now()).days == 13
    (mail,) = render_mails("invoice_overdue")
    assert f"a restriction, not before {deadline.day} {deadline:%B %Y at %H:%M} UTC" in mail.body
    assert "Pay the invoice" in text_of(browser(alice), page("clusters"))
    assert "a member with the billing role can pay" in text_of(browser(bob), page("members"))
    assert "overdue" not in text_of(browser(charlie), page("clusters"))
    assert create(alice, "second")


def test_afterwards_only_new_clusters_are_refused(alice, charlie, api):
    cluster = create(alice)
    make_healthy(cluster)
    backup, before = make_backup(cluster), Cluster.objects.values().get()
    issue(alice)
    warn(ago=15 * DAY)
    assert Cluster.objects.values().get() == before

    for source in ({}, {"from_backup": str(backup.pk)}):
        response = api(alice).post("/api/v1/clusters", cluster_body(name="second", **source), format="json")
        assert (response.status_code, response.json()["code"]) == (403, "in_arrears")
    for action, body in (("suspend", {}), ("resume", {}), ("restore-backup", {"backup": str(backup.pk)})):
        assert api(alice).post(f"/api/v1/clusters/{cluster.pk}/{action}", body, format="json").status_code == 202
    assert create(charlie)


def test_a_cluster_can_still_be_resized(alice, api):
    cluster = make_healthy(create(alice))
    issue(alice)
    warn(ago=15 * DAY)
    with pytest.raises(InArrears):
        create(alice, "second")
    response = api(alice).post(f"/api/v1/clusters/{cluster.pk}/resize", {"plan_type": "small-plus"}, format="json")
    assert response.status_code == 202, response.content


def test_paying_lifts_it_at_once(stripe, alice, overdue, browser):
    with pytest.raises(InArrears):
        create(alice)
    add_card(stripe, alice)
    run_clock()
    assert create(alice)
    assert "overdue" not in text_of(browser(alice), page("clusters"))
    assert render_mails("invoice_overdue") == list_organizations_in_arrears(database_now()) == []


def test_turning_stripe_off_lifts_it(alice, overdue, settings):
    settings.STRIPE = None
    assert create(alice)


def test_an_operator_grants_more_time_for_all_overdue_invoices(alice, overdue, site):
    april = issue(alice, APRIL)
    warn(ago=15 * DAY)
    (entry,) = list_organizations_in_arrears(now := database_now())
    assert (entry.invoices, entry.outstanding, entry.is_restricted) == (2, overdue.total + april.total, True)

    assert "Choose a day after" in act(site, overdue, "more-time", day=f"{now - DAY:%F}")
    assert act(site, overdue, "more-time", day=f"{now + 7 * DAY:%F}") == ""

    assert create(alice)
    assert list_organizations_in_arrears(now + 7 * DAY)[0].is_restricted
    assert AuditEvent.objects.get(action="operator.arrears.time_granted").organization_id == alice.organization.pk


def test_an_operator_records_transfers_in_both_directions(alice, overdue, site):
    for amount in ("0", "9" * 15):
        assert "zero or too large" in act(site, overdue, "transfer", amount=amount, reference="SEPA 1")
    assert "is owed €0.00" in act(site, overdue, "transfer-back", amount="1", reference="SEPA 1")
    assert act(site, overdue, "transfer", amount="plenty", reference="SEPA 1")
    assert act(site, overdue, "transfer", amount=" 10,50 ", reference="SEPA 1") == ""
    assert state_of(overdue) == ("Overdue", overdue.total - 1050)
    assert act(site, overdue, "transfer", amount=f"{overdue.total / 100:.2f}", reference="SEPA 2") == ""
    assert state_of(overdue) == ("Refund due", -1050)
    assert create(alice)

    assert "is owed €10.50" in act(site, overdue, "transfer-back", amount="11", reference="SEPA 3")
    assert act(site, overdue, "transfer-back", amount="10.50", reference="SEPA 3") == ""
    assert "is settled" in act(site, overdue, "transfer-back", amount="10.50", reference="SEPA 3")
    assert state_of(overdue) == ("Paid", 0)
    assert AuditEvent.objects.filter(action="operator.payment.transfer_recorded").count() == 3


def test_a_write_off_lifts_it_and_a_later_credit_note_refunds_nothing(alice, overdue, site):
    listing = reverse("admin:billing_receivable_changelist", query={"status": "Overdue"})
    assert overdue.number in text_of(site, listing)
    assert act(site, overdue, "write-off", reason="Insolvent") == ""
    assert overdue.number not in text_of(site, listing)
    assert create(alice)
    credit(overdue, 300)
    warn()
    assert state_of(overdue) == ("Written off", 0)
    assert Payment.objects.get(amount=-300).method == "write_off"


def test_money_that_arrives_after_a_write_off_is_a_refund_until_an_operator_keeps_it(overdue, site):
    assert act(site, overdue, "write-off", reason="Insolvent") == ""
    for due in (500, 1000):
        assert act(site, overdue, "transfer", amount="5", reference="SEPA 1") == ""
        assert state_of(overdue) == ("Refund due", -due)
    assert act(site, overdue, "write-off", reason="Paid after all") == ""
    assert Payment.objects.get(amount=-1000).method == "write_off"
