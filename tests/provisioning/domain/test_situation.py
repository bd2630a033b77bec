"""What a situation derives from its facts."""

import pytest

from provisioning.domain.enums import OperationKind, OperationState
from provisioning.domain.situation import OperationSituation
from tests.provisioning.policy.situations import SITUATIONS


def test_only_an_untouched_former_engine_is_merely_observed():
    assert {name for name, situation in SITUATIONS.items() if situation.is_observe_only} == {
        "former",
        "former deletion",
    }


@pytest.mark.parametrize(
    ("state", "error_code", "expected"),
    [
        (OperationState.RUNNING, "", False),
        (OperationState.RUNNING, "no_capacity", True),
        (OperationState.FAILED, "stalled", True),
        (OperationState.CANCELLED, "superseded", False),
        (OperationState.SUCCEEDED, "forced", False),
    ],
)
def test_an_operation_is_failing_until_it_ends_otherwise(state, error_code, expected):
    assert OperationSituation(OperationKind.DELETE, state, error_code=error_code).is_failing is expected
