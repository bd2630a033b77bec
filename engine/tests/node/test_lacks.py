"""A lack of descriptors or permissions is never taken for damage, and clients cannot cause one."""

import errno
import resource
import socket
from contextlib import ExitStack, closing, contextmanager, suppress

import grpc
import psutil
import pytest
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.core.state.state import State
from flowplane_engine.protocol.entries import Mark
from flowplane_engine.protocol.roles import Generation
from flowplane_engine.storage.page_file import PageFile
from flowplane_engine.storage.snapshots import SnapshotFolder
from tests.node.process import PAGING_ALL, WITHOUT_PAGING, NodeProcess

# In a user namespace without a mapping, not even root may override the mode of a file.
WITHOUT_PRIVILEGES = "unshare", "--user"


@contextmanager
def without_descriptors(pid=0):
    allowed = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, allowed[1]))
    try:
        yield
    finally:
        resource.prlimit(pid, resource.RLIMIT_NOFILE, allowed)


def test_a_snapshot_that_cannot_be_opened_still_counts(tmp_path):
    snapshots = SnapshotFolder(tmp_path)
    snapshots.save(7, Engine(State(1, 1)).list_tables)

    with without_descriptors():
        positions = snapshots.positions

    assert positions == [7]


@pytest.mark.parametrize("kind", [Generation, Mark])
def test_a_mark_that_cannot_be_opened_is_not_taken_for_missing(tmp_path, kind):
    kind().write(tmp_path)

    with pytest.raises(OSError, match="Too many open files"), without_descriptors():
        kind.read(tmp_path)


def test_a_page_file_that_cannot_be_opened_is_not_damaged(tmp_path, caplog):
    with closing(PageFile(tmp_path / "pages")) as file, pytest.raises(PagesFailed) as failure, without_descriptors():
        file.put(1, 1, b"page", [])

    assert failure.value.errno == errno.EMFILE
    assert "damaged" not in caplog.text


@pytest.mark.faults
def test_a_node_raises_its_soft_limit(tmp_path):
    with NodeProcess(tmp_path, wrapper=("prlimit", "--nofile=256:1024")) as node:
        assert psutil.Process(node.process.pid).rlimit(resource.RLIMIT_NOFILE) == (1024, 1024)


@pytest.mark.faults
def test_clients_cannot_take_the_descriptors_of_the_storage(tmp_path):
    with NodeProcess(tmp_path, program=PAGING_ALL, wrapper=("prlimit", "--nofile=128")) as node, ExitStack() as clients:
        node.deploy()
        for _ in range(200):
            clients.enter_context(socket.create_connection(("127.0.0.1", node.port)))
        node.wait_until(lambda: "clients_refused limit=open_files" in node.errors)

        created = {node.create() for _ in range(20)}

        assert node.request("/snapshot", "POST")[0] == 200
        assert node.waiting_instances() == created


@pytest.mark.faults
def test_a_node_that_has_run_out_of_descriptors_says_so_and_recovers(tmp_path):
    with NodeProcess(tmp_path, program=PAGING_ALL) as node:
        node.deploy()
        node.request("/snapshot", "POST")

        with without_descriptors(node.process.pid):
            while "node_blocked" not in node.errors:
                with suppress(grpc.RpcError):
                    node.create()

        node.wait_until(lambda: node.status()["state"] == "serving")
        assert "node_blocked problem=lacks_resources" in node.errors
        assert "damaged" not in node.errors


@pytest.mark.faults
@pytest.mark.parametrize("pattern", ["snapshots/*.snapshot", "snapshots/pages/pages.db", "snapshots/pages/head"])
def test_a_node_waits_for_a_file_that_it_may_not_read(tmp_path, pattern):
    program = PAGING_ALL if "pages" in pattern else WITHOUT_PAGING
    with NodeProcess(tmp_path, program=program, wrapper=WITHOUT_PRIVILEGES) as node:
        node.deploy()
        created = {node.create() for _ in range(5)}
        node.stop()
        (file,) = tmp_path.glob(pattern)
        file.chmod(0)

        node.launch()

        node.wait_until(lambda: node.status()["reason"] == "folder_not_writable")
        file.chmod(0o600)
        node.wait_until(lambda: node.status()["state"] == "serving")
        assert node.waiting_instances() == created
        assert "damaged" not in node.errors


@pytest.mark.faults
def test_a_log_that_the_node_may_not_read_is_not_damaged(tmp_path):
    with NodeProcess(tmp_path, wrapper=WITHOUT_PRIVILEGES) as node:
        node.deploy()
        node.stop()
        (tmp_path / "log/jetstream").chmod(0o300)

        status, line = node.fail_to_start()

        (tmp_path / "log/jetstream").chmod(0o700)
        assert status == 8
        assert "Permission denied" in line
