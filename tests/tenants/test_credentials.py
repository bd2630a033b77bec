"""Credentials: secrets, rotation, expiry, limits and permissions."""

from __future__ import annotations

from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.utils import timezone

from common.errors import EntitlementExceeded, InvalidRequest, NotFound, NotPermitted
from tenants import selectors, services
from tenants.errors import CredentialLimit, InvalidName, NameTaken
from tenants.models import Audience, AuditEvent, Credential, CredentialSecret
from tenants.roles import Role
from tests.factories import Person, make_audience, make_credential, make_person

pytestmark = pytest.mark.django_db


@pytest.fixture
def audience(alice: Person) -> Audience:
    return make_audience(alice.organization)


def test_a_secret_is_shown_once_and_kept_as_a_keyed_hash(alice: Person, audience: Audience) -> None:
    created = make_credential(alice, audience_id=audience.pk)
    row = CredentialSecret.objects.get(pk=created.secret_row.pk)
    assert created.secret.startswith(row.prefix)
    assert len(created.secret) - len(row.prefix) >= 30, "the visible prefix must not reveal the secret"
    stored = str(list(CredentialSecret.objects.values())) + str(list(AuditEvent.objects.values()))
    assert created.secret not in stored
    (event,) = AuditEvent.objects.for_organization(alice.organization.pk).filter(action="credential.created")
    assert event.changes["name"] == [None, created.credential.name]


def test_credential_has_at_most_two_active_secrets(alice: Person, audience: Audience) -> None:
    created = make_credential(alice, audience_id=audience.pk)
    second = services.add_secret(actor=alice.actor, credential_id=created.credential.pk)
    with pytest.raises(CredentialLimit, match="Revoke the older one first"):
        services.add_secret(actor=alice.actor, credential_id=created.credential.pk)
    services.revoke_secret(actor=alice.actor, credential_id=created.credential.pk, secret_id=created.secret_row.pk)
    detail = selectors.credential(alice.actor, created.credential.pk)
    assert [secret.pk for secret in detail.active_secrets] == [second.secret_row.pk]  # type: ignore[attr-defined]
    services.add_secret(actor=alice.actor, credential_id=created.credential.pk)


def test_revoking_a_secret_twice_is_one_event(alice: Person, audience: Audience) -> None:
    created = make_credential(alice, audience_id=audience.pk)
    for _ in range(2):
        services.revoke_secret(actor=alice.actor, credential_id=created.credential.pk, secret_id=created.secret_row.pk)
    assert (
        AuditEvent.objects.for_organization(alice.organization.pk).filter(action="credential.secret_revoked").count()
        == 1
    )


def test_changes_are_audited_field_by_field(alice: Person, audience: Audience) -> None:
    created = make_credential(alice, audience_id=audience.pk, name="before")
    until = timezone.now() + timedelta(days=1)
    services.update_credential(
        actor=alice.actor, credential_id=created.credential.pk, name="after", is_disabled=True, expires_at=until
    )
    (event,) = AuditEvent.objects.for_organization(alice.organization.pk).filter(action="credential.changed")
    assert event.changes == {
        "name": ["before", "after"],
        "is_disabled": [False, True],
        "expires_at": [None, until.isoformat()],
    }
    services.update_credential(
        actor=alice.actor, credential_id=created.credential.pk, is_disabled=False, expires_at=None
    )
    row = Credential.objects.get(pk=created.credential.pk)
    assert (row.name, row.disabled_at, row.expires_at) == ("after", None, None)


def test_update_without_changes_records_no_event(alice: Person, audience: Audience) -> None:
    created = make_credential(alice, audience_id=audience.pk)
    services.update_credential(actor=alice.actor, credential_id=created.credential.pk, name=created.credential.name)
    assert not AuditEvent.objects.for_organization(alice.organization.pk).filter(action="credential.changed").exists()


def test_revoking_a_credential_hides_it_and_frees_its_name(alice: Person, audience: Audience) -> None:
    created = make_credential(alice, audience_id=audience.pk, name="worker")
    services.revoke_credential(actor=alice.actor, credential_id=created.credential.pk)
    with pytest.raises(NotFound):
        selectors.credential(alice.actor, created.credential.pk)
    with pytest.raises(NotFound):
        services.add_secret(actor=alice.actor, credential_id=created.credential.pk)
    make_credential(alice, audience_id=audience.pk, name="worker")


def test_names_are_unique_per_cluster(alice: Person, audience: Audience) -> None:
    make_credential(alice, audience_id=audience.pk, name="worker")
    with pytest.raises(NameTaken) as raised:
        make_credential(alice, audience_id=audience.pk, name=" worker ")
    assert raised.value.details == {"field": "name"}
    other = make_credential(alice, audience_id=audience.pk, name="other").credential
    with pytest.raises(NameTaken):
        services.update_credential(actor=alice.actor, credential_id=other.pk, name="worker")
    make_credential(alice, audience_id=make_audience(alice.organization).pk, name="worker")
    make_credential(alice, name="worker")


@pytest.mark.parametrize("name", ["", "x" * 51, "a\u200eb", "tab\there"])
def test_invalid_name_creates_no_credential(alice: Person, audience: Audience, name: str) -> None:
    with pytest.raises(InvalidName):
        make_credential(alice, audience_id=audience.pk, name=name)
    assert not Credential.objects.filter(audience=audience).exists()


def test_plan_limits_credentials(alice: Person, audience: Audience) -> None:
    for _ in range(2):
        make_credential(alice, audience_id=audience.pk, limit=2)
    with pytest.raises(EntitlementExceeded) as raised:
        make_credential(alice, audience_id=audience.pk, limit=2)
    assert raised.value.details == {"limit": 2, "used": 2}


def test_an_expiry_in_the_past_is_refused(alice: Person, audience: Audience) -> None:
    past = timezone.now() - timedelta(seconds=1)
    with pytest.raises(InvalidRequest, match="future"):
        make_credential(alice, audience_id=audience.pk, expires_at=past)
    created = make_credential(alice, audience_id=audience.pk)
    with pytest.raises(InvalidRequest, match="future"):
        services.update_credential(actor=alice.actor, credential_id=created.credential.pk, expires_at=past)


@pytest.mark.parametrize("scopes", [(), ("organization:close",), ("nonsense",), ("organization:transfer",)])
def test_unsupported_scopes_are_rejected(alice: Person, scopes: tuple[str, ...]) -> None:
    with pytest.raises(InvalidRequest) as raised:
        make_credential(alice, scopes=scopes)
    assert raised.value.details["field"] == "scopes"


def test_a_clusters_credential_takes_no_scopes_of_the_api(alice: Person, audience: Audience) -> None:
    with pytest.raises(InvalidRequest):
        make_credential(alice, audience_id=audience.pk, scopes=("clusters:read",))


def test_developer_can_create_cluster_credentials_but_not_api_credentials(bob: Person, audience: Audience) -> None:
    created = make_credential(bob, audience_id=audience.pk)
    assert created.credential.created_by == bob.user.email
    with pytest.raises(NotPermitted):
        make_credential(bob)


def test_developer_cannot_change_an_api_credential(alice: Person, bob: Person) -> None:
    created = make_credential(alice)
    for change in (
        lambda: services.add_secret(actor=bob.actor, credential_id=created.credential.pk),
        lambda: services.update_credential(actor=bob.actor, credential_id=created.credential.pk, is_disabled=True),
        lambda: services.revoke_credential(actor=bob.actor, credential_id=created.credential.pk),
    ):
        with pytest.raises(NotPermitted):
            change()


def test_a_viewer_sees_credentials_and_changes_none(alice: Person, audience: Audience) -> None:
    created = make_credential(alice, audience_id=audience.pk)
    viewer = make_person(alice.organization, role=Role.VIEWER)
    assert [row.pk for row in selectors.credentials_of(viewer.actor, audience.pk)] == [created.credential.pk]
    with pytest.raises(NotPermitted):
        services.revoke_credential(actor=viewer.actor, credential_id=created.credential.pk)


def test_foreign_credential_or_cluster_is_not_found(charlie: Person, alice: Person) -> None:
    foreign = make_credential(charlie)
    audience = make_audience(charlie.organization)
    calls: list[Any] = [
        lambda: selectors.credential(alice.actor, foreign.credential.pk),
        lambda: services.add_secret(actor=alice.actor, credential_id=foreign.credential.pk),
        lambda: services.update_credential(actor=alice.actor, credential_id=foreign.credential.pk, name="mine"),
        lambda: services.revoke_credential(actor=alice.actor, credential_id=foreign.credential.pk),
        lambda: make_credential(alice, audience_id=audience.pk),
    ]
    for call in calls:
        with pytest.raises(NotFound):
            call()


def test_credential_is_only_found_under_its_own_audience(alice: Person, audience: Audience) -> None:
    created = make_credential(alice, audience_id=audience.pk).credential
    for other_audience in (None, uuid4()):
        with pytest.raises(NotFound):
            selectors.credential(alice.actor, created.pk, other_audience)
        with pytest.raises(NotFound):
            services.revoke_credential(actor=alice.actor, credential_id=created.pk, audience_id=other_audience)
    services.revoke_credential(actor=alice.actor, credential_id=created.pk, audience_id=audience.pk)


def test_closed_audience_rejects_new_credentials(alice: Person, audience: Audience) -> None:
    services.close_audience(audience.pk)
    with pytest.raises(NotFound):
        make_credential(alice, audience_id=audience.pk)
