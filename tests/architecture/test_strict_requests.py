"""No route of the REST API ignores a part of a request. The routes come from the resolver."""

import json
import re

import pytest
from drf_spectacular.generators import SchemaGenerator

from tests.architecture.conftest import fingerprint_rows
from tests.architecture.routes import all_routes

pytestmark = [pytest.mark.product, pytest.mark.django_db]


@pytest.fixture(scope="module")
def paths():
    return SchemaGenerator().get_schema(public=True)["paths"]


@pytest.fixture
def requests(resources, paths):
    """Yield the method, path and documented parameters of every route, then assert that no row changed."""
    found = []
    for route in all_routes("/api/"):
        operations = paths.get(re.sub(r"<\w+:(\w+)>", r"{\1}", route.pattern), {})
        for method in route.methods:
            known = {param["name"]: param for param in operations.get(method, {}).get("parameters", ())}
            found.append((method.upper(), route.address(resources.ids_for(route.pattern)), known))
    assert len(found) > 60
    before = fingerprint_rows(resources.owner.organization)
    yield found
    assert fingerprint_rows(resources.owner.organization) == before


@pytest.fixture
def assert_rejected(api, alice):
    client = api(alice)

    def check(name, method, address, body="", **headers):
        response = client.generic(method, address, body, content_type="application/json", headers=headers)
        assert (response.status_code, str(response.json().get("field")).partition(".")[0]) == (400, name), (
            method,
            address,
            response.content,
        )
        assert name in response.json()["detail"]

    return check


def test_an_undocumented_parameter_is_refused_by_name(requests, assert_rejected):
    for method, address, known in requests:
        for name in {"dryRun", "dry_run", "format"} - known.keys():
            assert_rejected(name, method, f"{address}?{name}=true")


def test_an_empty_or_repeated_parameter_is_refused_by_name(requests, assert_rejected):
    for method, address, known in requests:
        for name in (name for name, param in known.items() if param["in"] == "query"):
            if known[name]["schema"].get("type") != "array":
                assert_rejected(name, method, f"{address}?{name}=true&{name}=false")
            assert_rejected(name, method, f"{address}?{name}={'odd' if name == 'cursor' else ''}")


def test_an_unknown_member_is_refused_with_every_method(requests, assert_rejected):
    for method, address, _ in requests:
        assert_rejected("dry_run", method, address, json.dumps({"dry_run": True}))


def test_a_precondition_that_is_not_checked_is_refused(requests, assert_rejected):
    for method, address, known in requests:
        if method != "GET":
            name = "If-Unmodified-Since" if "If-Match" in known else "If-Match"
            assert_rejected(name, method, address, **{name: '"1"'})


def test_misspelled_dry_run_never_deletes(requests, resources, api, alice):
    client, address = api(alice), f"/api/v1/clusters/{resources.cluster.pk}"
    for query in ("dry_run", "dry_run=1", "DRY_RUN=true", "dry_run[]=true", "?dry_run=true", "=true", "%00", "%ff=1"):
        assert client.delete(f"{address}?{query}").status_code == 400, query
    assert client.delete(address, ["dry_run"], format="json").status_code == 400
    assert client.delete(address, "dry_run=true", content_type="application/x-www-form-urlencoded").status_code == 415
    assert client.delete(address, headers={"X-Dry-Run": "true"}).status_code == 400


def test_explicit_defaults_are_accepted(resources, api, alice):
    address = f"/api/v1/invitations/{resources.ids['invitation_id']}?dry_run=false&format=json"
    assert api(alice).delete(address, {}, format="json", headers={"If-Match": "*"}).status_code == 204


def test_empty_bodies_and_harmless_headers_are_accepted(resources, api, alice):
    client, address = api(alice), f"/api/v1/clusters/{resources.cluster.pk}"
    for body in ("[]", '""', "null"):
        assert client.delete(f"{address}?dry_run=true", body, content_type="application/json").status_code == 200
    for name, harmless in {"X-HTTP-Method-Override": "PATCH", "X-Dry-Run": "false", "X-Idempotency-Key": "k"}.items():
        for value, status in ((harmless, 202), ("DELETE", 400)):
            response = client.patch(address, {}, format="json", headers={"Idempotency-Key": "k", name: value})
            assert response.status_code == status, name
    assert client.get(address, headers={"If-None-Match": '"0"'}).status_code == 200
    assert client.options(f"{address}?dry_run=true").status_code == 200


def test_token_cannot_select_another_organization(alice, birch, bearer):
    client = bearer(alice, "clusters:read")
    for organization, status in ((birch, 404), (alice.organization, 200)):
        assert client.get("/api/v1/clusters", headers={"X-Organization": str(organization.pk)}).status_code == status


def test_every_documented_filter_narrows_its_list(resources, paths, api, alice):
    client, checked = api(alice), 0
    for path, operations in paths.items():
        schemas = {
            p["name"]: p["schema"] for p in operations.get("get", {}).get("parameters", ()) if p["in"] == "query"
        }
        # An engine applies the filters of its view: see tests/provisioning/api/test_view.py.
        if "limit" not in schemas or "/view/" in path:
            continue
        address = path.format(**resources.ids_for(path))
        items = client.get(address).json()["items"]
        if path.endswith("/audit-events"):  # the others compare no field: see tests/tenants/test_audit_trail.py
            schemas = {name: schemas[name] for name in ("action", "actor_id", "target_id")}
        if schemas.pop("group", None):  # a member does not list its groups
            members = client.get(address, {"group": resources.ids["group_id"]}).json()["items"]
            assert [item["role"] for item in members] == ["developer"]
        if path.endswith("/find"):  # its items are not the clusters that it filters
            assert items
            assert client.get(address, {"name": "no"}).json()["items"] == []
            continue
        for name, filter_value, expected in (
            ("created_after", "2000-01-01T00:00Z", items),
            ("created_after", "2999-01-01T00:00Z", []),
            ("created_before", "2000-01-01T00:00Z", []),
            ("created_before", "2999-01-01T00:00Z", items),
            ("tag", "no", []),
        ):
            if name in schemas:
                assert len(client.get(address, {name: filter_value}).json()["items"]) == len(expected), (path, name)
        for name in schemas.keys() - {"limit", "cursor", "created_after", "created_before", "tag"}:
            values = [item[name] if name in item else item[name.removesuffix("_id")]["id"] for item in items]
            present = next(filter(None, values))
            words = schemas[name].get("items", schemas[name]).get("enum", ["no@example.com"])
            other = next(word for word in words if word != present)
            for filter_value in (present, other):
                expected = [item["id"] for item, value in zip(items, values, strict=True) if value == filter_value]
                assert [item["id"] for item in client.get(address, {name: filter_value}).json()["items"]] == expected, (
                    name
                )
            checked += 1
    assert checked >= 25
