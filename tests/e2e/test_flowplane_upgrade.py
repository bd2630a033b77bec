"""A running installation of the last release is upgraded under load, with the steps of docs/admin/upgrading.md."""

import sys
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from embedded.database import superuser_address
from embedded.environment import base_environment, chosen_settings
from embedded.machine import halt, prepare_machine, start_data_servers, wait_for_web
from embedded.processes import run
from embedded.setup import CHECKOUT
from embedded.supervision import PRODUCT, Supervisor, data_servers, product
from tests.e2e.clusters import connect, processes_of, running_cluster
from tests.e2e.stack import Stack
from tests.e2e.waiting_instance import WaitingInstance
from tests.engine_releases import CURRENT_RELEASE, LAST_COMMITS, PREVIOUS_RELEASE
from tests.provisioning.backends.ledger import Ledger, retried
from tools.bench.support.clones import find_earlier_python, fresh_clone
from tools.scratch import engine_ports, free_ports, temporary_home

# This also needs the repository's history, which a copy of the source lacks.
pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(1500)]
# It is relative, so each release runs on its own Python and with its own libraries.
PYTHON = ".venv/bin/python"


@dataclass
class Installation:
    """Each process runs the code to which `link` pointed when that process started."""

    stack: Stack
    link: Path

    def install(self, checkout):
        self.link.unlink()
        self.link.symlink_to(checkout)
        self._run("owner", "database", "roles", "--apply", superuser_address(self.stack.home))
        self._run("owner", "database", "migrate")
        self._run("system", "database", "bootstrap")

    def _run(self, role, *arguments):
        with_role = [PYTHON, "-m", "embedded", "run", "--role", role, "--"]
        command = [*with_role, PYTHON, "-m", "flowplane", *arguments]
        settings = base_environment() | chosen_settings(self.stack.home, self.stack.machine.ports)
        run(command, purpose=" ".join(arguments), cwd=self.link, env=settings)


def use_own_python(program):
    # Supervisor would look for a relative program in its own folder.
    return replace(program, command=["env", *(PYTHON if it == sys.executable else it for it in program.command)])


@pytest.fixture
def installation(monkeypatch):
    """The last release runs, on a Python that this release no longer supports."""
    monkeypatch.setenv("FLOWPLANE_ENGINE_PORTS", engine_ports())
    with fresh_clone(LAST_COMMITS[PREVIOUS_RELEASE]) as clone, temporary_home() as home:
        run(["make", "setup", f"PYTHON={find_earlier_python(clone)}"], purpose="Installing the last release", cwd=clone)
        link = clone.with_name("installed")
        link.symlink_to(clone)
        ports = free_ports()
        machine, supervisor = prepare_machine(home, ports), Supervisor(home, ports)
        of_product = map(use_own_python, product(home, ports, checkout=link))
        programs = (*data_servers(home, machine.binaries, ports), *of_product)
        installation = Installation(Stack(machine, supervisor), link)
        try:
            start_data_servers(machine, supervisor, programs)
            installation.install(clone)
            supervisor.start(PRODUCT)
            wait_for_web(ports)
            yield installation
        finally:
            halt(home, supervisor)


def read_running_time(stack):
    with stack.superuser() as database:
        return database.execute("SELECT since, until FROM billing_usagespan WHERE meter = 'running_time'").fetchall()


def test_a_cluster_keeps_its_work_while_flowplane_and_then_its_engine_are_upgraded(installation):
    stack, ledger = installation.stack, Ledger()
    customer = stack.customer()
    with running_cluster(stack, customer, plan_type="resilient") as cluster, connect(stack, cluster) as engine:
        assert cluster.healthy()["release"] == PREVIOUS_RELEASE
        retried(cluster.client.deploy)
        ledger.create(engine, 30)
        backup, backed_up = cluster.back_up(), ledger.copy()
        waiting, nodes = WaitingInstance(engine), processes_of(cluster)
        ((running_since, _),) = read_running_time(stack)

        with ledger.under_load(engine):
            installation.install(CHECKOUT)
            # The earlier release still does this, on the migrated database.
            cluster.back_up()
            with stack.without("worker", "clock", "watch"):
                open_operation = cluster.request("backups")
            stack.supervisor.stop(["web"])
            stack.supervisor.start(["web"])
            wait_for_web(stack.machine.ports)

            assert customer.wait_for_operation(open_operation)["state"] == "succeeded"
            assert cluster.healthy()["upgrades"] == [CURRENT_RELEASE]
            assert processes_of(cluster) == nodes
            assert read_running_time(stack) == [(running_since, None)]
            assert stack.token(cluster.variables).status_code == 200
            assert PREVIOUS_RELEASE in customer.page(cluster.path)

            cluster.change("upgrade", release=CURRENT_RELEASE)
        waiting.finish()

        cluster.change("restore-backup", backup=backup)
        backed_up.check(engine)
