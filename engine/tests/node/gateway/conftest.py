import pytest
from tests.node.gateway.harness import Harness


@pytest.fixture
def harness():
    with Harness() as harness:
        yield harness
