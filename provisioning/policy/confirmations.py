"""Which clusters Flowplane may interrupt by itself only after a person has confirmed that."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from provisioning.domain.enums import Stage


def needs_confirmation(stage: str, *, is_protected: bool) -> bool:
    """Return whether such a cluster needs a person's confirmation to be interrupted automatically."""
    return stage != Stage.DEV or is_protected


def voids_confirmation(changes: Mapping[str, Sequence[object]]) -> bool:
    """Return whether an update makes a cluster production or protected. No earlier confirmation covers that."""
    after = {name: values[-1] for name, values in changes.items()}
    return after.get("stage") == Stage.PROD or after.get("is_protected") is True
