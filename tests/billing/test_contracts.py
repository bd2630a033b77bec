"""An enterprise's contract: a discount, a term of payment, and invoices as files to several addresses."""

from datetime import date, timedelta
from io import BytesIO

import pytest
from pypdf import PdfReader

from billing.enums import Meter
from billing.models import BillingAccount, Invoice, PriceBook
from billing.pricing.periods import Period
from billing.selectors.statements import compute_statements
from billing.services.accounts import change_details
from billing.services.collecting.payment_mails import queue_payment_mails
from billing.services.invoicing.invoice_mails import queue_due_mails
from billing.services.prices.price_books import preview_publication, publish_book
from common.errors import InvalidRequest
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from tenants import mail
from tenants.actor import SYSTEM
from tenants.db_time import database_now
from tenants.models import MailKind, OutgoingMail
from tests.billing.invoice_rows import make_invoice
from tests.billing.rows import make_price_book, make_resource, make_span
from tests.console.pages import page
from tests.operator_site.operators import sign_in
from tests.operator_site.pages import change

pytestmark = pytest.mark.django_db

ADDRESSES = {"email": "payables@example.com", "cc_emails": ["Payables@example.com", "archive@example.com"]}


def publish_discount(organization):
    book = PriceBook.objects.create(plan_id="free", organization=organization, currency="EUR", discount_percent=20)
    return publish_book(actor=SYSTEM, book_id=book.pk)


def rate_100_hours(organization):
    period = Period.at(database_now()).next
    make_span(make_resource(organization), period.since, period.since + timedelta(hours=100))
    return compute_statements([organization.pk], period, now=period.until)[organization.pk].net


def test_a_discount_is_taken_from_the_plans_fee_and_prices(acorn):
    make_price_book(monthly_fee=1000)

    publish_discount(acorn)

    assert rate_100_hours(acorn) == (1000 + 100 * 7) * 0.8


def test_a_discount_follows_the_plans_next_prices(acorn):
    make_price_book()
    publish_discount(acorn)

    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 10, 1)], version=2, valid_from=database_now())

    assert rate_100_hours(acorn) == 800


def test_a_plans_increase_is_announced_to_an_organization_with_a_discount(acorn):
    make_price_book()
    publish_discount(acorn)
    later = database_now().replace(microsecond=0) + timedelta(days=90)
    dearer = PriceBook.objects.create(plan_id="free", currency="EUR", monthly_fee=500, valid_from=later)

    changes, notices = preview_publication(dearer.pk)

    assert list(changes) == [it.organization_id for it in notices] == [acorn.pk]


def test_a_discount_that_an_earlier_release_has_published_stays_free(acorn):
    make_price_book()

    make_price_book(prices=(), organization=acorn, discount_percent=20)

    assert rate_100_hours(acorn) == 0


@pytest.mark.parametrize("is_for_plan", [True, False])
def test_a_discount_on_nothing_is_refused(acorn, is_for_plan):
    with pytest.raises(InvalidRequest, match="all would be free"):
        publish_discount(None if is_for_plan else acorn)


@pytest.mark.parametrize(("days", "due_on"), [(60, date(2027, 2, 2)), (0, date(2026, 12, 4))])
def test_an_operator_gives_one_account_its_own_term(acorn, birch, days, due_on):
    account = BillingAccount.objects.create(organization=acorn, currency="EUR")

    assert not change(sign_in("billing"), account, due_days=days)

    assert [make_invoice(it).due_on for it in (acorn, birch)] == [due_on, date(2026, 12, 18)]


def test_an_owner_enters_further_addresses(alice, browser, api):
    BillingAccount.objects.create(organization=alice.organization, currency="EUR")

    browser(alice).post(page("billing_details"), {"cc_emails": "a@example.com; b@example.com, A@example.com"})

    assert api(alice).get("/api/v1/billing/account").json()["cc_emails"] == ["a@example.com", "b@example.com"]


@pytest.mark.parametrize(
    "body",
    [
        {"cc_emails": ["a@example.com\nBcc: b@example.com"]},
        {"cc_emails": [f"{it}@example.com" for it in "abcdef"]},
        {"due_days": 365},
    ],
)
def test_bad_addresses_and_a_buyers_own_term_are_refused(alice, api, body):
    response = api(alice).patch("/api/v1/billing/account", body, format="json")

    assert (response.status_code, response.json()["field"]) == (400, *body)


@pytest.fixture
def invoice(alice):
    change_details(actor=alice.actor, details=ADDRESSES)
    return make_invoice(alice.organization)


@pytest.mark.product
def test_each_address_gets_the_pdf_once(invoice, mailoutbox):
    queue_due_mails()

    mail.deliver_bulk()

    assert sorted(it.to for it in mailoutbox) == [["archive@example.com"], ["payables@example.com"]]
    for sent in mailoutbox:
        ((name, content, media_type),) = sent.attachments
        assert name == "INV-000001.pdf"
        assert media_type == "application/pdf"
        assert "€285.83" in PdfReader(BytesIO(content)).pages[0].extract_text()


@pytest.mark.parametrize(("attempts", "sent"), [(3, 0), (4, 2)])
def test_without_pango_the_mail_waits_and_then_says_that_it_lacks_its_file(
    invoice, mailoutbox, tmp_path, monkeypatch, attempts, sent
):
    (tmp_path / "weasyprint.py").write_text("raise OSError('cannot load library')")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    queue_due_mails()
    OutgoingMail.objects.update(attempts=attempts - 1)

    mail.deliver_bulk()

    assert ["could not be attached" in it.body for it in mailoutbox] == [True] * sent
    assert OutgoingMail.objects.filter(due_at__isnull=False).count() == 2 - sent
    assert OPERATOR_ALERTS["invoice_files"].select(Invoice.objects.all()).exists() is bool(sent)


def test_the_owner_is_warned_of_a_debt_too(invoice, alice):
    queue_payment_mails(MailKind.INVOICE_OVERDUE, invoice)

    assert {it.address for it in OutgoingMail.objects.all()} == {
        "archive@example.com",
        "payables@example.com",
        alice.user.email,
    }
