"""Runs the manual's examples. They are `sh` blocks, in which a line that begins with `#` shows the output."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Mapping
from pathlib import Path

COMMANDS = re.compile(r"```sh\n(.*?)```", re.S)
EXPECTED_OUTPUT = re.compile(r"^# (.+)", re.M)


def find_missing_output(script: str, output: str) -> str | None:
    """Return the first line that the script shows and the output lacks. `…` is any text, and spaces do not count."""
    rest = "".join(output.split())
    for line in EXPECTED_OUTPUT.findall(script):
        for part in filter(None, "".join(line.split()).split("…")):
            _before, found, rest = rest.partition(part)
            if not found:
                return str(line)
    return None


def is_shortened_from(shown: object, actual: object) -> bool:
    """Return whether the shown JSON is the actual one, less some fields and items. `…` in a string is any text."""
    match shown, actual:
        case dict(), dict():
            return all(name in actual and is_shortened_from(value, actual[name]) for name, value in shown.items())
        case [_, *_], list():
            rest = iter(actual)
            return all(any(is_shortened_from(item, candidate) for candidate in rest) for item in shown)
        case str(), str():
            return re.fullmatch(".*".join(map(re.escape, shown.split("…"))), actual) is not None
    return shown == actual


def run_commands(script: str, folder: Path, environment: Mapping[str, str]) -> str:
    """Run commands, which must print what their comments say, in that order. Return what they have printed."""
    result = subprocess.run(
        ["sh", "-ec", script],
        cwd=folder,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=600,
        check=False,
    )
    assert result.returncode == 0, result.stdout
    missing = find_missing_output(script, result.stdout)
    assert missing is None, f"The output lacks “{missing}”:\n{result.stdout}"
    return result.stdout
