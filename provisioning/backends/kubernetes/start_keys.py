"""Which sealing key a container has got in its environment. Pure."""

from __future__ import annotations

from datetime import datetime, timedelta

from provisioning.backends.engine.stores.encryption import first_key_id
from provisioning.backends.kubernetes.objects.kinds import Object, meta, secret_entry

SEALING_KEYS = "sealing-keys"
# The API server's times are whole seconds, and a kubelet reads the Secret a moment before the process starts.
_MARGIN = timedelta(seconds=3)


def find_start_key(secret: Object | None, started_at: datetime) -> str:
    """Return the id of the Secret's first key, or "" if the Secret may have changed since that start."""
    writes = meta(secret or {}).get("managedFields") or ()
    changed_at = max((datetime.fromisoformat(write["time"]) for write in writes if "time" in write), default=None)
    if changed_at is None or started_at < changed_at + _MARGIN:
        return ""
    return first_key_id(secret_entry(secret, "keys").decode(errors="replace"))
