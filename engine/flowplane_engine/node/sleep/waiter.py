"""All that is left of a sleeping node. It starts the engine again for a connection, or at its time.

It runs as a script, and imports next to nothing, because its memory is the cost of a sleeping cluster. It handles no
signal, so SIGTERM ends it at any moment.
"""

import posix
import select
import sys
import time

# The system clock may jump, or the machine may be suspended.
_CHECK_SECONDS = 30.0
_RETRY_SECONDS = 1.0
_LOCK_SECONDS = 5.0
_LOCK_RETRY_SECONDS = 0.02


def main() -> None:
    """Wait, and become the engine. `handover.become_waiter` writes the arguments."""
    numbers, asleep_file, waking_file, no_room_file, ledger_file, *engine = sys.argv[1:]
    wake_at, listener, *locks = map(int, numbers.split(","))
    steady_wake_at = time.monotonic() + wake_at - time.time()
    clients = select.poll()
    clients.register(listener, select.POLLIN)
    while (seconds := min(wake_at - time.time(), steady_wake_at - time.monotonic(), _CHECK_SECONDS)) > 0:
        if clients.poll(1000 * seconds):
            break
    _rename_mark(asleep_file, waking_file)
    _wait_for_memory(ledger_file, waking_file, no_room_file)
    _rename_mark(no_room_file, waking_file)
    # The engine takes them again.
    for lock in locks:
        posix.close(lock)
    posix.execv(engine[0], engine)


def _rename_mark(file: str, new_file: str) -> None:
    try:
        posix.rename(file, new_file)
    except OSError:
        # It has the new name already.
        return


def _wait_for_memory(ledger_file: str, waking_file: str, no_room_file: str) -> None:
    """Return with the ledger's lock, which `exec` releases just when others begin to count this process as awake.

    `provisioning/backends/local/memory_ledger.py` describes the file. Without a readable one, nothing limits a wake.
    """
    began_at = time.monotonic()
    try:
        while ledger_file:
            lock = _lock(f"{ledger_file}.lock")
            limits, *clusters = _read(ledger_file).splitlines()
            budget_mib, patience_seconds, follows_machine = map(int, limits.split())
            if follows_machine:
                budget_mib = min(budget_mib, _measure_machine_mib(clusters))
            if sum(map(_count_mib, clusters)) <= budget_mib:
                return
            posix.close(lock)
            if time.monotonic() - began_at >= patience_seconds:
                _rename_mark(waking_file, no_room_file)
            time.sleep(_RETRY_SECONDS)
    except OSError, ValueError:
        return


def _lock(file: str) -> int:
    """Give up after a while, because a control plane that hangs must not prevent wakes."""
    import fcntl  # noqa: PLC0415 - it would take memory during the sleep

    descriptor = posix.open(file, posix.O_RDONLY)
    deadline = time.monotonic() + _LOCK_SECONDS
    while time.monotonic() < deadline:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            break
        except BlockingIOError:
            time.sleep(_LOCK_RETRY_SECONDS)
    return descriptor


def _count_mib(cluster: bytes) -> int:
    """Return what one line of the ledger needs once this process is awake."""
    reserved_mib, *nodes = cluster.split()
    pairs = (map(int, node.split(b":")) for node in nodes)
    return max(int(reserved_mib), sum(mib for pid, mib in pairs if not _is_other_waiter(pid)))


def _measure_machine_mib(clusters: list[bytes]) -> int:
    """Return the memory that is available now, plus what the awake nodes already use of their reservations."""
    nodes = (map(int, node.split(b":")) for cluster in clusters for node in cluster.split()[1:])
    used = (min(mib, _read_mib(f"/proc/{pid}/status", b"VmRSS:")) for pid, mib in nodes if not _is_other_waiter(pid))
    return _read_mib("/proc/meminfo", b"MemAvailable:") + sum(used)


def _read_mib(file: str, label: bytes) -> int:
    try:
        return int(_read(file).partition(label)[2].split()[0]) // 1024
    except OSError, IndexError:
        return 0


def _is_other_waiter(pid: int) -> bool:
    try:
        return pid != posix.getpid() and b"/waiter.py\0" in _read(f"/proc/{pid}/cmdline")
    except OSError:
        # It has crashed, and needs its memory to restart.
        return False


def _read(file: str) -> bytes:
    with open(file, "rb") as opened:  # noqa: PTH123 - pathlib would take memory
        return opened.read()


if __name__ == "__main__":
    main()
