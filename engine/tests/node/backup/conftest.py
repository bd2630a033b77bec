import pytest
from tests.node.backup.store import ACCESS_KEY, SECRET_KEY, Prefix, serving
from tests.node.process import NodeProcess


@pytest.fixture(scope="session")
def store(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("store")) as store:
        yield store


@pytest.fixture
def prefix(store, monkeypatch):
    monkeypatch.setenv("FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY", ACCESS_KEY)
    monkeypatch.setenv("FLOWPLANE_ENGINE_BACKUP_SECRET_KEY", SECRET_KEY)
    return Prefix(store)


@pytest.fixture
def node(tmp_path, prefix):
    with NodeProcess(tmp_path / "data", *prefix.options) as node:
        node.deploy()
        yield node
