"""An unused cluster sleeps in the whole product, and only its clients and its operations wake it."""

import re
import time
from datetime import UTC, datetime
from functools import partial
from itertools import chain
from uuid import UUID, uuid4

import pytest
import requests

from embedded.errors import SetupError
from embedded.http_client import wait_for
from embedded.supervision import PRODUCT
from provisioning.backends.local.client import node_of
from provisioning.backends.local.layout import RegionFolder
from tests import waiting
from tests.e2e.canaries import control_plane_files, find_canaries, postgres_dump, redis_keys
from tests.e2e.engine import is_refused
from tests.e2e.stack import POLL_SECONDS, topology
from tests.views import make_webhook_model
from tools.screenshots.sample_orders import SampleShop

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(1500)]

wait_until = partial(waiting.wait_until, seconds=90, min_pause=POLL_SECONDS)


class Sleeper:
    """A cluster for which five minutes pass in three seconds."""

    def __init__(self, stack):
        self.stack = stack
        self.customer = stack.customer()
        self.id = self.customer.create_cluster(sleeps_when_unused=True, archive_days=1)["cluster"]["id"]
        self.path = f"/clusters/{self.id}"
        self.customer.wait_for_phase(self.id, "healthy")
        self.variables = self.customer.create_credential(self.id)
        self.folder = RegionFolder(stack.home.region / "local").cluster(UUID(self.id)).node(0)
        self.node = node_of(self.folder)
        wait_until(lambda: self.node.report().sleep.phase == "awake", "The setting's arrival")
        SampleShop(self.variables).deploy(make_webhook_model("hooked", {"context": "orders"}).encode())
        self.node.allow_dozing(3)

    def read_mark(self):
        """Return what tells this sleep from any other, or None."""
        file = self.folder.data / "asleep"
        return (file.read_text(), file.stat().st_mtime_ns) if file.exists() else None

    def wait_for_sleep(self):
        return wait_until(lambda: self.customer.api("GET", self.path)["is_asleep"] and self.read_mark(), "The sleep")

    def is_billed(self):
        return self.find_billed_since() is not None

    def find_billed_since(self):
        query = "SELECT min(since) FROM billing_usagespan WHERE resource_id = %s AND meter = %s AND until IS NULL"
        with self.stack.superuser() as database:
            return database.execute(query, [self.id, "running_time"]).fetchone()[0]

    def post(self, path, **options):
        url = self.variables["ZEEBE_REST_ADDRESS"].rstrip("/") + path
        return requests.post(url, verify=self.variables["REQUESTS_CA_BUNDLE"], timeout=60, **options)

    def operate(self, name):
        operation = self.customer.api("POST", f"{self.path}/{name}", {})
        assert self.customer.wait_for_operation(operation)["state"] == "succeeded"


def wake_by_page(customer, path):
    """Return a workflow page. While a wake takes over 10 s, the page has status 503, and a browser loads it again."""

    def load():
        try:
            return customer.page(path)
        except SetupError as error:
            if "returned 503" not in str(error):
                raise
            return ""

    return wait_until(load, "The page")


@pytest.fixture(scope="module")
def sleeper(stack):
    sleeper = Sleeper(stack)
    yield sleeper
    sleeper.customer.delete_cluster(sleeper.id)


def test_the_console_names_a_worker_and_flowplane_keeps_neither_that_nor_the_wake_time(stack, sleeper):
    worker = f"worker-{uuid4().hex}"
    headers = {"Authorization": f"Bearer {stack.access_token(sleeper.variables)}"}
    poll = {"type": "idle", "worker": worker, "timeout": 1000, "maxJobsToActivate": 1, "requestTimeout": 500}

    def is_named():
        sleeper.post("/v2/jobs/activation", json=poll, headers=headers)
        return f"Connected: {worker}" in sleeper.customer.page(f"{sleeper.path}/view/capacity")

    wait_until(is_named, "The worker's name")
    wake_at = re.search(r'"wake_at": (\d+)', sleeper.wait_for_sleep()[0])[1]

    canaries = {"worker": worker, "wake time": wake_at}
    stored = chain(postgres_dump(stack), redis_keys(stack.home), control_plane_files(stack.home))
    assert find_canaries(canaries, stored) == []


def test_lists_scrapes_and_the_finder_leave_it_asleep_and_a_workflow_page_wakes_it(sleeper):
    customer = sleeper.customer
    mark = sleeper.wait_for_sleep()
    customer.api("PATCH", sleeper.path, {"name": "renamed"})
    slept_at = datetime.fromtimestamp(mark[1] // 10**9 - 1, UTC)

    def is_sleep_restorable():
        return datetime.fromisoformat(customer.api("GET", f"{sleeper.path}/archive")["latest"]) >= slept_at

    wait_until(is_sleep_restorable, "The restorable range")
    assert "(asleep)" in customer.page(sleeper.path)
    assert "No running time has been billed" in customer.page(f"{sleeper.path}/view/capacity")
    assert "No answer" not in customer.page(f"{sleeper.path}/view/summary")
    assert "is asleep" in customer.page(f"{sleeper.path}/view/find?q=hooked")
    assert 'state{state="asleep"} 1' in customer.page(f"/api/v1{sleeper.path}/view/metrics")
    assert (sleeper.read_mark(), sleeper.is_billed()) == (mark, False)

    wait_until(
        lambda: "hooked" in wake_by_page(customer, f"{sleeper.path}/view/processes") and sleeper.is_billed(), "The bill"
    )


def test_it_falls_asleep_beside_open_pages_and_the_usage_page_shows_that(sleeper):
    customer = sleeper.customer
    live = "summary", "overview", "capacity", "counts/problems", "counts/tasks", "tasks/waiting"
    parts = "", "/settings", "/nodes", *(f"/view/{part}" for part in live)
    wait_until(
        lambda: "hooked" in wake_by_page(customer, f"{sleeper.path}/view/processes") and sleeper.is_billed(), "The wake"
    )

    def read_pages():
        return {part: customer.page(sleeper.path + part) for part in parts}

    wait_for(lambda: "(asleep)" in read_pages()[""] or None, seconds=300, what="The sleep", min_pause=POLL_SECONDS)

    mark = sleeper.wait_for_sleep()
    pages = read_pages()
    assert "Open its processes" in pages["/view/overview"]
    assert "may have tasks for you" in pages["/view/tasks/waiting"]
    assert "Saved by sleep" in customer.page("/usage")
    assert (sleeper.read_mark(), sleeper.is_billed()) == (mark, False)


@pytest.fixture
def task_worker(stack, sleeper):
    worker = stack.customer()
    join = """
        INSERT INTO tenants_membership (id, organization_id, user_id, role)
        SELECT gen_random_uuid(), cluster.organization_id, person.id, 'task_worker'
        FROM provisioning_cluster AS cluster, tenants_user AS person WHERE cluster.id = %s AND person.email = %s
    """
    with stack.superuser() as database:
        database.execute(join, [sleeper.id, worker.api("GET", "/me")["label"]])
    return worker


def test_a_task_worker_reaches_a_sleepers_tasks_with_one_click(sleeper, task_worker):
    sleeper.wait_for_sleep()
    link = re.search(r'href="([^"]+)">Wake it', task_worker.page(f"{sleeper.path}/view/tasks/waiting"))[1]

    shown = wake_by_page(task_worker, link)

    assert "My tasks" in shown
    wait_until(sleeper.is_billed, "The bill")


def test_a_backup_and_a_revocation_wake_it_free_of_charge(stack, sleeper):
    token = stack.access_token(sleeper.variables)
    for name in ("backups", "revoke-access"):
        sleeper.wait_for_sleep()
        sleeper.operate(name)

    assert is_refused(sleeper.variables, token)
    assert not sleeper.is_billed()


def test_a_stock_client_wakes_it_without_flowplane_and_is_billed_from_then(stack, sleeper):
    token = stack.access_token(sleeper.variables)
    sleeper.wait_for_sleep()

    with stack.without(*PRODUCT):
        assert topology(sleeper.variables, token).brokers
        used_since = sleeper.node.report().sleep.used_since
        sleeper.node.allow_dozing(300)
        wait_until(lambda: time.time() > used_since + 1, "The next second")

    billed_since = wait_until(sleeper.find_billed_since, "The bill")
    sleeper.node.allow_dozing(3)
    assert billed_since.timestamp() == used_since


def test_it_is_not_billed_while_only_an_outage_of_the_store_keeps_it_awake(stack, sleeper):
    sleeper.wait_for_sleep()

    with stack.without("store"):
        assert sleeper.post("/inbound/orders", json={}).ok
        wait_until(lambda: not sleeper.node.report().sleep.is_used and not sleeper.is_billed(), "The bill's end")

        assert sleeper.read_mark() is None


def test_a_webhook_wakes_it_unless_it_is_suspended(stack, sleeper):
    sleeper.wait_for_sleep()
    assert sleeper.post("/inbound/orders", json={}).ok
    sleeper.wait_for_sleep()

    sleeper.operate("suspend")

    assert stack.engines(sleeper.id) == []
    with pytest.raises(requests.ConnectionError):
        sleeper.post("/inbound/orders", json={})
