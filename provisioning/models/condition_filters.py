"""Filter clusters by their stored conditions."""

from __future__ import annotations

from django.db.models import Q

from provisioning.domain.enums import ConditionStatus, ConditionType


def has_condition(
    kind: ConditionType | None = None, status: str | None = None, *, reason: str | None = None, path: str = ""
) -> Q:
    """Return the filter for a condition with all the given parts. `path` leads to the cluster, as in "cluster__"."""
    parts = {"type": kind, "status": status, "reason": reason}
    condition = {name: value for name, value in parts.items() if value is not None}
    return Q((f"{path}conditions__contains", [condition]))


IS_AVAILABLE = has_condition(ConditionType.AVAILABLE, ConditionStatus.TRUE)
IS_UNAVAILABLE = has_condition(ConditionType.AVAILABLE, ConditionStatus.FALSE)
IS_STALLED = has_condition(ConditionType.STALLED, ConditionStatus.TRUE)
LACKS_NODE = has_condition(ConditionType.NODES_HEALTHY)
