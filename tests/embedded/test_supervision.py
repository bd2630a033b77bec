from __future__ import annotations

import os
import signal
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from embedded.environment import ServerPorts
from embedded.errors import SetupError
from embedded.home import Home, prepare
from embedded.processes import OsProcess, processes
from embedded.supervision import Program, Supervisor, render_configuration, require_free_ports, stop_orphans
from tests.waiting import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.product

SLEEP = [sys.executable, "-c", "import time; time.sleep(300)"]
# Creates its file once the signal handler is installed.
EXITS_ON_SIGTERM = (
    "import pathlib, signal, sys, time; signal.signal(signal.SIGTERM, lambda *_: sys.exit(0));"
    "pathlib.Path(sys.argv[1]).touch(); time.sleep(300)"
)
# Starts a child as the worker starts an engine: in its own session, with the inherited environment.
WITH_ENGINE = (
    "import subprocess, time; subprocess.Popen(['sleep', '300'], start_new_session=True, cwd='/'); time.sleep(300)"
)


@pytest.fixture
def supervisor(home: Home) -> Iterator[Supervisor]:
    prepare(home)
    supervisor = Supervisor(home, ServerPorts())
    yield supervisor
    supervisor.shut_down()


def processes_of(home: Home) -> dict[str, OsProcess]:
    url = f"unix://{home.supervisor_socket}"
    return {
        f"{variables['SUPERVISOR_PROCESS_NAME']}{' engine' if process.leads_session else ''}": process
        for process in processes()
        if (variables := process.environment).get("SUPERVISOR_SERVER_URL") == url
    }


def test_programs_run_until_they_are_stopped(supervisor: Supervisor) -> None:
    supervisor.launch([Program("web", SLEEP, 10), Program("clock", SLEEP, 20)])
    supervisor.start(["web", "clock"])
    assert supervisor.states() == {"web": "RUNNING", "clock": "RUNNING"}
    supervisor.stop(["clock"])
    assert supervisor.states() == {"web": "RUNNING", "clock": "STOPPED"}
    supervisor.shut_down()
    assert not processes_of(supervisor.home)
    assert not supervisor.responds()


def test_program_runs_in_its_folder_and_reports_its_exit_status(supervisor: Supervisor) -> None:
    folder = supervisor.home.mailbox
    ready_file = folder / "listens"
    graceful = [sys.executable, "-c", EXITS_ON_SIGTERM, str(ready_file)]
    programs = [Program("web", SLEEP, 10, folder=folder), Program("clock", graceful, 20)]
    supervisor.launch(programs)
    supervisor.start(["web", "clock"])
    assert processes_of(supervisor.home)["web"].working_directory == folder
    wait_until(ready_file.exists)
    supervisor.stop(["web", "clock"])
    assert [supervisor.exit_status_of(name) for name in ("web", "clock")] == [-1, 0]


@pytest.mark.faults
def test_killed_program_is_restarted(supervisor: Supervisor) -> None:
    supervisor.launch([Program("web", SLEEP, 10)])
    supervisor.start(["web"])
    before = processes_of(supervisor.home)["web"]
    os.kill(before.pid, signal.SIGKILL)
    wait_until(lambda: processes_of(supervisor.home).get("web", before) != before)


@pytest.mark.faults
def test_a_killed_program_that_is_stopped_before_its_next_start_stays_stopped(supervisor: Supervisor) -> None:
    supervisor.launch([Program("web", SLEEP, 10)])
    supervisor.start(["web"])
    pid, supervisor_pid = supervisor.pid_of("web"), supervisor.pid
    time.sleep(0.3)  # until supervisor waits for the next request
    with ThreadPoolExecutor() as pool:
        # Supervisor accepts the connection, then notices the exit, and only then reads the request.
        os.kill(supervisor_pid, signal.SIGSTOP)
        try:
            os.kill(pid, signal.SIGKILL)
            stopped = pool.submit(supervisor.stop, ["web"])
            time.sleep(0.5)
        finally:
            os.kill(supervisor_pid, signal.SIGCONT)
        stopped.result()
    time.sleep(1.5)  # supervisor polls once a second
    assert supervisor.states() == {"web": "STOPPED"}


def test_failed_start_is_reported_with_the_log(supervisor: Supervisor) -> None:
    # Use a shell: Python may need more than the second after which supervisor considers a program running.
    supervisor.launch([Program("web", ["/bin/sh", "-c", "echo 'no such 100 % setting; really'; exit 1"], 10)])
    with pytest.raises(SetupError, match=r"web did not stay up(.|\n)*no such 100 % setting; really"):
        supervisor.start(["web"])


def test_orphans_of_a_killed_supervisor_are_stopped_and_engines_are_not(supervisor: Supervisor) -> None:
    home = supervisor.home
    supervisor.launch([Program("worker", [sys.executable, "-c", WITH_ENGINE], 10), Program("web", SLEEP, 20)])
    supervisor.start(["worker", "web"])
    wait_until(lambda: "worker engine" in processes_of(home))
    supervisord = supervisor._child
    assert supervisord is not None
    supervisord.kill()
    supervisord.wait()
    stop_orphans(home)
    remaining = processes_of(home)
    try:
        assert list(remaining) == ["worker engine"]
    finally:
        for process in remaining.values():
            os.kill(process.pid, signal.SIGKILL)


def test_an_earlier_demos_supervisor_is_found_and_stopped(supervisor: Supervisor) -> None:
    supervisor.launch([Program("web", SLEEP, 10)])
    supervisor.start(["web"])
    later = Supervisor(supervisor.home, ServerPorts())
    assert later.responds()
    later.shut_down()
    assert not processes_of(supervisor.home)


def test_stale_socket_does_not_prevent_startup(supervisor: Supervisor) -> None:
    with socket.socket(socket.AF_UNIX) as stale:
        stale.bind(str(supervisor.home.supervisor_socket))
    assert not supervisor.responds()
    supervisor.launch([Program("web", SLEEP, 10)])
    assert supervisor.responds()


def test_the_configuration_survives_percent_signs_and_spaces(home: Home) -> None:
    text = render_configuration(home, [Program("web", ["run", 'say "100 %"'], 10)])
    assert 'command = "run" "say \\"100 %%\\""' in text


def test_a_path_that_the_configuration_cannot_hold_is_refused(home: Home) -> None:
    with pytest.raises(SetupError, match="choose another folder"):
        render_configuration(home, [Program("web", ["run", "a ;b"], 10)])


def test_port_in_use_is_reported_with_its_setting() -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        with pytest.raises(SetupError, match=rf"Port {port} of 127.0.0.1 is taken.*FLOWPLANE_WEB_PORT=\d+ make demo"):
            require_free_ports(ServerPorts(port, port + 1, port + 2))
