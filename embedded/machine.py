"""Start and stop the whole product on one machine, in the right order."""

from __future__ import annotations

import contextlib
import http.client
import os
import re
import subprocess
import sys
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING

from embedded import broker, certificates, database, hints, keyring, store
from embedded.environment import ServerPorts, base_environment, environment
from embedded.errors import ProgramFailed, SetupError
from embedded.files import file_lock
from embedded.home import Home, prepare, purge, require_marker
from embedded.installing import binaries
from embedded.processes import (
    OsProcess,
    forward_interrupts,
    ignore_interrupts,
    processes_inside,
    run,
    runs_inside,
    stop,
    wait_for_exit,
)
from embedded.setup import CHECKOUT
from embedded.supervision import (
    DATA_SERVERS,
    PRODUCT,
    Supervisor,
    programs,
    require_free_ports,
    stop_orphans,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from embedded.installing.binaries import Binaries
    from embedded.supervision import Program

# Django starts in about 2 s, but takes longer on a busy machine.
WEB_SECONDS = 180.0
# The time for a demo to stop everything, engines included.
DEMO_STOP_SECONDS = 150.0
# Follows the process id in the lock file, so the next holder clears it.
_DELETING = " deleting"
# How Django prints an error that a command reports on purpose.
_COMMAND_ERROR = re.compile(r"^CommandError: (.+)", re.MULTILINE | re.DOTALL)
# One process for both commands: Django's start takes longer than their usual work.
_SET_UP = """
from django.core.management import call_command
call_command("migrate", interactive=False, verbosity=0)
call_command("bootstrap")
"""


@dataclass(frozen=True)
class Machine:
    """A state directory with everything that it needs to run."""

    home: Home
    binaries: Binaries
    ports: ServerPorts

    def environment(self, role: str) -> dict[str, str]:
        return environment(self.home, self.binaries, role, ports=self.ports)

    def manage(self, role: str, *arguments: str, purpose: str = "") -> str:
        """Run a Django command as this database role and return what it printed.

        `purpose` names the work in an error, in place of the command line, which the user did not type.

        Raises:
            SetupError: it failed; its own message is quoted, or else the end of its output.
        """
        argv = [sys.executable, "manage.py", *arguments]
        purpose = purpose or f"`manage.py {' '.join(arguments)}`"
        try:
            return run(argv, purpose=purpose, cwd=CHECKOUT, env=self.environment(role))
        except ProgramFailed as error:
            reported = _COMMAND_ERROR.search(error.output)
            if reported is None:
                raise
            message = reported[1]
            raise SetupError(message if message.startswith(purpose) else f"{purpose} failed: {message}") from error


def prepare_machine(home: Home, ports: ServerPorts) -> Machine:
    """Create everything that needs no running server: folders, binaries, secrets and certificates."""
    prepare(home)
    machine = Machine(home, binaries.provide_for_home(home), ports)
    keyring.ensure_secrets(home)
    certificates.ensure_certificates(home)
    return machine


@contextlib.contextmanager
def lock_home(home: Home) -> Iterator[None]:
    """Lock a prepared state directory, so that no other process starts or stops anything in it.

    Raises:
        SetupError: another process holds the lock.
    """
    busy_message = (
        f"Another `{hints.DEMO}` is using {home.root}. Stop it with Ctrl-C there, or give this one its own folder: "
        "FLOWPLANE_HOME=..., with FLOWPLANE_WEB_PORT, FLOWPLANE_WEB_TLS_PORT and FLOWPLANE_STORE_PORT."
    )
    with file_lock(home.lock, busy_message):
        home.lock.write_text(str(os.getpid()), encoding="ascii")
        yield


@contextlib.contextmanager
def running(
    machine: Machine, announce: Callable[[str], contextlib.AbstractContextManager[object]]
) -> Iterator[Supervisor]:
    """Run the product during the block. Afterwards stop all of it, engines included.

    `announce` wraps each startup step and receives its title.
    """
    supervisor = Supervisor(machine.home, machine.ports)
    try:
        with announce("Clean up after interrupted runs"):
            _stop_servers(machine.home, supervisor)
            require_free_ports(machine.ports)
        with announce("Start PostgreSQL, Redis and the backup store"):
            start_data_servers(machine, supervisor, programs(machine.home, machine.binaries, machine.ports))
        with announce("Migrate the database"):
            database.provide_roles(machine.home, machine.binaries)
            machine.manage("owner", "shell", "--no-imports", "--command", _SET_UP, purpose="Migrating the database")
        with announce("Start web, worker, clock and watch"):
            supervisor.start(PRODUCT)
            wait_for_web(machine.ports)
        yield supervisor
    finally:
        with ignore_interrupts():
            halt(machine.home, supervisor)


@contextlib.contextmanager
def database_up(machine: Machine) -> Iterator[Supervisor | None]:
    """Ensure that PostgreSQL runs during the block.

    If the product is running, yield its supervisor. Otherwise clean up after interrupted runs, start the servers, yield
    None, and stop them afterwards.

    Raises:
        SetupError: another process is starting or stopping the product.
    """
    supervisor = Supervisor(machine.home, machine.ports)
    with contextlib.ExitStack() as stack:
        if _is_locked_elsewhere(machine.home, stack):
            if not supervisor.responds() or set(supervisor.states().values()) != {"RUNNING"}:
                raise SetupError(f"A demo in {machine.home.root} is starting or stopping. Try again in a moment.")
            yield supervisor
            return
        try:
            _stop_servers(machine.home, supervisor)
            start_data_servers(machine, supervisor, programs(machine.home, machine.binaries, machine.ports))
            database.provide_roles(machine.home, machine.binaries)
            yield None
        finally:
            with ignore_interrupts():
                _stop_servers(machine.home, supervisor)


def run_with_servers(home: Home, ports: ServerPorts, role: str, command: Sequence[str]) -> int:
    """Run a command in the demo's environment, on this terminal, whether or not the demo is running.

    Raises:
        SetupError: the demo has never run here, or its servers did not start.
    """
    require_marker(home)
    machine = prepare_machine(home, ports)
    with (
        database_up(machine),
        subprocess.Popen(command, env=machine.environment(role)) as child,
        forward_interrupts(child),
    ):
        status = wait_for_exit(child)
    return status if status >= 0 else 128 - status


def _is_locked_elsewhere(home: Home, stack: contextlib.ExitStack) -> bool:
    """Return True if another process holds the lock. Otherwise hold it until the stack unwinds."""
    try:
        stack.enter_context(lock_home(home))
    except SetupError:
        return True
    return False


def _stop_servers(home: Home, supervisor: Supervisor) -> None:
    supervisor.shut_down()
    database.stop_strays(home)
    broker.stop_strays(home)
    store.stop_strays(home)


def start_data_servers(machine: Machine, supervisor: Supervisor, supervised: Sequence[Program]) -> None:
    """Launch supervisor with the given programs, and start only PostgreSQL, Redis and the backup store."""
    database.initialise(machine.home, machine.binaries)
    database.configure(machine.home)
    broker.configure(machine.home)
    store.configure(machine.home)
    supervisor.launch(supervised)
    supervisor.start(DATA_SERVERS)
    database.wait_until_ready(machine.home)
    broker.wait_until_ready(machine.home)
    store.wait_until_ready(machine.home, machine.ports.store)


def wait_for_web(ports: ServerPorts) -> None:
    """Wait until the web process responds.

    Raises:
        SetupError: the timeout expired.
    """
    deadline = time.monotonic() + WEB_SECONDS
    while not _is_serving(ports):
        if time.monotonic() > deadline:
            raise SetupError(
                f"{ports.public_url}/healthz did not return 200 within {WEB_SECONDS:.0f} s; see logs/web.log."
            )
        time.sleep(0.05)


def _is_serving(ports: ServerPorts) -> bool:
    connection = http.client.HTTPConnection("127.0.0.1", ports.plain, timeout=5)
    with contextlib.closing(connection):
        try:
            connection.request("GET", "/healthz", headers={"Host": "localhost"})
            return connection.getresponse().status == http.client.OK
        except OSError, http.client.HTTPException:
            return False


def halt(home: Home, supervisor: Supervisor) -> None:
    """Stop the product's processes first, so that they cannot restart an engine. Then stop engines, then servers."""
    if supervisor.responds():
        supervisor.stop_together(PRODUCT)
    else:
        stop_orphans(home)
    try:
        stop_engines(home)
        if supervisor.responds():
            # Supervisor's own shutdown takes a second per program.
            supervisor.stop_together(DATA_SERVERS)
    finally:
        _stop_servers(home, supervisor)


def stop_engines(home: Home) -> None:
    """Stop every engine in this state directory, keeping its data.

    The region's own command stops them gracefully. Nodes that it does not know are also stopped. Former engines (8.x)
    keep running: nothing could start them again, so only `take_down` stops them.
    """
    region = home.region
    try:
        for folder in sorted(region.iterdir()):
            argv = [sys.executable, "-m", "provisioning.backends.local.stop_all", str(folder)]
            run(argv, purpose="Stopping the engines", cwd=CHECKOUT, env=base_environment())
    finally:
        remaining = [process for process in processes_inside(region) if _is_engine_process(process)]
        stop(remaining, lambda process: runs_inside(process, region))


def _is_engine_process(process: OsProcess) -> bool:
    """Return whether this is a node, or a log server, which may outlive its node for a moment."""
    return any(argument == "flowplane_engine" or argument.endswith("/nats-server") for argument in process.command)


def is_being_deleted(home: Home) -> bool:
    """Return whether the holder of the lock was interrupted by a command that goes on to delete the state."""
    return home.lock.read_text(encoding="ascii").endswith(_DELETING)


def _stop_running_demo(home: Home, *, with_state: bool) -> None:
    """Interrupt a demo that is running in this state directory, as Ctrl-C would, and wait until it exits."""
    try:
        with lock_home(home):
            return
    except SetupError:
        pid = home.lock.read_text(encoding="ascii").removesuffix(_DELETING)
    if pid and with_state:
        home.lock.write_text(pid + _DELETING, encoding="ascii")
    holder = [OsProcess(int(pid))] if pid else []
    stop(holder, lambda process: process.has_open(home.lock), grace_seconds=DEMO_STOP_SECONDS)


def take_down(home: Home, ports: ServerPorts, *, with_state: bool) -> bool:
    """Stop all processes of a state directory, and delete it if `with_state`. Return False if there is none."""
    if not home.has_marker:
        if with_state:
            purge(home)
        return False
    prepare(home)
    _stop_running_demo(home, with_state=with_state)
    with lock_home(home):
        halt(home, Supervisor(home, ports))
        stop(processes_inside(home.region), lambda process: runs_inside(process, home.region))
        if with_state:
            purge(home)
    return True
