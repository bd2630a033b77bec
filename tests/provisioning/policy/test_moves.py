"""When a cluster may move or be recovered, and what waits for that."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from provisioning.domain.enums import OperationKind
from provisioning.domain.situation import FormerEngineStatus, RegionStatus, Rollout, Situation
from provisioning.domain.spec import Lifecycle
from provisioning.policy.moves import movable, not_moving, recoverable
from tests.engine_releases import CURRENT_RELEASE, OLDER_RELEASE

SILENT = RegionStatus(unreachable_since=datetime(2026, 1, 1, tzinfo=UTC))
LOST = replace(SILENT, is_lost=True)


@pytest.mark.parametrize(
    ("rule", "facts", "reason"),
    [
        (movable, {"is_available": True}, ""),
        (movable, {"lifecycle": Lifecycle.SUSPENDED}, ""),
        (movable, {}, "healthy"),
        (movable, {"has_store": False}, "backup store"),
        (movable, {"former_engine": FormerEngineStatus(has_data=True)}, "old data"),
        (movable, {"region": SILENT}, "unreachable"),
        (movable, {"operation": OperationKind.RESIZE}, "resize"),
        (recoverable, {"region": LOST}, ""),
        (recoverable, {"is_recovering": True}, ""),
        (recoverable, {"region": SILENT}, "lost"),
        (recoverable, {"region": RegionStatus(is_lost=True)}, "Move it"),
        (recoverable, {"region": LOST, "rollout": Rollout(OLDER_RELEASE)}, "upgrade"),
        (not_moving, {"operation": OperationKind.MOVE}, "moving"),
        (not_moving, {"operation": OperationKind.MOVE, "has_switched": True}, ""),
    ],
)
def test_a_refusal_names_its_reason(rule, facts, reason):
    refusal = rule(Situation(CURRENT_RELEASE, **facts))
    assert reason in refusal.message if reason else refusal is None
