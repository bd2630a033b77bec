"""From each real earlier release of the engine to this one and back, through the REST API and under load."""

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace

import pytest

from embedded.http_client import wait_for
from embedded.machine import running
from provisioning.backends.engine.client import RequestTimeouts
from provisioning.backends.local.client import node_of
from provisioning.domain.enums import StepKind
from tests.e2e.clusters import connect, lose_folder, mark_time, roll, running_cluster, steps_of
from tests.e2e.past import Past
from tests.e2e.stack import TIMEOUT_SECONDS, Stack, temporary_machine
from tests.e2e.waiting_instance import WaitingInstance
from tests.engine_releases import CURRENT_RELEASE, LAST_COMMITS, PREVIOUS_RELEASE
from tests.provisioning.backends.ledger import Ledger, retried
from tools.bench.releases import build_release

# These also need the repository's history, which a copy of the source lacks.
pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(1500)]

OFFER = "from tests.provisioning.rows import offer_downgrade; offer_downgrade({!r})"


@pytest.fixture(scope="module", params=LAST_COMMITS)
def earlier(request):
    return request.param


@pytest.fixture(scope="module")
def stack(earlier):
    with running_with(earlier) as stack:
        yield stack


@contextlib.contextmanager
def running_with(earlier):
    """The product with both releases, as after an upgrade of Flowplane."""
    with temporary_machine() as machine, pytest.MonkeyPatch.context() as patch:
        previous = build_release(LAST_COMMITS[earlier], machine.home.cache)
        assert previous.name.startswith(f"{earlier}-")
        patch.setenv("FLOWPLANE_ENGINE_RELEASES", str(previous))
        with running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
            machine.manage("owner", "shell", "-c", OFFER.format(earlier))
            yield Stack(machine, supervisor)


def await_release(engine, release, nodes):
    """Wait until every node itself reports this release."""

    def is_reported():
        return [node.version for node in retried(engine.topology).brokers] == [release] * nodes or None

    wait_for(is_reported, seconds=TIMEOUT_SECONDS, what=f"Release {release} on all nodes")


def serves_with_both_releases(engine, ledger, rolling):
    """Return whether an instance was acknowledged between two moments at which the nodes' releases differed."""
    counts = set()
    while len(counts) < 2 and not rolling.done():
        if len({node.version for node in retried(engine.topology).brokers}) > 1:
            counts.add(len(ledger.acknowledged))
        time.sleep(0.05)
    return len(counts) > 1


def change_release(stack, cluster, ledger, past, change, release):
    """Upgrade or downgrade while a client starts instances and sends events. Return the id of its backup."""
    before = cluster.healthy()
    nodes = len(cluster.folder.nodes())
    assert release in before[f"{change}s"]
    preview = cluster.request(f"{change}?dry_run=true", release=release)
    assert (preview["reversible"], preview["interrupts_engine"]) == (True, nodes == 1)

    past.add()
    past.check(lacks_event_log=before["release"] == "1.6.0")
    with connect(stack, cluster) as engine:
        await_release(engine, before["release"], nodes)
        ledger.create(engine, 30)
        waiting = WaitingInstance(engine)
        with ledger.under_load(engine), past.under_load(), ThreadPoolExecutor(1) as pool:
            if nodes > 1:
                rolling = pool.submit(roll, cluster, change, release=release)
                assert serves_with_both_releases(engine, ledger, rolling)
            operation = rolling.result() if nodes > 1 else cluster.change(change, release=release)
        await_release(engine, release, nodes)
        waiting.finish()
    past.check(lacks_event_log=release == "1.6.0")

    assert steps_of(operation) == steps_of(preview)
    assert (StepKind.ROLLING_RESTART in steps_of(operation)) == (nodes > 1)
    first, *others = operation["steps"]
    assert (first["kind"], first["state"]) == (StepKind.TAKE_BACKUP, "done")
    assert first["finished_at"] <= min(step["started_at"] for step in others if step["started_at"])
    backup = cluster.backups()[0]
    assert (backup["reason"], backup["state"]) == (f"before_{change}", "completed")
    # The engine writes the manifest, so this is the release that really took the backup.
    assert cluster.manifest(backup["id"])["release"] == backup["release"] == before["release"]
    assert cluster.healthy()["release"] == release
    return backup["id"]


def await_views(cluster):
    def are_current():
        clients, timeouts = (node_of(it).client for it in cluster.folder.nodes()), RequestTimeouts(connect=10, read=60)
        return (
            all(it.request("GET", "status", timeouts=timeouts).content["view"] == "current" for it in clients) or None
        )

    wait_for(are_current, seconds=TIMEOUT_SECONDS, what="The views of all nodes")


def add_monitor(cluster, name, beside):
    path = f"{cluster.path}/view/monitors"
    found = wait_for(lambda: cluster.customer.request("GET", path).json().get("items"), seconds=120, what="The view")
    assert {monitor["id"] for monitor in found} == set(beside)
    cluster.customer.api("POST", path, {"name": name, "event_types": ["*"]})


def test_two_cells_are_upgraded_node_by_node_while_messages_pass_between_them():
    ledger = Ledger()
    request = {"plan_type": "resilient-2-cells", "release": PREVIOUS_RELEASE}
    with (
        running_with(PREVIOUS_RELEASE) as stack,
        running_cluster(stack, stack.customer(), **request) as cluster,
        connect(stack, cluster) as engine,
    ):
        retried(engine.deploy)
        orders = [WaitingInstance(engine) for _ in range(40)]

        with ledger.under_load(engine), ThreadPoolExecutor(1) as pool:
            rolling = pool.submit(cluster.change, "upgrade", release=CURRENT_RELEASE)
            assert serves_with_both_releases(engine, ledger, rolling)
            for order in orders:
                order.pay()
                wait([rolling], timeout=1)

        assert StepKind.ROLLING_RESTART in steps_of(rolling.result())
        await_release(engine, CURRENT_RELEASE, nodes=6)
        for order in orders:
            order.finish()


@pytest.mark.parametrize("size", ["resilient", "small"])
def test_a_cluster_goes_to_this_release_and_back_with_all_that_was_acknowledged(stack, earlier, size):
    ledger = Ledger()
    request = {"plan_type": size, "release": earlier, "archive_days": 7}
    with running_cluster(stack, stack.customer(), **request) as cluster:
        retried(cluster.client.deploy)
        add_monitor(cluster, "before", beside=[])
        past = Past(stack, cluster)

        change_release(stack, cluster, ledger, past, "upgrade", CURRENT_RELEASE)
        if size == "resilient":
            # Release 1.6.0 has kept the history, the events and the settings only there.
            await_views(cluster)
            with past.under_load():
                lose_folder(cluster, 0)
            past.check()
            await_views(cluster)
        add_monitor(cluster, "upgraded", beside=["before"])
        upgraded_at, upgraded = mark_time(), ledger.copy()
        if size == "resilient":
            # Messages between its partitions have raised the data format, so it cannot go back.
            backup = cluster.back_up()
            add_monitor(cluster, "later", beside=["before", "upgraded"])
        else:
            backup = change_release(stack, cluster, ledger, past, "downgrade", earlier)
            add_monitor(cluster, "later", beside=["before", "upgraded"])
            change_release(stack, cluster, ledger, past, "upgrade", CURRENT_RELEASE)

        # Release 1.6.0 cannot read backups with settings, and has left them intact.
        cluster.change("restore-backup", backup=backup)
        with connect(stack, cluster) as engine:
            replace(upgraded, attempted=ledger.attempted).check(engine)
            cluster.change("restore-to-time", as_of=upgraded_at)
            upgraded.check(engine)
        add_monitor(cluster, "restored", beside=["before", "upgraded", "later"])
