"""*Revoke access* on three real nodes of this release and of the last one without live revocation."""

import contextlib
import signal

import pytest

from embedded.http_client import wait_for
from embedded.machine import running
from tests.e2e.clusters import processes_of, running_cluster
from tests.e2e.engine import is_accepted, is_refused
from tests.e2e.stack import Stack, temporary_machine
from tests.engine_releases import CURRENT_RELEASE, LAST_COMMITS
from tools.bench.releases import build_release

# These also need the repository's history, which a copy of the source lacks.
pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(1500)]

EARLIER = "1.8.0"
# The nodes share a port, so each connection reaches any of them.
CONNECTIONS = 20


@pytest.fixture(scope="module")
def stack():
    with temporary_machine() as machine, pytest.MonkeyPatch.context() as patch:
        patch.setenv("FLOWPLANE_ENGINE_RELEASES", str(build_release(LAST_COMMITS[EARLIER], machine.home.cache)))
        with running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
            offer = f"from tests.provisioning.rows import offer_downgrade; offer_downgrade({EARLIER!r})"
            machine.manage("owner", "shell", "-c", offer)
            yield Stack(machine, supervisor)


def holds_everywhere(check, cluster, token):
    return all(check(cluster.variables, token) for _ in range(CONNECTIONS))


def await_everywhere(check, cluster, token):
    wait_for(lambda: holds_everywhere(check, cluster, token) or None, seconds=120, what="The verdict of all nodes")


def break_for_good(cluster, node_id):
    """Kill a node, and put a folder in the place of the lock file that each start needs."""
    lock = cluster.folder.node(node_id).data / "node.lock"
    lock.unlink()
    lock.mkdir()
    processes_of(cluster)[node_id].signal(signal.SIGKILL)


@pytest.mark.parametrize("release", [CURRENT_RELEASE, EARLIER])
def test_the_nodes_that_are_left_revoke_without_a_restart(stack, release):
    with running_cluster(stack, stack.customer(), plan_type="resilient", release=release) as cluster:
        old = stack.access_token(cluster.variables)
        survivors = {node_id: process for node_id, process in processes_of(cluster).items() if node_id != 0}
        break_for_good(cluster, 0)
        await_everywhere(is_accepted, cluster, old)

        cluster.request("revoke-access")

        new = stack.access_token(cluster.variables)
        assert is_accepted(cluster.variables, new)
        await_everywhere(is_refused, cluster, old)
        assert holds_everywhere(is_accepted, cluster, new)
        view = f"{cluster.path}/view/webhooks"
        wait_for(lambda: cluster.customer.request("GET", view).ok or None, seconds=120, what="The view")
        assert survivors.items() <= processes_of(cluster).items()


def test_no_downgrade_brings_a_token_back(stack):
    with running_cluster(stack, stack.customer(), plan_type="resilient", release=CURRENT_RELEASE) as cluster:
        old = stack.access_token(cluster.variables)
        cluster.change("revoke-access")
        new = stack.access_token(cluster.variables)

        cluster.change("downgrade", release=EARLIER)

        assert holds_everywhere(is_refused, cluster, old)
        assert holds_everywhere(is_accepted, cluster, new)
