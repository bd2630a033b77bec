import pytest
from tests.node.process import NodeProcess
from tests.view.connectors.parts import OPTIONS, SECRET, ConnectorClient, EchoServer
from tests.view.receiver import Receiver


@pytest.fixture(scope="module")
def tls_server(tmp_path_factory):
    with Receiver(tmp_path_factory.mktemp("tls")) as server:
        yield server


@pytest.fixture(scope="module")
def node(tmp_path_factory, tls_server):
    folder, environment = tmp_path_factory.mktemp("node") / "data", {"FLOWPLANE_ENGINE_SECRET_USER": "ann"}
    environment["SSL_CERT_FILE"] = str(tls_server.certificate)
    with NodeProcess(folder, *OPTIONS, "--partitions", "2", environment=environment) as node:
        yield node
        assert " ERROR " not in node.errors
        assert SECRET not in node.errors
        # After a kill, the log's server would still be renaming files.
        assert node.stop() == 0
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
