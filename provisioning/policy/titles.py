"""What an operation is called, where that depends on its changes. `kinds` names these functions.

Each returns "" if the kind's own title fits. The operation that follows a cancelled rollout has the same kind as the
cancelled one, and moves the release or the timeline the other way.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from provisioning.domain.releases import version_order

Changes = Mapping[str, Sequence[Any]]


def for_upgrade(changes: Changes) -> str:
    if "release" not in changes:
        return ""
    before, after = map(version_order, changes["release"])
    return "Roll back the cancelled upgrade" if after < before else ""


def for_downgrade(changes: Changes) -> str:
    if "release" not in changes:
        return ""
    before, after = map(version_order, changes["release"])
    return "Roll back the cancelled downgrade" if after > before else ""


def for_restore(changes: Changes) -> str:
    if "data_epoch" in changes:
        before, after = map(int, changes["data_epoch"])
        if after < before:
            return "Roll back the cancelled restore"
    return "Restore to a point in time" if "as_of" in changes else ""
