"""The operator API and its tokens. The routes come from the URL resolver."""

import re
from uuid import uuid4

import jsonschema
import pytest
from django.contrib.auth.hashers import make_password
from django.core.management import call_command
from django.db import connection
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from drf_spectacular.drainage import GENERATOR_STATS
from drf_spectacular.validation import validate_schema

from config.web.openapi import OPERATOR_API as API
from provisioning import services
from provisioning.models import Announcement, SanctionCase
from tenants import mail
from tenants.models import AuditEvent, OperatorToken, OutgoingMail, User
from tenants.roles import API_SCOPES
from tenants.services.operator.operator_tokens import MAX_TOKENS
from tenants.services.operator.support import reset_second_factor
from tests.architecture.conftest import fingerprint_rows
from tests.architecture.routes import all_routes
from tests.billing.invoice_rows import make_invoice
from tests.config.schemas import to_strict_schema
from tests.factories import make_credential, sign_in_with_factor
from tests.operator_site.operators import ALL_ROLES, ask_for_token, sign_in, token_client
from tests.operator_site.pages import hidden_fields
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import OPERATOR
from tests.provisioning.rows import make_fleet_upgrade

pytestmark = [pytest.mark.product, pytest.mark.django_db]

REASON = {"reason": "Sends spam."}
BODIES = {"resize": REASON | {"plan_type": "x"}, "upgrade": REASON | {"release": "x"}, "retry": {}, "cancel": {}}
BODIES |= {"move": REASON | {"region": "x"}, "recover": REASON | {"region": "x"}, "drain": REASON | {"pace": "now"}}
BODIES |= {"reserve-region": BODIES["move"], "end-reservation": BODIES["move"], "confine": REASON | {"regions": ["x"]}}
BODIES |= {"resend": {}, "change-plan": REASON | {"plan": "team"}}


def list_requests():
    routes = [route for route in all_routes(API) if not route.pattern.endswith(".json")]
    return [
        (method, route.address(dict.fromkeys(route.parameters, str(uuid4()))))
        for route in routes
        for method in route.methods
    ]


@pytest.fixture
def robot(site):
    return token_client(site, *ALL_ROLES)


@pytest.fixture
def document(anonymous):
    GENERATOR_STATS.reset()
    found = anonymous.get(f"{API}openapi.json").json()
    assert not GENERATOR_STATS
    return found


def checked(document, path, response):
    answers = document["paths"][path][response.request["REQUEST_METHOD"].lower()]["responses"]
    schema = answers[str(response.status_code)]["content"]["application/json"]["schema"]
    jsonschema.Draft202012Validator(to_strict_schema(schema | {"components": document["components"]})).validate(
        response.json()
    )
    return response.json()


def test_only_operator_tokens_open_it_and_they_open_nothing_else(robot, site, alice, bearer, anonymous):
    for client in (anonymous, site, bearer(alice, *API_SCOPES)):
        for method, address in list_requests():
            assert getattr(client, method)(address).status_code == 401, address
    assert robot.get("/api/v1/me").status_code == 401
    assert robot.get("/operator/").status_code == 302


@pytest.mark.parametrize("role", ["viewer", *ALL_ROLES])
def test_every_change_needs_its_role_and_is_strict(site, role):
    client = token_client(site, *{role} - {"viewer"})
    for method, address in list_requests():
        assert getattr(client, method)(f"{address}?dryRun=true").json()["field"] == "dryRun"
        if method == "post" and not re.search("/notices|/fleet-upgrades", address):  # these have their own tests
            name = address.rpartition("/")[2]
            is_for_fleet = (
                name in ("resize", "upgrade", "move", "recover", "continue", "continue-without-erasures")
                or "/regions/" in address
            )
            is_for_fleet |= name in ("reserve-region", "end-reservation", "confine", "lift-confinement")
            is_allowed = role == "fleet" or (role == "support" and not is_for_fleet)
            if name in ("close", "undo-closure"):
                is_allowed = role == "support"
            if name in ("approve", "withdraw-approval", "hold-case", "release-case"):
                is_allowed = role in ("support", "billing")
            if "/invoices/" in address or name == "change-plan":
                is_allowed = role == "billing"
            body = BODIES.get(name, REASON)
            assert client.post(address, body, format="json").status_code == (404 if is_allowed else 403), address
            assert client.post(address, body | {"dry_run": True}, format="json").json()["field"] == "dry_run"


def test_lists_span_organizations_and_are_paged_filtered_and_documented(robot, document, cluster, charlie):
    services.create_cluster(actor=charlie.actor, request=cluster_request())
    make_credential(charlie)
    make_fleet_upgrade(cluster)
    cluster.tags = {"team": "payments"}
    cluster.save(update_fields=["tags"])
    Announcement.objects.create(text="Later")
    make_invoice(charlie.organization)
    SanctionCase.objects.create(organization=charlie.organization)
    validate_schema(document)
    assert sum(map(len, document["paths"].values())) == len(list_requests())
    for path in (path for path in document["paths"] if "{" not in path and "get" in document["paths"][path]):
        with CaptureQueriesContext(connection) as statements:
            items = checked(document, path, robot.get(path))["items"]
        count = len(statements)
        with CaptureQueriesContext(connection) as statements:
            first = robot.get(path, {"limit": 1}).json()
        assert len(statements) == count, path
        rest = robot.get(path, {"cursor": first["next_cursor"]}).json()
        assert [item["id"] for item in first["items"] + rest["items"]] == [item["id"] for item in items]
        assert robot.get(path, {"cursor": "odd"}).status_code == 400
        assert checked(document, f"{path}/{{object_id}}", robot.get(f"{path}/{items[0]['id']}"))["id"] == items[0]["id"]
        query = {it["name"] for it in document["paths"][path]["get"]["parameters"] if it["in"] == "query"}
        counts = {
            "tag": ("team=payments", 1),
            "created_after": ("2999-01-01T00:00:00Z", 0),
            "created_before": ("2001-01-01T00:00:00Z", 0),
        }
        for name in query & counts.keys():
            assert len(robot.get(path, {name: counts[name][0]}).json()["items"]) == counts[name][1], (path, name)
        for name in query - {"limit", "cursor", *counts}:
            values = [item[name] if name in item else item[name.removesuffix("_id")]["id"] for item in items]
            wanted = next(filter(None, values))
            assert len(robot.get(path, {name: wanted}).json()["items"]) == values.count(wanted), (path, name)


def test_an_action_has_a_dry_run_and_runs_once_for_a_key(robot, operator, document, cluster):
    path, before = f"{API}organizations/{{object_id}}/suspend", fingerprint_rows(cluster.organization)
    address = path.format(object_id=cluster.organization_id)
    (effect,) = checked(document, path, robot.post(f"{address}?dry_run=true", REASON, format="json"))["effects"]
    assert effect["preview"]["changes"] == {
        "lifecycle": ["running", "suspended"],
        "suspended_by_operator": [False, True],
    }
    assert fingerprint_rows(cluster.organization) == before
    for _ in range(2):
        response = robot.post(address, REASON, format="json", headers={"Idempotency-Key": "k"})
        (effect,) = checked(document, path, response)["effects"]
    assert robot.get(f"{API}operations/{effect['operation_id']}").json()["kind"] == "suspend"
    event = AuditEvent.objects.get(action="operator.organization.suspend_requested")
    assert event.actor_label == f"{operator.email} (token “script”)"


def test_an_operation_is_retried_and_cancelled(robot, cluster):
    cluster.operations.update(state="failed", error_code="internal")
    address = f"{API}operations/{cluster.operations.get().pk}"
    for name in ("retry", "cancel"):
        assert robot.post(f"{address}/{name}?dry_run=true").json()["changes"]
    assert cluster.operations.get().state == "failed"
    assert robot.post(f"{address}/retry").json()["state"] == "running"
    assert robot.get(robot.post(f"{address}/cancel")["Location"]).json()["kind"] == "delete"


@pytest.mark.parametrize(
    ("end", "status"),
    [
        (lambda users: OperatorToken.objects.update(expires_at=Now()), 401),
        (lambda users: users.update(is_staff=False), 401),
        (lambda users: users.update(is_active=False), 401),
        (lambda users: reset_second_factor(actor=OPERATOR, user=users.get()), 401),
        (lambda users: users.update(operator_roles=["billing"]), 403),
    ],
)
def test_a_token_ends_with_its_time_and_its_owners_rights(robot, operator, end, status):
    end(User.objects.filter(pk=operator.pk))
    assert robot.post(f"{API}clusters/{uuid4()}/restart", REASON, format="json").status_code == status


def test_a_password_from_the_shell_ends_the_tokens_and_a_new_hash_does_not(robot, operator, monkeypatch):
    earlier = operator.password = make_password("old", hasher="pbkdf2_sha256", salt="short")
    assert operator.check_password("old")
    assert (operator.password != earlier, robot.get(f"{API}regions").status_code) == (True, 200)
    monkeypatch.setattr("getpass.getpass", lambda prompt: "seven green ladders")
    call_command("changepassword", operator.email)
    assert robot.get(f"{API}regions").status_code == 401


@pytest.mark.parametrize("is_reset", [False, True])
def test_a_new_token_is_announced_and_ends_with_the_password(robot, operator, client, is_reset):
    assert "an operator token was created" in mail.render(OutgoingMail.objects.get(user=operator)).subject
    other, url = token_client(sign_in()), reverse("account_change_password")
    operator.password = make_password("old")
    operator.save()
    if is_reset:
        body = mail.render(OutgoingMail(kind="reset_password", user=operator, address=operator.email)).body
        url = client.get(re.search(r"/accounts/\S+", body)[0]).url
    else:
        sign_in_with_factor(client, operator)
    client.post(url, {"oldpassword": "old", "password1": "seven green ladders", "password2": "seven green ladders"})
    assert [each.get(f"{API}regions").status_code for each in (robot, other)] == [401, 200]


def test_tokens_are_bounded_and_revoked_by_their_owner(site, robot):
    token, viewer = OperatorToken.objects.get(), sign_in()
    assert token.digest not in site.get(reverse("admin:tenants_operatortoken_change", args=[token.pk])).text
    assert "needs the operator role" in ask_for_token(viewer, "fleet").text
    assert "token" not in ask_for_token(viewer, days=91).context
    assert ["token" in ask_for_token(viewer).context for _ in range(MAX_TOKENS + 1)] == [True] * MAX_TOKENS + [False]
    for client, status in ((viewer, 200), (site, 401)):
        client.post(reverse("admin:tenants_operatortoken_delete", args=[token.pk]), {"post": "yes"})
        assert robot.get(f"{API}regions").status_code == status


def test_a_reload_creates_no_second_token(site):
    url = reverse("admin:tenants_operatortoken_add")
    form = hidden_fields(site.get(url)) | {"name": "script", "days": 1}
    assert [site.post(url, form).status_code for _ in range(2)] == [200, 302]
    assert OperatorToken.objects.count() == 1
