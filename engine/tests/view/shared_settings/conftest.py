import pytest
from tests.view.receiver import Receiver
from tests.view.shared_settings.parts import CellClient, running_cells


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with running_cells(tmp_path_factory.mktemp("cells")) as cluster:
        yield cluster


@pytest.fixture
def first(cluster):
    with CellClient(cluster.nodes[0].port, retries=True) as client:
        yield client


@pytest.fixture
def second(cluster):
    with CellClient(cluster.nodes[1].port, retries=True) as client:
        yield client


@pytest.fixture
def receiver(tmp_path):
    with Receiver(tmp_path) as receiver:
        yield receiver
