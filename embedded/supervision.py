"""Run the three servers and the four product processes under supervisor, and stop them in order."""

from __future__ import annotations

import contextlib
import http.client
import os
import signal
import socket
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast
from xmlrpc.client import Fault, ServerProxy, Transport

from supervisor.xmlrpc import SupervisorTransport

from embedded import broker, certificates, database, hints, store
from embedded.environment import base_environment, chosen_settings
from embedded.errors import SetupError
from embedded.files import write_atomically
from embedded.processes import OsProcess, processes, stop, stop_session, wait_for_exit
from embedded.setup import CHECKOUT

if TYPE_CHECKING:
    from collections.abc import Sequence

    from embedded.environment import ServerPorts
    from embedded.home import Home
    from embedded.installing.binaries import Binaries

# Supervisor responds within milliseconds of starting. The margin is for a busy machine.
START_SECONDS = 20.0
# The sum of the programs' stop timeouts, plus a margin.
STOP_SECONDS = 90.0
SHOWN_LOG_BYTES = 3000
DATA_SERVERS = ("postgres", "redis", "store")
PRODUCT = ("web", "worker", "clock", "watch")
# Django's system checks load every page's code. The worker runs them, and once is enough.
SKIP_CHECKS = "--skip-checks"
HYPERCORN = (sys.executable, "-m", "hypercorn", "--config", "python:config.hypercorn")


@dataclass(frozen=True)
class Program:
    """One process that supervisor manages. Lower priority starts earlier and stops later."""

    name: str
    command: Sequence[str]
    priority: int
    user: str | None = None
    stop_signal: str = "TERM"
    stop_seconds: int = 15
    folder: Path = CHECKOUT


def programs(home: Home, binaries: Binaries, ports: ServerPorts) -> tuple[Program, ...]:
    """Return all processes of one machine."""
    return (*data_servers(home, binaries, ports), *product(home, ports))


def data_servers(home: Home, binaries: Binaries, ports: ServerPorts) -> tuple[Program, ...]:
    """Return the servers that everything else needs."""
    user = home.account.name if home.account else None
    # The service user may be unable to enter the folder that Flowplane is installed in.
    folder = Path("/")
    return (
        Program("postgres", database.server_command(home, binaries), 10, user, "INT", 30, folder=folder),
        Program("redis", broker.server_command(home, binaries), 20, user, folder=folder),
        Program("store", store.server_command(home, binaries, ports.store), 25, user, folder=folder),
    )


def product(home: Home, ports: ServerPorts, *, checkout: Path = CHECKOUT) -> tuple[Program, ...]:
    """Return the four product processes, with web on these ports.

    `checkout` may contain another release, whose code builds its own settings.
    """
    manage = [sys.executable, "manage.py"]
    web = [*HYPERCORN, "--graceful-timeout", "10"]
    web += ["--bind", f"127.0.0.1:{ports.tls}", "--insecure-bind", f"127.0.0.1:{ports.plain}"]
    web += ["--certfile", str(certificates.server_certificate_file(home))]
    web += ["--keyfile", str(certificates.server_key_file(home)), "config.asgi:application"]
    worker = [sys.executable, "-m", "celery", "--quiet", "-A", "config.celery", "worker", "--pool", "threads"]
    worker += [
        "--concurrency",
        "4",
        "--loglevel",
        "INFO",
        "--without-gossip",
        "--without-mingle",
        "--without-heartbeat",
    ]
    return (
        Program("web", _with_role("app", web), 30, folder=checkout),
        Program("worker", _with_role("system", worker), 40, stop_seconds=20, folder=checkout),
        Program("clock", _with_role("system", [*manage, "clock", SKIP_CHECKS]), 50, folder=checkout),
        Program("watch", _with_role("system", [*manage, "watch", SKIP_CHECKS]), 60, folder=checkout),
    )


def _with_role(role: str, command: Sequence[str]) -> list[str]:
    """Wrap a command in `embedded run`, so that it gets the same environment as when started from a shell."""
    return [sys.executable, "-m", "embedded", "run", "--role", role, "--", *command]


def render_configuration(home: Home, supervised: Sequence[Program]) -> str:
    """Return supervisor's configuration. Autostart is off, because `embedded.machine` decides the order."""
    sections = [
        _section("unix_http_server", file=home.supervisor_socket, chmod="0700"),
        _section("rpcinterface:supervisor", **{"supervisor.rpcinterface_factory": _RPC_FACTORY}),
        _section(
            "supervisord",
            nodaemon="true",
            silent="true",
            logfile=home.logs / "supervisor.log",
            logfile_maxbytes="1MB",
            logfile_backups=1,
            pidfile=home.run / "supervisor.pid",
            childlogdir=home.logs,
            directory=CHECKOUT,
            **({"user": "root"} if os.geteuid() == 0 else {}),
        ),
        *(_program_section(home, program) for program in supervised),
    ]
    return "; Written by `python -m embedded` at every start: change embedded/supervision.py, not this file.\n" + (
        "\n".join(sections)
    )


_RPC_FACTORY = "supervisor.rpcinterface:make_main_rpcinterface"


def _program_section(home: Home, program: Program) -> str:
    return _section(
        f"program:{program.name}",
        command=" ".join(_quoted(argument) for argument in program.command),
        directory=program.folder,
        priority=program.priority,
        autostart="false",
        autorestart="true",
        startsecs=1,
        startretries=5,
        stopsignal=program.stop_signal,
        stopwaitsecs=program.stop_seconds,
        # No group signal: an engine that the worker has just started must outlive the worker.
        killasgroup="false",
        redirect_stderr="true",
        stdout_logfile=home.logs / f"{program.name}.log",
        stdout_logfile_maxbytes="5MB",
        stdout_logfile_backups=2,
        **({"user": program.user} if program.user else {}),
    )


def _section(title: str, **options: object) -> str:
    lines = (f"{key} = {_escaped(str(value))}" for key, value in options.items())
    return "\n".join([f"[{title}]", *lines, ""])


def _escaped(value: str) -> str:
    """Escape supervisor's substitution character, and reject its comment marker."""
    if " ;" in value or "\n" in value:
        raise SetupError(f"{value!r} cannot be used in supervisor's configuration: choose another folder.")
    return value.replace("%", "%%")


def _quoted(argument: str) -> str:
    return '"' + argument.replace("\\", "\\\\").replace('"', '\\"') + '"'


class Supervisor:
    """The running supervisor of one state directory."""

    def __init__(self, home: Home, ports: ServerPorts) -> None:
        self.home = home
        self.ports = ports
        self._configuration = home.run / "supervisord.conf"
        self._child: subprocess.Popen[bytes] | None = None

    def launch(self, supervised: Sequence[Program]) -> None:
        """Start supervisor without starting any program.

        Raises:
            SetupError: supervisor did not start.
        """
        write_atomically(self._configuration, render_configuration(self.home, supervised), mode=0o600)
        self.home.supervisor_socket.unlink(missing_ok=True)
        with (self.home.logs / "supervisor.out").open("wb") as output:
            self._child = subprocess.Popen(
                [sys.executable, "-m", "supervisor.supervisord", "--configuration", self._configuration],
                cwd=CHECKOUT,
                env={**base_environment(), **chosen_settings(self.home, self.ports)},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                # This process handles Ctrl-C. Supervisor must not stop in the middle of the demo.
                start_new_session=True,
            )
        deadline = time.monotonic() + START_SECONDS
        while not self.responds():
            if self._child.poll() is not None or time.monotonic() > deadline:
                log_text = (self.home.logs / "supervisor.out").read_text(encoding="utf-8", errors="replace")
                raise SetupError(f"Supervisor did not start. Output:\n{log_text[-SHOWN_LOG_BYTES:]}")
            time.sleep(0.05)

    def responds(self) -> bool:
        """Return whether a supervisor runs in this state directory, including one from an earlier demo."""
        try:
            self._call("getState")
        except OSError, http.client.HTTPException:
            return False
        return True

    def start(self, names: Sequence[str]) -> None:
        """Start programs and wait until they run. Raises the same errors as `wait_until_running`."""
        self.spawn(names)
        self.wait_until_running(names)

    def spawn(self, names: Sequence[str]) -> None:
        """Start programs and return at once."""
        for name in names:
            self._call("startProcess", name, False)

    def wait_until_running(self, names: Sequence[str]) -> None:
        """Wait until each program has stayed up for a second.

        Raises:
            SetupError: a program did not; the end of its log is quoted.
        """
        deadline = time.monotonic() + START_SECONDS
        while (states := self.states()) and any(states[name] != "RUNNING" for name in names):
            failed = [name for name in names if states[name] in ("FATAL", "EXITED", "BACKOFF")]
            if failed or time.monotonic() > deadline:
                slow = [name for name in names if states[name] != "RUNNING"]
                raise SetupError(self._describe((failed or slow)[0]))
            time.sleep(0.1)

    def stop(self, names: Sequence[str]) -> None:
        """Stop programs in this order. Stopped programs are skipped, and one that just crashed is not restarted."""
        for name in names:
            while not self._is_stopped(name):
                time.sleep(0.05)

    def stop_together(self, names: Sequence[str]) -> None:
        """Stop programs that do not need each other, all at the same time."""
        for name in names:
            with contextlib.suppress(Fault):
                self._call("stopProcess", name, False)
        self.stop(names)

    def _is_stopped(self, name: str) -> bool:
        """Request that a program stop. Return False while supervisor could still restart it."""
        with contextlib.suppress(Fault):
            # Do not let supervisor wait: it only polls once a second.
            self._call("stopProcess", name, False)
        # Between a program's exit and its restart, supervisor finds nothing to stop and restarts it anyway.
        with contextlib.suppress(Fault):
            return self.states().get(name) in ("STOPPED", "FATAL", None)
        return True  # supervisor is shutting down and starts nothing

    def states(self) -> dict[str, str]:
        """Return supervisor's state name for each program."""
        return {entry["name"]: entry["statename"] for entry in self._call("getAllProcessInfo")}

    @property
    def pid(self) -> int:
        """Supervisor's own pid."""
        return cast("int", self._call("getPID"))

    def pid_of(self, name: str) -> int:
        """Return the pid of a running program.

        Raises:
            SetupError: it is not running. Supervisor reports pid 0, which `kill` reads as the caller's process group.
        """
        if not (pid := cast("int", self._call("getProcessInfo", name)["pid"])):
            raise SetupError(f"The process {name} is not running.")
        return pid

    def exit_status_of(self, name: str) -> int:
        """Return a stopped program's exit status: 0 for a clean exit, -1 if a signal killed it."""
        return cast("int", self._call("getProcessInfo", name)["exitstatus"])

    def wait(self) -> None:
        """Block until a KeyboardInterrupt.

        Raises:
            SetupError: supervisor was stopped from outside.
        """
        assert self._child is not None
        status = wait_for_exit(self._child)
        raise SetupError(f"Supervisor exited with {status}; see {self.home.logs / 'supervisor.log'}.")

    def shut_down(self) -> None:
        """Stop all programs in reverse order, then supervisor, then any orphaned processes."""
        with contextlib.suppress(OSError, http.client.HTTPException, Fault):
            pid = self.pid
            self._call("shutdown")
            _wait_for_exit(pid, STOP_SECONDS)
        if self._child is not None:
            stop_session(self._child)
            self._child = None
        stop_orphans(self.home)

    def _describe(self, name: str) -> str:
        log = self.home.logs / f"{name}.log"
        tail = log.read_bytes()[-SHOWN_LOG_BYTES:].decode(errors="replace") if log.exists() else "(nothing)"
        return f"The process {name} did not stay up. Its log {log} ends with:\n{tail}"

    def _call(self, method: str, *arguments: object) -> Any:
        """Call supervisor over its socket, on a new connection."""
        transport: Transport = SupervisorTransport(  # type: ignore[no-untyped-call]
            None, None, f"unix://{self.home.supervisor_socket}"
        )
        with contextlib.closing(transport):
            proxy = ServerProxy("http://localhost", transport=transport)
            return getattr(proxy.supervisor, method)(*arguments)


def _wait_for_exit(pid: int, seconds: float) -> None:
    """Wait for a process that may not be our child."""
    process = OsProcess(pid)
    deadline = time.monotonic() + seconds
    while process.folder.exists() and not _is_zombie(process) and time.monotonic() < deadline:
        time.sleep(0.1)


def _is_zombie(process: OsProcess) -> bool:
    try:
        return (process.folder / "stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        return True


def stop_orphans(home: Home) -> None:
    """Stop the processes that a killed supervisor left running. Identify them by environment, not by pid."""

    def is_orphan(process: OsProcess) -> bool:
        variables = process.environment
        is_supervised = variables.get("SUPERVISOR_PROCESS_NAME") in (*DATA_SERVERS, *PRODUCT)
        # Engines lead their own sessions and must keep running.
        return (
            is_supervised
            and variables.get("SUPERVISOR_SERVER_URL") == f"unix://{home.supervisor_socket}"
            and not (process.leads_session)
        )

    orphans = [process for process in processes() if is_orphan(process)]
    product = [process for process in orphans if process.environment.get("SUPERVISOR_PROCESS_NAME") in PRODUCT]
    stop(product, is_orphan)
    # On SIGINT, PostgreSQL disconnects all clients and stops cleanly. Redis also handles it.
    stop([process for process in orphans if process not in product], is_orphan, first=signal.SIGINT)


def require_free_ports(ports: ServerPorts) -> None:
    """Refuse to start on a port that is in use.

    Raises:
        SetupError: names the port and the variable that chooses another.
    """
    chosen = (
        ("FLOWPLANE_WEB_PORT", ports.plain),
        ("FLOWPLANE_WEB_TLS_PORT", ports.tls),
        ("FLOWPLANE_STORE_PORT", ports.store),
    )
    for variable, port in chosen:
        if not _is_free(port):
            raise SetupError(
                f"Port {port} of 127.0.0.1 is taken by another program. Stop it, or choose another port: "
                f"{variable}={port + 1000} {hints.DEMO}"
            )


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True
