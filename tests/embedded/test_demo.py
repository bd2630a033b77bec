"""The whole product in real processes, started, interrupted, killed and stopped as a user would."""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import sys
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING
from uuid import uuid4

import pytest

from embedded.environment import base_environment
from embedded.home import locate
from embedded.http_client import UserClient
from embedded.processes import OsProcess, processes, runs_inside
from embedded.setup import CHECKOUT
from tests.e2e.stack import Customer
from tests.embedded.helpers import modes_of_parents, read_until
from tools.scratch import engine_ports, free_port
from tools.testbench import copy_migrated_database

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.engine, pytest.mark.timeout(900)]


@dataclass
class Laptop:
    """One machine's settings, with helpers to run commands on it."""

    folder: Path
    variables: dict[str, str] = field(default_factory=dict)

    def command(self, *arguments: str) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-m", "embedded", *arguments],
            cwd=CHECKOUT,
            env={**base_environment(), **self.variables},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def finish(self, *arguments: str) -> tuple[int, str]:
        with self.command(*arguments) as running:
            output: str = running.communicate()[0]
        return running.returncode, output

    def remaining_processes(self) -> list[list[str]]:
        """Return the command lines of all processes of this state directory."""
        return [process.command for process in processes() if self._belongs_to_demo(process)]

    def _belongs_to_demo(self, process: OsProcess) -> bool:
        if runs_inside(process, self.folder):
            return True
        return str(self.folder) in f"{process.command}{process.environment}"


@pytest.fixture
def laptop(folder: Path) -> Iterator[Laptop]:
    variables = {
        "FLOWPLANE_HOME": str(folder / "home"),
        # The cache is content-addressed, so it can be shared.
        "FLOWPLANE_CACHE": str(locate().cache),
        "FLOWPLANE_WEB_PORT": str(free_port()),
        "FLOWPLANE_WEB_TLS_PORT": str(free_port()),
        "FLOWPLANE_STORE_PORT": str(free_port()),
        "FLOWPLANE_ENGINE_PORTS": engine_ports(),
    }
    laptop = Laptop(folder, variables)
    yield laptop
    laptop.finish("down", "--purge")
    assert laptop.remaining_processes() == []


@pytest.fixture
def migrated(laptop: Laptop) -> None:
    """Save the time of the migrations. The demo finds a database without its login, as after a restore."""
    copy_migrated_database(locate(laptop.variables))


def enter_operator_site(laptop: Laptop, output: str) -> None:
    """Do what the demo has printed."""
    command = re.search(r".* operator create .*", output)[0].split()
    operator = Customer(re.search(r"(http\S+)/operator/", output)[1])
    operator.password = uuid4().hex
    environment = {**base_environment(), **laptop.variables}
    subprocess.run(
        [*command, "--password-stdin"], input=operator.password.encode(), cwd=CHECKOUT, env=environment, check=True
    )
    assert operator.submit("/accounts/login/", login=command[-1], password=operator.password)
    assert "Set up a second factor" in operator.page("/operator/")
    operator.set_up_second_factor()
    assert "/operator/provisioning/cluster/" in operator.page("/operator/")


def test_demo_runs_from_sign_up_to_fulfilled_orders(laptop: Laptop) -> None:
    laptop.variables["FLOWPLANE_HOME"] = str(laptop.folder / "R&D + café")
    copy_migrated_database(locate(laptop.variables))
    status, output = laptop.finish("demo", "--once")
    assert status == 0, output
    assert "Sign up" in output
    assert "orders fulfilled" in output
    assert laptop.remaining_processes() == []


@pytest.mark.product
def test_demo_migrates_a_new_database_and_a_second_run_reuses_the_engine(laptop: Laptop) -> None:
    before = modes_of_parents(laptop.folder / "home")

    status, first = laptop.finish("demo", "--once")
    assert status == 0, first
    assert "Sign up" in first
    assert "orders fulfilled" in first
    assert laptop.remaining_processes() == []
    assert modes_of_parents(laptop.folder / "home") == before
    login = json.loads((laptop.folder / "home/secrets/demo.json").read_text())

    status, second = laptop.finish("demo", "--once")
    assert status == 0, second
    assert "Wait for the engine to restart" in second
    assert "Sign up" not in second
    assert laptop.remaining_processes() == []
    assert json.loads((laptop.folder / "home/secrets/demo.json").read_text()) == login

    status, output = laptop.finish("down", "--purge")
    assert status == 0, output
    assert not (laptop.folder / "home").exists()


@pytest.mark.product
@pytest.mark.usefixtures("migrated")
def test_demo_resumes_its_cluster_and_leaves_a_former_engine_running(laptop: Laptop) -> None:
    with laptop.command("demo") as demo:
        enter_operator_site(laptop, read_until(demo, "Serving until"))
        login = json.loads((laptop.folder / "home/secrets/demo.json").read_text())
        visitor = UserClient(f"http://localhost:{laptop.variables['FLOWPLANE_WEB_PORT']}")
        visitor.submit("/accounts/login/", login=login["email"], password=login["password"])
        visitor.request("PATCH", f"/clusters/{login['cluster_id']}", {"name": "mine"})
        suspended = visitor.request("POST", f"/clusters/{login['cluster_id']}/suspend")
        demo.terminate()
        demo.communicate()
    assert suspended.status_code == 202
    folder = next(laptop.folder.glob("home/*/local/engines")) / str(uuid4())
    folder.mkdir()
    (folder / "card.json").write_text('{"release": "8.5.8"}')

    cluster_folder = folder.with_name(login["cluster_id"])
    with (
        subprocess.Popen(["cat"], cwd=folder, stdin=subprocess.PIPE) as former,
        subprocess.Popen(
            ["bin/nats-server"], executable="cat", cwd=cluster_folder, stdin=subprocess.PIPE
        ) as stray_log_server,
    ):
        status, output = laptop.finish("demo", "--once")
        assert status == 0, output
        assert "Ship the order that the last demo left waiting" in output
        assert stray_log_server.poll() is not None
        assert former.poll() is None
        laptop.finish("down")
        assert former.poll() is not None


@pytest.mark.product
@pytest.mark.usefixtures("migrated")
def test_interrupted_demo_leaves_no_process_and_the_next_one_resumes(laptop: Laptop) -> None:
    with laptop.command("demo", "--once") as demo:
        read_until(demo, "Create an organization")
        time.sleep(0.3)  # while the engine is being created
        demo.send_signal(signal.SIGTERM)
        demo.communicate()
    assert demo.returncode == 130
    assert laptop.remaining_processes() == []

    with laptop.command("demo") as demo:
        journey = read_until(demo, "Serving until")
        status, output = laptop.finish("down")
        demo.communicate()
    assert "Sign up" not in journey
    assert status == 0, output
    assert f"Stopped all processes of {laptop.folder / 'home'}. Its state is kept." in output
    assert demo.returncode == 0
    assert laptop.remaining_processes() == []


@pytest.mark.product
@pytest.mark.usefixtures("migrated")
def test_a_second_demo_is_refused_and_a_killed_one_is_taken_down(laptop: Laptop) -> None:
    with laptop.command("demo") as demo:
        read_until(demo, "Start web, worker, clock and watch")
        status, output = laptop.finish("demo", "--once")
        assert status == 1
        assert output.startswith("Another `make demo` is using")
        supervisors = [process for process in processes() if "supervisord" in str(process.command)]
        own_supervisors = [process for process in supervisors if str(laptop.folder) in str(process.command)]
        for pid in (demo.pid, *(process.pid for process in own_supervisors)):
            os.kill(pid, signal.SIGKILL)
        demo.communicate()
    assert laptop.remaining_processes() != []
    status, output = laptop.finish("down")
    assert status == 0, output
    assert laptop.remaining_processes() == []
    assert (laptop.folder / "home").exists()


@pytest.mark.product
def test_port_in_use_prevents_startup_with_a_message_and_leaves_no_process(laptop: Laptop) -> None:
    with socket.create_server(("127.0.0.1", int(laptop.variables["FLOWPLANE_WEB_PORT"]))):
        status, output = laptop.finish("demo", "--once")
    assert status == 1
    assert f"Port {laptop.variables['FLOWPLANE_WEB_PORT']} of 127.0.0.1 is taken by another program" in output
    assert "Traceback" not in output
    assert laptop.remaining_processes() == []
