"""Parameters for tests that repeat one guarantee over many cases."""

import pytest

CHAOS = pytest.mark.chaos


def seeds(count):
    """Return seeds. `make test` runs the first twentieth, the suites the first sixth, and `make chaos` the rest."""
    return [
        pytest.param(seed, marks=() if seed * 20 < count else pytest.mark.product if seed * 6 < count else CHAOS)
        for seed in range(count)
    ]


def sample(cases, *, in_ci):
    """Return the cases as parameters. Those that are not `in_ci` are left to `make chaos`."""
    cases = list(cases)
    assert set(in_ci) <= set(cases)
    return [
        pytest.param(*(case if isinstance(case, tuple) else (case,)), marks=() if case in in_ci else CHAOS)
        for case in cases
    ]
