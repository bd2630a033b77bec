"""Reconcile one cluster: claim, observe, plan, act, record. Lost or repeated notifications are harmless.

A cluster has converged when `observed_generation` equals `spec_generation` and the conditions `UpToDate` and
`Available` are true. Its phase is computed on read, for display only. A permanent failure stalls the cluster until the
next change or a retry. Temporary failures are retried with backoff. A deleted cluster's row is only soft-deleted,
because operations and audit events refer to it.

Start reading at `loop`, which claims due clusters, and then `cycle`, which reconciles one of them. `watcher` and
`periodic` run in the watch process and the clock process, and notify the workers of clusters that need them.
"""

from __future__ import annotations

from provisioning.reconciler.loop import LEASE_TTL, process_due, reconcile, reconcile_once, tracking_outage
from provisioning.reconciler.observing import preview_action

__all__ = ["LEASE_TTL", "preview_action", "process_due", "reconcile", "reconcile_once", "tracking_outage"]
