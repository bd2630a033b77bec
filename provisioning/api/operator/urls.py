"""The routes under /api/v1/operator/."""

from __future__ import annotations

from provisioning import services
from provisioning.api.operator import books, queries, schemas, waves
from provisioning.api.operator.notices import NOTICE_ROUTES
from provisioning.api.operator.views import action_route, control_route, read_routes
from provisioning.api.schemas.closures import ClosureSchema
from provisioning.selectors import operator_lists as lists
from provisioning.services.operator.actions import ACTIONS
from tenants.api.queries import PageQuery

urlpatterns = [
    *read_routes("organization", lists.ORGANIZATIONS, schemas.FleetOrganizationSchema, queries.FleetOrganizationQuery),
    *read_routes("user", lists.USERS, schemas.FleetUserSchema, queries.FleetUserQuery),
    *read_routes("closure", lists.CLOSURES, ClosureSchema, PageQuery),
    *read_routes("case", lists.CASES, schemas.FleetCaseSchema, queries.OwnedQuery),
    *read_routes("cluster", lists.CLUSTERS, schemas.FleetClusterSchema, queries.FleetClusterQuery),
    *read_routes("credential", lists.CREDENTIALS, schemas.FleetCredentialSchema, queries.FleetCredentialQuery),
    *read_routes("region", lists.REGIONS, schemas.FleetRegionSchema, PageQuery, key="slug"),
    *read_routes("operation", lists.OPERATIONS, schemas.FleetOperationSchema, queries.FleetOperationQuery),
    *NOTICE_ROUTES,
    *read_routes("invoice", lists.INVOICES, schemas.FleetInvoiceSchema, queries.FleetInvoiceQuery),
    *books.urlpatterns,
    *read_routes("audit-event", lists.AUDIT_EVENTS, schemas.FleetAuditEventSchema, queries.FleetAuditQuery),
    *waves.urlpatterns,
    *map(action_route, ACTIONS),
    control_route("retry", services.retry_operation, "Retry a failed operation, or skip its backoff."),
    control_route("cancel", services.cancel_operation, "Undo an operation. For a creation, that deletes the cluster."),
]
