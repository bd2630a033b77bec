"""`make bench NAME=billing`: measures the invoice run and the storage of usage.

The argument is the number of invoices.
"""

from __future__ import annotations

import subprocess
import sys

from embedded.setup import CHECKOUT
from tools.bench.billing_inside.invoice_run import RunResult, compare_runs
from tools.bench.support.formatting import MET, describe_machine, judge
from tools.bench.support.parts import Parts
from tools.bench.support.sizes import sized
from tools.testbench import Testbench

INVOICES = sized(10_000, tiny=300)
MAX_SECONDS = 30
MAX_CLUSTER_YEAR_BYTES = 40_000

# What, measured, goal, verdict, and method.
Row = tuple[str, str, str, str, str]


def main() -> int:
    """Measure, and print a table whose last line counts the goals that are met."""
    count = int(sys.argv[1]) if len(sys.argv) > 1 else INVOICES
    print(describe_machine(), end="\n\n", flush=True)
    parts = Parts()
    rows = _measure(count, parts)
    print("| what | measured | goal | | method |\n|---|---|---|---|---|")
    for row in rows:
        print(f"| {' | '.join(row)} |")
    print(f"\ngoals met: {sum(row[3] == MET for row in rows)} of {len(rows)}")
    parts.exit_if_failed()
    return 0


def _measure(count: int, parts: Parts) -> list[Row]:
    rows = []
    bench = Testbench()
    try:
        bench.start(durable=True)
        bench.migrate()
        environment = bench.environment("system")
        # Storage comes first, because it folds the usage of every cluster in the database.
        with parts.measuring("storage"):
            rows.append(_judge_storage(_measure_storage(environment)))
        with parts.measuring("invoice runs"):
            rows += _judge_runs(count, *compare_runs(bench.home, environment, organizations=count))
    finally:
        bench.stop()
    return rows


def _measure_storage(environment: dict[str, str]) -> int:
    # It needs Django, whose settings come from the bench's environment.
    code = "from tools.bench.billing_inside.storage import measure_cluster_year_bytes as measure; print(measure())"
    argv = [sys.executable, "manage.py", "shell", "--no-imports", "--command", code]
    return int(subprocess.check_output(argv, cwd=CHECKOUT, env=environment))


def _judge_runs(count: int, alone: RunResult, killed: RunResult) -> list[Row]:
    misplaced, is_same = killed.invoices - killed.in_sequence, killed.digest == alone.digest
    method = f"three processes at once, one killed while it holds numbers; {killed.lines:,} lines"
    timing = (
        f"from the start of the processes until the last one ends; they use {killed.cpu_seconds:.1f} s of CPU, without "
        f"PostgreSQL. One run alone: {alone.seconds:.1f} s, and {alone.cpu_seconds:.1f} s of CPU"
    )
    return [
        ("invoices", f"{killed.invoices:,}", f"{count:,}", judge(abs(count - killed.invoices)), method),
        ("numbers missing or out of sequence", str(misplaced), "0", judge(misplaced), "the same"),
        (
            "bytes, against an undisturbed run",
            "the same" if is_same else "different",
            "the same",
            MET if is_same else "missed",
            "a digest of every column of invoices and lines, but for the times of drafting and the lines' keys",
        ),
        (
            "time",
            f"{killed.seconds:.1f} s",
            f"at most {MAX_SECONDS} s",
            judge(killed.seconds - MAX_SECONDS, " s"),
            timing,
        ),
    ]


def _judge_storage(size: int) -> Row:
    goal, method = f"at most {MAX_CLUSTER_YEAR_BYTES / 1000:.0f} kB", "tables and indexes, once its periods are final"
    return "a cluster-year of usage", f"{size / 1000:.1f} kB", goal, judge(size - MAX_CLUSTER_YEAR_BYTES, " B"), method


if __name__ == "__main__":
    sys.exit(main())
