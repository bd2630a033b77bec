"""An unconfirmed account opens its organization only with a link that its earlier holder cannot get."""

from datetime import timedelta

import pytest
from allauth.account.models import EmailAddress

from tenants.models import Domain, Login, MailKind, Membership, OutgoingMail, ScimUser, User
from tenants.services.accounts import make_primary
from tenants.tokens import address_links
from tests.closing.steps import unzip
from tests.conftest import WebClient, set_role
from tests.sign_in.hosted_providers import entra_id, hire, sign_in_at
from tests.sign_in.shared_accounts import (
    PRIVATE,
    ask_for_link,
    corp,
    decide,
    directory,
    entry,
    get_members,
    list_marked,
    make_private_address_primary,
    marked,
    page_of,
    sign_in_as_leaver,
    visit,
)
from tests.sign_in.visitor import PASSWORD, text_of
from tests.tenants.device_logins import call, log_in, oauth
from tests.tenants.directory import ADA, member
from tests.tenants.mailbox import deliver_all

__all__ = ["corp", "directory", "entry", "marked"]
pytestmark = pytest.mark.django_db
OTHER = "bob@corp.example"


def make_owner(alice):
    Membership.objects.filter(pk=alice.membership.pk).update(role="admin")
    Membership.objects.filter(pk=member().pk).update(role="owner")


@pytest.mark.parametrize("is_owner", [False, True])
def test_the_link_opens_only_the_session_that_follows_it(alice, acorn, is_owner, marked):
    if is_owner:
        make_owner(alice)
    leaver, holder = sign_in_as_leaver(), sign_in_as_leaver()
    refusal = visit(leaver, "/members")
    assert (refusal.status_code, page_of(member()) in refusal.text) == (403, True)

    _, link = ask_for_link(leaver, member())
    visit(holder, link)

    assert get_members(holder, acorn).status_code == 200
    assert get_members(leaver, acorn).json()["code"] == "company_address_required"
    assert get_members(sign_in_as_leaver(), acorn).status_code == 403


def test_a_link_proves_one_session_and_the_next_session_gets_its_own_at_once(acorn, marked):
    first, second = sign_in_as_leaver(), sign_in_as_leaver()
    _, link = ask_for_link(first, member())
    visit(first, link)

    assert "was used already" in text_of(visit(second, link))

    assert get_members(second, acorn).status_code == 403
    assert "was used already" not in text_of(visit(first, link))
    visit(second, ask_for_link(second, member())[1])
    assert get_members(second, acorn).status_code == 200


@pytest.mark.parametrize("path", ["/members", "/accounts/sessions/"])
def test_the_refusal_names_the_organization_in_its_header(acorn, marked, path):
    page = visit(sign_in_as_leaver(), path)

    assert "One more step" in page.text
    assert f'id="organization-menu"><span>{acorn.name}</span>' in page.text


@pytest.mark.parametrize("has_directory", [True, False])
def test_the_link_goes_to_the_company_although_the_leaver_has_made_a_private_address_primary(has_directory, marked):
    leaver = sign_in_as_leaver()
    membership = make_private_address_primary()
    if not has_directory:
        ScimUser.objects.all().delete()

    recipients, _ = ask_for_link(leaver, membership)

    assert recipients == [ADA]


@pytest.mark.parametrize("action", ["action_add", "action_primary", "action_remove"])
def test_the_addresses_change_only_after_the_link(marked, action):
    user = member().user
    EmailAddress.objects.create(user=user, email=PRIVATE, verified=True)
    form = {"email": OTHER if action == "action_add" else PRIVATE, action: ""}
    addresses = EmailAddress.objects.filter(user=user).values_list("email", "primary")
    before = set(addresses.all())
    client = sign_in_as_leaver()

    refusal = client.post("/accounts/email/", form)

    set_role("flowplane_system")
    assert (refusal.status_code, page_of(member()) in refusal.text) == (403, True)
    assert set(addresses.all()) == before
    visit(client, ask_for_link(client, member())[1])
    client.post("/accounts/email/", form)
    set_role("flowplane_system")
    assert set(addresses.all()) != before


def test_an_earlier_holders_other_company_address_gets_neither_the_link_nor_the_new_account(alice, api, marked):
    leaver = sign_in_as_leaver()
    membership = member()
    ScimUser.objects.all().delete()
    make_primary(user=membership.user, address=OTHER)

    page = visit(leaver, page_of(membership), "post")

    assert "cannot tell where to send the link" in text_of(page)
    assert not OutgoingMail.objects.filter(kind=MailKind.COMPANY_ADDRESS).exists()
    assert "invite them again" in decide(api(alice), "replace", membership).json()["detail"]


def test_an_account_without_a_company_address_gets_no_link_and_is_told_what_to_do(marked):
    ScimUser.objects.all().delete()
    Domain.objects.all().delete()

    page = visit(sign_in_as_leaver(), page_of(member()), "post")

    assert "ask its owner to review your account" in text_of(page)
    assert not OutgoingMail.objects.filter(kind=MailKind.COMPANY_ADDRESS).exists()


def test_a_link_is_useless_without_the_account(acorn, alice, browser, marked):
    _, link = ask_for_link(sign_in_as_leaver(), member())
    stranger = WebClient()

    visit(stranger, link)

    assert get_members(stranger, acorn).status_code == 401
    assert visit(browser(alice), link).status_code == 404


@pytest.mark.parametrize("fault", ["expired", "cut", "foreign"])
def test_a_bad_link_opens_nothing(alice, acorn, monkeypatch, fault, marked):
    client = sign_in_as_leaver()
    _, link = ask_for_link(client, member())
    if fault == "expired":
        monkeypatch.setattr(address_links, "LIFETIME", timedelta(seconds=-1))
    elif fault == "cut":
        link = link[:-3]
    else:
        link = f"{page_of(member())}?key={address_links.sign_address_link(alice.membership.pk)}"

    page = visit(client, link)

    assert "This link has expired, was used already, or is incomplete." in text_of(page)
    assert get_members(client, acorn).status_code == 403


def test_the_leaver_cannot_flood_the_mailbox(marked):
    leaver = sign_in_as_leaver()
    ask_for_link(leaver, member())

    page = visit(leaver, page_of(member()), "post")

    assert "within the last five minutes" in text_of(page)
    assert OutgoingMail.objects.filter(kind=MailKind.COMPANY_ADDRESS).count() == 1


def test_a_command_line_login_needs_company_sign_in(corp, marked):
    client = sign_in_as_leaver()
    visit(client, ask_for_link(client, member())[1])

    refusal = client.post("/device", {"user_code": oauth("device_authorization")["user_code"]})

    set_role("flowplane_system")
    assert "a command-line login needs company sign-in" in text_of(refusal)
    assert not Login.objects.exists()
    assert call(log_in(sign_in_at(entra_id, corp, hire(ADA)).client)).status_code == 200


def test_an_owner_confirms_their_own_account_only_after_the_link(alice, acorn, corp, marked):
    make_owner(alice)
    client = sign_in_as_leaver()
    # Whoever had the owner's password before the upgrade may have changed the provider.
    for session in (client, sign_in_at(entra_id, corp, hire(ADA)).client):
        assert decide(session, "confirm", member()).status_code == 403
    visit(client, ask_for_link(client, member())[1])
    page = text_of(visit(client, f"/members/{member().pk}/account"))
    assert ("Confirm account" in page, "Replace account" in page) == (True, False)

    assert decide(client, "confirm", member()).status_code == 200

    assert list_marked() == []
    assert get_members(sign_in_as_leaver(), acorn).status_code == 200


def close_by_rest(client):
    response = client.post("/api/v1/me/closure", {"typed_name": ADA}, content_type="application/json")
    set_role("flowplane_system")
    return response


@pytest.mark.parametrize(("method", "path"), [("post", "/accounts/export"), ("get", "/api/v1/me/export")])
def test_the_export_with_the_members_audit_events_needs_the_link(method, path, marked):
    leaver, holder = sign_in_as_leaver(), sign_in_as_leaver()
    visit(holder, ask_for_link(holder, member())[1])

    refusal = visit(leaver, path, method)

    assert refusal.status_code == 403
    assert page_of(member()) in refusal.text
    export = unzip(getattr(holder, method)(path).getvalue())
    assert [row["user__email"] for row in export["memberships"]] == [ADA]


def test_the_export_of_a_replaced_account_does_not_tell_where_the_member_has_signed_in(alice, api, marked):
    WebClient().post("/accounts/login/", {"login": ADA, "password": PASSWORD}, REMOTE_ADDR="198.51.100.77")
    set_role("flowplane_system")
    account = make_private_address_primary().user
    assert decide(api(alice), "replace", Membership.objects.get(user=account)).status_code == 200
    leaver = WebClient()
    leaver.force_login(account)

    export = unzip(visit(leaver, "/api/v1/me/export").getvalue())

    assert export["audit-events"]
    assert "198.51.100.77" not in str(export)


def test_closing_the_account_needs_the_link(acorn, marked):
    leaver, holder = sign_in_as_leaver(), sign_in_as_leaver()
    visit(holder, ask_for_link(holder, member())[1])

    page = visit(leaver, "/accounts/close")
    refusal = close_by_rest(leaver)

    assert (page.status_code, page_of(member()) in page.text) == (403, True)
    assert refusal.json()["code"] == "company_address_required"
    assert get_members(holder, acorn).status_code == 200
    assert close_by_rest(holder).status_code == 201
    assert User.objects.get(email=ADA).closes_at


def test_the_link_leads_back_to_the_export_while_the_account_is_being_closed(marked):
    first = sign_in_as_leaver()
    visit(first, ask_for_link(first, member())[1])
    close_by_rest(first)
    second = sign_in_as_leaver()

    page = visit(second, ask_for_link(second, member())[1])

    assert (page.status_code, "Export account" in text_of(page)) == (200, True)
    assert unzip(second.post("/accounts/export").getvalue())["account"]


def test_the_mail_breaks_no_line_within_a_sentence(marked):
    visit(sign_in_as_leaver(), page_of(member()), "post")

    (mail,) = [it for it in deliver_all() if "company-address" in it.body]

    assert "They cannot open your organization without this link." in mail.body
