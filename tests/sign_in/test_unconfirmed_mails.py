"""Mails reach the member of an unconfirmed account, although the leaver has made a private address primary."""

import re
from pathlib import Path

import pytest
from allauth.mfa.totp.internal.auth import TOTP, generate_totp_secret
from django.utils import timezone

from billing.selectors.recipients import list_recipients, list_warned
from provisioning.models import Announcement
from provisioning.services.notifications import notice_mails
from tenants.actor import SYSTEM
from tenants.models import Closure, Domain, MailKind, Membership, OutgoingMail, ScimUser
from tenants.services import closures, queue_member_mail
from tenants.services.operator.support import reset_second_factor
from tests.factories import make_membership
from tests.sign_in.shared_accounts import PRIVATE, decide, directory, entry, make_private_address_primary, upgrade
from tests.sign_in.visitor import text_of
from tests.tenants.directory import ADA

__all__ = ["directory", "entry"]
pytestmark = pytest.mark.django_db
ROOT = Path(__file__).parents[2]
# A member's own address, given to the queue or put on a list of recipients.
OWN_ADDRESS = re.compile(r"address=\w+\.user\.email|values_list\([^)]*\"user__email\"")


@pytest.fixture
def ada(entry):
    membership = make_private_address_primary()
    Membership.objects.filter(pk=membership.pk).update(role="admin")
    upgrade()
    return Membership.objects.get(pk=membership.pk)


def list_mailed(kind, membership):
    return list(OutgoingMail.objects.filter(kind=kind, user=membership.user).values_list("address", flat=True))


def announce_closure(organization):
    closure = Closure.objects.create(organization=organization, is_by_operator=False, undo_until=timezone.now())
    closures.announce(closure)


def test_the_organizations_mails_go_to_the_company_and_anothers_to_the_primary_address(acorn, birch, ada):
    make_membership(birch, user=ada.user)

    announce_closure(acorn)
    assert list_mailed(MailKind.CLOSURE, ada) == [ADA]

    announce_closure(birch)
    assert sorted(list_mailed(MailKind.CLOSURE, ada)) == [ADA, PRIVATE]


def test_invoices_and_warnings_go_to_the_company(alice, acorn, ada):
    Membership.objects.filter(pk=alice.membership.pk).update(role="admin")
    Membership.objects.filter(pk=ada.pk).update(role="owner")

    assert list_recipients(acorn.pk) == list_warned(acorn.pk) == [ADA]


def test_a_service_notice_goes_to_the_company(ada):
    notice = Announcement.objects.create(kind="outage", text="Down", published_at=timezone.now(), mailings=1)
    OutgoingMail.objects.create(kind=MailKind.SERVICE_NOTICE, user=ada.user, subject_id=f"{notice.pk}/0", address=ADA)

    notice_mails.queue_due_mails()

    assert list_mailed(MailKind.SERVICE_NOTICE, ada) == [ADA, ADA]


def test_a_security_notice_goes_to_the_company(ada):
    TOTP.activate(ada.user, generate_totp_secret())

    reset_second_factor(actor=SYSTEM, user=ada.user)

    assert list_mailed(MailKind.SECURITY_NOTICE, ada) == [ADA]


def test_without_a_company_address_nobody_is_mailed_and_the_owner_is_told(alice, browser, ada):
    ScimUser.objects.all().delete()
    Domain.objects.all().delete()

    queue_member_mail(kind=MailKind.MAINTENANCE, member=ada, subject_id="")

    assert list_mailed(MailKind.MAINTENANCE, ada) == []
    assert "Nobody, because" in text_of(browser(alice).get(f"/members/{ada.pk}/account"))


def test_a_confirmed_account_gets_its_mails_as_before(alice, api, ada):
    decide(api(alice), "confirm", ada)

    queue_member_mail(kind=MailKind.MAINTENANCE, member=Membership.objects.get(pk=ada.pk), subject_id="")

    assert list_mailed(MailKind.MAINTENANCE, ada) == [PRIVATE]


def test_no_sender_chooses_a_members_address_itself():
    sources = [it for app in ("billing", "console", "provisioning", "tenants") for it in (ROOT / app).rglob("*.py")]
    senders = [it for it in sources if it.name == "recipients.py" or re.search(r"queue_\w*mail\(", it.read_text())]

    assert senders
    assert [str(it.relative_to(ROOT)) for it in senders if OWN_ADDRESS.search(it.read_text())] == []
