"""`make outdated`: print advisories and outdated pins as Markdown. An advisory or a failed look-up fails the run."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.errors import SetupError
from embedded.home import locate
from embedded.installing import log_server
from embedded.installing.conda import provide_prefix
from embedded.processes import run_as_command
from embedded.setup import CHECKOUT
from tools.release import pins, tags

Row = tuple[str, str, str]
ListPins = Callable[[Path], Iterable[pins.Pin]]
ECOSYSTEMS: dict[str, ListPins] = {
    "Python": pins.list_python_pins,
    "npm": pins.list_npm_pins,
    "Go": pins.list_go_pins,
    "conda-forge": pins.list_conda_pins,
    "images": tags.list_image_pins,
    "GitHub Actions": tags.list_action_pins,
}


def find_advisories(scratch: Path, options: Sequence[str] = ()) -> list[Row]:
    """Return the package, version and id of each advisory that OSV-Scanner finds. Raises `SetupError`."""
    # The images' programs have no lock file here.
    lines = ["module images", f"go {log_server.TOOLCHAIN.removeprefix('go')}"]
    lines += [f"require {name} {version}" for name, version in pins.list_image_modules().items()]
    (scratch / "go.mod").write_text("\n".join(lines))
    locks: list[str | Path] = [f"requirements.txt:{lock}" for lock in pins.PYTHON_LOCKS]
    locks += [CHECKOUT / "package-lock.json", CHECKOUT / "terraform/go.mod", scratch / "go.mod"]
    scanner = provide_prefix(locate().cache, "osv-scanner") / "bin" / "osv-scanner"
    argv = [str(scanner), "scan", "source", "--format=json", "--no-resolve", "--no-call-analysis=go", *options]
    argv += [f"--lockfile={lock}" for lock in locks]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    # The status 1 means that there are advisories.
    if result.returncode not in (0, 1):
        raise SetupError(f"OSV-Scanner exited with {result.returncode}. Output:\n{result.stderr}")
    return [
        (found["package"]["name"], found["package"]["version"], advisory["id"])
        for source in json.loads(result.stdout)["results"]
        for found in source["packages"]
        for advisory in found["vulnerabilities"]
    ]


def print_report(scan: Callable[[Path], list[Row]], ecosystems: Mapping[str, ListPins]) -> int:
    """Print every section, also after one has failed, and return the exit status."""
    advisories = _print_section("Advisories", ("package", "pinned", "advisory"), scan)
    outdated = [_print_outdated(name, list_pins) for name, list_pins in ecosystems.items()]
    if advisories != [] or None in outdated:
        return 1
    return 0


def _print_outdated(ecosystem: str, list_pins: ListPins) -> list[Row] | None:
    def find(scratch: Path) -> list[Row]:
        return [pin for pin in list_pins(scratch) if pin.pinned != pin.newest]

    return _print_section(f"Outdated pins: {ecosystem}", ("package", "pinned", "newest"), find)


def _print_section(title: str, columns: Row, find: Callable[[Path], list[Row]]) -> list[Row] | None:
    """Print a table and return its rows, or None if the look-up has failed."""
    print(f"\n## {title}\n")
    try:
        with TemporaryDirectory() as scratch:
            rows = sorted(set(find(Path(scratch))))
    except SetupError as error:
        print(f"**Not checked.**\n\n```\n{error}\n```")
        return None
    if not rows:
        print("None.")
        return rows
    for row in (columns, ("---", "---", "---"), *rows):
        print(f"| {' | '.join(row)} |")
    return rows


if __name__ == "__main__":
    sys.exit(run_as_command(lambda: print_report(lambda scratch: find_advisories(scratch, sys.argv[1:]), ECOSYSTEMS)))
