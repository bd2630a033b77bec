"""When an operator may let a cluster continue without its lost data."""

from dataclasses import replace

import pytest

from provisioning.domain.data_loss import DataLoss
from provisioning.domain.situation import Situation
from provisioning.domain.spec import Lifecycle
from provisioning.policy.data_loss import able_to_continue

LOST = Situation("1.8.0", data_loss=DataLoss((0, 1), (2,)))


def test_a_running_cluster_with_a_survivor_can_continue():
    assert able_to_continue(LOST) is None


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({"release": "1.7.0"}, "needs release 1.8.0"),
        ({"lifecycle": Lifecycle.SUSPENDED}, "suspended"),
        ({"data_loss": None}, "does not report"),
        ({"data_loss": DataLoss((0, 1, 2), (3,), absent_nodes=(4,))}, "cannot reach node 4"),
        ({"data_loss": DataLoss((0, 1, 2), ())}, "No node has data"),
    ],
)
def test_a_refusal_names_its_reason(facts, reason):
    assert reason in able_to_continue(replace(LOST, **facts)).message
