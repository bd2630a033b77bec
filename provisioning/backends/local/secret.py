"""The secret with which a cluster's nodes authenticate each other. It exists only in the cluster's folder."""

from __future__ import annotations

import secrets

from provisioning.backends.local.files import read_json, write_json
from provisioning.backends.local.layout import ClusterFolder

SECRET_BYTES = 32


def read_secret(cluster: ClusterFolder) -> str:
    """Return the cluster's secret, or "" if it has none."""
    return str(read_json(cluster.secret).get("secret", ""))


def ensure_secret(cluster: ClusterFolder) -> None:
    """Create the secret unless it exists. The engine user cannot read the file; nodes get it in their environment."""
    if not read_secret(cluster):
        write_json(cluster.secret, {"secret": secrets.token_hex(SECRET_BYTES)}, is_durable=True)
