"""An isolated host made of Linux namespaces, for detecting anything that a testbed leaves behind.

On the real host or in the shared testbed, pods of other tests start and stop, and their changes would look like leaks.
Nothing else runs in these namespaces.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tools.testbed.bed import CONTROL_GROUPS, KERNEL_SETTINGS, PRIVATE_FOLDERS

NAMESPACES = ("--net", "--mount", "--pid")
# Reaps orphaned processes, as PID 1 must, and prints a line when it is ready.
INIT_PROGRAM = (
    "import signal\nsignal.signal(signal.SIGCHLD, signal.SIG_IGN)\nprint(flush=True)\nwhile True: signal.pause()"
)
COMMANDS = (
    "from embedded.processes import processes\nprint(*sorted(str(item.command) for item in processes()), sep='\\n')"
)
# Paths that node components write to regardless of configuration. The EMPTY ones start out empty.
EMPTY = (*PRIVATE_FOLDERS, "/var/lib/cni", "/var/lib/kubelet", "/opt/containerd", "/dev/shm")
FOLDERS = ("/etc", "/opt", "/var/lib")
SETTINGS = (*KERNEL_SETTINGS, "net/ipv4/ip_forward", "net/ipv4/conf/all/route_localnet")


@dataclass(frozen=True)
class Machine:
    """Network, mount and PID namespaces. `pid` is the host PID of their init process."""

    pid: int
    ignored_mounts: frozenset[str]

    def run(self, *command: str) -> str:
        """Run a command in the namespaces and return its output."""
        enter = ["nsenter", "--target", str(self.pid), *NAMESPACES, "--wd", "--"]
        result = subprocess.run([*enter, *command], check=False, capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def network(self) -> list[str]:
        """Return lines that describe the interfaces, addresses, routes, network namespaces and packet filters."""
        commands = (
            ("ip", "address"),
            ("ip", "route", "show", "table", "all"),
            ("ip", "rule"),
            ("ip", "netns"),
            ("nft", "list", "ruleset"),
            # Legacy iptables tables appear here with their first rule. iptables-nft rules are listed by nft.
            ("sh", "-c", "cat /proc/self/net/ip_tables_names /proc/self/net/ip6_tables_names 2>/dev/null || true"),
        )
        return [line for command in commands for line in self.run(*command).splitlines()]

    def state(self) -> list[str]:
        """Return lines that describe the mounts, files and kernel settings."""
        commands = (
            ("cat", "/proc/self/mounts"),
            ("find", *FOLDERS, "-maxdepth", "2"),
            ("find", *(folder for folder in EMPTY if Path(folder).exists())),
            ("grep", "", *(f"/proc/sys/{name}" for name in SETTINGS)),
        )
        lines = [line for command in commands for line in sorted(self.run(*command).splitlines())]
        return [line for line in lines if line not in self.ignored_mounts]

    def processes(self) -> list[str]:
        """Return the command lines of all processes."""
        return self.run(sys.executable, "-c", COMMANDS).splitlines()


@contextmanager
def machine() -> Iterator[Machine]:
    """Yield an empty machine, and kill all its processes on exit."""
    command = ["unshare", *NAMESPACES, "--fork", "--mount-proc", "--kill-child", sys.executable, "-c", INIT_PROGRAM]
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=Path(__file__).parents[2]) as unshare:
        try:
            assert unshare.stdout
            assert unshare.stdout.readline(), "the kernel does not allow creating namespaces"
            (init_pid,) = Path(f"/proc/{unshare.pid}/task/{unshare.pid}/children").read_text().split()
            host = Machine(int(init_pid), inherited_pod_mounts(int(init_pid)))
            for folder in EMPTY:
                if Path(folder).exists():
                    host.run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", folder)
            yield host
        finally:
            unshare.kill()


def inherited_pod_mounts(pid: int) -> frozenset[str]:
    """Return the mounts that a new namespace has copied from the folders where the outer testbed mounts for pods.

    Deleting such a pod removes its mount points, and the kernel then detaches the copies in every namespace.
    """
    folders = tuple(f"{folder}/" for folder in ("/run", os.environ.get("TESTBED_HOME")) if folder)
    mounts = Path(f"/proc/{pid}/mounts").read_text().splitlines()
    return frozenset(line for line in mounts if line.split()[1].startswith(folders))


def groups(name: str) -> list[str]:
    """Return the control groups with this name. All namespaces share them."""
    return [str(path) for path in (*CONTROL_GROUPS.glob(name), *CONTROL_GROUPS.glob(f"*/{name}"))]
