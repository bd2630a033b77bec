"""The routes that change something, and the audit events by which a test sees that they have."""

from __future__ import annotations

from typing import Any

from tenants.models import AuditEvent
from tests.architecture.conftest import rolled_back
from tests.architecture.preparation import (
    PAYING,
    VERIFYING,
)
from tests.architecture.routes import MANUAL_ROUTE, Route, all_routes
from tests.conftest import WebClient, set_role

# POST routes that record no event, with the reason.
WITHOUT_EVENT = {
    "/oauth/token": "has no member: see tests/tenants/test_logins.py and test_token_exchange.py",
    "/oauth/revoke": "has no session: see tests/tenants/test_logins.py",
    "/oauth/device_authorization": "belongs to no organization yet",
    "/organizations/switch": "changes nothing but the session",
    "/stripe/events": "only brings a comparison with Stripe forward",
    "/api/v1/notifications/read": "changes nothing but what the member has read",
    "/notifications/read": "changes nothing but what the member has read",
    "/closures/<uuid:closure_id>": "shows the report",
    "/invitations/<str:token>": "shows the invitation",
    "/clusters/<uuid:cluster_id>/view/decoder": "changes nothing but a cookie",
    "/clusters/<uuid:cluster_id>/view/editor/check": "shows a preview",
    "/clusters/<uuid:cluster_id>/view/editor/run": "plays a model, and stores nothing",
    "/clusters/<uuid:cluster_id>/view/migration-report": "shows a preview",
    "/clusters/<uuid:cluster_id>/view/replay": "shows a preview",
    "/api/v1/clusters/<uuid:cluster_id>/view/replays": "changes nothing: see tests/console/workflows/test_replays.py",
    "/api/v1/clusters/<uuid:cluster_id>/view/test-runs": "changes nothing: see tests/console/workflows/test_replays.py",
    "/clusters/new/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/archive/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/move/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/recover/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/resize/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/expand-disk/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/growth/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/start-on-new-engine/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/upgrade/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/downgrade/plan": "shows a preview",
}
# Pages of allauth and of Django's admin: see tests/tenants/test_accounts.py and tests/operator_site.
THIRD_PARTY_PREFIXES = ("/accounts/", "/operator/")
# Only the invitee can call these: see the last test.
ACCEPTING = ("/api/v1/invitations/accept", "/invitations/<str:token>/accept")
# These need a Kafka: see tests/console/workflows/test_source_rewinds.py.
REWINDING = (
    "/api/v1/clusters/<uuid:cluster_id>/view/sources/<str:source_id>/rewind",
    "/clusters/<uuid:cluster_id>/view/sources/<slug:source_id>/rewind",
)
_CREDENTIAL = "clusters/<uuid:cluster_id>/credentials/<uuid:credential_id>"


def write_routes(prefix: str) -> list[tuple[str, Route]]:
    """Return the method and route of every request that may write."""
    exempt = (*WITHOUT_EVENT, *ACCEPTING, *VERIFYING, *PAYING, *REWINDING)
    routes = [route for route in all_routes(prefix) if route.pattern not in (*exempt, MANUAL_ROUTE)]
    # The route that needs a finished erasure is first, because the view rests for long after an earlier erasure.
    return [
        (method, route)
        for route in sorted(routes, key=lambda route: ("<str:erasure_id>" not in route.pattern, route.pattern))
        for method in route.methods
        if method != "get" and not route.pattern.startswith(THIRD_PARTY_PREFIXES)
    ]


def refuses_post(client: WebClient, address: str) -> bool:
    """Return whether a page is read-only for everyone, so that nothing needs to be prepared for it."""
    with rolled_back():
        return bool(client.post(address).status_code == 405)


def events_except(known: set[Any]) -> list[AuditEvent]:
    """Return the events of all organizations that are not in `known`."""
    set_role("flowplane_system")
    return list(AuditEvent.objects.exclude(pk__in=known))
