"""An operator takes real engines to a release and back, while the clock process is killed again and again."""

import os
import re
import signal
from itertools import chain
from uuid import uuid4

import pytest

from embedded.http_client import wait_for
from tests.e2e.canaries import control_plane_files, files, find_canaries, monitor_redis, postgres_dump, postgres_files
from tests.e2e.clusters import LATER_RELEASES, running_cluster
from tests.engine_releases import BROKEN_RELEASE, CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.backends.tokens import PROCESS

pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(1800)]

PAGES = "/operator/provisioning/fleetupgrade"


def await_end(stack):
    """Kill the clock process after each sign of progress. Return the state, and each wave's counts."""
    seen = []

    def check():
        row = database.execute("SELECT state, waves FROM provisioning_fleetupgrade ORDER BY created_at DESC").fetchone()
        if row not in seen and stack.is_fully_running():
            seen.append(row)
            os.kill(stack.supervisor.pid_of("clock"), signal.SIGKILL)
        return None if row[0] == "active" else (row[0], [wave["counts"] for wave in row[1]])

    with stack.superuser() as database:
        return wait_for(check, seconds=900, what="The fleet upgrade")


def test_a_broken_release_fails_its_rehearsal_and_a_good_one_completes_and_rolls_back(stack):
    downgrade = f"Release.objects.filter(pk={LATER_RELEASE!r}).update(downgrades_to=[{CURRENT_RELEASE!r}])"
    stack.manage("owner", "shell", "-c", LATER_RELEASES + downgrade)
    operator = stack.operator()

    def press(name, **fields):
        (path,) = re.findall(f'href="({PAGES}[^"]*/{name}/)"', operator.page("/operator/upgrades/"))
        assert operator.submit(path, reason="A fix", _confirmed="yes", **fields)

    def all_run(release):
        return all(it.healthy()["release"] == release for it in (first, second))

    canary = f"canary-{uuid4().hex}"
    marked = PROCESS.decode().replace('"waiting"', f'"{canary}"').replace('"work"', f'"{canary}-work"').encode()
    with (
        monitor_redis(stack.home) as tasks,
        running_cluster(stack, stack.customer()) as first,
        running_cluster(stack, stack.customer()) as second,
    ):
        for cluster in (first, second):
            cluster.client.deploy()
            cluster.client.create(1, 2)
            cluster.client.call("DeployResource", resources=[{"name": f"{canary}.bpmn", "content": marked}])
            cluster.client.call(
                "CreateProcessInstance", bpmnProcessId=canary, version=-1, variables=f'{{"{canary}": 1}}'
            )
        press("start", release=BROKEN_RELEASE, is_urgent="on")
        state, counts = await_end(stack)
        assert (state, counts[1:]) == ("stopped", [{"waiting": 1}] * 2)
        press("cancel")

        press("start", release=LATER_RELEASE, is_urgent="on", observe_minutes="1")
        assert await_end(stack) == ("completed", [{"passed": 2}, {"passed": 1}, {"passed": 1}])
        assert all_run(LATER_RELEASE)
        assert "Reason: A fix" in first.customer.page(f"/mailbox?to={first.customer.api('GET', '/me')['label']}")

        press("roll-back")
        wait_for(lambda: all_run(CURRENT_RELEASE) or None, seconds=300, what="The rollback")
        assert first.client.complete_waiting() == second.client.complete_waiting() == {1, 2}
        assert find_canaries({"workflow": canary}, files(stack.home.region))

    written = chain(postgres_dump(stack), postgres_files(stack.home), tasks.chunks(), control_plane_files(stack.home))
    assert find_canaries({"workflow": canary}, written) == []
