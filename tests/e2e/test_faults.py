"""Failures of single components: no accepted change is lost, and clients get a clear error."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar
from uuid import uuid4

import pytest
import redis
import requests

from embedded.errors import SetupError
from embedded.http_client import wait_for
from provisioning.reconciler.periodic import MAX_NOTIFICATIONS
from tests.e2e.freezing import worker_frozen_mid_reconcile
from tests.e2e.stack import POLL_SECONDS, Customer, Stack

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(900)]

Found = TypeVar("Found")


@pytest.fixture(scope="module")
def customer(stack: Stack) -> Customer:
    return stack.customer()


@pytest.fixture(scope="module")
def cluster(customer: Customer) -> Iterator[dict[str, Any]]:
    created = customer.create_cluster()
    customer.wait_for_operation(created["operation"])
    yield customer.wait_for_phase(created["cluster"]["id"], "healthy")
    customer.wait_for_operation(customer.api("DELETE", f"/clusters/{created['cluster']['id']}?purge=true"))


def drop_connections(stack: Stack) -> None:
    """Terminate all of Flowplane's database sessions, as a failover or an administrator would."""
    with stack.superuser("postgres") as admin:
        admin.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename LIKE 'flowplane_%'")


@contextlib.contextmanager
def altered(stack: Stack, change: str, undo: str) -> Iterator[None]:
    """Change a database setting for the duration of the block, and force all processes to reconnect."""
    with stack.superuser("postgres") as admin:
        admin.execute(change)
    drop_connections(stack)
    try:
        yield
    finally:
        with stack.superuser("postgres") as admin:
            admin.execute(undo)
        drop_connections(stack)


def api_client(stack: Stack, customer: Customer) -> dict[str, str]:
    """Return the header of a credential that may read and write clusters. Reads with it cause no writes."""
    body = {"name": f"faults-{uuid4().hex[:6]}", "scopes": ["clusters:read", "clusters:write"]}
    created = customer.api("POST", "/api-credentials", body)
    response = requests.post(
        f"{stack.public_url}/oauth/token",
        data={"grant_type": "client_credentials"},
        auth=(created["client_id"], created["client_secret"]),
        timeout=30,
    )
    assert response.ok, response.text
    return {"Authorization": f"Bearer {response.json()['access_token']}"}


def call(stack: Stack, header: dict[str, str], method: str, path: str, body: Any = None) -> requests.Response:
    return requests.request(method, f"{stack.public_url}/api/v1{path}", headers=header, json=body, timeout=30)


def assert_retry_later(response: requests.Response, code: str) -> None:
    assert response.status_code == 503, response.text
    assert int(response.headers["Retry-After"]) > 0
    assert response.json()["code"] == code


def test_a_read_only_database_still_serves_reads(stack: Stack, customer: Customer, cluster: dict[str, Any]) -> None:
    header, path = api_client(stack, customer), f"/clusters/{cluster['id']}"
    change = "ALTER DATABASE flowplane SET default_transaction_read_only = on"
    with altered(stack, change, "ALTER DATABASE flowplane RESET default_transaction_read_only"):
        read = wait_for(lambda: _ok(call(stack, header, "GET", path)), seconds=30, what="A successful read")
        # Compare with the stored row: no new observation can be saved, and the last one may not have been healthy.
        with stack.superuser() as admin:
            row = admin.execute("SELECT conditions FROM provisioning_cluster WHERE id = %s", [cluster["id"]]).fetchone()
        assert row is not None
        assert read.json()["conditions"] == row[0] != []
        assert_retry_later(call(stack, header, "PATCH", path, {"name": "changed"}), "read_only")
        assert_retry_later(call(stack, header, "POST", f"{path}/suspend"), "read_only")
    wait_for(lambda: _ok(call(stack, header, "PATCH", path, {"name": "changed"})), seconds=30, what="The change")
    wait_for(lambda: True if stack.is_fully_running() else None, seconds=60, what="The restart of all processes")


def _ok(response: requests.Response) -> requests.Response | None:
    return response if response.ok else None


@pytest.mark.parametrize("state", ["53100", "40001", "40P01"], ids=["disk full", "serialization failure", "deadlock"])
def test_a_failed_statement_leaves_no_partial_change(
    stack: Stack, customer: Customer, cluster: dict[str, Any], state: str
) -> None:
    """A trigger raises real server errors on the operation row, which is written last."""
    name = f"half-{uuid4().hex[:8]}"
    body = {"name": name, "stage": "dev", "region": "local", "plan_type": "small", "channel": "stable"}
    with stack.superuser() as admin:
        admin.execute(
            "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS "
            f"$$ BEGIN RAISE EXCEPTION 'refused' USING ERRCODE = '{state}'; END $$"
        )
        admin.execute(
            "CREATE TRIGGER refuse BEFORE INSERT ON provisioning_operation FOR EACH ROW EXECUTE FUNCTION refuse()"
        )
        try:
            assert_retry_later(customer.request("POST", "/clusters", body), "unavailable")
        finally:
            admin.execute("DROP FUNCTION refuse() CASCADE")
    assert name not in [item["name"] for item in customer.api("GET", "/clusters")["items"]]
    created = customer.api("POST", "/clusters", body)
    customer.wait_for_operation(created["operation"])
    customer.wait_for_operation(customer.api("DELETE", f"/clusters/{created['cluster']['id']}?purge=true"))


def test_exhausted_connections_cause_503_until_they_are_available_again(
    stack: Stack, customer: Customer, cluster: dict[str, Any]
) -> None:
    header, path = api_client(stack, customer), f"/clusters/{cluster['id']}"
    with altered(stack, "ALTER ROLE flowplane_app CONNECTION LIMIT 0", "ALTER ROLE flowplane_app CONNECTION LIMIT -1"):
        assert_retry_later(call(stack, header, "GET", path), "unavailable")
    wait_for(lambda: _ok(call(stack, header, "GET", path)), seconds=30, what="A response")


@contextlib.contextmanager
def counted_crashes(stack: Stack) -> Iterator[Callable[[], int]]:
    """Count every recorded worker crash, even if the counter is reset right away."""
    with stack.superuser() as admin:
        admin.execute("CREATE TABLE counted (cluster_id uuid)")
        admin.execute(
            "CREATE FUNCTION count_crash() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS "
            "$$ BEGIN INSERT INTO public.counted VALUES (NEW.id); RETURN NULL; END $$"
        )
        admin.execute(
            "CREATE TRIGGER count_crash AFTER UPDATE ON provisioning_cluster FOR EACH ROW "
            'WHEN (NEW."deaths" > OLD."deaths") EXECUTE FUNCTION count_crash()'
        )

        def count() -> int:
            (number,) = admin.execute("SELECT count(*) FROM counted").fetchone() or (0,)
            return int(number)

        try:
            yield count
        finally:
            admin.execute("DROP FUNCTION count_crash() CASCADE")
            admin.execute("DROP TABLE counted")


def is_lease_expired(stack: Stack, cluster_id: str) -> bool | None:
    """Return True if the cluster's lease has expired without being released, otherwise None."""
    with stack.superuser() as admin:
        row = admin.execute(
            "SELECT lease_expires_at < now() FROM provisioning_cluster WHERE id = %s", [cluster_id]
        ).fetchone()
    return bool(row and row[0]) or None


class Logs:
    """The log lines that the background processes write after this object is created."""

    def __init__(self, stack: Stack) -> None:
        self._files = {name: stack.home.logs / f"{name}.log" for name in ("worker", "clock", "watch")}
        self._offsets = {name: file.stat().st_size for name, file in self._files.items()}
        self._since = time.monotonic()

    def lines(self, name: str, text: str = "") -> int:
        """Return the number of lines that contain the text."""
        written = self._files[name].read_bytes()[self._offsets[name] :].decode()
        return sum(text in line for line in written.splitlines())

    @property
    def seconds(self) -> float:
        """An upper bound on the time that the lines cover."""
        return time.monotonic() - self._since


def test_workers_without_a_connection_lose_no_change_and_neither_crash_nor_spin(
    stack: Stack, customer: Customer, cluster: dict[str, Any]
) -> None:
    """Worker, clock and watch cannot connect for longer than a lease, while the web process can."""
    limit = "ALTER ROLE flowplane_system CONNECTION LIMIT"
    created = customer.create_cluster()
    new = created["cluster"]["id"]
    wait_for(lambda: stack.engines(new) or None, seconds=120, what="The new cluster's engine")
    pids = {name: stack.supervisor.pid_of(name) for name in ("worker", "clock", "watch")}
    with counted_crashes(stack) as crashes, contextlib.ExitStack() as frozen:
        frozen.enter_context(worker_frozen_mid_reconcile(stack, new))
        logs = Logs(stack)
        with altered(stack, f"{limit} 0", f"{limit} -1"):
            frozen.close()  # the worker cannot record its result
            revoked = customer.request("POST", f"/clusters/{cluster['id']}/revoke-access")
            assert revoked.status_code == 202, revoked.text
            name = f"meanwhile-{uuid4().hex[:6]}"
            customer.api("PATCH", f"/clusters/{new}", {"name": name})
            for engine in stack.engines(cluster["id"]):
                os.kill(engine, signal.SIGKILL)  # the watch process notices this
            outage = "database unavailable"
            wait_for(lambda: logs.lines("watch", outage) or None, seconds=60, what="The watch's log line")
            wait_for(lambda: logs.lines("worker", outage) or None, seconds=60, what="The worker's log line")
            wait_for(
                lambda: is_lease_expired(stack, new), seconds=60, what="The end of the lease", min_pause=POLL_SECONDS
            )

            # Expect one line per outage and message, and one a second from the clock process.
            messages = logs.lines("worker", "received")
            assert logs.lines("watch") == 1
            assert messages <= MAX_NOTIFICATIONS + 2, "those in flight, plus one per change"
            assert logs.lines("worker") <= 3 * (messages + MAX_NOTIFICATIONS)
            assert logs.lines("clock") <= 2 * (logs.seconds + 1)
            assert {name: stack.supervisor.pid_of(name) for name in pids} == pids

        assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
        assert customer.wait_for_operation(revoked.json())["state"] == "succeeded"
        assert customer.wait_for_phase(new, "healthy")["name"] == name
        customer.wait_for_phase(cluster["id"], "healthy")
        assert [len(stack.engines(cluster_id)) for cluster_id in (new, cluster["id"])] == [1, 1]
        assert crashes() == 0
    assert {name: stack.supervisor.pid_of(name) for name in pids} == pids
    customer.wait_for_operation(customer.api("DELETE", f"/clusters/{new}?purge=true"))


@contextlib.contextmanager
def database_killed(stack: Stack) -> Iterator[None]:
    """Kill the database server and restart it after the block."""
    os.kill(stack.supervisor.pid_of("postgres"), signal.SIGKILL)
    stack.supervisor.stop(("postgres",))
    try:
        yield
    finally:
        with contextlib.suppress(SetupError):  # the start is retried while old server processes remain
            stack.supervisor.start(("postgres",))
        wait_for(lambda: stack.supervisor.states()["postgres"] == "RUNNING" or None, seconds=60, what="The database")


def test_killing_the_database_loses_no_accepted_change(
    stack: Stack, customer: Customer, cluster: dict[str, Any]
) -> None:
    header, path = api_client(stack, customer), f"/clusters/{cluster['id']}"
    customer.wait_for_operation(customer.api("POST", f"{path}/suspend"))
    accepted = customer.api("POST", f"{path}/resume")
    with worker_frozen_mid_reconcile(stack, cluster["id"]), database_killed(stack):
        assert_retry_later(call(stack, header, "GET", path), "unavailable")
    wait_for(lambda: _ok(call(stack, header, "GET", path)), seconds=60, what="A response")

    def succeeded() -> dict[str, Any] | None:
        with contextlib.suppress(requests.RequestException):
            response = customer.request("GET", f"/operations/{accepted['id']}")
            return response.json() if response.ok and response.json()["state"] == "succeeded" else None
        return None

    wait_for(succeeded, seconds=240, what="The resumption's end", min_pause=POLL_SECONDS)
    customer.wait_for_phase(cluster["id"], "healthy")


def test_flushing_redis_loses_nothing(stack: Stack, customer: Customer, cluster: dict[str, Any]) -> None:
    operation = customer.api("POST", f"/clusters/{cluster['id']}/suspend")
    for _ in range(20):
        with redis.Redis(unix_socket_path=str(stack.home.broker_socket)) as broker:
            assert broker.flushall()
        time.sleep(0.1)
    assert customer.wait_for_operation(operation)["state"] == "succeeded"
    customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster['id']}/resume"))


def test_a_worker_with_an_expired_lease_does_no_harm(stack: Stack, customer: Customer, cluster: dict[str, Any]) -> None:
    """The worker is frozen past its 20 s lease and the clock process takes over. On resuming, it is fenced."""
    log = stack.home.logs / "worker.log"
    customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster['id']}/suspend"))
    operation = customer.api("POST", f"/clusters/{cluster['id']}/resume")
    with worker_frozen_mid_reconcile(stack, cluster["id"]):
        written = log.stat().st_size
        assert customer.wait_for_operation(operation, seconds=240)["state"] == "succeeded"
        suspended = customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster['id']}/suspend"), seconds=240)
        assert suspended["state"] == "succeeded"
        assert stack.engines(cluster["id"]) == []

    def is_fenced() -> bool | None:
        lines = log.read_bytes()[written:].decode().splitlines()
        return any("reconciliation was superseded" in line and cluster["id"] in line for line in lines) or None

    wait_for(is_fenced, seconds=60, what="The fencing of the stale worker")
    assert stack.engines(cluster["id"]) == [], "the stale worker must not start the engine"
    customer.wait_for_phase(cluster["id"], "suspended")
    customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster['id']}/resume"))
    customer.wait_for_phase(cluster["id"], "healthy")
