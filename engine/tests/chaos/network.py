"""Faults of the network between hosts, made on their router, and a network of such hosts."""

import fcntl
import json
import select
import struct
import subprocess
import threading
import time
from collections import deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import permutations
from pathlib import Path

_TUNSETIFF, _TUN_WITHOUT_HEADER = 0x400454CA, 0x1001
_DELAY_TABLE = 100


def _run(script, *wrapper):
    subprocess.run([*wrapper, "sh", "-ec", script], check=True)


class Router:
    """This process's network namespace, which forwards all packets between the hosts and reaches each of them."""

    def __init__(self, find_address, hosts):
        self._find_address, self._hosts = find_address, range(hosts)

    @contextmanager
    def dropping(self, directions):
        """Drop all packets from the first host of each pair to the second."""
        addresses = [self._find_address(host) for host in self._hosts]
        rules = "".join(f"ip saddr {addresses[a]} ip daddr {addresses[b]} drop; " for a, b in directions)
        _run(f"nft 'table ip faults {{ chain cut {{ type filter hook forward priority 0; {rules}}}; }}'")
        try:
            yield
        finally:
            _run("nft delete table ip faults")

    @contextmanager
    def delaying(self, seconds):
        """Delay every packet between hosts. Not every kernel has netem, so they take a detour through this process."""
        addresses = [self._find_address(host) for host in self._hosts]
        rules = [f"iif {_find_interface(a)} to {b} table {_DELAY_TABLE}" for a, b in permutations(addresses, 2)]
        with _detour(seconds):
            _run("; ".join(f"ip rule add {rule}" for rule in rules))
            try:
                yield
            finally:
                _run("; ".join(f"ip rule delete {rule}" for rule in rules))


def _find_interface(address):
    return json.loads(subprocess.check_output(["ip", "-json", "route", "get", address]))[0]["dev"]


@contextmanager
def _detour(seconds):
    """Provide a routing table whose packets come back after this time."""
    is_over = threading.Event()

    def return_packets():
        held, returned = deque(), 0
        while held or not is_over.is_set():
            if select.select([tunnel], [], [], max(held[0][0] - time.monotonic(), 0) if held else seconds)[0]:
                held.append((time.monotonic() + seconds, tunnel.read(65_536)))
            while held and held[0][0] <= time.monotonic():
                returned += tunnel.write(held.popleft()[1])
        return returned

    with Path("/dev/net/tun").open("r+b", buffering=0) as tunnel, ThreadPoolExecutor(1) as pool:
        fcntl.ioctl(tunnel, _TUNSETIFF, struct.pack("16sH", b"delay", _TUN_WITHOUT_HEADER))
        for name in ("all", "delay"):
            # The packets come back on another interface than their host's.
            Path(f"/proc/sys/net/ipv4/conf/{name}/rp_filter").write_text("0")
        _run(f"ip link set delay txqueuelen 10000 up; ip route add default dev delay table {_DELAY_TABLE}")
        returning = pool.submit(return_packets)
        try:
            yield
        finally:
            is_over.set()
        assert returning.result(), "No packet was delayed."


class Network:
    """Hosts in a namespace each. Their addresses are from the range for benchmarks, and no packet can leave.

    It needs namespaces of its own for users, network and processes, which `test_chaos` gives it.
    """

    # Every host reaches this process there.
    OWN_ADDRESS = "198.18.0.1"

    def __init__(self, hosts):
        assert not Path("/proc/net/route").read_text().splitlines()[1:], "This is not a network namespace of its own."
        _run("ip link set lo up")
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        self._holders = [self._add_host(host) for host in range(hosts)]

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
