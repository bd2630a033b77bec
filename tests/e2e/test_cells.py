"""The life of a cluster with cells of one node, through the REST API. The tests share it, and run in order."""

import json
import os
import signal
from contextlib import suppress
from itertools import chain
from uuid import UUID

import pytest

from embedded.errors import SetupError
from provisioning.backends.engine.usage import read_usage
from provisioning.backends.local.client import node_of
from provisioning.backends.local.layout import RegionFolder
from tests.e2e import canaries
from tests.e2e.bills import invoice_now
from tests.e2e.clusters import LATER_RELEASES, connect, mark_time, processes_of, running_cluster, with_size
from tests.e2e.conftest import later_releases
from tests.e2e.stack import eventually
from tests.e2e.two_regions import two_regions
from tests.engine_releases import LATER_RELEASE
from tests.provisioning.backends.ledger import Ledger, retried

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(1500)]

CANARY = "canary-in-a-cell"
SIZES = """
from provisioning.models import Size
for count in (2, 3):
    numbers = dict.fromkeys(("cells", "nodes", "partitions"), count)
    Size.objects.create(slug=f"own-{count}", name="Own", replication_factor=1, memory_mib=640, disk_mib=1024, **numbers)
"""


@pytest.fixture(scope="module")
def fleet():
    with two_regions(configure=later_releases) as stack:
        stack.manage("owner", "shell", "-c", SIZES + LATER_RELEASES)
        yield stack


@pytest.fixture(scope="module")
def redis_commands(fleet):
    with canaries.monitor_redis(fleet.home) as recorder:
        yield recorder


@pytest.fixture(scope="module")
def ledger():
    return Ledger()


@pytest.fixture(scope="module")
def cluster(fleet, ledger, redis_commands):
    with running_cluster(fleet, fleet.team, archive_days=7, **with_size("small")) as cluster:
        retried(cluster.client.deploy)
        ledger.create(cluster.client, 3)
        yield cluster


@pytest.fixture
def engine(fleet, cluster):
    """A client whose instances all carry the canary."""

    def create(number):
        variables = json.dumps({"number": number, CANARY: CANARY})
        client.call("CreateProcessInstance", bpmnProcessId="waiting", version=-1, variables=variables)

    with connect(fleet, cluster) as client:
        client.create = create
        yield client


def read_view(cluster, path):
    def read():
        with suppress(SetupError):
            return cluster.customer.api("GET", f"{cluster.path}/view/{path}")

    return eventually(read, "The view")


def count_started(cluster):
    return [sum(read_usage(node_of(it).client, lambda: None).started.values()) for it in cluster.folder.nodes()]


def fill_every_cell(cluster, engine, ledger):
    before = count_started(cluster)

    def has_reached_all():
        ledger.create(engine, len(before))
        return all(now > then for now, then in zip(count_started(cluster), before, strict=True))

    eventually(has_reached_all, "An instance in every cell")


def test_one_cell_with_a_monitor_becomes_two_under_load_and_kills(fleet, cluster, engine, ledger):
    read_view(cluster, "monitors")
    definition = {"id": "orders", "name": CANARY, "processes": ["waiting"], "variable_key": CANARY}
    fleet.team.api("POST", f"{cluster.path}/view/monitors", definition)
    cluster.back_up()
    with ledger.under_load(engine):
        operation = cluster.request("resize", **with_size("own-2"))
        eventually(lambda: processes_of(cluster).get(1), "The new cell").signal(signal.SIGKILL)
        os.kill(fleet.supervisor.pid_of("worker"), signal.SIGKILL)
        eventually(lambda: node_of(cluster.folder.node(1)).report().partitions, "The new cell's restart")
        processes_of(cluster)[0].signal(signal.SIGKILL)
        assert fleet.team.wait_for_operation(operation)["state"] == "succeeded"
    assert cluster.healthy()["size"]["cells"] == 2
    fill_every_cell(cluster, engine, ledger)
    nodes = fleet.team.api("GET", f"{cluster.path}/nodes")["nodes"]
    assert [(node["cell"], node["leads"]) for node in nodes] == [(1, [1]), (2, [2])]

    def has_read_both_cells():
        return read_view(cluster, "monitors/orders")["progress"] == {"is_caught_up": True, "pending_count": 0}

    eventually(has_read_both_cells, "The monitor's reading of both cells")
    assert read_view(cluster, "monitors/orders")["case_count"] == 1


def test_a_cell_without_its_disk_is_reported_and_loses_nothing(fleet, cluster, engine, ledger):
    data, process = cluster.folder.node(1).data, processes_of(cluster)[1]
    process.signal(signal.SIGSTOP)
    unmounted = data.rename(data.with_name("unmounted"))
    process.signal(signal.SIGKILL)
    eventually(lambda: "Cell 2 has stopped" in str(fleet.team.api("GET", cluster.path)), "The report")
    assert fleet.team.api("GET", cluster.path)["phase"] != "healthy"
    ledger.create(engine, 3)

    unmounted.rename(data)

    cluster.healthy()
    ledger.check(engine)


def test_revocations_and_metrics_cover_both_cells(fleet, cluster):
    credential = fleet.team.api("POST", f"{cluster.path}/credentials", {"name": "revoked"})
    fleet.access_token(credential["env"])
    assert fleet.team.request("DELETE", f"{cluster.path}/credentials/{credential['id']}").ok
    eventually(lambda: all(node_of(it).report().revoked_through for it in cluster.folder.nodes()), "The revocation")

    line = f"flowplane_cluster_active_instances {sum(count_started(cluster))}.0"
    eventually(lambda: line in fleet.team.request("GET", f"{cluster.path}/view/metrics").text, "The sum")


def test_a_backup_is_copied_and_one_from_before_the_growth_passes_its_test(fleet, cluster, ledger):
    before = cluster.backups()[-1]
    with running_cluster(fleet, fleet.team, from_backup=cluster.back_up(), **with_size("own-2")) as copy:
        ledger.check(copy.client)
    drill = fleet.team.api("POST", f"/backups/{before['id']}/drill", {})
    assert (before["cells"], fleet.team.wait_for_operation(drill)["state"]) == (1, "succeeded")


def test_a_time_is_restored_and_each_instance_is_billed_once(fleet, cluster, engine, ledger):
    fill_every_cell(cluster, engine, ledger)
    as_of, counts = mark_time(), count_started(cluster)
    fill_every_cell(cluster, engine, ledger.copy())
    started = sum(count_started(cluster))
    cluster.back_up()
    eventually(lambda: fleet.team.request("GET", f"{cluster.path}/archive?as_of={as_of}").ok, "The restore point")

    cluster.change("restore-to-time", as_of=as_of)

    assert count_started(cluster) == counts
    ledger.check(engine)
    lines = invoice_now(fleet, fleet.team, cluster.id)["lines"]
    (shares,) = (line["usage"] for line in lines if line["meter"] == "instances")
    assert {share["id"]: share["quantity"] for share in shares} == {cluster.id: started}


def test_the_cells_are_upgraded_and_moved_under_load(fleet, cluster, engine, ledger):
    with ledger.under_load(engine):
        cluster.change("upgrade", release=LATER_RELEASE)
        cluster.change("move", region="second")
    cluster.folder = RegionFolder(fleet.home.region / "second").cluster(UUID(cluster.id))
    fill_every_cell(cluster, engine, ledger)


def test_a_third_cell_joins_a_cluster_that_began_with_a_backup(cluster, engine, ledger):
    cluster.change("resize", **with_size("own-3"))
    fill_every_cell(cluster, engine, ledger)
    cluster.change("suspend")
    cluster.change("resume")
    ledger.check(engine)


def test_the_control_plane_has_kept_no_workflow_state(fleet, cluster, redis_commands):
    home, marks = fleet.home, {"variable": CANARY}
    assert all(canaries.find_canaries(marks, canaries.files(node.data)) for node in cluster.folder.nodes())
    written = chain(
        canaries.postgres_dump(fleet),
        canaries.postgres_files(home),
        canaries.redis_keys(home),
        redis_commands.chunks(),
        canaries.control_plane_files(home),
        canaries.manifests(home),
    )
    assert canaries.find_canaries(marks, written) == []
