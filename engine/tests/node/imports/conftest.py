import pytest
from tests.node.camunda7.client import Api
from tests.node.cells.cells import Cells
from tests.node.imports.engines import PAGE_LIMIT, Engines
from tests.node.process import NodeProcess
from tests.servers.camunda7 import running_camunda7


@pytest.fixture(scope="package")
def theirs():
    limit = {"camunda.bpm.generic-properties.properties.queryMaxResultsLimit": PAGE_LIMIT}
    with running_camunda7(limit) as client, Api(client.base_url.port) as api:
        yield api


@pytest.fixture(scope="package")
def one_node(tmp_path_factory):
    folder = tmp_path_factory.mktemp("node") / "data"
    with NodeProcess(folder, "--view", "yes", "--partitions", "2") as node, Api(node.port, retries=True) as api:
        api.choose_zone()
        yield api


@pytest.fixture(scope="package")
def two_cells(tmp_path_factory):
    """The client calls the second cell, which has neither the record of the import nor the first word on models."""
    with Cells(tmp_path_factory.mktemp("cells"), "--view", "yes") as cells:
        cells.wait_until_healthy()
        with Api(cells.nodes[1].port, retries=True) as api:
            api.choose_zone()
            yield api


@pytest.fixture
def engines(request, theirs):
    both = Engines(theirs, request.getfixturevalue(getattr(request, "param", "one_node")))
    yield both
    both.clear()
