import pytest
from tests.node.gateway.harness import Harness
from tests.node.rest.client import Rest


@pytest.fixture
def harness():
    with Harness() as harness:
        yield harness


@pytest.fixture
def rest(harness):
    with Rest(harness.port) as rest:
        yield rest
