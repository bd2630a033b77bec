"""Remembers on which files a suite has passed on this machine."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from pathspec import GitIgnoreSpec

from embedded.environment import TEST_KUBECONFIG
from embedded.files import digest
from tests.runner.suites import IRRELEVANT_TO_ALL, Suite
from tests.sources import list_sources


class Passes:
    """One empty file for each pass, named after the suite and the digest of its inputs."""

    def __init__(self, checkout: Path, folder: Path) -> None:
        self._checkout, self._folder = checkout, folder
        self._at_start = self._read_files()

    def has_passed(self, suite: Suite) -> bool:
        return self._stamp(suite, self._at_start).exists()

    def forget(self, suite: Suite) -> None:
        """Call this before a run, so that a failed or interrupted one leaves no earlier pass."""
        self._stamp(suite, self._at_start).unlink(missing_ok=True)

    def record(self, suite: Suite) -> None:
        """Record a pass, unless options could have left tests out, or an input has changed during the run."""
        stamp = self._stamp(suite, self._at_start)
        is_standard = not os.environ.get("PYTEST_ADDOPTS") and not os.environ.get(TEST_KUBECONFIG)
        if is_standard and stamp == self._stamp(suite, self._read_files()):
            self._folder.mkdir(exist_ok=True)
            stamp.touch()

    def _read_files(self) -> dict[str, str]:
        paths = {name: self._checkout / name for name in list_sources(self._checkout)}
        return {name: digest(path.read_bytes(), bytes([path.stat().st_mode & 0o100])) for name, path in paths.items()}

    def _stamp(self, suite: Suite, files: dict[str, str]) -> Path:
        irrelevant = GitIgnoreSpec.from_lines([*IRRELEVANT_TO_ALL, *suite.irrelevant])
        inputs = (
            os.fsencode(f"{name} {content}") for name, content in files.items() if not irrelevant.match_file(name)
        )
        return self._folder / f"{suite.name}-{digest(sys.version.encode(), *inputs)}"
