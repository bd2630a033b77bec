"""Jumps of the database clock, which governs leases, due times and deadlines."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import psycopg
import pytest

from embedded import database
from embedded.database import provide_roles, superuser_address
from embedded.home import Home
from embedded.http_client import wait_for
from embedded.installing.binaries import Binaries
from embedded.machine import running
from tests.e2e.freezing import worker_frozen_mid_reconcile
from tests.e2e.stack import Customer, Stack, temporary_machine
from tests.e2e.traffic import Traffic

pytestmark = [pytest.mark.faults, pytest.mark.engine, pytest.mark.timeout(900)]


class DatabaseClock:
    """PostgreSQL's wall clock, shifted at run time by libfaketime. As in a real jump, monotonic time is unaffected."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._file = home.root / "database-clock"
        self._file.write_text("+0", encoding="ascii")

    def wrap(self, command: Sequence[str]) -> list[str]:
        """Return the command wrapped to run on this clock."""
        (library,) = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        variables = {
            "LD_PRELOAD": library,
            "FAKETIME_TIMESTAMP_FILE": self._file,
            "FAKETIME_CACHE_DURATION": 1,
            "FAKETIME_DONT_FAKE_MONOTONIC": 1,
        }
        return ["/usr/bin/env", *(f"{name}={value}" for name, value in variables.items()), *command]

    def jump_to(self, hours: int) -> None:
        """Offset the clock by `hours` and wait until new statements see the change."""
        self._file.write_text(f"{hours:+d}h" if hours else "+0", encoding="ascii")
        wait_for(lambda: abs(self._offset() - hours * 3600) < 60 or None, seconds=30, what="The clock jump")

    def _offset(self) -> float:
        with psycopg.connect(superuser_address(self._home)) as admin:
            row = admin.execute("SELECT extract(epoch FROM clock_timestamp())").fetchone()
        assert row is not None
        return float(row[0]) - time.time()


@pytest.fixture
def clock_and_stack(monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[DatabaseClock, Stack]]:
    """A separate stack whose database clock can be shifted."""
    with temporary_machine() as machine:
        clock, original_command = DatabaseClock(machine.home), database.server_command

        def wrapped_command(home: Home, binaries: Binaries) -> list[str]:
            return clock.wrap(original_command(home, binaries))

        def without_idle_timeout(home: Home, binaries: Binaries) -> None:
            # libfaketime shows the true time to a signal handler that interrupts epoll_wait. With the clock an hour
            # behind, any alarm would then treat this timeout as expired and abort a transaction that just started.
            provide_roles(home, binaries)
            with psycopg.connect(superuser_address(home)) as admin:
                for role in ("flowplane_app", "flowplane_system"):
                    admin.execute(f"ALTER ROLE {role} RESET idle_in_transaction_session_timeout")

        monkeypatch.setattr(database, "server_command", wrapped_command)
        monkeypatch.setattr(database, "provide_roles", without_idle_timeout)
        with running(machine, lambda _title: contextlib.nullcontext()) as supervisor:
            yield clock, Stack(machine, supervisor)


def test_clock_jumps_do_not_disrupt_operations_or_other_clusters(
    clock_and_stack: tuple[DatabaseClock, Stack],
) -> None:
    """Both jumps hit a reconciliation. The forward one expires its lease; the backward one adds two hours to it."""
    clock, stack = clock_and_stack
    customer = stack.customer()
    steady, changed = (_healthy(customer) for _ in range(2))
    variables = customer.create_credential(steady["id"])
    before = stack.engines(steady["id"])
    with Traffic(variables, stack.access_token(variables)) as traffic:
        for hours, is_killed in ((1, False), (-1, True)):
            suspension = customer.api("POST", f"/clusters/{changed['id']}/suspend")
            assert customer.wait_for_operation(suspension)["state"] == "succeeded"
            assert stack.engines(changed["id"]) == []
            resumption = customer.api("POST", f"/clusters/{changed['id']}/resume")
            with worker_frozen_mid_reconcile(stack, changed["id"]):
                clock.jump_to(hours)
                if is_killed:
                    os.kill(stack.supervisor.pid_of("worker"), signal.SIGKILL)
            assert customer.wait_for_operation(resumption)["state"] == "succeeded"
            assert len(stack.engines(changed["id"])) == 1
            stack.access_token(variables)  # works even if every key's activation time is in the future
    assert traffic.counts.failed == []
    assert stack.engines(steady["id"]) == before
    for cluster in (steady, changed):
        customer.wait_for_phase(cluster["id"], "healthy")
    assert stack.is_fully_running()


def _healthy(customer: Customer) -> dict[str, Any]:
    created = customer.create_cluster()
    assert customer.wait_for_operation(created["operation"])["state"] == "succeeded"
    return customer.wait_for_phase(created["cluster"]["id"], "healthy")
