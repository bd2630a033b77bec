"""The periodic jobs that keep regions, and the keys and revocations in them, up to date."""

from __future__ import annotations

import time
from datetime import timedelta

from provisioning.clock.declaration import PeriodicJob
from provisioning.reconciler import engine_access, periodic
from provisioning.services.cluster import region_settings
from provisioning.services.moves import remains
from provisioning.services.operator import draining, lost_regions
from provisioning.services.releases import release_checks
from provisioning.services.self_tests import runs as self_tests
from tenants.services import revocations

_poller = periodic.DuePoller()
_key_publisher = periodic.KeyPublisher()

JOBS = (
    # The scheduler starts no other job before this first one.
    PeriodicJob(
        name="stale_database_check",
        purpose="Compares the database with each region’s record, and notices unreachable regions.",
        run=periodic.sync_region_records,
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
        is_urgent=True,
    ),
    PeriodicJob(
        name="due_clusters",
        purpose="Notifies workers of due clusters, and reconciles those that no worker takes.",
        run=lambda: _poller.poll(now=time.monotonic()),
        interval=timedelta(seconds=1),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
        is_urgent=True,
    ),
    PeriodicJob(
        name="revocation_delivery",
        purpose="Sends revocations of tokens to the nodes.",
        run=engine_access.deliver_due,
        query_due=engine_access.query_due,
        interval=timedelta(seconds=3),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
        is_urgent=True,
    ),
    # A stale database may not know that a credential was extended.
    PeriodicJob(
        name="expired_credentials",
        purpose="Revokes the tokens of credentials that have expired.",
        run=revocations.revoke_expired,
        query_due=revocations.query_newly_expired,
        interval=timedelta(seconds=20),
        time_limit=timedelta(minutes=2),
    ),
    PeriodicJob(
        name="token_keys",
        purpose="Copies the public keys for checking tokens to the regions.",
        run=_key_publisher.publish,
        has_work=_key_publisher.is_due,
        interval=timedelta(seconds=2),
        time_limit=timedelta(minutes=2),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="region_settings",
        purpose="Notices that a region’s settings have changed, and has them tried and rolled out.",
        run=region_settings.follow_changes,
        interval=timedelta(minutes=1),
        time_limit=timedelta(minutes=5),
    ),
    PeriodicJob(
        name="inventory",
        purpose="Finds orphans and missing clusters in the regions.",
        run=periodic.take_inventories,
        interval=timedelta(minutes=1),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    # This lists whole objects, while the inventory lists only metadata.
    PeriodicJob(
        name="retained_volumes",
        purpose="Finds volumes that have outlasted their claims.",
        run=periodic.find_retained_volumes,
        interval=timedelta(minutes=5),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="removals",
        purpose="Deletes the backups and orphans that are due for removal.",
        run=periodic.clean_up_regions,
        query_due=periodic.list_due_removals,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="release_checks",
        purpose="Checks that the regions have the images of the offered releases.",
        run=release_checks.verify_due,
        has_work=lambda: release_checks.query_unverified().exists(),
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="self_tests",
        purpose="Runs the self-tests of regions that operators have requested.",
        run=self_tests.run_queued,
        query_due=self_tests.query_queued,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="abandoned_self_tests",
        purpose="Cleans up after self-tests that were cut off.",
        run=self_tests.end_abandoned,
        query_due=self_tests.query_abandoned,
        interval=timedelta(minutes=1),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="draining",
        purpose="Plans a move for each cluster of a draining region.",
        run=draining.plan_moves,
        interval=timedelta(seconds=30),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="recoveries",
        purpose="Requests the automatic recoveries of a lost region’s clusters.",
        run=lost_regions.recover_due,
        query_due=lost_regions.query_due,
        interval=timedelta(seconds=5),
        time_limit=timedelta(minutes=5),
    ),
    PeriodicJob(
        name="move_remains",
        purpose="Deletes what moves have left in the clusters’ former regions.",
        run=remains.clear_due,
        query_due=remains.query_due,
        interval=timedelta(seconds=5),
        time_limit=timedelta(minutes=10),
    ),
    PeriodicJob(
        name="recovery_fences",
        purpose="Stops the old engines of recovered clusters through their backup stores.",
        run=remains.write_due_owners,
        has_work=lambda: remains.query_lacking_owner().exists(),
        interval=timedelta(seconds=5),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
)
