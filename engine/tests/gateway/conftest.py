import pytest
from tests.gateway.harness import Harness


@pytest.fixture
def harness():
    with Harness() as harness:
        yield harness
