"""A directory that speaks SCIM."""

import json

from django.utils import timezone

from tenants.models import Domain, Membership
from tenants.services.federation import scim_tokens
from tests.conftest import WebClient, set_role

CORE = "urn:ietf:params:scim:schemas:core:2.0:"
ADA = "ada@corp.example"


class Directory:
    """A directory's client, for an organization that has verified corp.example."""

    def __init__(self, owner, **settings):
        verified = {"verified_at": timezone.now()}
        Domain.objects.get_or_create(organization=owner.organization, name="corp.example", defaults=verified)
        _, secret = scim_tokens.create_token(actor=owner.actor, name="Directory", role="developer", **settings)
        self.client = WebClient(headers={"Authorization": f"Bearer {secret}"})

    def send(self, method, path, body=None, status=None, **query):
        response = self.client.generic(
            method, f"/scim/v2/{path}", json.dumps(body) if body else "", "application/scim+json", query_params=query
        )
        set_role("flowplane_system")
        assert response.status_code in ((status,) if status else (200, 201, 204)), response.text
        return json.loads(response.text or "{}")

    def add(self, name, /, status=None, **more):
        created = self.send("POST", "Users", {"schemas": [f"{CORE}User"], "userName": name, **more}, status)
        return f"Users/{created.get('id')}"

    def add_group(self, name, **more):
        return "Groups/" + self.send("POST", "Groups", {"schemas": [f"{CORE}Group"], "displayName": name, **more})["id"]

    def patch(self, path, *operations, status=None):
        names = ("op", "path", "value")
        listed = [{key: it for key, it in zip(names, row, strict=False) if it is not None} for row in operations]
        body = {"schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"], "Operations": listed}
        return self.send("PATCH", path, body, status)

    def rename(self, path, address, status=None):
        self.patch(path, ("replace", "userName", address), status=status)

    def activate(self, path, is_active, status=None):
        self.patch(path, ("replace", None, {"active": is_active}), status=status)


def member(address=ADA):
    return Membership.objects.filter(user__email=address, organization__name="Acorn").first()
