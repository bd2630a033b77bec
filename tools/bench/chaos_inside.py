"""The final database checks of `tools.bench.chaos`. Prints one line per problem.

Reads what customers saw from stdin, as JSON: `{"operations": {id: [cluster, kind]}, "clusters": [id]}`.
"""

from __future__ import annotations

import json
import os
import sys
from collections import Counter
from collections.abc import Iterator, Mapping
from datetime import timedelta
from typing import Any

import django

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
django.setup()

from django.db.models.functions import Now  # noqa: E402 - settings first

from provisioning.domain.enums import OPEN_STATES, OrphanState  # noqa: E402
from provisioning.models import Cluster, Operation, Orphan  # noqa: E402
from provisioning.reconciler import periodic  # noqa: E402
from tenants.models import AuditEvent  # noqa: E402

OVERDUE = timedelta(minutes=2)


def find_problems(expected: Mapping[str, Any]) -> Iterator[str]:
    """Yield a message for each inconsistency."""
    periodic.take_inventories()
    for entry in Orphan.objects.filter(state=OrphanState.FOUND):
        yield f"orphan in the region: {entry} {entry.found}"
    for entry in Orphan.objects.filter(state=OrphanState.MISSING):
        yield f"missing from the region: {entry}"
    # An abandoned backup is deleted ten minutes later, because the engine may still be writing it.
    for entry in Orphan.objects.filter(state=OrphanState.REMOVING, due_at__lt=Now() - OVERDUE):
        yield f"deletion overdue: {entry}"
    for row in Operation.objects.filter(state__in=OPEN_STATES, cluster__drill_of=None):
        yield f"operation {row.pk} ({row.kind}) is still {row.state}"
    for cluster in Cluster.objects.live().exclude(pause_reason=""):
        yield f"cluster {cluster.pk} is paused: {cluster.pause_reason}"
    for cluster in Cluster.objects.live().filter(is_rolling_out=True):
        yield f"cluster {cluster.pk} is still rolling out"
    for cluster in Cluster.objects.live().filter(lease_expires_at__lt=Now()):
        yield f"cluster {cluster.pk} has an expired lease that was not released"
    yield from _unknown_to_customers(expected)
    yield from _audit_gaps()


def _unknown_to_customers(expected: Mapping[str, Any]) -> Iterator[str]:
    """Compare the stored operations and clusters with those that customers saw, in both directions."""
    accepted = {key: tuple(fields) for key, fields in expected["operations"].items()}
    requested = Operation.objects.exclude(actor_kind="system")
    stored = {str(row.pk): (str(row.cluster_id), row.kind) for row in requested.only("cluster", "kind")}
    for key in accepted.keys() | stored.keys():
        if accepted.get(key) != stored.get(key):
            yield f"operation {key}: a customer saw {accepted.get(key)}, the database has {stored.get(key)}"
    live = {str(row.pk) for row in Cluster.objects.live().filter(drill_of=None).only("pk")}
    for key in live ^ set(expected["clusters"]):
        yield f"cluster {key} is {'unknown to customers' if key in live else 'missing'}"


def _audit_gaps() -> Iterator[str]:
    """Check that requested changes and audit events match one to one."""
    requested = Counter(
        (str(row.cluster_id), row.kind)
        for row in Operation.objects.exclude(actor_kind="system").only("cluster", "kind")
    )
    audited = Counter(
        (event.target_id, event.action.removeprefix("cluster.").removesuffix("_requested"))
        for event in AuditEvent.objects.filter(action__startswith="cluster.", action__endswith="_requested")
    )
    for key in requested.keys() | audited.keys():
        if requested[key] != audited[key]:
            yield f"{key} was requested {requested[key]} times and audited {audited[key]} times"


if __name__ == "__main__":
    for problem in find_problems(json.load(sys.stdin)):
        sys.stdout.write(problem + "\n")
