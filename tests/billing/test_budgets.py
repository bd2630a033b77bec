"""Thresholds, their mails, arming, and the simulation."""

from datetime import timedelta
from uuid import uuid4

import pytest
from django.core import mail as django_mail
from django.db import connection
from django.test.utils import CaptureQueriesContext

from billing.enums import Meter
from billing.models import BillingAccount, Budget, ClosedPeriod
from billing.selectors.budgets import get_budget, list_organizations_over_budget
from billing.selectors.simulations import simulate_last_month
from billing.services import accounts, budget_evaluation, budgets
from billing.services.usage import rollup
from common.errors import Conflict, InvalidRequest, NotPermitted
from tenants import mail
from tenants.models import AuditEvent, OutgoingMail
from tenants.roles import Role
from tests.billing.budget_rows import make_budget
from tests.billing.rows import NOVEMBER, make_price_book, make_resource, make_span
from tests.factories import make_person

DAY, HOUR = timedelta(days=1), timedelta(hours=1)
START = NOVEMBER.since


@pytest.fixture
def resource(acorn):
    """A resource that has run since October for 10 cents an hour: €2.40 a day, and €72 in November."""
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 10, 1)])
    resource = make_resource(acorn)
    make_span(resource, START - 30 * DAY)
    make_span(resource, START - 30 * DAY, meter=Meter.STORAGE, level=1024)
    return resource


def evaluate(now):
    """Evaluate what is due, and return the mails."""
    budget_evaluation.evaluate_budgets(organization_ids=budget_evaluation.claim_due(now=now), now=now)
    django_mail.outbox.clear()
    for row in OutgoingMail.objects.exclude(due_at=None):
        mail.deliver(row.pk)
    return list(django_mail.outbox)


def conditions(mails):
    return sorted(message.subject.partition(": ")[2] for message in mails)


def test_each_threshold_fires_once_a_month(alice, resource):
    make_budget(alice, "50 spent tell", "100 forecast tell", "200 forecast tell", amount=4800, now=START)

    assert conditions(evaluate(START + DAY)) == ["100 % forecast"]
    assert evaluate(START + 10 * DAY - HOUR) == []
    (message,) = evaluate(START + 10 * DAY)
    assert "has spent €24.00 this month, and the forecast for the whole month is €72.00" in message.body
    assert message.to == [alice.user.email]
    assert evaluate(NOVEMBER.until - HOUR) == []
    assert conditions(evaluate(NOVEMBER.until)) == ["100 % forecast"]
    assert AuditEvent.objects.filter(action="budget.threshold_reached").count() == 3


def test_a_crashed_clock_and_its_successor_fire_once(alice, resource):
    make_budget(alice, "100 forecast tell", amount=4800, now=START)
    claimed = budget_evaluation.claim_due(now=START)

    assert evaluate(START) == []
    assert len(evaluate(START + budget_evaluation.CLAIM_TTL)) == 1
    budget_evaluation.evaluate_budgets(organization_ids=claimed, now=START)
    assert OutgoingMail.objects.count() == 1


def test_only_a_new_amount_lets_a_threshold_fire_again(alice, resource):
    make_budget(alice, "100 forecast tell", amount=4800, now=START)
    evaluate(START)

    make_budget(alice, "100 forecast tell", "90 spent tell", amount=4800, now=START)
    assert evaluate(START) == []
    make_budget(alice, "100 forecast tell", amount=6000, now=START)
    assert len(evaluate(START)) == 1


def test_mails_about_clusters_reach_those_who_can_decide(acorn, alice, bob, resource):
    BillingAccount.objects.create(organization=acorn, currency="EUR", email="accounts@example.com")
    make_budget(alice, "10 forecast ask", "20 forecast suspend", now=START)

    mails = evaluate(START)

    assert {message.to[0] for message in mails} == {"accounts@example.com", alice.user.email}
    assert sum(f"/budget/question?organization={acorn.pk}" in message.body for message in mails) == 2
    assert sum("the budget is not armed" in message.body for message in mails) == 2


def test_a_budget_in_another_currency_fires_nothing(acorn, alice, resource):
    make_budget(alice, "1 forecast tell", now=START)
    Budget.objects.update(currency="JPY")

    assert evaluate(START) == []


def test_one_mail_says_that_a_new_currency_has_switched_a_budget_off(acorn, alice, resource):
    make_budget(alice, "100 spent tell", amount=4800, now=START)
    evaluate(START)
    Budget.objects.update(currency="JPY")

    (message,) = evaluate(START + DAY)

    assert "is now billed in EUR, but its budget is in JPY" in message.body
    assert message.to == [alice.user.email]
    assert evaluate(START + 2 * DAY) == []


def test_an_armed_budget_prevents_a_change_of_currency(acorn, alice, resource):
    make_budget(alice, "100 spent suspend", now=START, is_armed=True)

    with pytest.raises(InvalidRequest, match="budget is armed"):
        accounts.check_currency(organization_id=acorn.pk, currency="JPY", is_agreed=True)


def test_operators_see_who_is_over_this_month(acorn, alice, charlie, resource):
    make_budget(alice, amount=4800, now=START)
    make_budget(charlie, amount=4800, now=START)
    evaluate(START + DAY)

    (over,) = list_organizations_over_budget(START + DAY)
    assert (over.organization, over.spent, over.forecast) == (acorn, 240, 7200)
    assert not list_organizations_over_budget(NOVEMBER.until)


def test_more_budgets_take_no_more_statements(alice, resource):
    def count_statements(now):
        with CaptureQueriesContext(connection) as captured:
            evaluate(now)
        return len(captured)

    make_budget(alice, "100 spent tell", now=START)
    for_one = count_statements(START + DAY)
    for _ in range(3):
        make_budget(make_person(role=Role.OWNER), "100 spent tell", now=START)
    assert count_statements(START + 2 * DAY) == for_one


def test_arming_needs_the_right_to_suspend_and_the_latest_simulation(acorn, alice):
    seen = str(make_budget(alice, "100 spent suspend", now=START).revision)
    with pytest.raises(NotPermitted):
        budgets.arm_budget(actor=make_person(acorn, role=Role.BILLING).actor, revision=seen, now=START)
    with pytest.raises(Conflict):
        budgets.arm_budget(actor=alice.actor, revision=str(uuid4()), now=START)
    budgets.arm_budget(actor=alice.actor, revision=seen, now=START)

    assert make_budget(alice, "100 spent suspend", now=START).armed_at == START
    assert make_budget(alice, "90 spent suspend", now=START).armed_at is None
    with pytest.raises(Conflict):
        budgets.arm_budget(actor=alice.actor, revision=seen, now=START)


@pytest.mark.parametrize("is_folded", [False, True])
def test_the_simulation_counts_what_earlier_suspensions_save(alice, resource, is_folded):
    thresholds = ("50 spent suspend_at_night", "100 spent suspend", "110 spent tell")
    make_budget(alice, *thresholds, amount=4800, now=NOVEMBER.until)
    if is_folded:
        ClosedPeriod.objects.update_or_create(month=NOVEMBER.month, defaults={"final_at": NOVEMBER.until})
        rollup.roll_up_period(period=NOVEMBER)

    result = simulate_last_month(get_budget(alice.actor), [resource.pk], NOVEMBER.until)

    # Ten whole days cost €24. Days of 13 hours then take 19 more to reach €48, and the last day is slept through.
    assert {rule.percent: at for rule, at in result.fired_at.items()} == {50: START + 10 * DAY, 100: START + 29 * DAY}
    assert result.suspended_seconds == {resource.pk: (19 * 11 + 24) * 3600}
    assert (result.actual_net, result.saving) == (7200, 2330)


def test_the_simulation_leaves_production_running(alice, resource):
    make_budget(alice, "100 forecast suspend", amount=4800, now=NOVEMBER.until)

    result = simulate_last_month(get_budget(alice.actor), [], NOVEMBER.until)

    assert (list(result.fired_at.values()), result.suspended_seconds, result.saving) == ([START], {}, 0)
