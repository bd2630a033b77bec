"""The periodic jobs that work on backup stores, and on the keys of what they hold."""

from __future__ import annotations

from datetime import timedelta

from billing.services.usage import backup_storage
from provisioning.clock.declaration import PeriodicJob
from provisioning.monitoring import keys, stores
from provisioning.reconciler import periodic
from provisioning.services import store_usage
from provisioning.services.stores import (
    backup_damage,
    cluster_keys,
    store_cleanup,
    store_keys,
    store_sites,
    store_upkeep,
)

JOBS = (
    PeriodicJob(
        name="store_watch",
        purpose="Probes the backup stores, and plans the work on their folders.",
        run=stores.StoreWatch(),
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="store_cleanup",
        purpose="Deletes expired restore points and unused segments.",
        run=periodic.clean_up_store,
        query_due=store_cleanup.query_due,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=10),
        time_limit=timedelta(hours=1),
    ),
    PeriodicJob(
        name="store_usage",
        purpose="Measures what each cluster keeps in the backup store, for billing.",
        run=store_usage.measure_due_folders,
        query_due=backup_storage.query_due,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=30),
        time_limit=timedelta(hours=1),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="backup_checks",
        purpose="Checks that the store has every object of each backup.",
        run=backup_damage.check_due,
        query_due=backup_damage.query_due,
        max_wait=timedelta(hours=6),
        interval=timedelta(minutes=1),
        time_limit=timedelta(hours=1),
    ),
    PeriodicJob(
        name="store_keys",
        purpose="Renews the engines’ keys for their backup stores.",
        run=store_keys.renew_due,
        query_due=store_keys.query_due,
        interval=timedelta(seconds=5),
        time_limit=timedelta(minutes=5),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="store_upkeep",
        purpose="Fills new backup stores, checks second sites, and empties former stores.",
        run=store_upkeep.work_due,
        query_due=store_upkeep.query_due,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=5),
        time_limit=timedelta(hours=1),
    ),
    PeriodicJob(
        name="second_sites",
        purpose="Copies new backups, restore points and erasures to the second sites.",
        run=store_sites.update_due,
        has_work=store_sites.may_lack_copies,
        interval=timedelta(seconds=1),
        time_limit=timedelta(minutes=30),
        may_run_on_stale_database=True,
    ),
    # It also deletes the records of clusters that are gone, so it runs although no check is due.
    PeriodicJob(
        name="cluster_keys",
        purpose="Finds out which master keys and which authority each cluster needs.",
        run=cluster_keys.check_due,
        has_work=lambda: True,
        query_due=cluster_keys.query_due,
        max_wait=timedelta(hours=6),
        interval=timedelta(seconds=10),
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
    PeriodicJob(
        name="database_keys",
        purpose="Checks that the settings have every key that the database needs.",
        run=keys.keep_database_check,
        interval=keys.INTERVAL,
        time_limit=timedelta(minutes=10),
        may_run_on_stale_database=True,
    ),
)
