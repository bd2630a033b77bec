"""Tell clients and old engines where a cluster is now."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction

from provisioning import executor
from provisioning.backends.engine.stores.bucket import Bucket
from provisioning.models import Cluster, Move
from provisioning.selectors.desired_state import host_name_of


def write_owner(bucket: Bucket, cluster_id: UUID, placement: int) -> None:
    """Stop every engine of an earlier placement that reaches this store."""
    bucket.write(f"{cluster_id}/owner", str(placement).encode())


@transaction.atomic
def publish_address(cluster_id: UUID) -> None:
    """Point the cluster's host name to its region. The lock keeps a slow caller from publishing an earlier one."""
    row = Cluster.objects.select_for_update(no_key=True).get(pk=cluster_id)
    needs_record = row.deleted_at is None and row.home_domain != row.region.domain
    target = f"{row.pk}.{row.region.domain}" if needs_record else ""
    executor.dns_records().point(row.pk, host_name_of(row), target)
    Move.objects.filter(cluster=row).exclude(switched_at=None).update(published_name=target)
