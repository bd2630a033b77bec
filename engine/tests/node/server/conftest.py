import pytest
from tests.node.server.service import Client, Service


@pytest.fixture
def service():
    with Service() as service:
        yield service


@pytest.fixture
def client(service):
    with Client(service.port) as client:
        yield client
