"""Tell whether a node was started with its region's current settings, in any kind of region."""

from __future__ import annotations

import json
from collections.abc import Mapping
from hashlib import sha256

from provisioning.backends.engine.stores.store import BackupStore


def digest_settings(store: BackupStore | None, others: Mapping[str, object]) -> str:
    """Return a digest of the settings that a node reads only when it starts.

    The text is a stored format: any change to it restarts every replicated cluster. Empty settings are left out, so
    that a release can add one. The store's key and the sealing keys are left out because nodes read new ones while
    they run.
    """
    settings = {name: value for name, value in others.items() if value}
    if store is not None:
        settings["store"] = [store.location, store.region, store.path_style]
    return sha256(json.dumps(settings, sort_keys=True, default=str).encode()).hexdigest()[:16]


def is_outdated(started_with: str, current: str, *, misses_store: bool) -> bool:
    """Return whether a node needs a restart. One that Flowplane started before 0.4.0 has no digest to compare."""
    return started_with != current if started_with else misses_store
