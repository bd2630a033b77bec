"""Renew the engines' keys for their stores. That is no reconciliation, so a failing store delays no repair."""

from __future__ import annotations

import time
from datetime import datetime, timedelta

from django.db.models import F, QuerySet
from django.db.models.functions import Now

from provisioning import executor
from provisioning.backends.engine.stores.store_access import fingerprint_key
from provisioning.domain.releases import Feature, supports
from provisioning.domain.spec import Lifecycle
from provisioning.models import Release
from provisioning.models.stores import FolderRole, StoredFolder
from provisioning.services import store_folders
from tenants.db_time import database_now

BATCH = 50
BATCH_SECONDS = 20.0
CLAIM_TTL = timedelta(minutes=1)
RETRY_AFTER = timedelta(seconds=15)
# During a rolling restart, a worker with the earlier key may write that key back. So a change is made twice.
CONFIRM_AFTER = timedelta(minutes=3)


def releases_with_key_file() -> list[str]:
    """Return the releases whose engines can have a scoped key."""
    return [it for it in Release.objects.values_list("pk", flat=True) if supports(it, Feature.STORE_KEY_FILE)]


def query_due() -> QuerySet[StoredFolder]:
    """Return the folders whose key is due. The engines of paused clusters and regions go on archiving too."""
    return store_folders.unclaimed().filter(
        role=FolderRole.HOME,
        poll_at__lte=Now(),
        cluster__region=F("region_slug"),
        cluster__region__unreachable_since=None,
        cluster__lifecycle=Lifecycle.RUNNING,
        cluster__release__in=releases_with_key_file(),
    )


def request_renewal(region_slug: str) -> None:
    """Have all keys of a region checked, because its store or that store's key has changed."""
    StoredFolder.objects.filter(role=FolderRole.HOME, region_slug=region_slug).update(poll_at=Now())


def note_key(region_slug: str) -> None:
    """Mark the engines whose key is not from the store's present one, and make them due."""
    homes = StoredFolder.objects.filter(role=FolderRole.HOME, region_slug=region_slug, key_changed_at=None)
    homes.exclude(key_fingerprint=_find_fingerprint(region_slug)).update(key_changed_at=Now(), poll_at=Now())


def select_changing() -> QuerySet[StoredFolder]:
    """Select the homes whose running engines may have an earlier key. A stopped engine gets a new one at its start."""
    return StoredFolder.objects.exclude(key_changed_at=None).filter(
        role=FolderRole.HOME, cluster__lifecycle=Lifecycle.RUNNING, cluster__release__in=releases_with_key_file()
    )


def renew_due() -> None:
    """Renew the keys that are due."""
    due = query_due().filter(poll_at__lte=database_now()).order_by("poll_at")
    while folders := store_folders.claim_folders(due, BATCH, CLAIM_TTL):
        now, deadline = database_now(), time.monotonic() + BATCH_SECONDS
        for folder in (it for it in folders if time.monotonic() < deadline):
            row, folder.poll_at = folder.cluster, now + RETRY_AFTER
            with store_folders.noting_error(folder, "poll_error"):
                access = executor.backend_of(row.region_id, row.region.backend).store_access
                folder.poll_at = now + timedelta(seconds=access.renew_key(row.pk))
                _record_renewal(folder, now)
                if folder.key_changed_at:
                    folder.poll_at = min(folder.poll_at, folder.key_changed_at + CONFIRM_AFTER)
        store_folders.release(folders, "poll_at", "poll_error", "key_fingerprint", "key_changed_at")


def _find_fingerprint(region_slug: str) -> str:
    store = executor.store_of(region_slug)
    return fingerprint_key(store) if store else ""


def _record_renewal(folder: StoredFolder, now: datetime) -> None:
    fingerprint = _find_fingerprint(folder.region_slug)
    if folder.key_fingerprint != fingerprint:
        folder.key_changed_at = now if folder.key_fingerprint else None
        folder.key_fingerprint = fingerprint
    elif folder.key_changed_at and now >= folder.key_changed_at + CONFIRM_AFTER:
        folder.key_changed_at = None
