"""Say how long a run took against its budget, and where. It never fails a run: a busy machine is no defect."""

from __future__ import annotations

import argparse
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path
from xml.etree import ElementTree

SHOWN_FILES = 12


def describe_reports(reports: Iterable[Path]) -> Iterator[str]:
    """Yield the slowest files in these JUnit reports, then each report's result."""
    seconds: Counter[str] = Counter()
    results = []
    for report in sorted(reports):
        (suite,) = ElementTree.parse(report).getroot()
        results.append(f"{report.stem}: {suite.get('tests')} tests in {float(suite.get('time')) / 60:.1f} minutes")
        for case in suite.iter("testcase"):
            module = case.get("classname").partition(".Test")[0]
            file = f"{module.replace('.', '/')}.py"
            seconds[f"{file} ({report.stem})"] += float(case.get("time"))
            if any(child.tag in ("failure", "error") for child in case):
                results.append(f"  FAILED {file}::{case.get('name')}")
    yield "The slowest files:"
    yield from (f"{taken:6.0f} s  {file}" for file, taken in seconds.most_common(SHOWN_FILES))
    yield from results


def describe_time(name: str, seconds: float, budget_minutes: int) -> str:
    said = f"{name} took {seconds / 60:.1f} minutes of its {budget_minutes} (for two cores and warm caches)."
    return said if seconds <= budget_minutes * 60 else f"{said} That is OVER THE BUDGET: see docs/testing.md."


def main() -> None:
    parser = argparse.ArgumentParser(prog="tests.budget", description=__doc__)
    parser.add_argument("name", help="what ran")
    parser.add_argument("--began", type=int, required=True, help="when, as `date +%%s` prints it")
    parser.add_argument("--minutes", type=int, required=True, help="its budget")
    parser.add_argument("--reports", type=Path, help="the folder with its JUnit reports")
    options = parser.parse_args()
    if options.reports:
        print("", *describe_reports(options.reports.glob("*.xml")), sep="\n")
    print(describe_time(options.name, time.time() - options.began, options.minutes))


if __name__ == "__main__":
    main()
