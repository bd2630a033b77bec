"""The declarations of all periodic jobs, by subject."""

from __future__ import annotations

from provisioning.clock.jobs import billing, clusters, messages, monitoring, regions, retention, stores

PERIODIC_JOBS = (
    *regions.JOBS,
    *clusters.JOBS,
    *stores.JOBS,
    *billing.JOBS,
    *messages.JOBS,
    *monitoring.JOBS,
    *retention.JOBS,
)
