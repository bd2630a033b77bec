"""Who a cluster is and how it is wished, noted on its namespace for the day on which its row is lost."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from provisioning.backends.kubernetes.kinds import Object, notes_in
from provisioning.backends.kubernetes.names import CARD, FORMER_STOPPED
from provisioning.spec import DesiredCluster, is_managed


def card_of(desired: DesiredCluster) -> str:
    """Return a cluster's card, as its namespace gets it."""
    card = {**desired.card, "spec_generation": desired.spec_generation, "audience": desired.audience}
    return json.dumps(card, sort_keys=True)


def card_in(namespace: Object) -> Mapping[str, Any]:
    """Return the card that a namespace has, {} where it has none that can be read."""
    try:
        card = json.loads(notes_in(namespace).get(CARD, ""))
    except ValueError:
        return {}
    return card if isinstance(card, dict) else {}


def release_left_alone(namespace: Object) -> str:
    """Return the release of a namespace's former engine until its owner has stopped it, else ""."""
    release = str(card_in(namespace).get("release", ""))
    return "" if is_managed(release) or FORMER_STOPPED in notes_in(namespace) else release
