"""Seeded histories of a fleet: changed values reach every cluster, and one cluster's fault holds up no other."""

import pytest

from tests.provisioning.simulation.fleet_histories import run_history_of_fleet

# A mistyped value and a replaced pool, each beside an unscheduled pod, and new keys beside a restart that stands still.
QUICK_SEEDS = (2, 8, 11)
SEEDS = [pytest.param(seed, marks=() if seed in QUICK_SEEDS else pytest.mark.chaos) for seed in range(200)]


@pytest.mark.parametrize("seed", SEEDS)
def test_a_fleets_history_keeps_the_rules(world, seed):
    with world.explaining_failures():
        run_history_of_fleet(world, seed)
