"""Runs the fuzzers one after the other, and reports what each has done and found."""

import argparse
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from tests.fuzzing.targets import NAMES


def run_fuzzer(name, folder, seconds):
    """Return whether a fuzzer has run to its end without a finding. Its corpus stays for the next run."""
    shutil.rmtree(folder / "findings", ignore_errors=True)
    (folder / "findings").mkdir(parents=True)
    log = folder / "fuzzer.log"
    before = os.times()
    # libFuzzer ends its process when the time is over.
    with log.open("w") as output:
        command = [sys.executable, "-m", "tests.fuzzing.fuzzer", name, folder, str(seconds)]
        status = subprocess.run(command, stdout=output, stderr=output, check=False).returncode
    after = os.times()
    cpu_seconds = after.children_user + after.children_system - before.children_user - before.children_system
    progress = re.findall(r"^#(\d+)\s+\w+\s+cov: (\d+)", log.read_text(errors="replace"), re.MULTILINE)
    executions, edges = map(int, progress[-1] if progress else (0, 0))
    findings = sorted(folder.glob("findings/*.txt"))
    print(f"{name}: {executions:,} executions in {cpu_seconds:.0f} s of CPU, {edges:,} edges, {len(findings)} findings")
    for finding in findings:
        print(f"  {finding}")
    if status:
        print(f"  The fuzzer has stopped early. See {log}.")
    sys.stdout.flush()
    return not (status or findings)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=NAMES, help=f"some of {', '.join(NAMES)}")
    parser.add_argument("--seconds", type=int, default=600, help="how long each fuzzer runs")
    parser.add_argument("--folder", type=Path, required=True, help="for the corpus, the log and the findings")
    arguments = parser.parse_args()
    for name in set(arguments.names) - set(NAMES):
        parser.error(f"There is no fuzzer {name!r}. Choose among {', '.join(NAMES)}.")
    results = [run_fuzzer(name, arguments.folder / name, arguments.seconds) for name in arguments.names]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
