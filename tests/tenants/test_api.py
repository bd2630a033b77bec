"""The REST API for organizations, members, invitations, audit and API credentials."""

from __future__ import annotations

from typing import Any

import pytest

from tenants.api.throttling import OrganizationThrottle
from tenants.models import Invitation, Membership, Organization
from tenants.roles import Role
from tests.conftest import RestClient
from tests.factories import Person, make_audience, make_credential, make_invitation, make_person, make_user, unique
from tests.tenants.mailbox import deliver_all, link_in

pytestmark = pytest.mark.django_db


def problem(response: Any) -> tuple[int, str, str]:
    """Return the status, code and message of an error response."""
    assert response["Content-Type"] == "application/problem+json", response.content
    body = response.json()
    assert body["status"] == response.status_code
    return response.status_code, body["code"], body["detail"]


def test_me_returns_the_caller_and_its_permissions(api: Any, bob: Person) -> None:
    body = api(bob).get("/api/v1/me").json()
    assert body == {
        "kind": "person",
        "label": bob.user.email,
        "limits": None,
        "organization_id": str(bob.organization.pk),
        "permissions": [
            "clusters:read",
            "clusters:write",
            "credentials:read",
            "credentials:write",
            "members:read",
            "models:write",
            "organization:read",
            "tasks:manage",
            "tasks:work",
            "variables:read",
            "workflows:read",
            "workflows:write",
        ],
    }


def test_rate_limits_apply_per_organization(
    api: Any, bearer: Any, alice: Person, charlie: Person, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.API_REQUESTS = {"reads": 3, "writes": 2}
    now = 1000.0
    monkeypatch.setattr(OrganizationThrottle, "timer", staticmethod(lambda: now))
    session, token_client, other = api(alice), bearer(alice, "organization:read"), api(charlie)
    assert [client.get("/api/v1/me").status_code for client in (session, token_client, session, token_client)] == [
        200,
        200,
        200,
        429,
    ]
    refused = session.get("/api/v1/me")
    assert problem(refused) == (
        429,
        "too_many_requests",
        "Your organization has sent too many requests. Retry in 10 s.",
    )
    assert refused["Retry-After"] == "10"
    assert [session.post("/api/v1/invitations", {}, format="json").status_code for _ in range(3)] == [400, 400, 429]
    assert other.get("/api/v1/me").status_code == 200
    now += 10.1
    assert session.get("/api/v1/me").status_code == 200


def test_user_creates_a_first_organization(anonymous: RestClient) -> None:
    anonymous.force_login(make_user())
    assert anonymous.get("/api/v1/me").json()["organization_id"] is None
    response = anonymous.post("/api/v1/organizations", {"name": "First"}, format="json")
    assert response.status_code == 201
    assert response.json() == {**response.json(), "name": "First", "role": "owner"}
    assert anonymous.get("/api/v1/me").json()["organization_id"] == response.json()["id"]
    assert [item["name"] for item in anonymous.get("/api/v1/organizations").json()["items"]] == ["First"]


def test_user_without_an_organization_cannot_list_members(anonymous: RestClient) -> None:
    anonymous.force_login(make_user())
    assert problem(anonymous.get("/api/v1/members"))[:2] == (403, "not_permitted")


def test_api_credential_cannot_create_an_organization(bearer: Any, alice: Person) -> None:
    response = bearer(alice, "organization:read").post("/api/v1/organizations", {"name": "Mine"}, format="json")
    assert problem(response)[:2] == (403, "not_permitted")


@pytest.mark.parametrize(
    ("body", "code", "fragment"),
    [
        ({}, "invalid_request", "name"),
        ({"name": ""}, "invalid_name", "Enter a name."),
        ({"name": "x" * 51}, "invalid_name", "has 51 characters"),
        ({"name": "a\u202eb"}, "invalid_name", "U+202E"),
        ({"name": "bell\x07"}, "invalid_name", "U+0007"),
        ({"name": "nul\x00"}, "invalid_request", "name"),
        ({"name": ["x"]}, "invalid_request", "name"),
        ({"name": "x", "colour": "red"}, "invalid_request", "colour"),
        ({"name": "x", "id": "00000000-0000-0000-0000-000000000000"}, "invalid_request", "id"),
        ([], "invalid_request", ""),
        ("x", "invalid_request", ""),
    ],
)
def test_invalid_organization_is_rejected_with_a_message(
    api: Any, alice: Person, body: Any, code: str, fragment: str
) -> None:
    before = Organization.objects.count()
    status, actual_code, message = problem(api(alice).post("/api/v1/organizations", body, format="json"))
    assert (status, actual_code) == (400, code)
    assert fragment in message
    assert Organization.objects.count() == before


def test_the_current_organization_has_its_plan_and_can_be_renamed(api: Any, alice: Person) -> None:
    body = api(alice).get("/api/v1/organizations/current").json()
    assert body["plan"] == {
        "slug": "free",
        "name": "Free",
        "max_clusters": 2,
        "max_members": 5,
        "max_credentials_per_cluster": 10,
        "max_memory_mib": None,
        "max_disk_mib": None,
    }
    renamed = api(alice).patch("/api/v1/organizations/current", {"name": "Oak"}, format="json")
    assert (renamed.status_code, renamed.json()["name"]) == (200, "Oak")


def test_members_are_listed_changed_and_removed(api: Any, alice: Person, bob: Person) -> None:
    client = api(alice)
    items = client.get("/api/v1/members").json()["items"]
    assert {(item["email"], item["role"]) for item in items} == {
        (alice.user.email, "owner"),
        (bob.user.email, "developer"),
    }
    changed = client.patch(f"/api/v1/members/{bob.membership.pk}", {"role": "viewer"}, format="json")
    assert changed.json()["role"] == "viewer"
    assert client.delete(f"/api/v1/members/{bob.membership.pk}").status_code == 204
    assert problem(api(bob).get("/api/v1/members"))[0] == 404, "access ends at once"


def test_removed_members_session_has_no_organization(browser: Any, api: Any, alice: Person, bob: Person) -> None:
    api(alice).delete(f"/api/v1/members/{bob.membership.pk}")
    assert browser(bob).get("/api/v1/me").json()["organization_id"] is None


@pytest.mark.parametrize("role", ["owner", "king", "", None, 7])
def test_a_wrong_role_is_refused(api: Any, alice: Person, bob: Person, role: Any) -> None:
    response = api(alice).patch(f"/api/v1/members/{bob.membership.pk}", {"role": role}, format="json")
    assert problem(response)[0] == 400


def test_last_owner_cannot_be_removed_or_demoted(api: Any, alice: Person) -> None:
    client = api(alice)
    path = f"/api/v1/members/{alice.membership.pk}"
    assert problem(client.delete(path))[:2] == (409, "last_owner")
    assert problem(client.patch(path, {"role": "viewer"}, format="json"))[:2] == (409, "last_owner")


def test_ownership_can_be_transferred(api: Any, alice: Person, bob: Person) -> None:
    body = {"member_id": str(bob.membership.pk)}
    assert api(alice).post("/api/v1/organizations/current/transfer", body, format="json").status_code == 204
    assert problem(api(alice).post("/api/v1/organizations/current/transfer", body, format="json"))[0] == 403
    assert Membership.objects.get(pk=bob.membership.pk).role == "owner"


def test_invitation_token_is_only_sent_by_mail(api: Any, alice: Person) -> None:
    guest = make_person()
    response = api(alice).post("/api/v1/invitations", {"email": guest.user.email, "role": "developer"}, format="json")
    assert response.status_code == 201
    assert set(response.json()) == {"id", "email", "role", "limits", "created_at", "expires_at"}
    assert [item["email"] for item in api(alice).get("/api/v1/invitations").json()["items"]] == [guest.user.email]
    (message,) = deliver_all()
    token = link_in(message, "invitations/").rpartition("/")[2]
    joined = api(guest).post("/api/v1/invitations/accept", {"token": token}, format="json")
    assert (joined.status_code, joined.json()["name"], joined.json()["role"]) == (200, "Acorn", "developer")
    replay = api(guest).post("/api/v1/invitations/accept", {"token": token}, format="json")
    assert problem(replay)[:2] == (409, "invitation_unusable")


def test_invitation_can_be_revoked(api: Any, alice: Person) -> None:
    invitation, _ = make_invitation(alice.organization)
    path = f"/api/v1/invitations/{invitation.pk}"
    assert api(alice).delete(path).status_code == 204
    assert problem(api(alice).delete(path))[:2] == (409, "invitation_unusable")


def test_plan_limits_invitations(api: Any, alice: Person) -> None:
    client = api(alice)
    responses = [
        client.post("/api/v1/invitations", {"email": f"{unique('g')}@example.com", "role": "viewer"}, format="json")
        for _ in range(5)
    ]
    assert [response.status_code for response in responses] == [201, 201, 201, 201, 403]
    assert problem(responses[-1])[1] == "entitlement_exceeded"
    assert Invitation.objects.filter(organization=alice.organization).count() == 4


def test_audit_events_name_actor_target_and_change(api: Any, alice: Person) -> None:
    api(alice).patch("/api/v1/organizations/current", {"name": "Oak"}, format="json", headers={"X-Request-Id": "req7"})
    (event,) = api(alice).get("/api/v1/audit-events").json()["items"]
    assert event["action"] == "organization.renamed"
    assert event["actor"] == {"kind": "person", "id": str(alice.user.pk), "label": alice.user.email}
    assert event["target"] == {"kind": "organization", "id": str(alice.organization.pk)}
    assert event["changes"] == {"name": ["Acorn", "Oak"]}
    assert (event["source_address"], event["request_id"]) == ("127.0.0.1", "req7")


def test_developer_cannot_read_the_audit_log(api: Any, bob: Person) -> None:
    assert problem(api(bob).get("/api/v1/audit-events"))[:2] == (403, "not_permitted")


def test_pagination_returns_every_event_once(api: Any, alice: Person) -> None:
    client = api(alice)
    for number in range(5):
        client.patch("/api/v1/organizations/current", {"name": f"Oak {number}"}, format="json")
    names: list[str] = []
    cursor: str | None = ""
    while cursor is not None:
        page = client.get("/api/v1/audit-events", {"limit": 2, "cursor": cursor}).json()
        names += [event["changes"]["name"][1] for event in page["items"]]
        cursor = page["next_cursor"]
    assert names == ["Oak 4", "Oak 3", "Oak 2", "Oak 1", "Oak 0"]


@pytest.mark.parametrize(
    "query", [{"limit": 0}, {"limit": 101}, {"limit": "x"}, {"cursor": "bogus"}, {"cursor": "AAAA"}]
)
def test_a_bad_page_is_refused(api: Any, alice: Person, query: dict[str, Any]) -> None:
    assert problem(api(alice).get("/api/v1/members", query))[0] == 400


def test_api_credential_lifecycle(api: Any, alice: Person) -> None:
    client = api(alice)
    body = {"name": "pipeline", "scopes": ["clusters:read"], "expires_at": "2099-01-01T00:00:00Z"}
    response = client.post("/api/v1/api-credentials", body, format="json")
    assert response.status_code == 201
    created = response.json()
    assert created["client_secret"].startswith(created["secret_prefix"])
    path = f"/api/v1/api-credentials/{created['id']}"
    detail = client.get(path).json()
    assert "client_secret" not in detail
    assert [secret["prefix"] for secret in detail["secrets"]] == [created["secret_prefix"]]
    changed = client.patch(path, {"is_disabled": True, "expires_at": None}, format="json").json()
    assert (changed["is_disabled"], changed["expires_at"], changed["name"]) == (True, None, "pipeline")
    second = client.post(f"{path}/secrets", {}, format="json")
    assert second.status_code == 201
    assert problem(client.post(f"{path}/secrets", {}, format="json"))[:2] == (409, "credential_limit")
    assert client.delete(f"{path}/secrets/{second.json()['id']}").status_code == 204
    assert len(client.get(path).json()["secrets"]) == 1
    assert client.delete(path).status_code == 204
    assert problem(client.get(path))[0] == 404
    assert client.get("/api/v1/api-credentials").json()["items"] == []


@pytest.mark.parametrize(
    "body",
    [
        {"name": "x"},
        {"name": "x", "scopes": []},
        {"name": "x", "scopes": ["everything"]},
        {"name": "x", "scopes": ["organization:close"]},
        {"name": "x", "scopes": ["clusters:read"], "expires_at": "2001-01-01T00:00:00Z"},
        {"name": "x", "scopes": ["clusters:read"], "expires_at": "soon"},
        {"name": "", "scopes": ["clusters:read"]},
        {"name": "x", "scopes": ["clusters:read"], "client_id": "mine"},
    ],
)
def test_a_bad_api_credential_is_refused(api: Any, alice: Person, body: dict[str, Any]) -> None:
    assert problem(api(alice).post("/api/v1/api-credentials", body, format="json"))[0] == 400
    assert api(alice).get("/api/v1/api-credentials").json()["items"] == []


def test_cluster_credential_is_not_an_api_credential(api: Any, alice: Person) -> None:
    from_cluster = make_credential(alice, audience_id=make_audience(alice.organization).pk).credential
    assert problem(api(alice).get(f"/api/v1/api-credentials/{from_cluster.pk}"))[0] == 404
    assert problem(api(alice).delete(f"/api/v1/api-credentials/{from_cluster.pk}"))[0] == 404


def test_replayed_creation_omits_the_secret(api: Any, alice: Person) -> None:
    body = {"name": "pipeline", "scopes": ["clusters:read"]}
    key = {"Idempotency-Key": unique("key")}
    first = api(alice).post("/api/v1/api-credentials", body, format="json", headers=key)
    again = api(alice).post("/api/v1/api-credentials", body, format="json", headers=key)
    assert (first.status_code, again.status_code) == (201, 201)
    assert again["Idempotent-Replay"] == "true"
    assert again.json()["id"] == first.json()["id"]
    assert again.json()["client_secret"] is None


def test_session_requests_need_a_csrf_token(alice: Person) -> None:
    strict = RestClient(enforce_csrf_checks=True)
    strict.force_login(alice.user)
    response = strict.patch("/api/v1/organizations/current", {"name": "Oak"}, format="json")
    assert response.status_code == 403


ROLE_TABLE: dict[str, set[Role]] = {
    "/api/v1/organizations/current": set(Role) - {Role.TASK_WORKER},
    "/api/v1/members": set(Role) - {Role.TASK_WORKER},
    "/api/v1/invitations": set(Role) - {Role.TASK_WORKER},
    "/api/v1/audit-events": {Role.OWNER, Role.ADMIN},
    "/api/v1/api-credentials": {Role.OWNER, Role.ADMIN, Role.DEVELOPER, Role.VIEWER},
}


@pytest.mark.parametrize("role", list(Role))
def test_read_access_depends_on_the_role(api: Any, alice: Person, role: Role) -> None:
    person = alice if role is Role.OWNER else make_person(alice.organization, role=role)
    client = api(person)
    for path, allowed in ROLE_TABLE.items():
        assert client.get(path).status_code == (200 if role in allowed else 403), path


def test_creating_a_first_organization_is_idempotent(db: None) -> None:
    client = RestClient()
    client.force_login(make_user())
    key = {"Idempotency-Key": unique("key")}
    responses = [client.post("/api/v1/organizations", {"name": "Oak"}, format="json", headers=key) for _ in "12"]
    assert [response.status_code for response in responses] == [201, 201]
    assert responses[1]["Idempotent-Replay"] == "true"
    assert responses[0].json() == responses[1].json()


def test_accepting_a_first_invitation_is_idempotent(alice: Person) -> None:
    newcomer, client = make_user(), RestClient()
    client.force_login(newcomer)
    _, token = make_invitation(alice.organization, email=newcomer.email)
    key = {"Idempotency-Key": unique("key")}
    body = {"token": token}
    responses = [client.post("/api/v1/invitations/accept", body, format="json", headers=key) for _ in "12"]
    assert [response.status_code for response in responses] == [200, 200]
    assert responses[0].json() == responses[1].json()
