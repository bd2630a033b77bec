"""Which changes of a cluster's settings delete something or lift a guard. They need the right to delete."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from provisioning.domain.enums import Stage


def destructive_settings(changes: Mapping[str, Sequence[Any]], *, lost_backups: int) -> dict[str, str]:
    """Return the effect of each such change, by field. `lost_backups` counts those that a new schedule deletes."""
    effects = {field: _effect_of(field, before, after, lost_backups) for field, (before, after) in changes.items()}
    return {field: effect for field, effect in effects.items() if effect}


def _effect_of(field: str, before: Any, after: Any, lost_backups: int) -> str:
    match field:
        case "backups_kept" if after < before:
            return f"Keeping {after} instead of {before} scheduled backups deletes the older ones."
        case "backup_every_hours" if not after:
            return "Without a schedule, no further backups are taken."
        case "backup_every_hours" if (after < before or not before) and lost_backups:
            return "More frequent backups replace the older ones sooner, unless you also keep more of them."
        case "archive_days" if after < before:
            return f"The log archive loses {before - after} of its {before} day{'s' if before > 1 else ''}."
        case "is_protected" if not after:
            return "Without its protection, the cluster can be deleted."
        case "stage" if after == Stage.DEV:
            return "A budget or a schedule can suspend an unprotected development cluster without a confirmation."
        case _:
            return ""
