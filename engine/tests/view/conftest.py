import math

import pytest
from flowplane_engine.view.stalls import finder
from tests.node.process import NodeProcess
from tests.servers.kafka import running_kafka
from tests.servers.token_endpoint import TokenEndpoint
from tests.view.client import ViewClient


def pytest_itemcollected(item):
    if "kafka" in item.fixturenames:
        item.add_marker("servers")


@pytest.fixture(autouse=True)
def _never_rest(monkeypatch):
    """A search for stalls that a garbage collection has slowed would be kept until the simulated clock moves."""
    monkeypatch.setattr(finder, "_COSTLY_MS", math.inf)


@pytest.fixture
def node(tmp_path):
    with NodeProcess(tmp_path / "data", "--view", "yes") as node:
        yield node


@pytest.fixture
def client(node):
    with ViewClient(node.port, retries=True) as client:
        yield client


@pytest.fixture(scope="session")
def kafka(tmp_path_factory):
    with running_kafka(tmp_path_factory.mktemp("kafka")) as kafka:
        yield kafka


@pytest.fixture
def token_endpoint(tmp_path, kafka):
    with TokenEndpoint(tmp_path, kafka) as endpoint:
        yield endpoint
