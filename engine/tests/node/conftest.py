import pytest
from tests.node.process import NodeProcess


@pytest.fixture
def node(tmp_path):
    with NodeProcess(tmp_path / "data") as node:
        yield node
