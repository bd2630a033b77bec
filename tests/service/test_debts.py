"""From an unpaid invoice to a closure, and back."""

import pytest
from django.db.models import F
from django.db.models.functions import Now
from django.urls import reverse

from billing.models import BillingAccount, Invoice, NumberSeries, Payer, ServiceRules
from billing.selectors.arrears import load_arrears_notice
from billing.selectors.balances import query_unpaid
from billing.services.collecting.arrears import grant_time
from billing.services.collecting.cards import start_card_setup
from billing.services.collecting.payments import write_off
from provisioning import services
from provisioning.admin import revenue
from provisioning.clock.runs import Ending
from provisioning.models import Backup, Channel, Installation, SanctionCase
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.services import buying, stale_database
from provisioning.services.operator.sanctions import cases
from tenants.admin.display import page_of
from tenants.models import Closure
from tests.billing.invoice_rows import adjust
from tests.console.pages import text_of
from tests.engine_releases import LATER_RELEASE
from tests.factories import make_person
from tests.periodic_jobs import try_job
from tests.provisioning.api.conftest import cluster_body
from tests.provisioning.helpers import OPERATOR, create_backup, run_until_restart
from tests.provisioning.rows import make_backup, offer_release
from tests.service.market import DAY, actor_of, operate, subjects_for

pytestmark = pytest.mark.django_db
# These take a second or more, because they pass several months.
slow = pytest.mark.product


@pytest.fixture
def ada(market):
    """An owner on the plan Team, whose card has no funds."""
    person = market.sign_up()
    market.add_card(person)
    buying.change_plan(actor=person.actor, plan="team")
    market.bank.without_funds.add(str(person.organization.pk))
    return person


@pytest.fixture
def orders(market, ada):
    return market.create(ada)


def pay_by_new_card(market, person):
    market.add_card(person)
    market.tick(30)


def make_database_stale():
    stale_database.advance_sequence()
    Installation.objects.update(stale_since=Now())


def stage():
    return SanctionCase.objects.get().stage


@slow
def test_a_debt_ends_in_a_closure_without_an_operator(market, ada, orders, api):
    other = market.sign_up("Second", ada.user)
    market.add_card(other)
    market.run_until(ada, "warned")
    assert market.runs(orders)
    market.run_until(ada, "suspended")
    assert not market.runs(orders)
    market.run_until(ada, "closing")
    assert orders.pk not in market.region.clusters
    assert Backup.objects.get(state="completed").verified_at

    for _ in range(12):
        market.pass_days(9)

    assert Closure.objects.get().state == "completed"
    assert not query_unpaid().exists()
    assert [it for it in subjects_for(ada) if "“Acorn”" in it and "being closed" not in it] == [
        "“Acorn” has changed to the plan Team",
        "Reminder: “Acorn” will be suspended unless it pays",
        "Last reminder: “Acorn” will be suspended unless it pays",
        "“Acorn” is suspended until it pays",
        "The clusters of “Acorn” will be deleted",
        "The clusters of “Acorn” were deleted",
        "Last notice: “Acorn” will be closed",
    ]
    february = revenue.overview("2041-02", is_fresh=True)
    assert (february["total"], february["written_off"]) == ("€0.00", "€76.13")  # 29 + 672 * (0.07 + 0.10 / 730)
    assert api(other).post("/api/v1/clusters", cluster_body(), format="json").json()["code"] == "in_arrears"
    operate("lift-suspension", ada.organization)
    assert market.create(other)


@slow
def test_a_debtor_raises_no_cost_here_or_in_its_other_organizations(market, ada, orders, api):
    other = market.sign_up("Second", ada.user)
    market.add_card(other)
    paused = market.create(ada, name="paused")
    backup = create_backup(ada, paused)
    services.suspend_cluster(actor=ada.actor, cluster_id=paused.pk)
    market.run_until(ada, "announced")
    requests = [
        (ada, "post", f"clusters/{orders.pk}/resize", {"plan_type": "small-plus"}),
        (ada, "post", f"clusters/{orders.pk}/backups", {}),
        (ada, "patch", f"clusters/{orders.pk}", {"backups_kept": 50}),
        (ada, "patch", f"clusters/{orders.pk}", {"backup_every_hours": 1}),
        (ada, "post", f"clusters/{paused.pk}/resume", {}),
        (ada, "post", f"clusters/{paused.pk}/restore-backup", {"backup": str(backup.pk)}),
        (other, "post", "clusters", cluster_body()),
        (other, "post", "billing/plan", {"plan": "team"}),
    ]

    answers = [getattr(api(who), verb)(f"/api/v1/{path}", body, format="json") for who, verb, path, body in requests]

    assert [it.json().get("code") for it in answers] == ["in_arrears"] * len(requests)
    assert services.resize_cluster(actor=ada.actor, cluster_id=orders.pk, size="micro")
    assert buying.change_plan(actor=ada.actor, plan="free")
    assert revenue.overview(None, is_fresh=True)["total"] == "€0.00"


@slow
def test_payment_lifts_the_suspension_within_a_minute_without_any_event(market, ada, orders, browser):
    market.run_until(ada, "suspended")
    assert "Paying the overdue invoices lifts the suspension" in text_of(browser(ada), "/clusters")

    for _ in query_unpaid().filter(receivable__restricted_from__lte=Now()):
        market.pay_oldest(ada)
        market.tick(30)

    assert market.runs(orders)
    market.tick()
    assert subjects_for(ada)[-1] == "“Acorn” is no longer suspended"


@slow
@pytest.mark.parametrize("when", ["warned", "suspended"])
def test_payment_lifts_no_operators_suspension(market, ada, orders, when):
    market.run_until(ada, when)
    operate("suspend", ada.organization)
    market.run_until(ada, "suspended")

    pay_by_new_card(market, ada)
    market.tick(600)

    assert not SanctionCase.objects.exists()
    assert not market.runs(orders)
    assert actor_of(ada).suspension_reason == "We have talked."
    assert "“Acorn” is no longer suspended" not in subjects_for(ada)


@slow
def test_an_operators_suspension_keeps_the_data_and_its_end_forgives_no_debt(market, ada, orders, site):
    market.run_until(ada, "last_notice")
    button = reverse("admin:action_organization_suspend", args=[ada.organization.pk])
    assert button in text_of(site, page_of(ada.organization))
    operate("suspend", ada.organization)
    assert button not in text_of(site, page_of(ada.organization))
    market.pass_days(100)

    operate("lift-suspension", ada.organization)

    assert stage() == "last_notice"
    assert actor_of(ada).is_suspended_for_debt


@slow
def test_payment_undoes_the_closure_and_the_backup_restores(market, ada, orders, api):
    market.run_until(ada, "closing")
    assert Closure.objects.get().due_at is None

    pay_by_new_card(market, ada)

    assert not Closure.objects.exists()
    body = cluster_body(from_backup=str(Backup.objects.get().pk))
    assert api(ada).post("/api/v1/clusters", body, format="json").status_code == 202


@slow
def test_payment_during_the_last_backup_resumes_only_what_ran_before(market, ada, orders):
    paused = market.create(ada, name="paused")
    services.suspend_cluster(actor=ada.actor, cluster_id=paused.pk)
    market.run_until(ada, "last_notice")
    market.tick(8 * DAY.total_seconds())
    assert market.runs(paused)

    pay_by_new_card(market, ada)

    assert market.runs(orders) is True
    assert market.runs(paused) is False


@slow
def test_a_repeated_notice_stops_a_cluster_that_runs_for_its_last_backup(market, ada, orders):
    market.run_until(ada, "last_notice")
    market.tick(8 * DAY.total_seconds())
    assert market.runs(orders)
    SanctionCase.objects.update(waits_for=cases._NO_PROVIDER, waiting_since=F("created_at"), due_at=F("created_at"))

    market.tick()

    assert not market.runs(orders)


@slow
def test_a_backup_that_later_work_may_have_followed_is_not_the_last(market, ada, orders):
    market.run_until(ada, "suspended")
    operate("lift-suspension", ada.organization)
    market.reconcile()
    make_backup(orders, verified_at=market.now)
    operate("release-case", ada.organization)

    announced_at = market.run_until(ada, "last_notice").noticed_at
    market.run_until(ada, "deleted")

    assert Backup.objects.get(created_at__gt=announced_at).verified_at


@slow
def test_the_provider_is_asked_before_a_suspension(market, ada, orders):
    market.run_until(ada, "warned")
    market.skip(8 * DAY)
    market.bank.enter_card(str(ada.organization.pk))
    Payer.objects.update(due_at=market.now + DAY)

    market.tick()

    assert not SanctionCase.objects.exists()
    assert not orders.operations.filter(kind="suspend").exists()


@slow
def test_nothing_happens_while_the_provider_is_down(market, ada, orders):
    market.run_until(ada, "warned")
    market.bank.is_down = True

    market.pass_days(50)
    market.pass_days(50)

    assert market.runs(orders)
    assert "payment provider" in OPERATOR_ALERTS["cases"].select(SanctionCase.objects).get().waits_for
    market.bank.is_down = False
    market.pass_days(1)
    assert SanctionCase.objects.get().next_step_at > market.now + 6 * DAY
    assert market.runs(orders)


@slow
@pytest.mark.parametrize("reply", [None, (451, b"Try later"), (550, b"Sender verify failed"), (550, b"Account paused")])
def test_an_outage_of_our_mail_stops_the_clock(market, ada, orders, mail_server, reply):
    market.run_until(ada, "announced")
    mail_server.is_down = reply is None
    mail_server.replies[ada.user.email] = reply
    for _ in range(3):
        market.pass_days(8)
    mail_server.is_down = False
    mail_server.replies.clear()

    market.pass_days(2)
    market.pass_days(6)
    assert market.runs(orders)
    market.pass_days(2)
    assert not market.runs(orders)


@slow
@pytest.mark.parametrize("reply", [(550, b"5.1.1 No such user"), (550, b"5.7.1 Blocked"), (452, b"4.2.2 Full")])
def test_a_recipients_refusal_does_not_stop_the_clock(market, ada, orders, mail_server, reply):
    make_person(ada.organization, role="billing")
    mail_server.replies[ada.user.email] = reply

    market.run_until(ada, "suspended")

    assert not market.runs(orders)


@slow
@pytest.mark.parametrize("held_at", ["warned", "closing"])
def test_an_operator_holds_a_case_and_its_release_gives_new_notice(market, ada, orders, held_at):
    market.run_until(ada, held_at)
    operate("hold-case", ada.organization)
    market.pass_days(100)

    operate("release-case", ada.organization)
    market.pass_days(1)
    market.pass_days(6)

    assert stage() == held_at
    assert not Closure.objects.exclude(state="scheduled").exists()
    market.pass_days(2)
    assert stage() != held_at


@slow
@pytest.mark.parametrize("way", ["lift", "more time", "no suspensions", "no rules"])
def test_an_operator_ends_a_suspension_for_debt(market, ada, orders, way):
    market.run_until(ada, "suspended")

    if way == "lift":
        operate("lift-suspension", ada.organization)
    elif way == "more time":
        grant_time(actor=OPERATOR, organization_id=ada.organization.pk, until=market.now + 30 * DAY, now=market.now)
    elif way == "no suspensions":
        ServiceRules.objects.update(suspends_debtors=False)
    else:
        ServiceRules.objects.all().delete()
    market.pass_days(2)

    assert market.runs(orders)


@slow
def test_a_restored_database_repeats_the_notice(market, ada, orders):
    market.run_until(ada, "warned")
    make_database_stale()
    market.pass_days(30)

    stale_database.acknowledge(actor=OPERATOR)
    market.pass_days(1)

    assert market.runs(orders)
    assert sum(it.startswith("Last reminder") for it in subjects_for(ada)) == 2


@slow
def test_payment_lifts_the_suspension_while_the_database_is_stale(market, ada, orders):
    market.run_until(ada, "suspended")
    make_database_stale()

    for _ in query_unpaid().filter(receivable__restricted_from__lte=Now()):
        market.pay_oldest(ada)
        market.tick(30)

    assert cases.is_needed() is True
    assert try_job("uncovered_usage") is Ending.STOPPED
    assert not actor_of(ada).is_suspended_for_debt
    assert market.runs(orders)


@slow
def test_a_restored_database_purges_nothing_before_the_provider_and_a_new_notice(market, ada, orders):
    market.skip(market.run_until(ada, "closing").wait + DAY)
    market.tick()
    assert stage() == "closed"
    make_database_stale()
    market.bank.is_down = True

    stale_database.acknowledge(actor=OPERATOR)
    market.pass_days(40)

    assert Closure.objects.values_list("state", "due_at").get() == ("scheduled", None)
    market.bank.is_down = False
    market.pass_days(1)
    assert subjects_for(ada).count("Last notice: “Acorn” will be closed") == 2
    assert Backup.objects.get().state == "completed"
    market.run_until(ada, "closed")
    assert Closure.objects.get().state != "scheduled"


@slow
def test_nothing_promises_a_return_once_the_purge_has_begun(market, ada, orders, browser):
    market.run_until(ada, "closing")
    assert "Paying the overdue invoices lifts the suspension" in text_of(browser(ada), "/payment")

    market.run_until(ada, "closed")

    text = text_of(browser(ada), "/payment")
    assert "Paying does not bring the data back" in text
    assert "lifts the suspension" not in text
    pay_by_new_card(market, ada)
    market.tick(600)
    assert not SanctionCase.objects.exists()
    assert "“Acorn” is no longer suspended" not in subjects_for(ada)


@slow
@pytest.mark.parametrize("does_finish", [True, False])
def test_a_suspension_waits_a_day_for_an_upgrade_that_has_accepted_work(market, ada, orders, does_finish):
    Channel.objects.get(pk="stable").releases.add(LATER_RELEASE)
    market.run_until(ada, "warned")
    market.skip(8 * DAY)
    upgrade = services.upgrade_cluster(actor=ada.actor, cluster_id=orders.pk, release=LATER_RELEASE)
    run_until_restart(orders)
    SanctionCase.objects.update(waits_for="A payment is in progress.", waiting_since=F("created_at"))

    cases.advance_due()

    assert SanctionCase.objects.get().waits_for == "A restore or an upgrade has to finish first."
    if does_finish:
        market.reconcile()
    market.tick(600 if does_finish else 25 * 3600)
    upgrade.refresh_from_db()
    assert (stage(), upgrade.state == "succeeded") == ("suspended", does_finish)


@slow
def test_withheld_billing_details_end_in_a_closure_too(market, ada, orders):
    BillingAccount.objects.update(street="")

    market.run_until(ada, "closed")
    for _ in range(8):
        market.pass_days(9)

    assert Closure.objects.get().state == "completed"
    assert not OPERATOR_ALERTS["drafts"].select(Invoice.objects.all()).exists()
    february = revenue.overview("2041-02", is_fresh=True)
    assert february["total"] == "€0.00"
    assert february["doubtful"] == "€76.13"


def test_a_held_draft_that_is_too_small_to_charge_is_no_debt(market):
    person = market.sign_up()
    adjust(person.organization, 2, now=market.now)

    for _ in range(3):
        market.pass_days(32)

    assert Invoice.objects.get().waits_for_buyer
    assert load_arrears_notice(person.organization.pk) is None


@slow
@pytest.mark.parametrize("is_held_first", [False, True])
def test_payment_or_a_hold_undoes_a_deletion_in_its_window(market, ada, orders, is_held_first):
    market.run_until(ada, "deleted")
    if is_held_first:
        operate("hold-case", ada.organization)
        market.pass_days(5)

    pay_by_new_card(market, ada)

    assert market.runs(orders)


@slow
def test_a_write_off_restarts_no_debtor(market, ada, orders):
    market.run_until(ada, "suspended")

    for invoice in query_unpaid():
        write_off(actor=OPERATOR, invoice_id=invoice.pk, reason="Gone")
    market.tick()

    assert not market.runs(orders)


@slow
def test_a_debt_cannot_be_handed_to_a_bystander(market, ada, api):
    body = {"member_id": make_person(ada.organization).membership.pk}
    market.run_until(ada, "announced")

    assert api(ada).post("/api/v1/organizations/current/transfer", body, format="json").status_code == 409


@slow
def test_given_details_count_while_no_invoice_can_become_final(market, ada, orders):
    BillingAccount.objects.update(street="")
    market.run_until(ada, "suspended")
    NumberSeries.objects.update_or_create(kind="invoice", defaults={"is_held": True})

    BillingAccount.objects.update(street="Kai 2")
    market.tick()

    assert market.runs(orders)


@slow
def test_a_step_waits_a_while_for_a_member_who_is_paying(market, ada, orders):
    market.run_until(ada, "warned")
    market.skip(8 * DAY)
    states = []

    for _ in range(3):
        start_card_setup(actor=ada.actor, return_url="https://flowplane.example/")
        market.tick(40 * 60)
        states.append(market.runs(orders))

    assert states == [True, True, False]


@slow
def test_instances_beyond_the_allowance_need_a_card_within_days(market, browser):
    person = market.sign_up()
    cluster = market.create(person, "micro")
    market.start_instances(cluster, 1_000_000)
    started_at = market.now

    market.pass_days(1)
    market.run_until(person, "suspended")

    assert market.now < started_at + 6 * DAY
    assert "the approval that its plan requires" in text_of(browser(person), "/payment")
    market.pass_days(35)
    assert stage() == "suspended"
    pay_by_new_card(market, person)
    assert market.runs(cluster)


@slow
def test_a_cluster_whose_backups_lack_the_history_is_not_deleted(market, ada):
    offer_release("1.6.0")
    old = market.create(ada, release="1.6.0")
    market.run_until(ada, "last_notice")

    market.pass_days(30)

    assert old.pk in market.region.clusters
    assert "whose backups lack the history" in SanctionCase.objects.get().waits_for


def test_use_beyond_the_allowance_cannot_be_handed_to_a_bystander(market, api):
    person = market.sign_up()
    market.start_instances(market.create(person, "micro"), 1_000_000)
    market.pass_days(1)
    body = {"member_id": make_person(person.organization).membership.pk}

    response = api(person).post("/api/v1/organizations/current/transfer", body, format="json")

    assert response.status_code == 409
