"""A valid request body for each endpoint of the API."""

from __future__ import annotations

from typing import Any

from billing.models import Budget
from tests.architecture.conftest import TenantResources
from tests.architecture.routes import Route
from tests.automation import RULE, WEBHOOK
from tests.billing.budget_rows import OFFICE_HOURS
from tests.engine_releases import LATER_RELEASE, PREVIOUS_RELEASE
from tests.imports import list_steps
from tests.provisioning.api.conftest import cluster_body
from tests.replay_models import write_first_version
from tests.sign_in.saml_provider import SETTINGS
from tests.views import DRAFT_BODY, ORDER_MODEL_BODY

_FILE = {"file_name": "a.txt", "content_base64": "YQ=="}
_MONITORS = "/api/v1/clusters/<uuid:cluster_id>/view/monitors"
# Valid bodies, so that only the role can cause a rejection.
BODIES: dict[tuple[str, str], dict[str, Any]] = {
    ("post", "/api/v1/organizations"): {"name": "Elm"},
    ("patch", "/api/v1/organizations/current"): {"name": "Elm"},
    ("put", "/api/v1/organizations/current/sign-in-policy"): {"requires_second_factor": False},
    ("put", "/api/v1/organizations/current/support-access"): {"hours": 1},
    ("patch", "/api/v1/members/<uuid:member_id>"): {"role": "viewer"},
    ("post", "/api/v1/domains"): {"name": "more.example"},
    ("post", "/api/v1/organizations/current/identity-provider"): SETTINGS | {"protocol": "saml"},
    ("patch", "/api/v1/organizations/current/identity-provider"): {"name": "Renamed"},
    ("patch", "/api/v1/invitations/<uuid:invitation_id>"): {"limits": {"stages": ["dev"]}},
    ("post", "/api/v1/scim-tokens"): {"name": "more"},
    ("patch", "/api/v1/scim-tokens/<uuid:scim_token_id>"): {"name": "renamed"},
    ("post", "/api/v1/departures/<uuid:departure_id>/settlement"): {"keeps_credentials": False},
    ("post", "/api/v1/groups"): {"name": "more"},
    ("patch", "/api/v1/groups/<uuid:group_id>"): {"name": "renamed"},
    ("post", "/api/v1/invitations"): {"email": "someone@example.com", "role": "viewer"},
    ("post", "/api/v1/notifications/read"): {"ids": []},
    ("put", "/api/v1/billing/budget"): {"amount": 50_000},
    ("post", "/api/v1/billing/budget/answer"): {"clusters": []},
    ("patch", "/api/v1/billing/account"): {"legal_name": "Acorn Ltd"},
    ("post", "/api/v1/billing/plan"): {"plan": "team"},
    ("post", "/api/v1/billing/terms"): {"version": "1"},
    ("post", "/api/v1/billing/coupons"): {"code": "WELCOME20"},
    ("post", "/api/v1/webhooks"): WEBHOOK | {"name": "more"},
    ("patch", "/api/v1/webhooks/<uuid:hook_id>"): {"name": "renamed"},
    ("post", "/api/v1/clusters"): cluster_body(name="more"),
    ("patch", "/api/v1/clusters/<uuid:cluster_id>"): {"name": "renamed"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/credentials"): {"name": "more"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/resize"): {"plan_type": "small-plus"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/expand-disk"): {"disk_gib": 2},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/upgrade"): {"release": LATER_RELEASE},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/downgrade"): {"release": PREVIOUS_RELEASE},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/repairs"): {"action": {"type": "cancel"}, "instances": ["1"]},
    ("put", "/api/v1/clusters/<uuid:cluster_id>/view/processes/<str:process_id>/business-key"): {"variable": "order"},
    ("put", "/api/v1/clusters/<uuid:cluster_id>/view/processes/<str:process_id>/performance-settings"): {
        "target_ms": 60_000
    },
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/erasures"): {"business_key": "nobody"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/deployments"): {
        "files": [{"name": "a.form", "content_base64": "eyJpZCI6ImEifQ=="}]
    },
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/replays"): {"files": write_first_version("claims")},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/test-runs"): {"files": write_first_version("claims")},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/documents/deletion"): {"ids": ["unknown"]},
    ("patch", "/api/v1/clusters/<uuid:cluster_id>/view/connectors"): {"is_enabled": True},
    ("put", "/api/v1/clusters/<uuid:cluster_id>/view/secrets/<str:secret_name>"): {"value": "hidden"},
    ("patch", "/api/v1/clusters/<uuid:cluster_id>/view/tasks/<str:task_key>"): {"priority": 70},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/instances"): {"process_id": "orders"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/messages"): {"name": "other"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/signals"): {"name": "other"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/timers/release"): {"process_id": "other"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/backlogs/release"): {"process_id": "other"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/waits/<str:wait_key>/error"): {"code": "EMPTY"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/documents/upload"): _FILE,
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/tasks/<str:task_key>/documents"): _FILE,
    ("put", "/api/v1/clusters/<uuid:cluster_id>/view/drafts/<str:draft_id>"): DRAFT_BODY,
    ("patch", "/api/v1/clusters/<uuid:cluster_id>/view/drafts/<str:draft_id>"): {"name": "Renamed"},
    ("post", _MONITORS): {"name": "More", "event_types": ["order.*"]},
    ("put", f"{_MONITORS}/<str:monitor_id>"): {"name": "Renamed", "event_types": ["order.*"]},
    ("put", f"{_MONITORS}/<str:monitor_id>/model"): ORDER_MODEL_BODY,
    **{
        ("post", f"/api/v1/clusters/<uuid:cluster_id>/view/{path}"): body for path, body in list_steps("walked").items()
    },
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/time-zone"): {"time_zone": "Europe/Berlin"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/job-limits"): {"type": "pay", "concurrent_jobs": 1},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/job-limits/deletion"): {"type": "pay"},
    ("put", "/api/v1/clusters/<uuid:cluster_id>/view/credentials/<uuid:credential_id>/job-types"): {
        "job_types": ["pay"]
    },
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/cluster-variables"): {"name": "A", "value": "1"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/cluster-variables/deletion"): {"name": "orders"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/messages/deletion"): {"name": "paid"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/task-columns"): {"columns": ["total"]},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/task-changes"): {"tasks": [{"key": "1"}], "assignee": None},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/tasks/<str:task_key>/comments"): {"text": "Checked"},
    ("patch", "/api/v1/clusters/<uuid:cluster_id>/view/tasks/<str:task_key>/comments"): {"id": "1", "text": "Checked"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/tasks/<str:task_key>/comment-deletion"): {"id": "1"},
    ("put", "/api/v1/clusters/<uuid:cluster_id>/view/tasks/<str:task_key>/draft"): {"form_data": "{}"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/saved-views"): {"page": "jobs", "name": "All"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/task-views"): {"name": "All"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/task-mails"): {"is_subscribed": True},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/alert-mails"): {"is_subscribed": True},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/webhooks"): {"url": "https://receiver.test"},
    ("put", "/api/v1/clusters/<uuid:cluster_id>/maintenance-window"): OFFICE_HOURS,
    ("put", "/api/v1/clusters/<uuid:cluster_id>/sleep-calendar"): OFFICE_HOURS | {"ends": "20:00"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/exports"): {
        "kind": "search",
        "destination": {"url": "https://search.test"},
    },
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/reruns"): {"instances": ["1"], "request_id": "first"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/process-pauses"): {"process_ids": ["orders"], "is_paused": False},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/sender-keys"): {"name": "shop"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/view/sources"): {
        "kind": "events",
        "kafka": {"bootstrap_servers": "kafka.test"},
        "topics": ["orders"],
    },
    ("post", "/api/v1/api-credentials"): {"name": "more", "scopes": ["clusters:read"]},
}


def body_of(method: str, route: Route, acorns: TenantResources) -> dict[str, Any]:
    """Return a valid request body for the endpoint."""
    if (method, route.pattern) == ("post", "/api/v1/organizations/current/closure"):
        return {"typed_name": acorns.owner.organization.name}
    if (method, route.pattern) == ("post", "/api/v1/me/closure"):
        return {"typed_name": acorns.owner.user.email}
    if route.pattern.endswith("task_key>/assignment"):
        return {"assignee": acorns.owner.user.email}
    if route.pattern.endswith("/budget/arm"):
        return {"revision": str(Budget.objects.get(organization=acorns.owner.organization).revision)}
    if "/trust-rules" in route.pattern and method in ("post", "patch"):
        return RULE | {"audience": "other"}
    if route.pattern.endswith("/promotion"):
        return {"target_cluster_id": acorns.ids["cluster_id"]}
    if route.pattern.endswith("/transfer"):
        return {"member_id": acorns.ids["member_id"]}
    if route.pattern.endswith("/restore-backup"):
        return {"backup": acorns.ids["backup_id"]}
    if route.pattern.endswith("/restore-to-time"):
        return {"as_of": acorns.restorable_at.isoformat()}
    return BODIES.get((method, route.pattern), {})
