"""The preconditions of changes."""

import pytest

from provisioning.domain.enums import OperationKind
from provisioning.domain.health import Health
from provisioning.domain.situation import Rollout
from provisioning.policy import change_refusal
from tests.provisioning.policy.situations import MAINTENANCE, SITUATIONS, healthy


@pytest.mark.parametrize(
    ("situation", "sentence"),
    [
        (SITUATIONS["suspended"], "Resume the cluster first."),
        (SITUATIONS["unhealthy"], "conditions say what it is waiting for"),
        (healthy(health=Health(), region=MAINTENANCE), "when the region’s maintenance ends"),
        (healthy(operation=OperationKind.BACK_UP), "A backup of this cluster is in progress."),
        (SITUATIONS["deleting"], "can no longer be undone"),
    ],
)
def test_a_refusal_says_what_to_do(situation, sentence):
    assert sentence in change_refusal(OperationKind.BACK_UP, situation).message


@pytest.mark.parametrize(
    ("situation", "sentence"),
    [
        (SITUATIONS["upgrading"], "The upgrade from 1.2.0 to 1.2.1 is in progress."),
        (SITUATIONS["upgrade failed"], "has failed. Retry or cancel it. If it cannot be cancelled, restore a backup."),
        (healthy(rollout=Rollout()), "The restore of a backup has failed. Retry or cancel it."),
    ],
)
def test_a_refusal_during_a_rollout_says_what_to_do(situation, sentence):
    assert sentence in change_refusal(OperationKind.SUSPEND, situation).message
