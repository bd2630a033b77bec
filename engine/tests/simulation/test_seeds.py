"""Under faults, cells give every instance the path that one partition gives it, and the healthy cells go on."""

import pytest
from tests.simulation.judge import describe, find_violations
from tests.simulation.run import Run


@pytest.mark.parametrize("seed", range(8))
def test_cells_keep_the_guarantees(seed):
    run = Run(seed)

    violations = find_violations(run)

    assert not violations, describe(run, violations)


def test_a_seed_repeats_every_record_at_the_same_time():
    assert Run(9).written == Run(9).written
