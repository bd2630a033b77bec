"""Groups of members, through the REST API."""

import pytest

from tenants.models import AuditEvent, GroupMember
from tenants.services import groups
from tests.conftest import set_role

pytestmark = pytest.mark.django_db


def create(client, name):
    return client.post("/api/v1/groups", {"name": name}, format="json")


def test_a_group_is_filled_renamed_and_deleted_with_one_event_each(api, alice, bob, charlie):
    client = api(alice)
    group_id = create(client, " Büro ").json()["id"]
    group = f"/api/v1/groups/{group_id}"
    assert [create(client, it).status_code for it in ("BU\u0308RO", "", "a" * 257, "a\u202e")] == [409, 400, 400, 400]
    assert api(charlie).get(group).status_code == 404
    assert api(bob).put(f"{group}/members/{bob.membership.pk}").status_code == 403
    added = [client.put(f"{group}/members/{it.membership.pk}").status_code for it in (bob, bob, alice, charlie)]
    assert added == [204, 204, 204, 404]
    assert client.delete(f"{group}/members/{alice.membership.pk}").status_code == 204
    assert [it["email"] for it in client.get(f"/api/v1/members?group={group_id}").json()["items"]] == [bob.user.email]
    assert client.patch(group, {"name": "BÜRO"}, format="json").json()["member_count"] == 1
    assert client.delete(f"/api/v1/members/{bob.membership.pk}").status_code == 204
    assert [(it["name"], it["member_count"]) for it in client.get("/api/v1/groups").json()["items"]] == [("BÜRO", 0)]
    assert client.delete(group).status_code == 204
    set_role("flowplane_system")
    assert not GroupMember.objects.exists()
    assert AuditEvent.objects.filter(action__startswith="group.").count() == 6


def test_groups_and_a_members_groups_are_bounded(api, alice, monkeypatch):
    monkeypatch.setattr(groups, "MAX_GROUPS", 2)
    monkeypatch.setattr(groups, "MAX_GROUPS_OF_MEMBER", 1)
    client = api(alice)
    *made, refused = (create(client, name) for name in "abc")
    added = [client.put(f"/api/v1/groups/{it.json()['id']}/members/{alice.membership.pk}") for it in made]
    assert [it.status_code for it in (refused, *added)] == [409, 204, 409]
