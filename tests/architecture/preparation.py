"""What each route that writes needs in order to succeed."""

from __future__ import annotations

import json
from base64 import b64encode
from typing import Any
from urllib.parse import urlencode
from uuid import UUID

import pytest

from billing.models import Budget, Coupon
from provisioning import selectors, services, workflows
from provisioning.domain.enums import OperationState
from provisioning.models import Channel, Cluster, Operation, Release
from provisioning.policy import format_instant
from provisioning.services.closing.requests import close
from tenants.models import Credential, IdentityProvider
from tenants.services import device_codes
from tenants.services.support_access import grant_access
from tests.architecture.conftest import TenantResources
from tests.architecture.forms import form_for
from tests.architecture.routes import Route
from tests.engine_releases import LATER_RELEASE
from tests.factories import make_person, unique
from tests.imports import prepare_step
from tests.provisioning.rows import make_healthy, offer_downgrade, offer_other_region, put_on_former_engine
from tests.views import ViewEngine

# These need a DNS server: see tests/sign_in/test_provider_settings.py.
VERIFYING = ("/api/v1/domains/<uuid:domain_id>/verify", "/domains/<uuid:domain_id>/verify")
# These need Stripe: see tests/billing/payments/test_console.py.
PAYING = ("/payment/card", "/payment/pay", "/api/v1/billing/pay")
# These need the service rules: see tests/service/test_buying.py and test_checkout.py.
PAYING += ("/payment/card/remove", "/plan", "/plan/change", "/plan/change/address", "/plan/change/card")
PAYING += ("/api/v1/billing/card", "/api/v1/billing/plan", "/api/v1/billing/terms")


BODIES: dict[tuple[str, str], dict[str, Any]] = {
    ("put", "/api/v1/organizations/current/sign-in-policy"): {"requires_second_factor": True},
    ("patch", "/api/v1/api-credentials/<uuid:credential_id>"): {"is_disabled": True},
    ("patch", "/api/v1/clusters/<uuid:cluster_id>/credentials/<uuid:credential_id>"): {"is_disabled": True},
}


def adopt_credentials(cluster_id: UUID, engine: ViewEngine) -> None:
    """Let a cluster's credentials follow it to the audience of the engine that serves it."""
    Credential.objects.filter(audience=cluster_id).update(audience=engine.audience_id)


def prepare_cluster(acorns: TenantResources, route: Route, engine: ViewEngine, method: str = "post") -> dict[str, str]:
    """Put the cluster in a state that allows the change, and return the ids that the route needs."""
    actor, cluster_id = acorns.owner.actor, acorns.cluster.pk
    ids, action = acorns.ids_for(route.pattern), route.pattern.rpartition("/")[2]
    if "/view/" in route.pattern:
        engine.serve(Cluster.objects.get(pk=cluster_id))
        engine.wait_for_view()  # an earlier route may have rebuilt it
        if "/repairs/<" in route.pattern:
            repair = engine.request("POST", "/view/v1/repairs", json={"action": {"type": "cancel"}, "instances": [1]})
            ids |= dict.fromkeys(("repair_id", "key"), str(repair.json()["id"]))
        if "/webhooks" in route.pattern or "deliver" in route.pattern:
            ids |= engine.add_webhook()
        engine.delete_exports()
        if "/decisions/" in route.pattern:
            ids |= dict.fromkeys(("decision_key", "key"), engine.add_decision()["decision_key"])
        if "export_id" in route.pattern:
            ids |= engine.add_export("events")
        if "<str:erasure_id>" in route.pattern:
            Cluster.objects.filter(pk=cluster_id).update(archive_days=0, cleanup_due_at=None)
            acorns.cluster.backups.update(state="removed")
            ids |= engine.add_erasure(waits=True)
        if "monitor" in route.pattern:
            ids |= engine.add_monitor()
        if "/view/tasks/" in route.pattern or action == "task-changes":
            ids |= dict.fromkeys(("task_key", "key"), engine.add_task_with_form())
        if action == "comment-deletion" or (method, action) == ("patch", "comments"):
            cluster = selectors.cluster(actor, cluster_id)
            comment = workflows.change(actor, cluster, "add_task_comment", ids["task_key"], {"text": "Unchecked"})
            ids |= {"comment_id": comment["id"]}
        if "/resources/" in route.pattern:
            ids |= dict.fromkeys(("resource_key", "key"), engine.deploy("unused"))
        if "wait_key" in route.pattern or action == "instances":
            engine.deploy("orders")
            ids |= engine.find_wait(engine.start("orders"), "timer" if action == "trigger" else "job")
        if action in ("rerun", "reruns"):
            engine.deploy("orders")
            ids |= {"earlier_key": engine.start("orders")}
        if "/changes/" in route.pattern:
            change_id = engine.add_change()
            ids |= dict.fromkeys(("change_id", "key"), change_id)
        if "/view/import" in route.pattern:
            prepare_step(engine, route.pattern.partition("/view/")[2])
        if "draft_id" in route.pattern:
            ids |= engine.add_draft()
        if "/view/credentials/" in route.pattern:
            adopt_credentials(cluster_id, engine)
        if "job-limit" in route.pattern:
            engine.request("POST", "/view/v1/job-limits", json={"type": "pay", "concurrent_jobs": 9})
        if "time-zone" in route.pattern:
            engine.request("POST", "/view/v1/time-zone", json={"time_zone": None})
        if "cluster-variables" in route.pattern:
            engine.request("POST", "/view/v1/cluster-variables", json={"name": "orders", "value": "0"})
        if "secret_name" in route.pattern:
            engine.request("PUT", "/view/v1/secrets/KEY", json={"value": "hidden"})
        if "sender_key_id" in route.pattern:
            ids |= engine.add_sender_key()
        if "source_id" in route.pattern:
            engine.delete_sources()
            ids |= engine.add_source()
        if "/repairs/new/" in route.pattern or "process" in route.pattern or action == "cancel-instances":
            engine.deploy("orders")
            engine.start("orders")
    elif action == "force" or route.pattern.endswith("/<uuid:cluster_id>/restore"):
        operation = services.request_deletion(actor=actor, cluster_id=cluster_id, purge=action == "force")
        Operation.objects.filter(pk=operation.pk).update(error_code="region_unreachable")
        ids |= {"operation_id": str(operation.pk)}
    elif action in ("resume", "cancel"):
        operation = services.suspend_cluster(actor=actor, cluster_id=cluster_id)
        ids |= {"operation_id": str(operation.pk)}
    elif action == "closure" or route.pattern.startswith("/organization/close"):
        # Each cluster that stops or resumes would add its own event.
        services.suspend_cluster(actor=actor, cluster_id=cluster_id)
        is_undo, is_account = method == "delete" or action == "undo", "/me/" in route.pattern
        if is_undo or is_account:
            close(actor=actor, kind="organization", typed_name="Acorn")
        if is_undo and is_account:
            close(actor=actor, kind="account", typed_name=actor.label)
    elif method == "put" and "/groups/" in route.pattern:
        ids |= {"member_id": str(acorns.owner.membership.pk)}
    elif action in ("confirm-account", "replace-account"):
        organization = acorns.owner.organization
        marked = make_person(organization, email="ada@corp.example", unconfirmed_organization_ids=[organization.pk])
        ids |= dict.fromkeys(("member_id", "membership_id"), str(marked.membership.pk))
    elif action == "disarm":
        Budget.objects.update(armed_at=acorns.cluster.created_at)
    elif method == "post" and route.pattern.endswith("current/identity-provider"):
        IdentityProvider.objects.all().delete()
    elif action == "retry":
        Operation.objects.filter(pk=ids["operation_id"]).update(state=OperationState.FAILED, error_code="internal")
    elif action in ("upgrade", "apply"):
        Channel.objects.get(pk="stable").releases.add(Release.objects.get(pk=LATER_RELEASE))
    elif action in ("move", "recover"):
        offer_other_region(is_own_lost=action == "recover")
    elif action == "downgrade":
        offer_downgrade()
    elif action in ("start-on-new-engine", "stop-former-engine", "delete-former-data"):
        put_on_former_engine(Cluster.objects.get(pk=cluster_id), former_engine_runs=False)
    return ids


def fill_in_form(
    acorns: TenantResources, route: Route, engine: ViewEngine, ids: dict[str, str]
) -> tuple[str, dict[str, Any]]:
    """Return the address and the valid form of a prepared page, without the id of any preview."""
    cluster = Cluster.objects.get(pk=acorns.cluster.pk)
    form: dict[str, Any] = {"generation": cluster.spec_generation, "typed_name": cluster.name}
    query = {"as_of": format_instant(acorns.restorable_at)} if "/point-in-time/" in route.pattern else {}
    if route.pattern.endswith("/view/start"):
        query = {"definition": engine.deploy("orders")}
    if route.pattern.endswith(("/release-timers", "/release-backlogs")):
        query = {"process": "orders"}
    if route.pattern.endswith("/saved-views"):
        query = {"page": "jobs"}
    if "/cluster-variables/" in route.pattern:
        query = {"name": "orders"}
    if route.pattern.endswith(("-process", "/cancel-instances", "/delete-messages")):
        query = {"name": "orders"}
    if route.pattern.endswith("/view/deploy"):
        form = {"name": "a.form", "content_base64": b64encode(json.dumps({"id": unique("a")}).encode()).decode()}
    form |= {"revision": Budget.objects.get(organization=acorns.owner.organization).revision}
    if route.pattern.startswith("/groups/"):
        form |= {"add": acorns.owner.membership.pk}
    form |= {"issuer": "https://issuer.test", "audience": "other", "claims": "sub=other"}
    if route.pattern == "/device":
        form |= {"user_code": device_codes.start(scopes=(), source_address="")[1]}
    form |= server_for(route, engine) | targets_for(route, ids) | form_for(route.pattern)
    return route.address(ids) + (f"?{urlencode(query)}" if query else ""), form


def targets_for(route: Route, ids: dict[str, str]) -> dict[str, Any]:
    """Return the fields of a route that names a prepared object in its body instead of its path."""
    if route.pattern.endswith("/task-changes"):
        return {"tasks": [{"key": ids["key"]}]} if route.is_api else {"task": f"key={ids['key']}"}
    if key := ids.get("earlier_key"):
        return {"instances": [key] if route.is_api else key, "request_id": unique("rerun")}
    return {"id": ids["comment_id"]} if "comment_id" in ids else {}


def server_for(route: Route, engine: ViewEngine) -> dict[str, Any]:
    """Return the fields of a route that creates a webhook, an export or a source. Its server must be the test's own."""
    # Tests share the engine, and it refuses a source that it has already.
    if route.pattern.endswith("sources"):
        return {"kafka": engine.kafka, "topics": [unique("orders")]}
    if route.pattern.endswith("sources/new"):
        return engine.kafka | {"tls": "on", "topics": unique("orders"), "start": "latest"}
    if route.pattern.endswith("source_id>/edit"):
        return engine.kafka | {"tls": "on", "topics": "orders", "time_to_live_seconds": 60}
    if route.pattern.endswith(("sender-keys", "sender-keys/new", "sender_key_id>/edit")):
        return {"name": unique("shop")}
    if route.pattern.endswith("exports"):
        return {"destination": engine.destination}
    if route.pattern.endswith("exports/new"):
        return engine.destination
    is_webhook = "/view/" in route.pattern and route.pattern.endswith(("webhooks", "webhooks/new"))
    return {"url": engine.webhook_url, "name": "more"} if is_webhook else {}


@pytest.fixture
def ready(resources: TenantResources) -> TenantResources:
    """Return Acorn's resources, with a healthy cluster."""
    make_healthy(resources.cluster)
    Coupon.objects.create(code="WELCOME20", percent_off=20, months=1)
    grant_access(actor=resources.owner.actor, hours=2)
    return resources
