"""Mails, banners, notifications and the REST API say one status. The days are those of docs/admin/service.md."""

import re
from datetime import datetime

import pytest
from django.core import mail as django_mail
from django.utils.html import strip_tags

from billing.models import Seller, ServiceRules
from billing.selectors.balances import query_unpaid
from billing.services.collecting.payment_mails import queue_payment_mails
from provisioning.models import SanctionCase
from provisioning.services import buying
from tenants import mail
from tenants.models import MailKind
from tests.console.pages import text_of
from tests.periodic_jobs import run_jobs
from tests.service import letters
from tests.service.market import DAY, MailServer, operate, subjects_for

pytestmark = [pytest.mark.django_db, pytest.mark.product]
STAGES = (
    ("announced", "restricted", "suspension", 14),
    ("warned", "restricted", "suspension", 7),
    ("suspended", "suspended", "deletion_notice", 21),
    ("last_notice", "suspended", "deletion", 7),
    ("deleted", "clusters_deleted", "closure_notice", 21),
    ("closing", "clusters_deleted", "closure", 7),
)


@pytest.fixture
def ada(market, monkeypatch):
    """An owner with a cluster, whose card has no funds. She checks each of her mails."""
    person = market.sign_up()
    market.add_card(person)
    buying.change_plan(actor=person.actor, plan="team")
    market.bank.without_funds.add(str(person.organization.pk))
    market.create(person)
    monkeypatch.setattr(MailServer, "readers", [lambda it: letters.check_claims(it, person.organization.pk)])
    return person


@pytest.fixture
def status_of(api):
    return lambda person: api(person).get("/api/v1/billing/status").json()


def queue_reminders():
    for kind in (MailKind.CHARGE_FAILED, MailKind.INVOICE_OVERDUE):
        queue_payment_mails(kind, query_unpaid().earliest("due_on"))


def send_queued(market):
    """Return the mails that go out before the clock process looks at any case again."""
    sent_before = len(django_mail.outbox)
    market.skip(DAY / 24)
    mail.deliver_overdue(100)
    return django_mail.outbox[sent_before:]


def test_each_stage_is_told_alike_everywhere(market, ada, status_of, browser):
    assert (status_of(ada)["state"], status_of(ada)["next_step"]) == ("good_standing", None)
    for stage, state, step, days in STAGES:
        market.run_until(ada, stage)
        queue_reminders()
        mails = send_queued(market)

        status = status_of(ada)
        at = datetime.fromisoformat(status["next_step"]["at"])
        assert (status["state"], status["debt"], status["next_step"]["kind"]) == (state, "overdue_invoice", step)
        assert at.date() == (market.now + days * DAY).date()
        assert [status["message"] in it.body for it in mails] == [True, True]
        assert status["message"] in text_of(browser(ada), "/notifications")
        banner = re.search(r'id="account-status">(.*?)</p>', text_of(browser(ada), "/members"), re.S)[1]
        before_date, after_date = re.split(r"\d+ \w+ \d{4} at \d\d:\d\d UTC", status["message"])
        assert strip_tags(banner).startswith(before_date)
        assert after_date in banner
        assert f'datetime="{at:%Y-%m-%dT%H:%M}' in banner
    assert "write to help@engines.example" in mails[-1].body + mails[-2].body


def test_a_reminder_says_how_to_pay_by_transfer(market, ada):
    Seller.objects.update(iban="DE89370400440532013000")
    market.run_until(ada, "announced")

    (reminder,) = [it for it in django_mail.outbox if "unless it pays" in it.subject and ada.user.email in it.to]
    assert "IBAN DE89 3704 0044 0532 0130 00 with the reference" in reminder.body


def test_a_mail_that_waits_in_the_queue_tells_the_state_in_which_it_is_sent(market, ada):
    market.run_until(ada, "warned")
    queue_reminders()
    operate("suspend", ada.organization)

    bodies = [it.body for it in send_queued(market) if "nvoice" in it.subject]

    assert ["is suspended by an operator" in it for it in bodies] == [True, True]
    assert not any("lifts the suspension" in it for it in bodies)


def test_a_notice_is_dropped_if_its_debt_is_paid_while_it_waits(market, ada, status_of):
    market.run_until(ada, "warned")
    MailServer.is_down = True
    market.run_until(ada, "suspended")

    market.add_card(ada)
    market.skip(DAY / 48)
    market.collect()
    MailServer.is_down = False
    send_queued(market)

    assert "“Acorn” is suspended until it pays" not in subjects_for(ada)
    status = status_of(ada)
    assert (status["state"], status["debt"], status["next_step"]["kind"]) == ("suspended", None, "reinstatement")
    market.tick()
    assert status_of(ada)["state"] == "good_standing"


@pytest.mark.parametrize("has_crashed", [False, True])
def test_the_mails_time_holds_although_the_clock_process_stops_after_it(
    market, ada, status_of, monkeypatch, has_crashed
):
    market.run_until(ada, "announced")
    market.skip(7 * DAY + DAY / 24)
    run_jobs("cases")
    assert SanctionCase.objects.get().stage == "warned"
    if has_crashed:
        # The sender has died between storing the mail's result and telling the case.
        monkeypatch.setattr(mail, "ATTEMPT_LISTENERS", {})
    notice = send_queued(market)[-1]

    market.skip(5 * DAY)
    if has_crashed:
        run_jobs("cases")

    status = status_of(ada)
    assert datetime.fromisoformat(status["next_step"]["at"]) == notice.tried_at + 7 * DAY
    assert status["message"] in notice.body


def test_no_date_is_named_for_a_step_that_is_not_coming(market, ada, status_of):
    other = market.sign_up("Second", ada.user)
    market.run_until(ada, "announced")
    assert (status_of(other)["state"], status_of(other)["debt"]) == ("restricted", "other_organization")

    SanctionCase.objects.update(hold_reason="We have talked.")
    assert status_of(ada)["next_step"] == {"kind": "suspension", "at": None}
    ServiceRules.objects.update(suspends_debtors=False)
    assert (status_of(ada)["state"], status_of(ada)["next_step"]) == ("restricted", None)
