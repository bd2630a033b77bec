"""Support tasks on the operator site: accounts and ownership."""

from __future__ import annotations

import pytest
from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from django.core.management import call_command
from django.urls import reverse

from tenants.admin.display import page_of
from tenants.models import AuditEvent, Membership, OutgoingMail, User
from tenants.recovery import may_recover
from tenants.services.lost_addresses import block_resets
from tests.factories import make_person, make_user
from tests.operator_site.pages import change, page

pytestmark = pytest.mark.django_db


NO_INLINES = {"memberships-TOTAL_FORMS": 0, "memberships-INITIAL_FORMS": 0}


def add_factors(user):
    for kind in Authenticator.Type:
        Authenticator.objects.create(user=user, type=kind, data={})
    return Authenticator.objects.filter(user=user)


@pytest.mark.parametrize("flag", ["is_active", "is_staff", "is_superuser"])
def test_last_operator_cannot_lose_permissions(site, operator, flag):
    User.objects.filter(pk=operator.pk).update(is_superuser=True)
    other = make_user(is_staff=True, is_superuser=True, is_active=False)
    assert "This is the last" in str(change(site, operator, **NO_INLINES, **{flag: ""}))

    User.objects.filter(pk=other.pk).update(is_active=True)
    assert not change(site, operator, **NO_INLINES, **{flag: ""})
    assert AuditEvent.objects.get(action="operator.user.changed").changes == {flag: [True, False]}


@pytest.mark.parametrize(("flag", "status"), [("is_staff", 302), ("is_superuser", 302), ("is_active", 200)])
def test_a_user_who_gains_rights_is_signed_out(site, operator, alice, browser, flag, status):
    User.objects.filter(pk=operator.pk).update(is_superuser=True)
    laptop = browser(alice)
    assert laptop.get(reverse("console:clusters")).status_code == 200
    assert not change(site, alice.user, **NO_INLINES, **{flag: "on"})
    assert laptop.get(reverse("console:clusters")).status_code == status


@pytest.mark.parametrize("is_member", [True, False])
def test_organization_without_an_active_owner_is_transferred(site, operator, alice, is_member):
    User.objects.filter(pk=operator.pk).update(is_superuser=True)
    new_owner = make_person(alice.organization).user if is_member else make_user()
    url = reverse("admin:tenants_organization_hand_over", args=[alice.organization.pk])
    assert url in site.get(page_of(alice.organization)).text
    assert "deactivate their account first" in site.post(url, {"email": new_owner.email}).text
    User.objects.filter(pk=alice.user.pk).update(is_active=False)
    for email in (alice.user.email, make_user(is_verified=False).email):
        assert "No active account" in site.post(url, {"email": email}).text

    assert site.post(url, {"email": new_owner.email.upper()}).status_code == 302

    roles = Membership.objects.filter(organization=alice.organization).values_list("user", "role")
    assert dict(roles) == {alice.user.pk: "admin", new_owner.pk: "owner"}
    event = AuditEvent.objects.get(action="operator.organization.handed_over", organization=alice.organization)
    assert (event.actor_label, event.changes) == (operator.email, {"owner": [alice.user.email, new_owner.email]})


def test_a_lost_second_factor_is_reset(site, operator, alice, browser):
    factors, lost_phone = add_factors(alice.user), browser(alice)
    assert lost_phone.get(reverse("console:clusters")).status_code == 200
    url = reverse("admin:tenants_user_reset_second_factor", args=[alice.user.pk])
    assert url in site.get(page_of(alice.user)).text
    assert (site.get(url).status_code, factors.count()) == (200, 3)

    assert (site.post(url).status_code, factors.count()) == (302, 0)

    assert lost_phone.get(reverse("console:clusters")).status_code == 302
    assert AuditEvent.objects.get(action="operator.user.second_factor_reset").actor_label == operator.email
    assert OutgoingMail.objects.get(user=alice.user).subject_id == "second_factor_reset"
    assert "has no second factor" in site.post(url).text


def test_resetting_an_operators_second_factor_needs_a_superuser_or_the_command(site):
    colleague = make_user(is_staff=True)
    factors = add_factors(colleague)
    assert "Only a superuser" in site.post(reverse("admin:tenants_user_reset_second_factor", args=[colleague.pk])).text
    call_command("reset_second_factor", colleague.email)
    assert not factors.exists()


def test_company_sign_in_is_shown_and_unlinked(site, operator, alice, browser):
    SocialAccount.objects.create(user=alice.user, provider="company", uid="issuer:alice")
    laptop = browser(alice)
    assert laptop.get(reverse("console:clusters")).status_code == 200
    url = reverse("admin:tenants_user_unlink_identities", args=[alice.user.pk])
    assert url in site.get(page_of(alice.user)).text
    assert (site.get(url).status_code, SocialAccount.objects.filter(user=alice.user).count()) == (200, 1)

    assert site.post(url).status_code == 302

    assert "Not linked" in site.get(page_of(alice.user)).text
    assert laptop.get(reverse("console:clusters")).status_code == 302
    assert AuditEvent.objects.get(action="operator.user.identity_unlinked").actor_label == operator.email
    assert OutgoingMail.objects.get(user=alice.user).subject_id == "identity_unlinked"
    assert "is not linked" in site.post(url).text


def test_unlinking_an_operator_needs_a_superuser(site, operator):
    colleague = make_user(is_staff=True)
    SocialAccount.objects.create(user=colleague, provider="company", uid="issuer:colleague")
    url = reverse("admin:tenants_user_unlink_identities", args=[colleague.pk])
    assert "Only a superuser" in site.post(url).text
    User.objects.filter(pk=operator.pk).update(is_superuser=True)
    assert site.post(url).status_code == 302


def test_sites_link_to_each_other_for_users_with_access_to_both(site, alice, browser):
    assert "Open the console" not in page(site, "index")
    assert "/operator/" not in browser(alice).get(reverse("console:clusters")).text
    both = browser(make_person(is_staff=True))
    assert "Open the console" in page(both, "index")
    assert "/operator/" in both.get(reverse("console:clusters")).text


def test_a_blocked_address_is_shown_and_unblocked(site, alice):
    block_resets(account_id=alice.user.pk, address=alice.user.email)
    url = reverse("admin:tenants_user_unblock_address", args=[alice.user.pk])
    assert url in site.get(reverse("admin:tenants_user_change", args=[alice.user.pk])).text
    site.post(url)
    alice.user.refresh_from_db()
    assert may_recover(alice.user, alice.user.email)
