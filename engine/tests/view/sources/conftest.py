import pytest
from tests.node.process import NodeProcess
from tests.view.sources.reading import OPTIONS, SourceClient


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with NodeProcess(tmp_path_factory.mktemp("sources") / "data", *OPTIONS) as node:
        yield node


@pytest.fixture
def client(node, kafka):
    with SourceClient(node, kafka) as client:
        yield client
        client.delete_all()
    assert "source_crashed" not in node.errors
