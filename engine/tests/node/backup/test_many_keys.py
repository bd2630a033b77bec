"""The disk bounds the idempotency keys, and the memory does not."""

import re
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

import grpc
import pytest
from tests.node.backup.store import back_up
from tests.node.cluster.client import Client
from tests.node.cluster.nodes import Cluster
from tests.node.keyed_starts import add_keys, hours_later, name_keys, start_all
from tests.node.process import ROOT, NodeProcess
from tests.node.small_disk import mounted
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults
LIMIT = "--memory-limit", "192"
CODE_MEGABYTES = 32


def read_megabytes(node, figure):
    return int(re.search(rf"{figure}:\s+(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) // 1024


@contextmanager
def watching_own_memory(cluster):
    """Check the nodes' memory without the pages of files while they start, and then begin their peaks anew.

    Reading one byte of a downloaded snapshot can map a megabyte of the system's cache of files. That takes no further
    memory, but for a moment the peak counts the whole file.
    """
    samples = []
    is_over = threading.Event()

    def watch():
        while not is_over.wait(0.005):
            for node in list(cluster.nodes.values()):
                if node.process is not None and node.process.poll() is None:
                    samples.append(read_megabytes(node, "RssAnon"))

    with ThreadPoolExecutor(1) as pool:
        watcher = pool.submit(watch)
        try:
            yield
        finally:
            is_over.set()
        watcher.result()
    assert max(samples) < 192 - CODE_MEGABYTES
    for node in cluster.running.values():
        Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")


def check_keys(client, known, count):
    assert start_all(client, known) == known
    for node in client.running.values():
        node.wait_until(lambda node=node: node.status()["idempotency_keys"] == count)
        assert node.status()["reason"] == ""
        assert read_megabytes(node, "VmHWM") < 192


@pytest.mark.parametrize("count", [500_000, pytest.param(5_000_000, marks=pytest.mark.chaos)])
def test_keys_outlast_snapshots_kills_a_restore_and_a_failover_and_then_expire(tmp_path, prefix, count):
    with NodeProcess(tmp_path / "single", *LIMIT, *prefix.options) as node:
        client = Client({0: node})
        node.deploy()
        node.stop()
        known = add_keys(node, count)
        older = list(known)[:100]
        node.start()
        known |= start_all(client, name_keys("single"))
        assert node.request("/snapshot", "POST", seconds=300)[0] == 200
        check_keys(client, known, count + 40)
        node.kill()
        node.start()
        assert back_up(node) == "done"
        check_keys(client, known, count + 40)
    shutil.rmtree(node.folder)

    cluster = Cluster(tmp_path, *LIMIT, *prefix.restoring(1), partitions=1)
    with ExitStack() as stack:
        with watching_own_memory(cluster):
            stack.enter_context(cluster)
        known |= start_all(cluster, name_keys("restored"))
        cluster.kill_machine(cluster.leaders()[1])
        check_keys(cluster, known, count + 80)

        cluster.stop_all()
        cluster.start(0, 1, 2, program=hours_later(14))
        renewed = start_all(cluster, older)
        assert set(renewed.values()).isdisjoint(known.values())
        check_keys(cluster, known | renewed, count // 2 + 180)


def test_a_shortage_is_reported_beforehand_and_ends_when_the_keys_expire(tmp_path):
    with NodeProcess(tmp_path / "seed") as seed:
        seed.deploy()
        seed.stop()
        known = add_keys(seed, 500_000)
    (tmp_path / "disk").mkdir()
    with mounted(tmp_path / "disk", 400) as disk:
        shutil.copytree(seed.folder, disk.contents / "data")
        node = NodeProcess(disk.path / "data", *LIMIT, "--view", "yes", wrapper=[*disk.enter, "env", "-C", ROOT])
        with node, ViewClient(node.port) as view:
            client = Client({0: node})
            disk.fill(200)
            node.wait_until(lambda: "500,000 idempotency keys" in view.request("GET", "stalls").text)
            assert view.request("GET", "limits").json()["shortages"] == ["disk_for_keys"]
            assert start_all(client, ["still accepted"])

            node.stop()
            disk.free()
            disk.fill(135)
            node.start()
            with pytest.raises(grpc.RpcError, match="disk is nearly full"):
                node.create()
            assert start_all(client, known) == known

            node.stop()
            node.start(*hours_later(26))
            assert start_all(client, ["accepted again"])
