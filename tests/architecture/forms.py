"""Valid form data for each page of the console."""

from __future__ import annotations

from typing import Any

from django.core.files.uploadedfile import SimpleUploadedFile

from tests.automation import WEBHOOK
from tests.billing.budget_rows import OFFICE_HOURS
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, PREVIOUS_RELEASE
from tests.sign_in.saml_provider import SETTINGS
from tests.views import ORDER_MODEL

_CREDENTIAL = "clusters/<uuid:cluster_id>/credentials/<uuid:credential_id>"
_MONITOR = "clusters/<uuid:cluster_id>/view/monitors/<slug:monitor_id>"
FORMS: dict[str, dict[str, Any]] = {
    "/api-credentials": {"name": "more", "scopes": ["clusters:read"]},
    "/api-credentials/<uuid:credential_id>": {"expires_on": "2999-12-31"},
    "/api-credentials/<uuid:credential_id>/disable": {"is_disabled": "true"},
    f"/{_CREDENTIAL}": {"expires_on": "2999-12-31"},
    f"/{_CREDENTIAL}/disable": {"is_disabled": "true"},
    "/clusters/<uuid:cluster_id>/credentials": {"name": "more"},
    "/clusters/<uuid:cluster_id>/archive": {"archive_days": 0},
    "/clusters/<uuid:cluster_id>/backups/schedule": {
        "backup_every_hours": 24,
        "backups_kept": 3,
        "drill_every_days": 0,
    },
    "/clusters/<uuid:cluster_id>/move": {"region": "other"},
    "/clusters/<uuid:cluster_id>/recover": {"region": "other"},
    "/clusters/<uuid:cluster_id>/resize": {"plan_type": "small-plus"},
    "/clusters/<uuid:cluster_id>/expand-disk": {"disk_gib": 2},
    "/clusters/<uuid:cluster_id>/growth": {"max_disk_gib": 2},
    "/clusters/<uuid:cluster_id>/settings": {"name": "renamed", "stage": "dev"},
    "/clusters/<uuid:cluster_id>/start-on-new-engine": {"plan_type": "small"},
    "/clusters/<uuid:cluster_id>/upgrade": {"release": LATER_RELEASE},
    "/clusters/<uuid:cluster_id>/downgrade": {"release": PREVIOUS_RELEASE},
    "/clusters/<uuid:cluster_id>/view/alerts/mails": {"is_subscribed": "true"},
    "/clusters/<uuid:cluster_id>/view/documents/delete": {"id": "unknown", "confirmed": "yes"},
    "/clusters/<uuid:cluster_id>/view/erasures/new": {"business_key": "nobody"},
    "/clusters/<uuid:cluster_id>/view/exports/<slug:export_id>/edit": {"format": "single"},
    "/clusters/<uuid:cluster_id>/view/performance-settings/<path:process_id>": {"warning_percent": 80},
    "/clusters/<uuid:cluster_id>/view/publish": {"name": "other", "time_to_live_seconds": 0},
    "/clusters/<uuid:cluster_id>/view/time-zone": {"time_zone": "Europe/Berlin"},
    "/clusters/<uuid:cluster_id>/view/job-limit": {"type": "pay", "concurrent_jobs": 1},
    "/clusters/<uuid:cluster_id>/view/credentials/<uuid:credential_id>/job-types": {"job_types": "pay"},
    "/clusters/<uuid:cluster_id>/view/cluster-variables/edit": {
        "name": "orders",
        "value": "1",
        "expected_version": "any",
    },
    "/clusters/<uuid:cluster_id>/view/broadcast": {"name": "other"},
    "/clusters/<uuid:cluster_id>/view/secrets/new": {"name": "KEY", "value": "hidden"},
    "/clusters/<uuid:cluster_id>/view/retention/change": {
        f"{kind}_days": 100 for kind in ("completed", "troubled", "message", "event")
    },
    "/clusters/<uuid:cluster_id>/view/new-monitor": {"name": "More", "type_patterns": "order.*"},
    f"/{_MONITOR}/change": {"name": "Renamed", "type_patterns": "order.*"},
    f"/{_MONITOR}/model": {"file": SimpleUploadedFile("orders.bpmn", ORDER_MODEL)},
    "/clusters/<uuid:cluster_id>/view/drafts/<slug:draft_id>/rename": {"name": "Renamed"},
    "/clusters/<uuid:cluster_id>/view/drafts/<slug:draft_id>/save": {
        "name": "Order",
        "file_type": "form",
        "file": SimpleUploadedFile("draft", b"{}"),
    },
    "/webhooks": WEBHOOK | {"name": "more"},
    "/webhooks/<uuid:hook_id>": WEBHOOK | {"name": "renamed"},
    "/clusters/new": {
        "name": "more",
        "stage": "dev",
        "region": "pretend",
        "plan_type": "small",
        "release": f"stable/{CURRENT_RELEASE}",
    },
    "/billing-details": {"legal_name": "Acorn Ltd"},
    "/budget/edit": {"amount": "500", "night_starts": "20:00", "night_ends": "07:00", "time_zone": "UTC"},
    "/budget/question": {"dismiss": ""},
    "/clusters/<uuid:cluster_id>/maintenance": OFFICE_HOURS,
    "/clusters/<uuid:cluster_id>/sleep": {"sleeps_when_unused": "on", "is_sleep_confirmed": "on"},
    "/clusters/<uuid:cluster_id>/sleep-calendar": OFFICE_HOURS | {"ends": "20:00"},
    "/billing/prices": {"code": "WELCOME20"},
    "/clusters/<uuid:cluster_id>/view/task-mails": {"is_subscribed": "true"},
    "/clusters/<uuid:cluster_id>/view/saved-views": {"name": "All"},
    "/clusters/<uuid:cluster_id>/view/task-views": {"name": "All"},
    "/clusters/<uuid:cluster_id>/view/task-changes": {"change": "postpone", "until": "2999-01-01"},
    "/clusters/<uuid:cluster_id>/view/tasks/<int:key>/comments": {"text": "Checked"},
    "/clusters/<uuid:cluster_id>/view/tasks/<int:key>/draft": {"form_data": "{}"},
    "/clusters/<uuid:cluster_id>/view/tasks": {"column": "total"},
    "/clusters/<uuid:cluster_id>/view/tasks/<int:key>/change": {"priority": 70},
    "/clusters/<uuid:cluster_id>/view/tasks/<int:key>/documents": {"file": SimpleUploadedFile("a.txt", b"a")},
    "/clusters/<uuid:cluster_id>/view/start/documents": {"file": SimpleUploadedFile("a.txt", b"a")},
    "/company-sign-in": {"name": "more.example"},
    "/identity-provider": SETTINGS | {"groups_claim": "teams"},
    "/api-credentials/<uuid:credential_id>/limits": {"is_limited": "on"},
    "/groups/<uuid:group_id>/limits": {"is_limited": "on"},
    "/member-invitations/<uuid:invitation_id>/limits": {"is_limited": "on"},
    "/members/<uuid:membership_id>/limits": {"is_limited": "on"},
    "/groups/<uuid:group_id>/role": {"role": "developer"},
    "/departures/<uuid:departure_id>": {"successor_id": "nobody"},
    "/groups": {"name": "more"},
    "/groups/<uuid:group_id>": {"name": "renamed"},
    "/members": {"email": "someone@example.com", "role": "viewer"},
    "/members/<uuid:membership_id>/name": {"name": "Bob"},
    "/sign-in-policy": {"requires_second_factor": "on"},
    "/members/<uuid:membership_id>/role": {"role": "viewer"},
    "/organization": {"name": "Elm"},
    "/organization/support-access": {"hours": 1},
    "/organization/close": {"typed_name": "Acorn"},
    "/organizations/new": {"name": "Elm"},
    "/scim-tokens": {"name": "more", "role": "viewer"},
    "/scim-tokens/<uuid:scim_token_id>": {"name": "renamed", "role": "viewer"},
}


def form_for(pattern: str) -> dict[str, Any]:
    """Return a route's form. An earlier request may have read its files to their end, so they are rewound."""
    form = FORMS.get(pattern, {})
    for value in form.values():
        if isinstance(value, SimpleUploadedFile):
            value.seek(0)
    return form
