"""Operators find clusters by their tags, and revoke credentials that have created others."""

import pytest
from django.urls import reverse

from provisioning import services
from tenants.admin.display import page_of
from tenants.models import Credential
from tests.operator_site.operators import ALL_ROLES, act, token_client

pytestmark = pytest.mark.django_db


def test_a_cluster_is_found_by_its_tag(alice, orders, site):
    robot = token_client(site, *ALL_ROLES)
    services.update_cluster(actor=alice.actor, cluster_id=orders.pk, tags={"team": "ops"})
    assert "team=ops" in site.get(page_of(orders)).text
    for tag, count in {"team=ops": 1, "team=other": 0}.items():
        listed = site.get(reverse("admin:provisioning_cluster_changelist"), {"q": tag})
        assert len(listed.context["cl"].result_list) == count
        items = robot.get("/api/v1/operator/clusters", {"tag": tag}).json()["items"]
        assert [it["tags"] for it in items] == [{"team": "ops"}] * count


def test_all_credentials_are_revoked_although_one_ends_with_another(alice, bearer):
    token = bearer(alice, "api_credentials:write", "credentials:read")
    token.post("/api/v1/api-credentials", {"name": "zoo", "scopes": ["credentials:read"]}, format="json")
    act("organization_revoke_credentials", alice.organization)
    assert [bool(row.revoked_at) for row in Credential.objects.all()] == [True, True]
