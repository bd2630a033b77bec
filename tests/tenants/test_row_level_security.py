"""Row-level security isolates organizations even without query scoping."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any
from uuid import uuid4

import pytest
from django.db import ProgrammingError, connection, transaction

from billing.entitlements import count_free_organizations
from tenants import services
from tenants.actor import Actor
from tenants.models import AuditEvent, Credential, Membership, Organization
from tenants.roles import Role
from tenants.scoping import OrganizationQuerySet, scope
from tests.conftest import RestClient, set_role, web_role
from tests.factories import Person, make_audience, make_credential, make_invitation, make_organization, make_person

pytestmark = pytest.mark.django_db

OWNED_TABLES = """
    SELECT table_name FROM information_schema.columns
    WHERE table_schema = 'public' AND column_name = 'organization_id'
    ORDER BY table_name
"""


@pytest.fixture
def no_filters(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable query scoping, so that `for_organization` filters nothing."""
    monkeypatch.setattr(OrganizationQuerySet, "for_organization", lambda self, organization_id: self.all())


@pytest.fixture
def birch_rows(charlie: Person) -> dict[str, Any]:
    """Create one row of each kind for Birch."""
    member = make_person(charlie.organization, role=Role.VIEWER, email="hidden-member@birch.example")
    invitation, token = make_invitation(charlie.organization, email="hidden-guest@birch.example")
    credential = make_credential(charlie, name="hidden-credential")
    services.create_organization(actor=charlie.actor, name="Hidden Birch", count_free=count_free_organizations)
    make_credential(charlie, name="hidden-engine-client", audience_id=make_audience(charlie.organization).pk)
    return {
        "member": member.membership.pk,
        "invitation": invitation.pk,
        "token": token,
        "credential": credential.credential.pk,
        "secret": credential.secret_row.pk,
    }


def tables_with_organization() -> list[str]:
    with connection.cursor() as cursor:
        cursor.execute(OWNED_TABLES)
        return [name for (name,) in cursor.fetchall()]


def visible_organizations(table: str, organization_column: str = "organization_id") -> set[str]:
    """Return the organization ids of the rows that are visible to the current role and scope."""
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT DISTINCT {organization_column}::text FROM {table}")
        return {value for (value,) in cursor.fetchall()}


@pytest.fixture
def as_web(alice: Person, charlie: Person) -> Iterator[None]:
    with web_role():
        yield


def test_every_tenant_table_has_row_level_security() -> None:
    tables = [*tables_with_organization(), "tenants_organization"]
    assert "tenants_credential" in tables
    assert "provisioning_cluster" in tables
    with connection.cursor() as cursor:
        cursor.execute("SELECT relname FROM pg_class WHERE relrowsecurity AND relkind = 'r'")
        protected = {name for (name,) in cursor.fetchall()}
        cursor.execute(
            "SELECT tablename, array_agg(cmd ORDER BY cmd) FROM pg_policies WHERE 'flowplane_app' = ANY (roles)"
            " AND schemaname = 'public' GROUP BY tablename"
        )
        policies = dict(cursor.fetchall())
    assert [table for table in tables if table not in protected] == []
    assert [table for table in tables if table not in policies] == []


def test_no_role_bypasses_row_level_security() -> None:
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT rolname FROM pg_roles"
            " WHERE rolname LIKE 'flowplane%' AND (rolbypassrls OR rolsuper OR rolcreaterole)"
        )
        assert cursor.fetchall() == []
        cursor.execute("SELECT rolinherit FROM pg_roles WHERE rolname = 'flowplane_app'")
        assert cursor.fetchone() == (False,)


@pytest.mark.usefixtures("birch_rows", "as_web")
def test_no_rows_are_visible_without_a_scope(alice: Person) -> None:
    assert {
        table: visible_organizations(table) for table in tables_with_organization() if visible_organizations(table)
    } == {}
    assert visible_organizations("tenants_organization", "id") == set()


@pytest.mark.usefixtures("birch_rows", "as_web")
def test_a_scope_shows_its_own_organization_only(alice: Person) -> None:
    scope(organization_id=alice.organization.pk, user_id=alice.user.pk)
    own = {str(alice.organization.pk)}
    for table in tables_with_organization():
        assert visible_organizations(table) <= own, table
    assert visible_organizations("tenants_organization", "id") == own
    assert visible_organizations("tenants_membership") == own


@pytest.mark.usefixtures("as_web")
def test_nothing_is_written_into_another_organization(alice: Person, charlie: Person) -> None:
    scope(organization_id=alice.organization.pk, user_id=alice.user.pk)
    with pytest.raises(ProgrammingError, match="row-level security"), transaction.atomic():
        Membership.objects.create(organization=charlie.organization, user=alice.user, role="admin")
    with pytest.raises(ProgrammingError, match="row-level security"), transaction.atomic():
        Membership.objects.filter(pk=alice.membership.pk).update(organization_id=charlie.organization.pk)
    assert Membership.objects.filter(pk=charlie.membership.pk).update(role="viewer") == 0
    assert Membership.objects.filter(pk=charlie.membership.pk).delete()[0] == 0
    assert Organization.objects.filter(pk=charlie.organization.pk).update(name="Mine") == 0


def test_own_membership_in_another_organization_is_read_only(alice: Person, charlie: Person) -> None:
    own = Membership.objects.create(organization=charlie.organization, user=alice.user, role="viewer")
    with web_role():
        scope(organization_id=alice.organization.pk, user_id=alice.user.pk)
        memberships = Membership.objects.filter(organization=charlie.organization)
        assert [row.pk for row in memberships] == [own.pk]
        assert memberships.update(role="admin") == 0
        assert memberships.delete()[0] == 0


@pytest.mark.parametrize("role", ["NONE", "flowplane_system"])
@pytest.mark.parametrize("statement", ["UPDATE tenants_auditevent SET action = 'x'", "DELETE FROM tenants_auditevent"])
def test_audit_log_is_append_only(role: str, statement: str) -> None:
    set_role(role)
    with (
        connection.cursor() as cursor,
        pytest.raises(ProgrammingError, match="permission denied"),
        transaction.atomic(),
    ):
        cursor.execute(statement)
    set_role("flowplane_system")


@pytest.mark.parametrize(
    "statement",
    [
        "INSERT INTO tenants_signingkey (kid) VALUES ('x')",
        "DELETE FROM tenants_signingkey",
        "SELECT address FROM tenants_outgoingmail",
        "UPDATE tenants_outgoingmail SET address = 'x'",
        "DELETE FROM tenants_organization",
        "DELETE FROM tenants_credential",
        "ALTER TABLE tenants_membership DISABLE ROW LEVEL SECURITY",
        "SET LOCAL ROLE flowplane_owner",
    ],
)
@pytest.mark.usefixtures("as_web")
def test_web_role_cannot_run_privileged_statements(statement: str) -> None:
    refusal = "permission denied|must be owner"
    with connection.cursor() as cursor, pytest.raises(ProgrammingError, match=refusal), transaction.atomic():
        cursor.execute(statement)


READS = [
    "/api/v1/me",
    "/api/v1/organizations",
    "/api/v1/organizations/current",
    "/api/v1/members?limit=100",
    "/api/v1/invitations?limit=100",
    "/api/v1/audit-events?limit=100",
    "/api/v1/api-credentials?limit=100",
    "/api/v1/clusters?limit=100",
    "/api/v1/operations?limit=100",
]


@pytest.mark.usefixtures("birch_rows", "no_filters")
@pytest.mark.parametrize("path", READS)
def test_unscoped_lists_do_not_leak_to_a_session(api: Any, alice: Person, charlie: Person, path: str) -> None:
    response = api(alice).get(path)
    assert response.status_code == 200
    body = response.content.decode().lower()
    assert "birch" not in body
    assert "hidden" not in body
    assert charlie.user.email not in body
    assert str(charlie.organization.pk) not in body


@pytest.mark.usefixtures("birch_rows", "no_filters")
@pytest.mark.parametrize("path", [path for path in READS if "/organizations" not in path])
def test_unscoped_lists_do_not_leak_to_a_token(bearer: Any, alice: Person, path: str) -> None:
    scopes = ("organization:read", "members:read", "credentials:read", "clusters:read", "audit:read")
    response = bearer(alice, *scopes).get(path)
    assert response.status_code == 200
    assert "birch" not in response.content.decode().lower()


def attempts(rows: dict[str, Any]) -> list[tuple[str, str, dict[str, Any] | None]]:
    credential = f"/api/v1/api-credentials/{rows['credential']}"
    return [
        ("patch", f"/api/v1/members/{rows['member']}", {"role": "admin"}),
        ("delete", f"/api/v1/members/{rows['member']}", None),
        ("post", "/api/v1/organizations/current/transfer", {"member_id": str(rows["member"])}),
        ("delete", f"/api/v1/invitations/{rows['invitation']}", None),
        ("post", f"/api/v1/invitations/{rows['invitation']}/resend", {}),
        ("get", credential, None),
        ("patch", credential, {"name": "mine"}),
        ("delete", credential, None),
        ("post", f"{credential}/secrets", {}),
        ("delete", f"{credential}/secrets/{rows['secret']}", None),
    ]


def foreign_state(organization: Organization) -> str:
    with connection.cursor() as cursor:
        state = []
        for table in tables_with_organization():
            cursor.execute(f"SELECT * FROM {table} WHERE organization_id = %s ORDER BY 1", [organization.pk])
            state.append((table, cursor.fetchall()))
        return str(state)


@pytest.mark.parametrize("is_filtered", [True, False])
def test_another_organizations_ids_are_404_and_change_nothing(
    is_filtered: bool, api: Any, alice: Person, charlie: Person, birch_rows: dict[str, Any], request: Any
) -> None:
    if not is_filtered:
        request.getfixturevalue("no_filters")
    client: RestClient = api(alice)
    before = foreign_state(charlie.organization)
    for method, path, body in attempts(birch_rows):
        response = getattr(client, method)(path, body, format="json")
        unknown = path
        for known in birch_rows.values():
            unknown = unknown.replace(str(known), str(uuid4()))
        missing_body = {"member_id": str(uuid4())} if body and "member_id" in body else body
        missing = getattr(client, method)(unknown, missing_body, format="json")
        assert response.status_code == 404, (method, path)
        assert {**response.json(), "request_id": ""} == {**missing.json(), "request_id": ""}, "as if it did not exist"
    assert foreign_state(charlie.organization) == before


def test_a_session_does_not_act_in_another_organization(api: Any, alice: Person, charlie: Person) -> None:
    client = api(alice)
    for other in (str(charlie.organization.pk), str(uuid4()), "x", "'; --", "\x00"):
        client.credentials(HTTP_X_ORGANIZATION=other)
        assert client.get("/api/v1/members").status_code == 404, other


def test_services_work_as_the_web_process_within_a_scope(alice: Person) -> None:
    """Run the services under their production role. Other tests use the system role."""
    with web_role():
        scope(organization_id=alice.organization.pk, user_id=alice.user.pk)
        actor: Actor = alice.actor
        created = services.create_organization(actor=actor, name="Third", count_free=count_free_organizations)
        services.rename_organization(actor=actor, name="Oak")
        services.invite_member(actor=actor, email="guest@example.com", role="viewer", member_limit=lambda _: 9)
        audience = services.open_audience(organization_id=alice.organization.pk)
        new = services.create_credential(actor=actor, name="worker", audience_id=audience.pk, limit=3)
        services.add_secret(actor=actor, credential_id=new.credential.pk)
        services.revoke_credential(actor=actor, credential_id=new.credential.pk)
        services.increment_token_version(audience.pk)
        services.close_audience(audience.pk)
        assert not AuditEvent.objects.filter(organization=created).exists(), "the scope is Acorn's again"
        assert Credential.objects.filter(pk=new.credential.pk).exists()
    assert AuditEvent.objects.filter(organization=created, action="organization.created").exists()


def test_a_person_joins_through_an_invitation_as_the_web_process(alice: Person) -> None:
    guest = make_person(make_organization())
    _, token = make_invitation(alice.organization, email=guest.user.email)
    with web_role():
        scope(organization_id=guest.organization.pk, user_id=guest.user.pk)
        services.accept_invitation(actor=guest.actor, token=token, member_limit=lambda _: 9)
    assert Membership.objects.filter(organization=alice.organization, user=guest.user).exists()
