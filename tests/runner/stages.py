"""Divides the tests without a suite's marker between `make test` and `make test-slow`.

Whole files are divided, because the tests of a file share fixtures and run in order. A file that nobody has listed is
quick, so a new or renamed file is never left out.
"""

from __future__ import annotations

import re
from pathlib import Path

from embedded.setup import CHECKOUT
from tests.runner.suites import FURTHER
from tests.sources import list_sources

SLOW_FILES = Path(__file__).with_name("slow_files.txt")
# As root, Flowplane runs its servers and engines as another user, and these tests then check more.
WITH_CASES_FOR_ROOT = ("tests/embedded/", "tests/provisioning/backends/local/")
_MARKERS = "|".join(["chaos", *(suite.name for suite in FURTHER)])
_MARKS_WHOLE_FILE = re.compile(rf"^pytestmark = .*pytest\.mark\.({_MARKERS})\b", re.MULTILINE)


def list_test_files() -> list[str]:
    """Return the test files of the control plane and of the engine."""
    return [name for name in list_sources(CHECKOUT) if re.fullmatch(r"(engine/)?tests/(.+/)?test_[^/]+\.py", name)]


def is_of_long_suite(file: Path) -> bool:
    return _MARKS_WHOLE_FILE.search(file.read_text()) is not None


def list_quick_files() -> list[str]:
    """Leave out the files of the long suites too. The slow stage imports them, which shows that they still load."""
    slow = set(SLOW_FILES.read_text().splitlines())
    unlisted = [name for name in list_test_files() if name not in slow]
    return [name for name in unlisted if not is_of_long_suite(CHECKOUT / name)]


def list_slow_files(*, is_root: bool) -> list[str]:
    """Return all other files. CI runs the quick ones as an ordinary user, so root repeats those with cases for root."""
    quick = set(list_quick_files())
    return [
        name for name in list_test_files() if name not in quick or (is_root and name.startswith(WITH_CASES_FOR_ROOT))
    ]
