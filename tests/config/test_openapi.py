"""The OpenAPI document is complete, valid and accurate."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import jsonschema
import pytest
from django.db.models.functions import Now
from django.urls import URLPattern, URLResolver, get_resolver
from drf_spectacular.drainage import GENERATOR_STATS
from drf_spectacular.renderers import OpenApiJsonRenderer
from drf_spectacular.settings import spectacular_settings
from drf_spectacular.validation import validate_schema
from rest_framework.test import APIClient

from billing.models import Plan
from config.web.openapi import OPERATOR_API
from console import urls as console_urls
from provisioning import services
from provisioning.models import Cluster
from tenants.roles import API_SCOPES
from tests.architecture.conftest import rolled_back
from tests.billing.budget_rows import make_question, make_schedule
from tests.billing.invoice_rows import make_invoice
from tests.closing.steps import ACCOUNT, ORGANIZATION, close
from tests.config.schemas import to_strict_schema
from tests.conftest import RestClient
from tests.factories import Person
from tests.provisioning.api.conftest import cluster_body
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.rows import make_backup
from tests.service.market import turn_rules_on
from tests.sign_in.saml_provider import make_provider

# Serves the document itself.
UNDOCUMENTED = {"/api/v1/openapi.json"}


def routes(patterns: list[URLPattern | URLResolver], prefix: str = "/") -> Iterator[tuple[str, Any]]:
    """Yield every route under /api with its view class."""
    for entry in patterns:
        path = prefix + str(entry.pattern)
        if isinstance(entry, URLResolver):
            yield from routes(entry.url_patterns, path)
        elif path.startswith("/api/"):
            yield path, getattr(entry.callback, "cls", None)


@pytest.fixture(scope="module")
def document() -> dict[str, Any]:
    """Generate the document, failing on any warning. The command `spectacular` would also look up line numbers."""
    GENERATOR_STATS.reset()
    schema = spectacular_settings.DEFAULT_GENERATOR_CLASS().get_schema(request=None, public=True)
    assert not GENERATOR_STATS, "See the generator's warnings in the captured output."
    parsed: dict[str, Any] = json.loads(OpenApiJsonRenderer().render(schema, renderer_context={}))
    return parsed


def test_the_document_is_valid(document: dict[str, Any]) -> None:
    validate_schema(document)  # type: ignore[no-untyped-call]


def test_every_served_route_and_method_is_documented(document: dict[str, Any]) -> None:
    documented = {(path, method) for path, methods in document["paths"].items() for method in methods}
    served = set()
    for path, view in routes(get_resolver().url_patterns):
        plain = path
        for kind in ("uuid", "str", "slug"):
            plain = plain.replace(f"<{kind}:", "{")
        plain = plain.replace(">", "}")
        if plain in UNDOCUMENTED or plain.startswith(OPERATOR_API):  # that has its own document
            continue
        served |= {(plain, method) for method in ("get", "post", "put", "patch", "delete") if hasattr(view, method)}
    assert documented == served


def test_every_operation_documents_its_errors(document: dict[str, Any]) -> None:
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            for status in ("400", "401", "403", "503"):
                content = operation["responses"][status]["content"]
                assert list(content) == ["application/problem+json"], (path, method, status)


def test_every_write_outside_a_view_takes_an_idempotency_key(document: dict[str, Any]) -> None:
    views = dict(routes(get_resolver().url_patterns))
    for path, view in views.items():
        for method in ("post", "put", "patch", "delete"):
            if handler := getattr(view, method, None):
                # A key stores the request's digest and its response, and those of a view are workflow state.
                assert getattr(handler, "is_idempotent", False) is ("/view/" not in path), (method, path)


def test_each_console_route_has_rest_operations_or_a_reason(document: dict[str, Any]) -> None:
    """A line of the table names operations, or gives a reason in parentheses.

    The pages in `console.account_urls` have none: a token must never change a password, an address or a second factor.
    """
    lines = (Path(__file__).parents[1] / "architecture/console_routes.txt").read_text().splitlines()
    table = dict(line.split(": ", 1) for line in lines)
    assert sorted({route.name for route in console_urls.urlpatterns} ^ table.keys()) == []
    named = {name for text in table.values() if not text.startswith("(") for name in text.split()}
    assert named - {it["operationId"] for path in document["paths"].values() for it in path.values()} == set()


def test_the_document_is_served(document: dict[str, Any], anonymous: RestClient, db: None) -> None:
    response = anonymous.get("/api/v1/openapi.json")
    assert response.status_code == 200
    assert json.loads(response.content)["paths"].keys() == document["paths"].keys()


@pytest.mark.django_db
def test_responses_match_their_schemas(
    document: dict[str, Any], api: Callable[[Person], APIClient], alice: Person, region: FakeRegion
) -> None:
    cluster: Cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    verified = make_backup(cluster, verified_at=Now(), recovery_seconds=12.5, loss_seconds=3600.0)
    Cluster.objects.filter(pk=cluster.pk).update(timeline=1, data_source=verified)
    services.drill_backup(actor=alice.actor, backup_id=verified.pk)
    make_schedule(alice, cluster)
    make_question(alice)
    make_provider(alice)
    make_invoice(alice.organization)
    client = api(alice)
    operation = client.get(f"/api/v1/clusters/{cluster.pk}/operations").json()["items"][0]
    filled = {"{cluster_id}": str(cluster.pk), "{operation_id}": operation["id"], "{backup_id}": str(verified.pk)}
    checked = 0
    for path, operations in document["paths"].items():
        address = path
        for name, value in filled.items():
            address = address.replace(name, value)
        if "get" not in operations or "{" in address or address.endswith(("env-file", ".csv")) or "/trust/" in address:
            continue
        if "/view/" in address:
            continue  # these need an engine: see tests/provisioning/api/test_view.py
        if address.endswith("/export"):
            continue  # a ZIP file: see tests/closing
        with rolled_back():
            if address.endswith(("/billing/offer", "/billing/plan")):
                turn_rules_on()
                Plan.objects.update(is_offered=True)
            if address.endswith("/closure"):
                close(client, ORGANIZATION, "Acorn")
                close(client, ACCOUNT, alice.user.email)
            response = client.get(address)
        assert response.status_code == 200, (address, response.content)
        schema = operations["get"]["responses"]["200"]["content"]["application/json"]["schema"]
        jsonschema.Draft202012Validator(to_strict_schema(schema | {"components": document["components"]})).validate(
            response.json()
        )
        checked += 1
    assert checked >= 14


def test_the_document_says_how_to_get_a_token(document: dict[str, Any], settings: Any) -> None:
    flow = document["components"]["securitySchemes"]["oauth2"]["flows"]["clientCredentials"]
    assert (flow["tokenUrl"], set(flow["scopes"])) == (settings.TOKEN_URL, API_SCOPES)
    assert {"oauth2": []} in document["paths"]["/api/v1/clusters"]["get"]["security"]


def test_request_schemas_reject_what_the_server_rejects(document: dict[str, Any]) -> None:
    def is_valid(method: str, path: str, body: dict[str, Any]) -> bool:
        schema = document["paths"][f"/api/v1/{path}"][method]["requestBody"]["content"]["application/json"]["schema"]
        return bool(jsonschema.Draft202012Validator(schema | {"components": document["components"]}).is_valid(body))

    assert is_valid("post", "clusters", cluster_body(labels=["country=de"]))
    for name, value in {"name": "n" * 51, "stage": "odd", "channel": "", "labels": ["a b"], "unknown": 1}.items():
        assert not is_valid("post", "clusters", cluster_body(**{name: value})), name
    assert not is_valid("patch", "organizations/current", {})
    assert not is_valid("patch", "clusters/{cluster_id}", {"backups_kept": 0})
    assert not is_valid("patch", "members/{member_id}", {"role": "owner"})
    assert not is_valid("post", "api-credentials", {"name": "x", "scopes": ["organization:close"]})
