"""The local backend's files, ports and processes for a cluster of several nodes. The nodes are sleeping programs."""

import shutil
import signal
import socket
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

from common.errors import Permanent, Temporary
from flowplane_shared.proxy import Proxy
from provisioning.backends.engine.node import DAMAGE_MESSAGE, NodeReport, NodeStatus
from provisioning.backends.local import starting, status
from provisioning.backends.local.capacity import DISK_WATERMARK_MIB
from provisioning.backends.local.environment import build_environment
from provisioning.backends.local.ports import read_ports
from provisioning.backends.local.process import find_holders
from provisioning.backends.local.secret import read_secret
from provisioning.backends.local.stop_all import stop_all
from provisioning.domain.data_loss import DataLoss
from provisioning.domain.former import FormerEngine
from provisioning.domain.spec import BackupRef, DesiredData, DesiredRelease
from provisioning.errors import Fenced, NoCapacity, PortTaken, RegionUnreachable
from provisioning.planner import StopEngine, next_action
from tests.engine_releases import CURRENT_RELEASE
from tests.former_engine import former_cluster
from tests.provisioning.backends.conftest import SMALL, THREE_NODES
from tests.provisioning.backends.contract import await_change, converge, follow
from tests.waiting import wait_until

pytestmark = pytest.mark.product

FIVE_NODES = replace(THREE_NODES, nodes=5)


@pytest.fixture
def cluster(harness):
    return harness.desired(size=THREE_NODES)


@pytest.fixture
def running(harness, cluster):
    harness.start(cluster)
    return cluster


def running_ids(harness, cluster):
    return [node.node_id for node in harness.backend.observe(cluster).nodes if node.running]


def processes_of(harness, cluster):
    return [harness.record(cluster, node_id).process for node_id in cluster.node_ids]


def kill(harness, cluster, *node_ids):
    for node_id in node_ids:
        process = harness.record(cluster, node_id).process
        process.signal(signal.SIGKILL)
        assert process.wait(60)


def settings_of(harness, cluster, node_id):
    """Return the engine's variables in a node's environment, without their prefix."""
    path = Path(f"/proc/{harness.record(cluster, node_id).process.pid}/environ")
    wait_until(lambda: path.with_name("comm").read_text() == "sleep\n" and bool(path.read_bytes()))
    entries = (entry.removeprefix("FLOWPLANE_ENGINE_") for entry in path.read_text().rstrip("\0").split("\0"))
    return dict(entry.split("=", 1) for entry in entries)


def log_addresses(settings):
    return [*settings["LOG_SERVERS"].split(","), *settings["LOG_ROUTES"].split(",")]


@pytest.fixture
def report(harness, monkeypatch):
    """Return a function that saves a node's status, as the watch process does."""
    monkeypatch.setattr(status, "FRESH_SECONDS", 600)

    def save(cluster, node_id, state=NodeStatus.SERVING, partitions=3, **fields):
        process = harness.record(cluster, node_id).process
        reported = NodeReport(state, healthy_partitions=partitions, **fields)
        status.save_report(harness.node(cluster, node_id), process, reported)

    return save


# --- settings ---


@pytest.mark.parametrize("replicas", [3, 5])
def test_nodes_share_the_client_port_and_the_secret_and_nothing_with_another_cluster(harness, replicas):
    cluster, other = (harness.desired(size=replace(FIVE_NODES, replication_factor=replicas)) for _ in range(2))
    harness.start(cluster)
    harness.start(other)

    nodes = [settings_of(harness, cluster, node_id) for node_id in cluster.node_ids]
    first, foreign = nodes[0], settings_of(harness, other, 0)

    assert [node["NODE_ID"] for node in nodes] == list("01234")
    assert {name for node in nodes for name in node if node[name] != first[name]} - {"PWD"} == {
        "NODE_ID", "DATA", "MANAGEMENT",
    }  # fmt: skip
    assert (first["SHARE_PORT"], first["PARTITIONS"]) == ("yes", "3")
    addresses = {address for node in (first, foreign) for address in (node["LISTEN"], *log_addresses(node))}
    assert len(addresses) == 2 * (1 + 2 * replicas)
    assert {address.partition(":")[0] for address in addresses} == {"127.0.0.1"}
    assert first["CLUSTER_SECRET"] != foreign["CLUSTER_SECRET"]
    assert [find_holders(node.lock) for node in harness.folder(cluster).nodes()] == [
        [process] for process in processes_of(harness, cluster)
    ]


@pytest.mark.parametrize(("version", "expected"), [("1.3.0", ("640", None)), ("1.4.0", ("576", "256"))])
def test_only_a_release_with_the_view_leaves_memory_and_disk_for_it(harness, running, version, expected):
    size, folder = replace(running.size, memory_mib=640, disk_mib=1024), harness.folder(running)
    desired = replace(running, release=DesiredRelease(version), size=size)

    settings = build_environment(desired, folder, 0, read_ports(folder.ports), harness.settings)

    assert (settings["FLOWPLANE_ENGINE_MEMORY_LIMIT"], settings.get("FLOWPLANE_ENGINE_VIEW_DISK")) == expected


@pytest.mark.parametrize(("version", "expected"), [("1.6.0", None), ("1.7.0", "https://ui.test/1")])
def test_alerts_link_to_the_clusters_page(harness, running, version, expected):
    desired = replace(running, release=DesiredRelease(version), console_url="https://ui.test/1")
    folder = harness.folder(running)
    values = build_environment(desired, folder, 0, read_ports(folder.ports), harness.settings)
    assert values.get("FLOWPLANE_ENGINE_CONSOLE_URL") == expected


@pytest.mark.parametrize(("version", "expected"), [("1.7.0", None), ("1.8.0", "https://api.test/token")])
def test_an_engine_that_takes_passwords_gets_the_token_endpoint(harness, running, version, expected):
    desired = replace(running, release=DesiredRelease(version), token_url="https://api.test/token")
    folder = harness.folder(running)
    values = build_environment(desired, folder, 0, read_ports(folder.ports), harness.settings)
    assert values.get("FLOWPLANE_ENGINE_TOKEN_URL") == expected


def test_nodes_get_the_operators_log_server(harness, running):
    folder, region = harness.folder(running), replace(harness.settings, log_server_program="/opt/nats-server")
    values = build_environment(running, folder, 0, read_ports(folder.ports), region)
    assert values["FLOWPLANE_ENGINE_LOG_SERVER_PROGRAM"] == "/opt/nats-server"


def test_only_a_release_with_the_view_gets_the_private_networks(harness, running):
    def find_networks(version, *networks):
        desired, folder = replace(running, release=DesiredRelease(version)), harness.folder(running)
        region = replace(harness.settings, private_networks=networks)
        values = build_environment(desired, folder, 0, read_ports(folder.ports), region)
        return values.get("FLOWPLANE_ENGINE_WEBHOOK_NETWORKS")

    assert find_networks("1.4.0", "127.0.0.1/32", "::1/128") == "127.0.0.1/32,::1/128"
    assert find_networks("1.4.0") is find_networks("1.3.0", "127.0.0.1/32") is None


def test_only_a_release_that_can_use_the_proxy_gets_it(harness, running):
    folder, region = harness.folder(running), replace(harness.settings, proxy=Proxy.parse("a:b@proxy.test:3128"))
    for version, url in (("1.7.0", "http://a:b@proxy.test:3128"), ("1.6.0", None)):
        desired = replace(running, release=DesiredRelease(version))
        values = build_environment(desired, folder, 0, read_ports(folder.ports), region)
        assert values.get("FLOWPLANE_ENGINE_OUTBOUND_PROXY") == url


def test_nodes_trust_the_operators_authorities_until_these_are_removed(harness, cluster, tmp_path, monkeypatch):
    authority = harness.settings.ca_cert.read_text()
    (tmp_path / "own.pem").write_text(authority + harness.settings.ca_key.read_text(), newline="\r\n")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "own.pem"))
    harness.start(cluster)
    trusted = Path(settings_of(harness, cluster, 1)["SSL_CERT_FILE"]).read_text()
    assert (authority in trusted, "PRIVATE KEY" in trusted) == (True, False)

    monkeypatch.delenv("SSL_CERT_FILE")
    kill(harness, cluster, 1)
    harness.start(cluster)
    assert "SSL_CERT_FILE" not in settings_of(harness, cluster, 1)


def test_the_secret_is_in_one_private_file_and_in_no_command_line(harness, running):
    secret, path = settings_of(harness, running, 1)["CLUSTER_SECRET"], harness.folder(running).secret
    files = [file for file in harness.region.path.rglob("*") if file.is_file()]

    assert len(secret) >= 32
    assert [file for file in files if secret.encode() in file.read_bytes()] == [path]
    assert path.stat().st_mode & 0o777 == 0o600
    assert secret not in Path(f"/proc/{harness.record(running, 1).process.pid}/cmdline").read_text()
    assert secret not in repr(list(harness.backend.inventory()))


def test_a_stopped_cluster_keeps_its_ports_and_its_secret(harness, running):
    before = settings_of(harness, running, 2)
    assert stop_all(harness.region.path) == 1
    stopped = harness.backend.observe(running)
    other = harness.start(harness.desired())
    harness.start(running)

    assert (stopped.running, stopped.last_exit) == (False, "")
    assert other.ports.grpc not in read_ports(harness.folder(running).ports).all
    assert settings_of(harness, running, 2) == before


@pytest.mark.parametrize(("partitions", "expected"), [(1, set()), (4, {"PARTITIONS"})])
def test_a_single_node_gets_no_settings_or_ports_of_a_replicated_log(harness, partitions, expected):
    cluster = harness.desired(size=replace(SMALL, partitions=partitions))
    harness.start(cluster)

    names = {"PARTITIONS", "NODE_ID", "LOG_SERVERS", "LOG_ROUTES", "CLUSTER_SECRET", "SHARE_PORT"}
    assert names & settings_of(harness, cluster, 0).keys() == expected
    assert {path.name for path in harness.folder(cluster).path.iterdir()} == {
        "card.json", "data", "engine.json", "log", "ports.json", "tls",
    }  # fmt: skip
    assert len(read_ports(harness.folder(cluster).ports).blocks) == 1


@pytest.mark.parametrize(
    ("version", "size"),
    [("1.0.0", THREE_NODES), ("1.0.0", replace(SMALL, partitions=2)), (CURRENT_RELEASE, replace(SMALL, nodes=2))],
)
def test_a_layout_that_the_release_cannot_run_is_rejected(harness, version, size):
    backend = harness.with_settings(releases={version: Path("/bin/true")})
    cluster = harness.desired(size=size, release=DesiredRelease(version))

    with pytest.raises(Permanent, match=r"only one node|several nodes needs"):
        backend.check_move(cluster)
    with pytest.raises(Permanent, match=r"only one node|several nodes needs"):
        backend.start(cluster, cluster.node_ids, fencing_token=1)
    assert not backend.observe(cluster).exists


# --- all or none ---


def test_without_memory_disk_or_ports_for_all_nodes_none_starts(harness, cluster, monkeypatch):
    first = harness.settings.ports.start
    usage = shutil.disk_usage(harness.region.engines)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    large = replace(cluster, size=replace(THREE_NODES, disk_mib=usage.free // 2**20 // 3))

    for resource, backend, desired in (
        ("memory", harness.with_settings(memory_budget_mib=3 * THREE_NODES.memory_mib - 1), cluster),
        ("ports", harness.with_settings(ports=range(first, first + 9)), cluster),
        ("disk", harness.backend, large),
    ):
        with pytest.raises(NoCapacity) as caught:
            backend.start(desired, desired.node_ids, fencing_token=1)
        assert caught.value.details["resource"] == resource
        assert not backend.observe(desired).exists


def test_every_node_reserves_memory_and_disk_and_a_restart_needs_only_its_own(harness, running, monkeypatch):
    backend = harness.with_settings(memory_budget_mib=3 * THREE_NODES.memory_mib)
    kill(harness, running, 1)
    backend.start(running, running.node_ids, fencing_token=harness.next_token())

    with pytest.raises(NoCapacity, match="has 0 MiB free"):
        backend.start(harness.desired(), [0], fencing_token=1)
    usage = shutil.disk_usage(harness.region.engines)._replace(free=DISK_WATERMARK_MIB * 2**20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    with pytest.raises(NoCapacity, match=f"Another {3 * THREE_NODES.disk_mib} MiB are reserved"):
        harness.start(harness.desired())


def test_a_node_restarts_while_another_cluster_has_reserved_the_whole_disk(harness, running):
    other = harness.folder(harness.desired())
    other.path.mkdir()
    other.ports.write_text('{"first": 1, "disk_mib": 1000000000}')
    kill(harness, running, 1)

    harness.backend.start(replace(running, requires_data=True), [1], fencing_token=harness.next_token())

    assert running_ids(harness, running) == [0, 1, 2]


def test_a_node_restarts_while_further_nodes_do_not_fit(harness, running, monkeypatch):
    free_mib = DISK_WATERMARK_MIB + 4 * THREE_NODES.disk_mib
    usage = shutil.disk_usage(harness.region.engines)._replace(free=free_mib * 2**20)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    grown = replace(running, size=FIVE_NODES)
    kill(harness, running, 1)

    with pytest.raises(NoCapacity, match="Not enough disk space"):
        harness.backend.start(grown, [3, 4], fencing_token=harness.next_token())
    harness.backend.start(grown, [1], fencing_token=harness.next_token())

    assert running_ids(harness, grown) == [0, 1, 2]


def test_a_taken_port_of_one_node_holds_back_all_that_start(harness, running):
    ports = read_ports(harness.folder(running).ports)
    kill(harness, running, 1, 2)

    # These two stand in for the listeners of node 0.
    with (
        socket.create_server(("127.0.0.1", ports.grpc)),
        socket.create_server(("127.0.0.1", ports.log_server(running.size, 0))),
    ):
        with socket.create_server(("127.0.0.1", ports.log_route(running.size, 2))), pytest.raises(PortTaken):
            harness.start(running)
        assert running_ids(harness, running) == [0]
        harness.start(running)
        assert running_ids(harness, running) == [0, 1, 2]

        kill(harness, running, 0, 1, 2)
        with pytest.raises(PortTaken, match=f"Port {ports.grpc} "):
            harness.start(running)


def test_a_start_that_is_interrupted_between_two_launches_is_completed_by_the_next(harness, cluster):
    launch = starting.run_launcher

    def launch_first(spec):
        if spec["env"]["FLOWPLANE_ENGINE_NODE_ID"] != "0":
            raise SystemExit
        launch(spec)

    with patch.object(starting, "run_launcher", launch_first), pytest.raises(SystemExit):
        harness.start(cluster)
    first = harness.record(cluster)

    assert running_ids(harness, cluster) == [0]
    assert harness.start(cluster) == first
    assert running_ids(harness, cluster) == [0, 1, 2]


def test_an_unrecorded_node_holds_back_the_others_and_is_not_duplicated(harness, running):
    unrecorded = harness.record(running, 2).process
    harness.node(running, 2).record.unlink()
    kill(harness, running, 1)

    with pytest.raises(RegionUnreachable, match="already running"):
        harness.start(running)
    assert running_ids(harness, running) == [0]
    assert find_holders(harness.node(running, 2).lock) == [unrecorded]
    harness.backend.delete(running.cluster_id, fencing_token=harness.next_token())


def test_no_node_starts_on_restored_data_next_to_nodes_on_the_previous_data(harness, running):
    kill(harness, running, 2)
    with pytest.raises(Temporary, match="previous data"):
        harness.start(replace(running, data=DesiredData(1, BackupRef(running.cluster_id, 1))))
    assert running_ids(harness, running) == [0, 1]


@pytest.mark.parametrize("name", ["secret", "ports"])
def test_a_lost_secret_or_port_list_is_replaced_only_while_no_node_runs(harness, running, name):
    getattr(harness.folder(running), name).unlink()
    kill(harness, running, 2)

    with pytest.raises(RegionUnreachable, match="suspend the cluster and resume it"):
        harness.start(running)
    stop_all(harness.region.path)
    harness.start(running)
    assert settings_of(harness, running, 2)["CLUSTER_SECRET"] == read_secret(harness.folder(running))


# --- lost and damaged data ---


@pytest.mark.parametrize("node_id", [0, 2])
def test_a_running_node_whose_data_is_lost_is_replaced(harness, running, report, node_id):
    for other in running.node_ids:
        report(running, other)
    shutil.rmtree(harness.node(running, node_id).data)
    served = replace(running, requires_data=True)

    observed = harness.backend.observe(served)
    action = next_action(served, observed)
    converge(harness.backend, served, harness.next_token, lambda _: harness.node(running, node_id).has_data)

    assert observed.available
    assert observed.waits_for.startswith(f"Node {node_id}: Its data is missing.")
    assert (type(action), action.node_ids) == (StopEngine, (node_id,))
    assert settings_of(harness, running, node_id)["REQUIRE_DATA"] == "yes"


def test_a_node_that_outlives_its_whole_folder_is_replaced(harness, running):
    before, lost = settings_of(harness, running, 1), harness.record(running, 1).process
    shutil.rmtree(harness.node(running, 1).path)

    harness.start(running)

    assert not lost.is_alive()
    assert settings_of(harness, running, 1) == before


@pytest.mark.parametrize("lost", [["."], ["data", "node-1/data", "node-2/data"], ["node-1", "node-2"]], ids=str)
def test_a_cluster_that_lost_most_of_its_data_starts_only_from_a_backup(harness, running, lost):
    stop_all(harness.region.path)
    for name in lost:
        shutil.rmtree(harness.folder(running).path / name)

    with pytest.raises(RegionUnreachable, match="put the folder back"):
        harness.start(running)
    assert running_ids(harness, running) == []
    harness.start(replace(running, data=DesiredData(1, BackupRef(running.cluster_id, 1))))
    assert running_ids(harness, running) == [0, 1, 2]


def test_damage_counts_as_the_clusters_only_if_most_log_nodes_have_it(harness, running):
    def damage(node_id):
        kill(harness, running, node_id)
        harness.node(running, node_id).console.write_text("flowplane-engine: Unreadable. [data_damaged]")
        return harness.backend.observe(running)

    one, two = damage(2), damage(1)

    assert (one.damage, one.last_exit) == ("", "Node 2: The engine exited unexpectedly: its data is damaged.")
    assert two.damage == DAMAGE_MESSAGE


# --- observing, stopping and deleting ---


def test_a_cluster_is_available_if_one_node_sees_all_partitions_healthy(harness, running, report):
    report(running, 0, partitions=2)
    report(running, 1, NodeStatus.LOG_UNAVAILABLE, partitions=0)
    partly = harness.backend.observe(running)
    report(running, 2)
    fully = harness.backend.observe(running)

    assert (partly.available, partly.healthy_partitions) == (False, 2)
    assert (fully.available, fully.healthy_partitions) == (True, 3)
    assert [(node.responds, node.healthy) for node in partly.nodes] == [(True, True), (True, False), (False, False)]
    assert fully.waits_for.startswith("Node 1: A node cannot reach a majority")


@pytest.mark.parametrize(
    ("size", "state", "is_available"),
    [
        (replace(SMALL, partitions=3), NodeStatus.SERVING, True),
        (replace(SMALL, partitions=3), NodeStatus.DISK_LOW, False),
        (replace(SMALL, partitions=3), NodeStatus.STARTING, False),
        (THREE_NODES, NodeStatus.MEMORY_LOW, True),
        (THREE_NODES, NodeStatus.DISK_FULL, False),
        (THREE_NODES, NodeStatus.STARTING, False),
    ],
)
def test_partitions_count_only_through_a_node_that_takes_clients(harness, report, size, state, is_available):
    cluster = harness.desired(size=size)
    harness.start(cluster)
    report(cluster, 0, state)

    assert harness.backend.observe(cluster).available is is_available


def test_a_lost_majority_is_observed_through_the_saved_status(harness, running, report):
    loss = DataLoss((0, 1), (2,), next_node=2)
    report(running, 2, NodeStatus.MAJORITY_LOST, data_loss=loss)

    assert harness.backend.observe(running).data_loss == loss


def test_a_failing_archive_is_observed_through_the_saved_status(harness, running, report):
    report(running, 1, archive_failure="The store is down.")

    assert harness.backend.observe(running).archive_failure == "The store is down."


def test_any_node_says_whether_the_cluster_needs_attention(harness, running, report):
    report(running, 2, attention=7)

    assert harness.backend.observe(running).attention == 7


def test_the_watch_reports_the_exit_of_any_node(harness, running):
    process = harness.record(running, 2).process
    with follow(harness.backend, running.cluster_id, lambda: process.signal(signal.SIGKILL)) as changes:
        await_change(changes, running.cluster_id, lambda: not process.is_alive())

    assert all(node.status.exists() for node in harness.folder(running).nodes())
    assert harness.backend.observe(running).last_exit.startswith("Node 2: ")


def test_only_the_chosen_nodes_stop(harness, running):
    harness.backend.stop(running, [0, 2], fencing_token=harness.next_token())
    wait_until(lambda: running_ids(harness, running) == [1])

    assert harness.backend.observe(running).last_exit == ""


def test_only_surplus_nodes_are_retired_and_they_can_return(harness, running):
    grown, kept = replace(running, size=FIVE_NODES), processes_of(harness, running)
    harness.start(grown)
    surplus = processes_of(harness, grown)[3:]
    (harness.node(grown, 4).data / "snapshot").touch()

    for desired, node_ids in ((running, [2, 3]), (grown, [4])):
        with pytest.raises(Temporary, match="still needs"):
            harness.backend.retire(desired, node_ids, fencing_token=harness.next_token())
    with pytest.raises(Fenced):
        harness.backend.retire(running, [4], fencing_token=0)
    assert running_ids(harness, running) == [0, 1, 2, 3, 4]

    harness.backend.retire(running, [3, 4], fencing_token=harness.next_token())
    assert all(process.wait(60) for process in surplus)
    with patch("shutil.rmtree", side_effect=SystemExit), pytest.raises(SystemExit):
        harness.backend.retire(running, [4], fencing_token=harness.next_token())
    assert len(harness.backend.observe(running).nodes) == 5
    harness.backend.retire(running, [3], fencing_token=harness.next_token())
    assert [node.node_id for node in harness.backend.observe(running).nodes] == [0, 1, 2, 4]

    harness.start(grown)
    assert processes_of(harness, running) == kept
    assert running_ids(harness, running) == [0, 1, 2, 3, 4]
    assert not list(harness.folder(grown).path.rglob("snapshot"))


def test_every_node_is_listed_and_deleted_with_or_without_its_files(harness, running):
    processes = processes_of(harness, running)
    harness.node(running, 1).record.write_text("{damaged")
    shutil.rmtree(harness.node(running, 2).path)

    resources = harness.backend.list_resources(running.cluster_id)
    (found,) = harness.backend.inventory()
    assert harness.backend.delete(running.cluster_id, fencing_token=harness.next_token())

    assert [resource.split()[0] for resource in resources] == ["Folder", *2 * ["Ports"], *3 * ["Process"]]
    assert all(f"The process {process.pid}, " in " ".join(found.parts) for process in processes)
    assert not any(process.is_alive() for process in processes)
    assert list(harness.backend.inventory()) == []


# --- former engines ---


def test_the_nodes_of_a_new_cluster_are_no_former_engine(harness, running):
    harness.folder(running).manifest.write_text("{damaged")
    harness.node(running).record.unlink()

    assert harness.backend.former.observe(running.cluster_id) == FormerEngine()
    assert harness.backend.former.stop(running.cluster_id, fencing_token=harness.next_token())
    assert running_ids(harness, running) == [1, 2]
    harness.backend.delete(running.cluster_id, fencing_token=harness.next_token())


def test_nodes_that_succeed_a_former_engine_keep_its_port_and_outlive_its_data(harness, cluster):
    former = harness.backend.former
    with former_cluster(harness.region.path, cluster.cluster_id, harness.settings.ports[5], nodes=3) as old:
        with pytest.raises(NoCapacity, match="Not enough ports"):
            harness.with_settings(ports=range(0)).check_move(cluster)
        with pytest.raises(NoCapacity, match="Not enough memory"):
            harness.with_settings(memory_budget_mib=3 * THREE_NODES.memory_mib - 1).check_move(cluster)
        old.stop()
    assert former.stop(cluster.cluster_id, fencing_token=harness.next_token())

    assert harness.start(cluster).ports.grpc == old.port
    assert former.stop(cluster.cluster_id, fencing_token=harness.next_token())
    assert former.delete_data(cluster.cluster_id, fencing_token=harness.next_token())
    assert running_ids(harness, cluster) == [0, 1, 2]
    assert not any(node.stopping for node in harness.backend.observe(cluster).nodes)
