"""Budgets and suspension schedules, in the console and the REST API."""

import re
from datetime import timedelta

import pytest

from billing.enums import Meter
from billing.models import Budget
from provisioning import services
from provisioning.services.cluster import automatic_suspensions
from tenants.db_time import database_now
from tenants.roles import Role
from tests.billing.budget_rows import OFFICE_HOURS, make_question
from tests.billing.rows import make_price_book
from tests.console.pages import page, text_of
from tests.factories import make_person

FORM = {
    "amount": " € 1,500.5 ",
    "percent_0": "80 %",
    "basis_0": "forecast",
    "action_0": "suspend_at_night",
    "night_starts": "8pm",
    "night_ends": "7",
    "time_zone": "america/new york",
}


def test_a_budget_is_set_simulated_and_armed(browser, bearer, alice, orders):
    session, program = browser(alice), bearer(alice, "billing:read")
    assert "has no budget" in text_of(session, page("budget"))
    assert program.get("/api/v1/billing/budget").status_code == 404

    assert session.post(page("budget_edit"), FORM).url == page("budget_simulation")
    session.post(page("budget_arm"))
    assert "is not armed" in text_of(session, page("budget"))
    simulation = text_of(session, page("budget_simulation"))
    assert "these are: orders" in simulation
    session.post(page("budget_arm"), {"revision": re.search(r'name="revision" value="(.*?)"', simulation)[1]})

    assert "Disarm budget" in text_of(session, page("budget"))
    assert 'value="1,500.50"' in text_of(session, page("budget_edit"))
    assert program.get("/api/v1/billing/budget").json() == {
        **dict.fromkeys(("spent", "forecast", "forecast_low", "forecast_high"), 0),
        **dict.fromkeys(("currency", "billed_currency"), "EUR"),
        "amount": 150_050,
        "night_starts": "20:00",
        "night_ends": "07:00",
        "time_zone": "America/New_York",
        "is_armed": True,
        "has_question": False,
        "thresholds": [{"percent": 80, "basis": "forecast", "action": "suspend_at_night", "fired_at": None}],
    }


@pytest.mark.parametrize(
    ("typed", "sentence"),
    [
        ({"amount": "lots"}, "Enter an amount"),
        ({"amount": "0"}, "must be above zero"),
        ({"percent_0": "0"}, "from 1 to 1000"),
        ({"night_ends": "20:00"}, "must end at another time"),
        ({"time_zone": "Mars"}, "Name a time zone"),
        ({"currency": "JPY"}, "currency is now EUR"),
    ],
)
def test_a_bad_budget_is_refused_with_a_sentence(browser, alice, typed, sentence):
    response = browser(alice).post(page("budget_edit"), FORM | typed)

    assert (response.status_code, Budget.objects.count()) == (422, 0)
    assert sentence in response.content.decode()


@pytest.mark.parametrize("name", ["budget", "budget_edit", "budget_simulation", "budget_question"])
def test_only_roles_with_billing_open_the_pages(browser, acorn, alice, bob, name):
    make_question(alice)

    assert browser(make_person(acorn, role=Role.BILLING)).get(page(name)).status_code == 200
    assert browser(bob).get(page(name)).status_code == 403


def test_a_person_answers_the_question_once(browser, alice, orders):
    session, chosen = browser(alice), {"clusters": [orders.row.pk]}
    make_question(alice)
    assert "waits for your answer" in text_of(session, page("budget"))
    assert session.post(page("budget_question")).status_code == 422

    assert session.post(page("budget_question"), chosen).status_code == 302

    assert "to keep the organization’s budget" in text_of(session, page("cluster", orders.row.pk))
    assert session.post(page("budget_question"), {"dismiss": ""}).status_code == 422


def test_a_schedule_shows_its_saving_and_why_the_cluster_is_suspended(browser, bob, orders):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 100, 1)])
    session, url = browser(bob), page("cluster_suspension_schedule", orders.row.pk)

    preview = session.post(url, OFFICE_HOURS | {"preview": ""}).content.decode()
    assert "113 hours a week" in preview
    assert re.search(r"About €(452.00|468.14|484.29|500.43) a month", preview)
    assert "has no suspension schedule" in text_of(session, page("cluster_settings", orders.row.pk))

    session.confirm(url, OFFICE_HOURS)
    assert "08:00 to 19:00, Europe/Berlin" in text_of(session, page("cluster_settings", orders.row.pk))
    automatic_suspensions.check_due_clusters(now=(database_now() + timedelta(days=1)).replace(hour=23))
    assert "is suspended by its schedule until" in text_of(session, page("cluster", orders.row.pk))


def test_a_program_sets_a_schedule_but_cannot_confirm_one(api, bearer, alice, orders):
    program = bearer(alice, "clusters:read", "clusters:write")
    url = f"/api/v1/clusters/{orders.row.pk}/sleep-calendar"
    assert program.put(url, OFFICE_HOURS, format="json").status_code == 200
    assert program.get(url).json() == OFFICE_HOURS | {"is_active": True, "confirmed_by": None}

    services.update_cluster(actor=alice.actor, cluster_id=orders.row.pk, stage="prod")

    assert program.get(url).json()["is_active"] is False
    confirmed = OFFICE_HOURS | {"is_confirmed": True}
    assert program.put(url, confirmed, format="json").json()["code"] == "confirmation_needed"
    assert api(alice).put(url, confirmed, format="json").json()["confirmed_by"] == alice.user.email
    assert program.delete(url).status_code == 204
    assert program.get(url).status_code == 404
