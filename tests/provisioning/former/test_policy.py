"""The preconditions that concern a former engine."""

from dataclasses import replace

import pytest

from provisioning.domain.enums import FormerState, OperationKind
from provisioning.domain.situation import Rollout
from provisioning.policy import change_refusal
from tests.provisioning.policy.situations import SITUATIONS, STOPPED, code_of


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"is_protected": True}, "deletion_protected"),
        ({"rollout": Rollout()}, "change_under_way"),
        ({"operation": OperationKind.RESIZE}, "change_under_way"),
        ({"operation": OperationKind.START_NEW_ENGINE}, None),
        ({"is_protected": True, "former_engine": replace(STOPPED, state=FormerState.DELETED)}, None),
    ],
)
def test_deleting_old_data_after_the_move(fields, code):
    assert code_of(change_refusal(OperationKind.DELETE_FORMER, replace(SITUATIONS["moved"], **fields))) == code
