"""Measures all processes of a node together. Where the test may make a control group, the kernel limits them too."""

import os
import threading
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from tests.waiting import wait_until

MEGABYTE = 2**20


@contextmanager
def limited_to(megabytes):
    """Yield the wrapper for a node's command. The group lies within the test's own, and needs cgroup v1 and root."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    parent = Path(f"/sys/fs/cgroup/memory{own.get('memory', '')}")
    if not os.access(parent, os.W_OK):
        yield ()
        return
    (group := parent / f"flowplane-node-{os.getpid()}").mkdir()
    try:
        (group / "memory.limit_in_bytes").write_text(str(megabytes * MEGABYTE))
        yield "sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', str(group)
        assert "oom_kill 0" in (group / "memory.oom_control").read_text()
    finally:
        wait_until(lambda: not (group / "tasks").read_text())
        group.rmdir()


@contextmanager
def sampling(node):
    """Yield a list that gets the megabytes of the node's processes that the kernel cannot take back."""
    samples, is_done = [], threading.Event()

    def measure(process):
        lines = Path(f"/proc/{process.pid}/smaps_rollup").read_text().splitlines()
        return sum(int(line.split()[1]) for line in lines if line.startswith("Pss_Anon")) // 1024

    def sample():
        children = []
        while not is_done.wait(0.05):
            with suppress(psutil.Error, OSError):
                main = psutil.Process(node.process.pid)
                try:
                    total = sum(map(measure, [main, *children]))
                finally:
                    # This reads every process of the machine, so one list serves two samples.
                    before, children = children, main.children()
                # If a fork ends or begins meanwhile, shared pages could count twice.
                if children == before:
                    samples.append(total)

    (thread := threading.Thread(target=sample)).start()
    try:
        yield samples
    finally:
        is_done.set()
        thread.join()
