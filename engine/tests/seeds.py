"""Seeds for generated cases."""

import pytest


def seeds(count):
    """Return parameters of which `make test` runs the first tenth, and `make test-product` the others."""
    return [pytest.param(seed, marks=() if seed * 10 < count else pytest.mark.product) for seed in range(count)]
