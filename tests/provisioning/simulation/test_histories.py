"""Seeded histories keep the rule for operations. `ARGS='-k [172]'` repeats one, with the same result."""

import pytest

from provisioning.domain.enums import OperationKind
from tests.provisioning.simulation.histories import run_history
from tests.provisioning.simulation.requests import REQUESTS

QUICK_SEEDS = 4
SEEDS = [pytest.param(seed, marks=() if seed < QUICK_SEEDS else pytest.mark.chaos) for seed in range(2000)]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_history_keeps_the_rule(world, seed):
    with world.explaining_failures():
        run_history(world, seed)


def test_every_kind_of_operation_can_be_requested():
    assert set(OperationKind) <= set(REQUESTS)
