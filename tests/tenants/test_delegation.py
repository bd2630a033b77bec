"""Tokens manage members and API credentials, and never pass on more than they have."""

import pytest

from tenants.models import Credential
from tenants.roles import ADMIN_SCOPES, API_SCOPES, Role, permissions_of
from tests.factories import make_credential, make_person

pytestmark = [pytest.mark.product, pytest.mark.django_db]

CREDENTIALS = "/api/v1/api-credentials"
MANAGER = ("api_credentials:write", "credentials:read", "clusters:read")


def send(method, path, **body):
    return method(path, body, format="json")


def test_token_manages_only_roles_whose_rights_it_has(alice, bearer):
    weak, full = bearer(alice, "members:write", *permissions_of(Role.VIEWER)), bearer(alice, *API_SCOPES)
    member = f"/api/v1/members/{make_person(alice.organization, role=Role.VIEWER).membership.pk}"
    assert bearer(alice, *API_SCOPES - ADMIN_SCOPES).delete(member).status_code == 403
    assert "clusters:write" in send(weak.patch, member, role="developer").json()["detail"]
    assert send(weak.post, "/api/v1/invitations", email="a@example.com", role="admin").status_code == 400
    assert send(weak.post, "/api/v1/invitations", email="a@example.com", role="viewer").status_code == 201

    assert send(full.patch, member, role="admin").json() == weak.get(member).json()
    invited = send(full.post, "/api/v1/invitations", email="b@example.com", role="admin").json()
    invitation = f"/api/v1/invitations/{invited['id']}"
    assert weak.get(invitation).json() == invited
    group = send(weak.post, "/api/v1/groups", name="ops").json()["id"]
    place = member.replace("/members", f"/groups/{group}/members")
    refused = [send(weak.patch, member, role="viewer"), send(weak.post, f"{invitation}/resend"), send(weak.put, place)]
    send(full.put, place)
    refused += [
        send(weak.patch, it, limits={"stages": ["dev"]}) for it in (member, invitation, f"/api/v1/groups/{group}")
    ]
    refused += [send(weak.patch, f"/api/v1/groups/{group}", name="other"), weak.delete(f"/api/v1/groups/{group}")]
    assert {it.status_code for it in (*refused, *map(weak.delete, (place, member, invitation)))} == {403}
    assert send(weak.patch, invitation, role="viewer").status_code == 403
    assert send(full.patch, invitation, role="viewer").json() == invited | {"role": "viewer"}
    for client, role in (weak, "developer"), (full, "owner"):
        assert send(client.patch, invitation, role=role, limits={}).status_code == 400
    assert weak.get(invitation).json() == invited | {"role": "viewer"}
    for path in member, invitation:
        assert (full.delete(path).status_code, full.get(path).status_code) == (204, 404)


def test_token_grants_support_only_what_it_can_read(alice, bearer):
    token = bearer(alice, "organization:update", *permissions_of(Role.VIEWER))
    path = "/api/v1/organizations/current/support-access"
    assert send(token.put, path, hours=1, with_variables=True).json()["permission"] == "variables:read"
    assert send(token.put, path, hours=1).status_code == 200


def test_credential_creates_none_that_is_stronger_or_outlives_it(alice, api, bearer):
    token, admin = bearer(alice, *MANAGER), api(alice)
    parent = f"{CREDENTIALS}/{Credential.objects.get().pk}"
    for scope in "clusters:write", "api_credentials:write":
        assert send(token.post, CREDENTIALS, name="a", scopes=[scope]).json()["field"] == "scopes"
    for foreign in parent, f"{CREDENTIALS}/{make_credential(alice, scopes=['clusters:read']).credential.pk}":
        assert send(token.post, f"{foreign}/secrets").status_code == 403
    child = f"{CREDENTIALS}/{send(token.post, CREDENTIALS, name='a', scopes=['clusters:read']).json()['id']}"
    assert send(token.post, f"{child}/secrets").status_code == 201

    expires_at = send(admin.patch, parent, expires_at="2999-01-01").json()["expires_at"]
    assert token.get(child).json()["expires_at"] == expires_at
    assert send(token.patch, child, expires_at="2999-01-02").json()["field"] == "expires_at"
    assert send(token.post, CREDENTIALS, name="b", scopes=["clusters:read"]).json()["field"] == "expires_at"
    send(admin.patch, parent, is_disabled=True)
    assert admin.get(child).json()["is_disabled"]
    admin.delete(parent)
    assert admin.get(child).status_code == 404
