"""A network of hosts, each in a namespace of its own. This process is their router, and reaches all of them.

It needs namespaces of its own for users, network and processes, which `test_chaos` gives it.
"""

import fcntl
import os
import select
import struct
import subprocess
import threading
import time
from collections import deque
from contextlib import contextmanager
from pathlib import Path

_TUNSETIFF, _TUN_WITHOUT_HEADER = 0x400454CA, 0x1001
_DELAY_TABLE = 100


def _run(script, *wrapper):
    subprocess.run([*wrapper, "sh", "-ec", script], check=True)


class Network:
    """The addresses are from the range that is reserved for benchmarks, and no packet can leave."""

    def __init__(self, hosts):
        assert not Path("/proc/net/route").read_text().splitlines()[1:], "This is not a network namespace of its own."
        _run("ip link set lo up")
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        for name in ("all", "default"):
            # Delayed packets come back on another interface than their host's.
            Path(f"/proc/sys/net/ipv4/conf/{name}/rp_filter").write_text("0")
        self._holders = [self._add_host(host) for host in range(hosts)]
        self._delay_seconds = 0
        self._tunnel = os.open("/dev/net/tun", os.O_RDWR)
        fcntl.ioctl(self._tunnel, _TUNSETIFF, struct.pack("16sH", b"delay", _TUN_WITHOUT_HEADER))
        _run(f"ip link set delay txqueuelen 10000 up; ip route add default dev delay table {_DELAY_TABLE}")
        threading.Thread(target=self._return_packets, daemon=True).start()

    @staticmethod
    def address(host):
        return f"198.18.{host}.2"

    def enter(self, host):
        """Return the beginning of a command that runs on a host."""
        return ["nsenter", f"--target={self._holders[host].pid}", "--net"]

    def _add_host(self, host):
        command = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
        holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        holder.stdout.readline()
        router = f"198.18.{host}.1"
        _run(
            f"ip link add host{host} type veth peer name eth0 netns {holder.pid}; "
            f"ip address add {router}/24 dev host{host}; ip link set host{host} up"
        )
        _run(
            f"ip link set lo up; ip address add {self.address(host)}/24 dev eth0; ip link set eth0 up; "
            f"ip route add 198.18.0.0/16 via {router}",
            *("nsenter", f"--target={holder.pid}", "--net"),
        )
        return holder

    @contextmanager
    def dropping(self, directions):
        """Drop all packets from the first host of each pair to the second."""
        rules = "".join(f"ip saddr {self.address(a)} ip daddr {self.address(b)} drop; " for a, b in directions)
        _run(f"nft 'table ip faults {{ chain cut {{ type filter hook forward priority 0; {rules}}}; }}'")
        try:
            yield
        finally:
            _run("nft delete table ip faults")

    @contextmanager
    def delaying(self, seconds):
        """Delay every packet between hosts. Not every kernel has netem, so they take a detour through this process."""
        self._delay_seconds = seconds
        rules = [f"iif host{host} table {_DELAY_TABLE}" for host in range(len(self._holders))]
        _run("; ".join(f"ip rule add {rule}" for rule in rules))
        try:
            yield
        finally:
            _run("; ".join(f"ip rule delete {rule}" for rule in rules))

    def _return_packets(self):
        held = deque()
        while True:
            if select.select([self._tunnel], [], [], max(held[0][0] - time.monotonic(), 0) if held else None)[0]:
                held.append((time.monotonic() + self._delay_seconds, os.read(self._tunnel, 65_536)))
            while held and held[0][0] <= time.monotonic():
                os.write(self._tunnel, held.popleft()[1])
