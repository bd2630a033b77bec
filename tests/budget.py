"""Report a test run's duration and slowest files. This never fails the run, because the machine may be busy."""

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
    yield from (f"{duration:6.0f} s  {file}" for file, duration in seconds.most_common(SHOWN_FILES))
    yield from results


def describe_time(name: str, seconds: float, budget_minutes: int) -> str:
    message = f"{name} took {seconds / 60:.1f} minutes (budget: {budget_minutes}, with two cores and warm caches)."
    return message if seconds <= budget_minutes * 60 else f"{message} That is OVER THE BUDGET: see docs/testing.md."


def main() -> None:
    parser = argparse.ArgumentParser(prog="tests.budget", description=__doc__)
    parser.add_argument("name", help="name of the run")
    parser.add_argument("--began", type=int, required=True, help="start time, as printed by `date +%%s`")
    parser.add_argument("--minutes", type=int, required=True, help="time budget")
    parser.add_argument("--reports", type=Path, help="the folder with its JUnit reports")
    options = parser.parse_args()
    if options.reports:
        print("", *describe_reports(options.reports.glob("*.xml")), sep="\n")
    print(describe_time(options.name, time.time() - options.began, options.minutes))


if __name__ == "__main__":
    main()
