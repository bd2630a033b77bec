"""The cluster manifest: identity and desired state, stored on the namespace in case the database row is lost."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from provisioning.backends.kubernetes.kinds import Object, notes_in
from provisioning.backends.kubernetes.names import CARD, FORMER_STOPPED
from provisioning.spec import DesiredCluster, is_managed


def card_of(desired: DesiredCluster) -> str:
    """Return a cluster's manifest as the value of the namespace annotation."""
    manifest = {**desired.card, "spec_generation": desired.spec_generation, "audience": desired.audience}
    return json.dumps(manifest, sort_keys=True)


def card_in(namespace: Object) -> Mapping[str, Any]:
    """Return the manifest on a namespace, or {} if it is missing or unreadable."""
    try:
        manifest = json.loads(notes_in(namespace).get(CARD, ""))
    except ValueError:
        return {}
    return manifest if isinstance(manifest, dict) else {}


def release_left_alone(namespace: Object) -> str:
    """Return the release of the namespace's former engine, or "" if it has none or the owner has stopped it."""
    release = str(card_in(namespace).get("release", ""))
    return "" if is_managed(release) or FORMER_STOPPED in notes_in(namespace) else release
