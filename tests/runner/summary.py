"""What a run prints at its end."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from xml.etree import ElementTree

from embedded.setup import CHECKOUT
from tests.runner.parts import Part
from tests.runner.suites import FURTHER

SHOWN_FILES = 5


@dataclass
class Result:
    """The outcome of a part, and the seconds that each of its files took."""

    part: Part
    passed: int = 0
    failures: list[str] = field(default_factory=list)
    seconds: Counter[str] = field(default_factory=Counter)


def read_result(part: Part, status: int) -> Result:
    """Read a part's report. A skipped test, a crash, and a run or an entry without tests all count as failures."""
    result = Result(part)
    entries_run = set()
    prefix = "" if part.folder == CHECKOUT else f"{part.folder.name}/"
    for case in ElementTree.parse(part.report).iter("testcase") if part.report.exists() else ():
        module = (case.get("classname") or case.get("name", "")).partition(".Test")[0]
        path = f"{module.replace('.', '/')}.py"
        entries_run |= {path, f"{path}::{case.get('name', '').partition('[')[0]}"}
        file = f"{prefix}{path}"
        result.seconds[file] += float(case.get("time", 0))
        if any(child.tag in ("failure", "error", "skipped") for child in case):
            result.failures.append(f"{file}::{case.get('name')}")
        else:
            result.passed += 1
    if (status or not result.passed) and not result.failures:
        result.failures.append(f"the run itself, with exit status {status}")
    result.failures += (f"{prefix}{entry}, of which no test ran" for entry in part.entries if entry not in entries_run)
    return result


def describe_results(results: Sequence[Result]) -> Iterator[str]:
    """Yield the slowest files, then each part's result."""
    slowest = sum((result.seconds for result in results), Counter()).most_common(SHOWN_FILES)
    yield "The slowest files:"
    yield from (f"{seconds:6.0f} s  {file}" for file, seconds in slowest)
    yield "Results:"
    for result in results:
        suites = ", ".join(result.part.selection)
        yield f"  {result.part.name} ({suites}): {count([result])}"
        yield from (f"    FAILED {name}" for name in result.failures)
        if result.failures:
            yield f"    Its output is above, and in {result.part.log}"


def count(results: Sequence[Result]) -> str:
    return f"{sum(each.passed for each in results)} passed, {sum(len(each.failures) for each in results)} failed"


def describe_end(results: Sequence[Result], names: Collection[str], seconds: float) -> Iterator[str]:
    """Yield what else there is to run beside the suites of these names, and then the result."""
    commands = {
        "slow": ("make test-slow", "the slow tests, which need no further setup"),
        "promises": ("make test-promises", "the long tests that every change must pass; needs root"),
        **{suite.name: (f"make test-all NAME={suite.name}", suite.covers) for suite in FURTHER},
    }
    left = [f"  {command:<30} {covers}" for name, (command, covers) in commands.items() if name not in names]
    if left and "all" not in names:
        yield "More tests:"
        yield from left
    yield f"{count(results)} in {seconds / 60:.1f} minutes"
