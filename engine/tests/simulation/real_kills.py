"""Measures what the real faults of two cells cost, without the start of their cluster and the final checks."""

import re
import subprocess
import tempfile
from contextlib import suppress

import psutil
from tests.chaos.command import RUN
from tests.node.process import ROOT

FAULT_LINE = re.compile(r" *[\d.]+  \w+ \d+$")


def measure_real_faults(kills):
    """Return the faults for each CPU minute."""
    readings = []
    with tempfile.TemporaryDirectory() as folder:
        command = [*RUN, folder, "--cells=2", "--pause=0.3", f"--kills={kills}"]
        with psutil.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as run:
            for line in run.stdout:
                print(line, end="")
                if FAULT_LINE.match(line) or "processes killed" in line:
                    readings.append(_read_cpu_seconds(run))
            assert run.wait() == 0, "The real kills have failed."
    return 60 * (len(readings) - 1) / (readings[-1] - readings[0])


def _read_cpu_seconds(root):
    seconds = 0
    for process in root.children(recursive=True):
        with suppress(psutil.NoSuchProcess):
            used = process.cpu_times()
            seconds += used.user + used.system + used.children_user + used.children_system
    return seconds
