"""The Linux namespaces that contain the testbed and all its processes.

An init process is PID 1 of a PID namespace with its own network and mounts. Killing it destroys the testbed: the kernel
kills every process inside, including pods, and drops the mounts, interfaces, routes and packet filters. The host's
rules and settings are never changed. No packet can leave, because the two networks are not connected.

Only the control groups and the state folder need explicit cleanup.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.environment import TEST_KUBECONFIG_INSIDE
from embedded.errors import SetupError
from embedded.files import digest, write_atomically
from embedded.processes import forward_interrupts, run
from embedded.setup import CHECKOUT
from tools.testbed.steps import wait_until

if TYPE_CHECKING:
    from collections.abc import Sequence

DEFAULT_HOME = Path("/tmp/flowplane-testbed")
MARKER = ".flowplane-testbed"
NAMESPACES = {"net": os.CLONE_NEWNET, "mnt": os.CLONE_NEWNS, "pid": os.CLONE_NEWPID}
CONTROL_GROUPS = Path("/sys/fs/cgroup")
# Four times the default CPU weight. By default a whole group weighs as much as one process: next to two busy host
# processes, all pods together would get a third of a core, and their probes and engines would time out.
WEIGHTS = {"cpu.shares": "4096", "cpu.weight": "400"}
# Settings that the kubelet requires. They are mounted over /proc/sys, so that it never changes the host's.
KERNEL_SETTINGS = {
    "vm/overcommit_memory": "1",
    "vm/panic_on_oom": "0",
    "kernel/panic": "10",
    "kernel/panic_on_oops": "1",
    "kernel/keys/root_maxkeys": "1000000",
    "kernel/keys/root_maxbytes": "25000000",
}
# Programs write to these folders by default, so each gets an empty tmpfs that disappears with the namespace.
PRIVATE_FOLDERS = ("/run", "/var/log")
# Hard-coded paths that may not exist on the host: libcni's cache and the kubelet's sockets.
PRIVATE_SUBFOLDERS = {"/var/lib": ("cni", "kubelet")}
NODE_ADDRESS = "172.31.250.1"
BRIDGE = "testbed0"
# Each control plane gets a sixteenth of this range.
SERVICE_NETWORKS = "10.96.0.0/12"
DESTROY_TIMEOUT_SECONDS = 120.0


@dataclass(frozen=True)
class Bed:
    """A testbed on this machine. `home` holds all its state."""

    home: Path

    @property
    def init_file(self) -> Path:
        """The file that identifies the init process."""
        return self.home / "keeper.json"

    @property
    def resolver(self) -> Path:
        """The file that is mounted as /etc/resolv.conf inside."""
        return self.home / "resolv.conf"

    @property
    def packaged_marker(self) -> Path:
        """The file that exists if the testbed runs the tier `packaged`."""
        return self.home / "packaged"

    @property
    def planes(self) -> Path:
        return self.home / "planes"

    @property
    def control_group(self) -> str:
        """The pods' parent control group, relative to the root of each hierarchy."""
        return f"flowplane-testbed-{digest(str(self.home).encode())[:8]}"

    def init_pid(self) -> int | None:
        """Return the host PID of the init process, or None if it is not running."""
        try:
            record = json.loads(self.init_file.read_text())
        except OSError, ValueError:
            return None
        pid = int(record["pid"])
        return pid if _start_time(pid) == record["begun"] else None

    def is_inside(self) -> bool:
        """Return whether the current process runs inside this testbed."""
        try:
            record = json.loads(self.init_file.read_text())
        except OSError, ValueError:
            return False
        return bool(record["network"] == _network_namespace())

    def create(self) -> None:
        """Create the namespaces and their init process if they do not exist. Takes about 0.1 s.

        Raises:
            SetupError: the user is not root, or the folder contains unrelated files.
        """
        if self.init_pid() is not None:
            return
        if os.geteuid() != 0:
            raise SetupError("The testbed needs root: it creates namespaces and runs containers.")
        self._clear()
        self.home.mkdir(parents=True, exist_ok=True)
        self.home.chmod(0o755)
        (self.home / MARKER).write_text("`python -m tools.testbed down` removes this folder.\n")
        self.resolver.write_text("nameserver 127.0.0.1\n")
        for hierarchy in _hierarchies():
            group = hierarchy / self.control_group
            group.mkdir(exist_ok=True)
            for name, weight in WEIGHTS.items():
                if (group / name).exists():
                    (group / name).write_text(weight)
        self._fork_init()

    def enter_and_run(self, command: Sequence[str], variables: dict[str, str]) -> int:
        """Run a command inside the testbed, forwarding signals, and return its exit status."""
        pid = self.init_pid()
        if pid is None:
            raise SetupError(f"No testbed is running in {self.home}: `python -m tools.testbed up` starts it.")
        cwd = Path.cwd()
        handles = {name: os.open(f"/proc/{pid}/ns/{name}", os.O_RDONLY | os.O_CLOEXEC) for name in NAMESPACES}
        for name, handle in handles.items():
            os.setns(handle, NAMESPACES[name])
            os.close(handle)
        # Entering a mount namespace resets the working directory.
        os.chdir(cwd)
        try:
            with subprocess.Popen(command, env=variables) as child, forward_interrupts(child):
                return child.wait()
        except OSError as error:
            raise SetupError(f"{command[0]} could not be started: {error.strerror}.") from error

    def destroy(self) -> bool:
        """Kill all processes inside and delete all state. Idempotent; return False if there was no testbed."""
        if self.is_inside():
            raise SetupError("Cannot destroy the testbed from inside: that would kill this process.")
        existed = self.home.exists()
        pid = self.init_pid()
        if pid is not None:
            os.kill(pid, signal.SIGKILL)
            # The init process exits only after all other processes in its namespace.
            wait_until(
                lambda: _start_time(pid) is None, "the testbed's processes exit", seconds=DESTROY_TIMEOUT_SECONDS
            )
        self._clear()
        return existed

    def _clear(self) -> None:
        for hierarchy in _hierarchies():
            _remove_control_group(hierarchy / self.control_group)
        if not self.home.exists():
            return
        if not (self.home / MARKER).exists() and any(self.home.iterdir()):
            raise SetupError(f"Refusing to delete {self.home}: it has no {MARKER} file.")
        # The marker goes last, so that an interrupted removal can be repeated.
        for entry in self.home.iterdir():
            if entry.is_dir() and not entry.is_symlink():
                shutil.rmtree(entry)
            elif entry.name != MARKER:
                entry.unlink()
        shutil.rmtree(self.home)

    def _fork_init(self) -> None:
        """Start a detached init process in new namespaces."""
        reader, writer = os.pipe()
        middle = os.fork()
        if middle == 0:
            with contextlib.suppress(BaseException):
                os.close(reader)
                os.setsid()
                os.unshare(os.CLONE_NEWNS | os.CLONE_NEWPID | os.CLONE_NEWNET)
                init_pid = os.fork()
                if init_pid == 0:
                    self._become_init(writer)
                os.write(writer, f"{init_pid} ".encode())
            os._exit(0)
        os.close(writer)
        os.waitpid(middle, 0)
        with os.fdopen(reader) as pipe:
            words = pipe.read().split(maxsplit=2)
        if len(words) < 2 or "ready" not in words[:2]:
            raise SetupError(f"The testbed's namespaces could not be created: {' '.join(words) or 'not permitted'}.")
        pid = int(next(word for word in words if word.isdecimal()))
        record = {"pid": pid, "begun": _start_time(pid), "network": Path(f"/proc/{pid}/ns/net").stat().st_ino}
        write_atomically(self.init_file, json.dumps(record))

    def _become_init(self, writer: int) -> None:
        try:
            _set_up_namespaces(self)
            program = "import signal, time\nsignal.signal(signal.SIGCHLD, signal.SIG_IGN)\nwhile True: time.sleep(3600)"
            devnull = os.open(os.devnull, os.O_RDWR)
            for handle in (0, 1, 2):
                os.dup2(devnull, handle)
            os.write(writer, b"ready ")
            os.close(writer)
            # Exec a minimal program to release this process's resources. PID 1 inherits orphaned processes, and
            # ignoring SIGCHLD makes the kernel reap them.
            os.execv(sys.executable, [sys.executable, "-I", "-S", "-c", program, "flowplane-testbed"])
        except (OSError, SetupError) as error:
            with contextlib.suppress(OSError):
                os.write(writer, f"failed {error}".encode())
            os._exit(1)


def build_environment(bed: Bed, programs: str, kubeconfig: Path) -> dict[str, str]:
    """Return the current environment with the testbed's programs and kubeconfig added.

    The variables have no FLOWPLANE_ prefix, because Flowplane rejects unknown settings.
    """
    return {
        **os.environ,
        "PATH": f"{programs}:{os.environ.get('PATH', os.defpath)}",
        "TESTBED_HOME": str(bed.home),
        TEST_KUBECONFIG_INSIDE: str(kubeconfig),
        # For interactive use of kubectl and Helm. Tests pass their kubeconfig explicitly.
        "KUBECONFIG": str(kubeconfig),
    }


def build_command(arguments: Sequence[str]) -> list[str]:
    """Return the command line that runs `python -m tools.testbed` with these arguments."""
    return [sys.executable, "-m", "tools.testbed", *arguments]


def _set_up_namespaces(bed: Bed) -> None:
    """Set up mounts, kernel settings and the network. Runs as PID 1 of the new namespaces."""
    _mount("--make-rprivate", "/")
    _mount("-t", "proc", "proc", "/proc")
    for folder in PRIVATE_FOLDERS:
        _mount("-t", "tmpfs", "-o", "mode=755", "tmpfs", folder)
    for folder, names in PRIVATE_SUBFOLDERS.items():
        _mount_private_subfolders(Path(folder), names)
    resolver = Path("/etc/resolv.conf").resolve()
    if not resolver.exists():  # a symlink into /run, which the tmpfs now hides
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.touch()
    _mount("--bind", str(bed.resolver), str(resolver))
    settings = bed.home / "kernel"
    settings.mkdir()
    for name, value in KERNEL_SETTINGS.items():
        override = settings / name.replace("/", ".")
        override.write_text(f"{value}\n")
        if Path("/proc/sys", name).exists():
            _mount("--bind", str(override), f"/proc/sys/{name}")
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    for arguments in (
        ("link", "set", "lo", "up"),
        ("link", "add", BRIDGE, "type", "bridge"),
        ("address", "add", f"{NODE_ADDRESS}/24", "dev", BRIDGE),
        ("link", "set", BRIDGE, "up"),
        # A Service address is only translated to a pod address if it is routable, and there is no default route.
        ("route", "add", SERVICE_NETWORKS, "dev", BRIDGE),
    ):
        run(["ip", *arguments], purpose="Creating the testbed's network", cwd=CHECKOUT)


def _mount_private_subfolders(folder: Path, names: Sequence[str]) -> None:
    """Mount a view of `folder` with private subfolders `names`, without creating them on the host."""
    view = Path("/run/flowplane-testbed", folder.name)
    for name in names:
        (view / name).mkdir(parents=True)
    for entry in folder.iterdir():
        target = view / entry.name
        if entry.name in names:
            continue
        if entry.is_symlink():
            target.symlink_to(entry.readlink())
            continue
        if entry.is_dir():
            target.mkdir()
        else:
            target.touch()
        _mount("--rbind", str(entry), str(target))
    _mount("--rbind", str(view), str(folder))


def _mount(*arguments: str) -> None:
    run(["mount", *arguments], purpose=f"mount {' '.join(arguments)}", cwd=Path("/"))


def _start_time(pid: int) -> str | None:
    """Return the start time of a live process, which distinguishes it from a later one with the same PID."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except OSError:
        return None
    return None if fields[0] in "ZX" else fields[19]


def _network_namespace() -> int:
    return Path("/proc/self/ns/net").stat().st_ino


def _hierarchies() -> list[Path]:
    """Return the control group hierarchies: one per controller (v1), or the unified one (v2)."""
    if (CONTROL_GROUPS / "cgroup.controllers").exists():
        return [CONTROL_GROUPS]
    return sorted({path.resolve() for path in CONTROL_GROUPS.iterdir() if path.is_dir()})


def _remove_control_group(folder: Path) -> None:
    """Delete a control group recursively. Retry, because the kernel may briefly consider it in use."""
    for _ in range(20):
        if not folder.exists():
            return
        groups = [path for path in folder.rglob("*") if path.is_dir()]
        for group in (*sorted(groups, key=lambda path: -len(path.parts)), folder):
            with contextlib.suppress(OSError):
                group.rmdir()
        time.sleep(0.1)
