"""A cluster's lifecycle through the API with a real engine, and the failures that it survives."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import time
from collections.abc import Iterator
from ipaddress import ip_address
from pathlib import Path
from typing import Any, NamedTuple

import psutil
import pytest

from embedded.errors import SetupError
from embedded.http_client import wait_for
from tests.e2e.engine import is_accepted, is_refused, wait_until_accepted
from tests.e2e.stack import Customer, Stack, is_alive

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def customer(stack: Stack) -> Customer:
    return stack.customer()


@pytest.fixture(scope="module")
def cluster(customer: Customer) -> dict[str, Any]:
    created = customer.create_cluster()
    assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
    return customer.wait_for_phase(created["cluster"]["id"], "healthy")


@pytest.fixture(scope="module")
def variables(customer: Customer, cluster: dict[str, Any]) -> dict[str, str]:
    return customer.create_credential(cluster["id"])


def events(lines: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in lines.splitlines()]


def test_the_order_example_runs_with_only_the_env_file(stack: Stack, variables: dict[str, str]) -> None:
    result = stack.run_example(variables, "run", "--count", "5")
    assert result.returncode == 0, result.stdout + result.stderr
    summary = events(result.stdout)[-1]
    assert (summary["fulfilled"], summary["refused"], summary["payment_retried"]) == (4, 1, 1)


def test_creation_survives_a_worker_crash_and_foreign_tokens_are_refused(
    stack: Stack, customer: Customer, variables: dict[str, str]
) -> None:
    assert not is_refused(variables, stack.access_token(variables))
    assert is_refused(variables, "")
    assert is_refused(variables, "no token at all")
    assert is_refused(variables, stack.access_token(variables)[:-4] + "AAAA")
    other = customer.create_cluster()["cluster"]
    # Kill the worker during creation. The next worker must continue without creating anything twice.
    os.kill(stack.supervisor.pid_of("worker"), signal.SIGKILL)
    customer.wait_for_phase(other["id"], "healthy")
    assert len(stack.engines(other["id"])) == 1
    foreign = customer.create_credential(other["id"])
    assert is_refused(variables, stack.access_token(foreign))
    customer.wait_for_operation(customer.api("DELETE", f"/clusters/{other['id']}?purge=true"))
    assert stack.engines(other["id"]) == []


def test_suspension_keeps_the_data(
    stack: Stack, customer: Customer, cluster: dict[str, Any], variables: dict[str, str]
) -> None:
    assert stack.run_example(variables, "deploy").returncode == 0
    left = stack.run_example(variables, "leave-waiting", "kept-order")
    assert left.returncode == 0, left.stdout + left.stderr
    customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster['id']}/suspend"))
    customer.wait_for_phase(cluster["id"], "suspended")
    assert stack.engines(cluster["id"]) == []
    customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster['id']}/resume"))
    resumed = customer.wait_for_phase(cluster["id"], "healthy")
    assert resumed["endpoint"] == cluster["endpoint"]
    shipped = stack.run_example(variables, "ship")
    assert shipped.returncode == 0, shipped.stdout + shipped.stderr
    assert events(shipped.stdout)[-1]["fulfilled"] == 1


def test_revoking_access_invalidates_tokens_but_not_env_files(
    stack: Stack, customer: Customer, cluster: dict[str, Any], variables: dict[str, str]
) -> None:
    old = stack.access_token(variables)
    operation = customer.api("POST", f"/clusters/{cluster['id']}/revoke-access")
    assert customer.wait_for_operation(operation)["state"] == "succeeded"
    assert not is_accepted(variables, old)
    wait_until_accepted(variables, stack.access_token(variables))
    assert is_refused(variables, old)


def test_a_killed_engine_is_restarted(
    stack: Stack, customer: Customer, cluster: dict[str, Any], variables: dict[str, str]
) -> None:
    (engine,) = stack.engines(cluster["id"])
    os.kill(engine, signal.SIGKILL)

    def replaced() -> bool | None:
        return True if stack.engines(cluster["id"]) not in ([], [engine]) else None

    wait_for(replaced, seconds=120, what="Another engine")
    customer.wait_for_phase(cluster["id"], "healthy")
    assert len(stack.engines(cluster["id"])) == 1
    wait_until_accepted(variables, stack.access_token(variables))


def test_engines_outlive_the_control_plane_and_are_not_restarted(
    stack: Stack, customer: Customer, cluster: dict[str, Any], variables: dict[str, str]
) -> None:
    (engine,) = stack.engines(cluster["id"])
    token = stack.access_token(variables)
    killed = {program: stack.supervisor.pid_of(program) for program in ("web", "worker", "clock", "watch")}
    for pid in killed.values():
        os.kill(pid, signal.SIGKILL)
    assert not is_refused(variables, token)

    def are_restarted() -> bool | None:
        with contextlib.suppress(SetupError):
            return all(stack.supervisor.pid_of(program) != pid for program, pid in killed.items()) or None
        return None

    wait_for(are_restarted, seconds=60, what="The restart of all processes")
    with stack.without("web", "worker", "clock", "watch", "redis", "postgres"):
        assert not is_refused(variables, token)
        assert is_alive(engine)
    customer.wait_for_phase(cluster["id"], "healthy")
    time.sleep(2)
    assert stack.engines(cluster["id"]) == [engine]


def test_all_processes_listen_only_on_loopback(stack: Stack, customer: Customer, cluster: dict[str, Any]) -> None:
    customer.wait_for_phase(cluster["id"], "healthy")
    runners = [psutil.Process(pid) for pid in (stack.supervisor.pid, *stack.engines(cluster["id"]))]
    pids = {child.pid for runner in runners for child in (runner, *runner.children(recursive=True))}
    listening = [listener for pid in pids for listener in listeners(pid)]

    expected = {stack.machine.ports.plain, stack.machine.ports.tls, int(cluster["endpoint"]["grpc"].rpartition(":")[2])}
    assert expected <= {listener.port for listener in listening}
    assert [listener for listener in listening if not listener.is_loopback] == []


class Listener(NamedTuple):
    """A listening socket."""

    pid: int
    is_tcp: bool
    host: str
    port: int

    @property
    def is_loopback(self) -> bool:
        address = ip_address(self.host)
        return (getattr(address, "ipv4_mapped", None) or address).is_loopback


def listeners(pid: int) -> Iterator[Listener]:
    """Yield a process's listening sockets, or nothing if it has exited."""
    with contextlib.suppress(psutil.NoSuchProcess):
        for connection in psutil.Process(pid).net_connections(kind="inet"):
            is_tcp = connection.type == socket.SOCK_STREAM
            if connection.laddr and (connection.status == psutil.CONN_LISTEN if is_tcp else not connection.raddr):
                yield Listener(pid, is_tcp, connection.laddr.ip, connection.laddr.port)


def test_a_change_completes_without_redis(stack: Stack, customer: Customer, cluster: dict[str, Any]) -> None:
    with stack.without("redis"):
        response = customer.request("POST", f"/clusters/{cluster['id']}/suspend")
        assert response.status_code == 202
        customer.wait_for_phase(cluster["id"], "suspended")
    customer.wait_for_operation(customer.api("POST", f"/clusters/{cluster['id']}/resume"))


def test_deletion_leaves_nothing(stack: Stack, customer: Customer, cluster: dict[str, Any]) -> None:
    operation = customer.api("DELETE", f"/clusters/{cluster['id']}?purge=true")
    assert customer.wait_for_operation(operation)["state"] == "succeeded"
    assert customer.request("GET", f"/clusters/{cluster['id']}").status_code == 404
    assert stack.engines(cluster["id"]) == []
    # `os.walk` tolerates concurrent deletions.
    left = {
        Path(folder).name
        for folder, folders, files in os.walk(stack.home.region)
        if any(cluster["id"] in name for name in (*folders, *files))
    }
    # The fence file outlives the cluster, so that a stale worker cannot recreate it. It holds only a number.
    assert left <= {"guards"}
