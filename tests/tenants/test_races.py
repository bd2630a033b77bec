"""Limits hold under twenty concurrent calls. These tests commit and leave rows behind, so they use unique names."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any
from uuid import uuid4

import pytest
from django.db import connection
from django.db.models import Q

from billing.entitlements import count_free_organizations
from common.errors import ControlPlaneError
from tenants import mail, services
from tenants.models import Invitation, MailKind, Membership, OutgoingMail
from tests.factories import Person, make_audience, make_credential, make_invitation, make_membership, make_person
from tests.tenants.transactions import committed

CONCURRENCY = 20


@pytest.fixture
def owner(django_db_setup: None, django_db_blocker: Any) -> Iterator[Person]:
    """Create an owner whose rows are committed."""
    with django_db_blocker.unblock():
        person = committed(make_person)
        yield person
        own_mails = Q(user=person.user) | Q(invitation__organization=person.organization)
        committed(lambda: OutgoingMail.objects.filter(own_mails).delete())
        connection.close()


def outcomes(action: Callable[[], Any]) -> list[str]:
    """Run twenty concurrent calls and return their results: "done" or an error code."""

    def call(_: int) -> str:
        try:
            committed(action)
        except ControlPlaneError as error:
            return error.code
        finally:
            connection.close()
        return "done"

    with ThreadPoolExecutor(CONCURRENCY) as pool:
        return sorted(pool.map(call, range(CONCURRENCY)))


def test_invitations_stay_within_the_member_limit(owner: Person) -> None:
    def invite() -> None:
        address = f"guest-{uuid4().hex}@example.com"
        services.invite_member(actor=owner.actor, email=address, role="viewer", member_limit=lambda _: 5)

    assert outcomes(invite) == ["done"] * 4 + ["entitlement_exceeded"] * 16
    assert committed(lambda: Invitation.objects.filter(organization=owner.organization).count()) == 4


def test_creations_and_transfers_stay_within_the_limit_of_organizations(owner: Person) -> None:
    create = partial(services.create_organization, actor=owner.actor, name="More")
    calls = []
    for giver in (committed(make_person) for _ in range(CONCURRENCY // 2)):
        membership = committed(partial(make_membership, giver.organization, user=owner.user))
        calls += [create, partial(services.transfer_ownership, actor=giver.actor, membership_id=membership.pk)]

    results = outcomes(lambda: calls.pop()(count_free=count_free_organizations))

    assert results == ["done"] * 2 + ["entitlement_exceeded"] * 18


def test_an_invitation_is_accepted_once(owner: Person) -> None:
    guest = committed(make_person)
    _, token = committed(lambda: make_invitation(owner.organization, email=guest.user.email))

    def accept() -> None:
        services.accept_invitation(actor=guest.actor, token=token, member_limit=lambda _: 9)

    assert outcomes(accept) == ["done"] + ["invitation_unusable"] * 19
    assert committed(lambda: Membership.objects.filter(organization=owner.organization).count()) == 2


def test_credentials_stay_within_the_plan_limit(owner: Person) -> None:
    audience = committed(lambda: make_audience(owner.organization))
    results = outcomes(lambda: make_credential(owner, audience_id=audience.pk, limit=3))
    assert results == ["done"] * 3 + ["entitlement_exceeded"] * 17


def test_no_third_secret_is_created(owner: Person) -> None:
    audience = committed(lambda: make_audience(owner.organization))
    new = committed(lambda: make_credential(owner, audience_id=audience.pk))
    results = outcomes(lambda: services.add_secret(actor=owner.actor, credential_id=new.credential.pk))
    assert results == ["credential_limit"] * 19 + ["done"]


def test_only_one_ownership_transfer_succeeds(owner: Person) -> None:
    candidates = iter([committed(lambda: make_person(owner.organization)) for _ in range(CONCURRENCY)])
    results = outcomes(
        lambda: services.transfer_ownership(
            actor=owner.actor, membership_id=next(candidates).membership.pk, count_free=count_free_organizations
        )
    )
    assert results == ["done"] + ["not_permitted"] * 19
    owners = committed(lambda: list(Membership.objects.filter(organization=owner.organization, role="owner")))
    assert len(owners) == 1


def test_a_mail_is_sent_by_one_of_many_workers(owner: Person) -> None:
    committed(lambda: services.queue_mail(kind=MailKind.SECURITY_NOTICE, address=owner.user.email, user=owner.user))
    row = committed(lambda: OutgoingMail.objects.get(user=owner.user))
    sent: list[bool] = []
    outcomes(lambda: sent.append(mail.deliver(row.pk)))
    assert sorted(sent) == [False] * 19 + [True]


def test_concurrent_revoke_and_accept_never_deadlock(owner: Person) -> None:
    guest = committed(make_person)
    for _ in range(5):
        invitation, token = committed(lambda: make_invitation(owner.organization, email=guest.user.email))

        def accept_or_revoke(number: int, invitation: Invitation = invitation, token: str = token) -> None:
            if number % 2:
                services.accept_invitation(actor=guest.actor, token=token, member_limit=lambda _: 9)
            else:
                services.revoke_invitation(actor=owner.actor, invitation_id=invitation.pk)

        numbers = iter(range(CONCURRENCY))

        def call_next(numbers: Iterator[int] = numbers) -> None:
            accept_or_revoke(next(numbers))

        results = outcomes(call_next)
        assert results.count("done") == 1
        committed(lambda: Membership.objects.filter(user=guest.user, organization=owner.organization).delete())


def test_concurrent_renames_keep_credential_names_unique(owner: Person) -> None:
    credentials = [committed(lambda: make_credential(owner, scopes=["clusters:read"])) for _ in range(4)]
    for number in range(5):
        pending = iter(credentials * 5)

        def rename(number: int = number, pending: Iterator[Any] = pending) -> None:
            created = next(pending)
            services.update_credential(actor=owner.actor, credential_id=created.credential.pk, name=f"same {number}")

        assert set(outcomes(rename)) == {"done", "name_taken"}
