import pytest
from tests.node.process import NodeProcess
from tests.view.http_connectors.parts import OPTIONS, SECRET, ConnectorClient, EchoServer


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    folder, environment = tmp_path_factory.mktemp("node") / "data", {"FLOWPLANE_ENGINE_SECRET_USER": "ann"}
    with NodeProcess(folder, *OPTIONS, "--partitions", "2", environment=environment) as node:
        yield node
        assert " ERROR " not in node.errors
        assert SECRET not in node.errors
    files = [it.name for it in folder.rglob("*") if it.is_file() and SECRET.encode() in it.read_bytes()]
    assert files == ["secrets.json"]


@pytest.fixture(scope="module")
def client(node):
    with ConnectorClient(node.port, retries=True) as client:
        client.ask("connectors")
        client.store_secret("KEY", SECRET)
        yield client


@pytest.fixture
def server():
    with EchoServer() as server:
        yield server
