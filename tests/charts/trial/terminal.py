"""The machine of a person who follows the trial's page."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import requests

from embedded.setup import CHECKOUT
from tests.charts.trial import commands
from tests.waiting import wait_until

CONSOLE = re.findall(r"Open <(.+)> and sign up", commands.PAGE)[0]
WAIT_SECONDS = 600


@dataclass(frozen=True)
class Terminal:
    """The reader's shell. `downloads` is the folder with the files from the console."""

    variables: dict[str, str]
    downloads: Path

    def attempt(self, script: str, folder: Path = CHECKOUT) -> subprocess.CompletedProcess[str]:
        argv = ["sh", "-ec", script]
        return subprocess.run(argv, cwd=folder, env=self.variables, capture_output=True, text=True, check=False)

    def run(self, script: str, folder: Path = CHECKOUT) -> None:
        """Run commands that must succeed, and print what their comments say."""
        result = self.attempt(script, folder)
        assert result.returncode == 0, result.stdout + result.stderr
        if expected := re.findall(r"^# (.+)", script, re.MULTILINE):
            assert result.stdout.splitlines() == expected


def is_console_served() -> bool:
    with suppress(requests.ConnectionError):
        return requests.get(f"{CONSOLE}/healthz", timeout=60).ok
    return False


def poll_slowly(check: Callable[[], object]) -> None:
    """Poll slowly, because most checks start a program in a pod."""
    wait_until(check, seconds=WAIT_SECONDS, min_pause=5)
