"""Trims a cluster's archive with the control plane's own cleanup, but with a retention of minutes instead of days.

It prints how many segments it has deleted.
"""

from __future__ import annotations

import argparse
import os
from datetime import UTC, datetime, timedelta
from uuid import UUID

from provisioning.backends.engine.stores.cleanup import StoreFolder
from provisioning.backends.engine.stores.expiry import NEW_CHAIN_GRACE, ExpiryRules
from provisioning.backends.engine.stores.manifests import parse_segment
from provisioning.backends.engine.stores.store import BackupStore, StoreClient


def trim(folder: StoreFolder, retention: timedelta, kept_backup: int) -> int:
    """Delete the earlier backups, and the archive before the retention. Return the number of deleted segments."""
    points_from = datetime.now(UTC) - retention
    rules = ExpiryRules(
        # A new chain is normally spared for an hour. This time shortens that to the retention.
        now=points_from + NEW_CHAIN_GRACE,
        points_from=points_from,
        is_archiving=True,
        kept=frozenset({kept_backup}),
        removed=frozenset(range(kept_backup)),
    )
    segments = 0
    while True:
        plan = folder.plan_cleanup(rules, completed=rules.kept)
        if plan.error_message:
            raise SystemExit(plan.error_message)
        folder.delete(plan.expired)
        segments += sum(parse_segment(version.key) is not None for version in plan.expired)
        if not plan.has_more:
            return segments


def main() -> None:
    """Take the store from the same options and environment variables as a node."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--backup-endpoint", required=True)
    parser.add_argument("--backup-bucket", required=True)
    parser.add_argument("--backup-prefix", type=UUID, required=True)
    parser.add_argument("--retention", type=float, required=True, metavar="SECONDS")
    parser.add_argument("--kept-backup", type=int, required=True)
    options = parser.parse_args()
    store = BackupStore(
        endpoint=options.backup_endpoint,
        region="us-east-1",
        bucket=options.backup_bucket,
        access_key=os.environ["FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY"],
        secret_key=os.environ["FLOWPLANE_ENGINE_BACKUP_SECRET_KEY"],
    )
    folder = StoreFolder(StoreClient(store), options.backup_prefix)
    print(trim(folder, timedelta(seconds=options.retention), options.kept_backup))


if __name__ == "__main__":
    main()
