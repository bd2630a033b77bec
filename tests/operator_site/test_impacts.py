"""An operator sees old, new and who is affected before a change reaches organizations."""

from datetime import timedelta

import pytest
from django.db import connection
from django.urls import reverse

from billing.models import LimitException, Plan, PriceBook, Subscription
from billing.services.prices.price_books import draft_next_version
from provisioning.models import Cluster, Region
from tenants import mail
from tenants.admin.display import page_of
from tenants.db_time import database_now
from tenants.models import MailKind, OutgoingMail
from tenants.roles import Role
from tests.architecture.conftest import rolled_back
from tests.billing.rows import backdate, make_price_book
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import make_person
from tests.operator_site.pages import add, change, confirm, initial_form_data, submit
from tests.provisioning.helpers import OPERATOR

pytestmark = pytest.mark.django_db


def ask(site, row, **fields):
    return site.post(page_of(row), initial_form_data(site, page_of(row)) | fields)


def effects_in(question):
    return {row: effect for row, _, effect in question.context["impact"].listed}


def price_mails():
    return [mail.render(row) for row in OutgoingMail.objects.filter(kind=MailKind.PRICES_RAISED)]


def test_nothing_changes_until_the_operator_has_seen_its_impact(site, cluster, acorn, birch):
    for row, fields, difference, effect in (
        (cluster.size, {"is_offered": ""}, ("Available", "Yes", "No"), "1 cluster: orders"),
        (cluster.region, {"max_clusters": 1}, ("Cluster limit", "None", "1"), "1 cluster: orders"),
        (cluster.channel, {"name": "Old"}, ("Name", "Stable", "Old"), "1 cluster: orders"),
        (Plan.objects.get(pk="team"), {"max_memory_mib": 64}, ("Memory limit in MiB", "None", "64"), "with 640"),
        (LimitException.objects.get(), {"max_clusters": 0}, ("Cluster limit in force", "10", "0"), "with 1"),
        (
            Subscription.objects.get(organization=acorn),
            {"plan": "free", "is_agreed": "on"},
            ("Plan", "Team", "Free"),
            "",
        ),
    ):
        stored = type(row).objects.filter(pk=row.pk).values()
        before, question = stored.get(), ask(site, row, **fields)

        assert difference in question.context["impact"].differences
        assert effect in effects_in(question)[acorn]
        assert birch not in effects_in(question)
        assert stored.get() == before
        confirm(site, page_of(row), question)
        assert stored.get() != before


def test_a_deletion_and_a_regions_state_show_their_impact_too(site, cluster, acorn):
    subscription = Subscription.objects.get(organization=acorn)
    assert "Cluster limit in force" in site.get(page_of(subscription).replace("/change/", "/delete/")).text
    question = site.post(reverse("admin:provisioning_region_act", args=["pretend", "begin-maintenance"]))

    assert (effects_in(question), "backups wait" in question.text) == ({acorn: "1 cluster: orders"}, True)
    assert Region.objects.get(pk="pretend").maintenance_since is None
    assert Subscription.objects.filter(pk=subscription.pk).exists()


def test_a_missing_release_cannot_be_a_default_and_a_required_label_stays(site, cluster):
    Region.objects.filter(pk="pretend").update(installed_releases=[CURRENT_RELEASE], labels=["country=de"])
    Cluster.objects.filter(pk=cluster.pk).update(required_labels=["country=de"])
    both = {"releases": [CURRENT_RELEASE, LATER_RELEASE]}

    assert "is not installed in “Pretend”" in ask(site, cluster.channel, **both).text
    assert "not installed in: pretend" in str(change(site, cluster.channel, default_release=LATER_RELEASE, **both))
    assert "country=de is required" in str(change(site, cluster.region, labels="country=us"))


@pytest.fixture
def draft(alice, charlie):
    """The next version of the free plan's book. Charlie's organization has its own."""
    backdate(alice.organization)
    make_price_book(organization=charlie.organization)
    return draft_next_version(actor=OPERATOR, book_id=make_price_book(monthly_fee=100).pk)


def test_a_higher_fee_is_shown_confirmed_and_announced(site, browser, draft, alice, charlie):
    rows, url = PriceBook.objects.filter(pk=draft.pk), reverse("admin:billing_pricebook_publish", args=[draft.pk])
    outdated = site.get(url)
    rows.update(monthly_fee=490_000, valid_from=database_now() + timedelta(days=40))

    question = confirm(site, url, outdated)
    assert question.context["impact"].differences[1:] == [("Monthly fee", "€1.00", "€4,900.00")]
    assert "€4,900.00 a month instead of €1.00" in question.text
    assert charlie.organization not in question.context["impact"].organizations
    assert (rows.get().published_at, price_mails()) == (None, [])

    confirm(site, url, question)
    bodies = {sent.address: sent.body for sent in price_mails()}
    assert "old: €1.00\n  new: €4,900.00" in bodies[alice.user.email]
    assert charlie.user.email not in bodies
    told = ["Higher prices" in browser(it).get(reverse("console:notifications")).text for it in (alice, charlie)]
    assert told == [True, False]


@pytest.mark.parametrize(("allowance", "is_told"), [(5_000, True), (20_000, False)])
def test_a_smaller_allowance_is_an_increase(site, draft, alice, allowance, is_told):
    draft.prices.filter(above=10_000).update(above=allowance)
    PriceBook.objects.filter(pk=draft.pk).update(valid_from=database_now() + timedelta(days=40))
    submit(site, reverse("admin:billing_pricebook_publish", args=[draft.pk]))

    assert OutgoingMail.objects.filter(kind=MailKind.PRICES_RAISED, address=alice.user.email).exists() is is_told


def test_more_organizations_take_no_more_statements_to_hear_of_a_rise(site, draft, alice):
    PriceBook.objects.filter(pk=draft.pk).update(monthly_fee=9900, valid_from=database_now() + timedelta(days=40))
    counts = []
    for more in (1, 5):
        for _ in range(more):
            backdate(make_person(role=Role.OWNER).organization)
        site.get("/operator/")
        with rolled_back():
            url = reverse("admin:billing_pricebook_publish", args=[draft.pk])
            statements = []
            with connection.execute_wrapper(lambda run, *args, seen=statements: seen.append(args[0]) or run(*args)):
                submit(site, url)
            counts.append((len(statements), len(price_mails())))
    assert counts[1] == (counts[0][0], counts[0][1] + 5)


def test_a_dearer_plan_is_announced(site, draft, alice):
    make_price_book("team", monthly_fee=4900)
    assert not add(site, Subscription, organization=alice.organization.pk, plan="team", is_agreed="on")

    assert ["new: €49.00" in sent.body for sent in price_mails()] == [True]


def test_the_end_of_a_cheaper_book_is_announced(site, browser, draft, alice):
    end = database_now() + timedelta(days=40)
    PriceBook.objects.filter(pk=draft.pk).update(organization=alice.organization, monthly_fee=50, valid_until=end)
    submit(site, reverse("admin:billing_pricebook_publish", args=[draft.pk]))

    assert ["old: €0.50\n  new: €1.00" in sent.body for sent in price_mails()] == [True]
    assert "€1.00 instead of €0.50" in browser(alice).get(reverse("console:notifications")).text
