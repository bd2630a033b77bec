"""Each operation finds a real cluster asleep, keeps its work, and lets it sleep again."""

from datetime import UTC, datetime
from functools import partial
from uuid import UUID

import pytest

from provisioning.backends.local.client import node_of
from provisioning.backends.local.layout import RegionFolder
from tests import waiting
from tests.e2e.clusters import LATER_RELEASES, connect, running_cluster
from tests.e2e.conftest import later_releases
from tests.e2e.stack import POLL_SECONDS, TIMEOUT_SECONDS
from tests.e2e.two_regions import two_regions
from tests.engine_releases import LATER_RELEASE
from tests.provisioning.backends.ledger import retried

pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(1500)]

wait_until = partial(waiting.wait_until, seconds=TIMEOUT_SECONDS, min_pause=POLL_SECONDS)


class Sleeper:
    """A cluster for which five minutes pass in three seconds."""

    def __init__(self, fleet, cluster):
        self.fleet = fleet
        self.cluster = cluster

    def read(self):
        return self.fleet.team.api("GET", self.cluster.path)

    @property
    def region(self):
        return RegionFolder(self.fleet.home.region / self.read()["region"])

    def let_sleep(self):
        folder = self.region.cluster(UUID(self.cluster.id)).node(0)

        def is_asleep():
            # A node in a new folder must get the setting from Flowplane first.
            if node_of(folder).report().sleep.phase == "awake":
                node_of(folder).allow_dozing(3)
            return self.read()["is_asleep"] and (folder.data / "asleep").exists()

        wait_until(is_asleep, "The sleep")

    def change(self, name, **body):
        self.let_sleep()
        self.cluster.change(name, **body)
        self.let_sleep()

    def start(self):
        with connect(self.fleet, self.cluster) as client:
            retried(client.deploy)
            return client.call("CreateProcessInstance", bpmnProcessId="waiting", version=-1).processInstanceKey

    def list_waiting(self):
        with connect(self.fleet, self.cluster) as client:
            client.await_ready()
            (batch,) = client.call("ActivateJobs", type="work", worker="test", timeout=10**7, maxJobsToActivate=9)
        return [job.processInstanceKey for job in batch.jobs]


@pytest.fixture(scope="module")
def sleeper():
    with two_regions(configure=later_releases) as fleet:
        fleet.manage("owner", "shell", "-c", LATER_RELEASES)
        with running_cluster(fleet, fleet.team, is_kept=True, archive_days=7, sleeps_when_unused=True) as cluster:
            pass
        yield Sleeper(fleet, cluster)


@pytest.mark.parametrize(
    ("name", "body"),
    [("resize", {"plan_type": "small-plus"}), ("upgrade", {"release": LATER_RELEASE}), ("move", {"region": "second"})],
)
def test_a_change_keeps_a_sleepers_work(sleeper, name, body):
    key = sleeper.start()

    sleeper.change(name, **body)

    assert body.items() <= sleeper.read().items()
    assert sleeper.list_waiting() == [key]


def test_a_restore_replaces_a_sleepers_work(sleeper):
    kept = sleeper.start()
    backup = sleeper.cluster.back_up()
    sleeper.start()

    sleeper.change("restore-backup", backup=backup)

    assert sleeper.list_waiting() == [kept]


def test_a_sleeper_is_recovered_as_of_its_sleep(sleeper):
    team = sleeper.fleet.team
    key = sleeper.start()
    sleeper.let_sleep()
    asleep_at = datetime.now(UTC)

    def is_seen_asleep():
        check = "UPDATE provisioning_cluster SET due_at = now() RETURNING unchanged_until > %s"
        with sleeper.fleet.superuser() as database:
            return database.execute(check, [asleep_at]).fetchone()[0]

    wait_until(is_seen_asleep, "A check of the sleeper")
    lost = sleeper.region
    lost.region_record.unlink(missing_ok=True)
    lost.region_record.mkdir()

    sleeper.fleet.declare_lost(lost.path.name)

    wait_until(lambda: sleeper.region != lost, "The recovery")
    sleeper.cluster.healthy()
    recovery = team.api("GET", f"{sleeper.cluster.path}/operations")["items"][0]
    assert datetime.fromisoformat(recovery["changes"]["as_of"][1]) >= asleep_at.replace(microsecond=0)
    assert sleeper.list_waiting() == [key]
