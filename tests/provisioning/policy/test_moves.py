"""When a cluster may move or be recovered, and what waits for that."""

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

import pytest

from provisioning.domain.enums import OperationKind
from provisioning.domain.health import Health
from provisioning.domain.situation import FormerEngineStatus, RegionStatus, Rollout, Situation
from provisioning.domain.spec import Lifecycle
from provisioning.policy import change_refusal
from provisioning.policy.moves import recoverable
from tests.engine_releases import CURRENT_RELEASE, OLDER_RELEASE

SILENT = RegionStatus(unreachable_since=datetime(2026, 1, 1, tzinfo=UTC))
LOST = replace(SILENT, is_lost=True)


request_move = partial(change_refusal, OperationKind.MOVE)
request_suspension = partial(change_refusal, OperationKind.SUSPEND)


@pytest.mark.parametrize(
    ("rule", "facts", "reason"),
    [
        (request_move, {"health": Health(serves=True)}, ""),
        (request_move, {"lifecycle": Lifecycle.SUSPENDED}, ""),
        (request_move, {}, "healthy"),
        (request_move, {"has_store": False}, "backup store"),
        (request_move, {"former_engine": FormerEngineStatus(has_data=True)}, "old data"),
        (request_move, {"region": SILENT}, "unreachable"),
        (request_move, {"operation": OperationKind.RESIZE}, "resize"),
        (recoverable, {"region": LOST}, ""),
        (recoverable, {"is_recovering": True}, ""),
        (recoverable, {"region": SILENT}, "lost"),
        (recoverable, {"region": RegionStatus(is_lost=True)}, "Move it"),
        (recoverable, {"region": LOST, "rollout": Rollout(OLDER_RELEASE)}, "upgrade"),
        (request_suspension, {"operation": OperationKind.MOVE}, "moving"),
        (request_suspension, {"operation": OperationKind.MOVE, "has_switched": True}, ""),
    ],
)
def test_a_refusal_names_its_reason(rule, facts, reason):
    refusal = rule(Situation(CURRENT_RELEASE, **facts))
    assert reason in refusal.message if reason else refusal is None
