"""Reconcile one cluster: claim, observe, plan, act, record. Lost or repeated notifications are harmless."""

from __future__ import annotations

from provisioning.reconciler.loop import LEASE_TTL, process_due, reconcile, reconcile_once, tracking_outage
from provisioning.reconciler.observing import preview_action

__all__ = ["LEASE_TTL", "preview_action", "process_due", "reconcile", "reconcile_once", "tracking_outage"]
