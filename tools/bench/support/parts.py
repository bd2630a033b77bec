"""Runs the parts of a benchmark, so that one that fails loses no other part's results."""

from __future__ import annotations

import sys
import traceback
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator


class Parts:
    """Remembers which parts of a run have failed."""

    def __init__(self) -> None:
        self._failed: list[str] = []

    @contextmanager
    def measuring(self, name: str) -> Iterator[None]:
        """Run a block as one part. If it fails, print the error and continue after the block."""
        print(f"measuring {name}", file=sys.stderr, flush=True)
        try:
            yield
        except Exception:  # noqa: BLE001 - `exit_if_failed` reports it after the results
            traceback.print_exc()
            self._failed.append(name)

    def exit_if_failed(self) -> None:
        """End the program with status 1 if a part has failed. Call this after printing the results."""
        if self._failed:
            sys.stdout.flush()
            sys.exit(f"These parts have FAILED, and their errors are above: {', '.join(self._failed)}.")
