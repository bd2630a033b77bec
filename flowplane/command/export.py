"""Copy files that other programs need out of the installation."""

from __future__ import annotations

import argparse
import re
import sys
from pathlib import Path

from flowplane import IS_INSTALLED, ROOT
from flowplane.command.errors import CommandFailed

# What can be exported -> its folder.
EXPORTS = {"systemd": "config/systemd", "charts": "charts", "example": "examples", "docs": "docs"}
# The units are written for this folder and its virtual environment.
UNIT_FOLDER = "/opt/flowplane"


def export(name: str, arguments: list[str]) -> int:
    """Write the files and print their paths. Nothing is written if that would lose a file's content."""
    parser = argparse.ArgumentParser(prog=name, description="Copy files out of this installation.")
    parser.add_argument(
        "what",
        choices=EXPORTS,
        help="systemd: units that start this installation; charts: the Helm charts; example: the demo's client "
        "program and its BPMN models; docs: the documentation",
    )
    parser.add_argument("folder", type=Path, help="where to write them; created if missing")
    parser.add_argument("--force", action="store_true", help="replace files that exist with other content")
    options = parser.parse_args(arguments)
    files = {options.folder / path: content for path, content in _read(options.what).items()}
    changed = [str(path) for path, content in files.items() if path.exists() and path.read_bytes() != content]
    if changed and not options.force:
        raise CommandFailed(
            f"Nothing was written, because these files exist with other content: {', '.join(changed)}. "
            "Use --force to replace them."
        )
    for path, content in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    print(f"Wrote {len(files)} files to {options.folder.resolve()}")
    return 0


def _read(what: str) -> dict[Path, bytes]:
    source = ROOT / EXPORTS[what]
    if not source.is_dir():
        raise CommandFailed(f"This installation has no {EXPORTS[what]} folder. Export it from Flowplane's wheel.")
    paths = (path for path in sorted(source.rglob("*")) if path.is_file() and "__pycache__" not in path.parts)
    # The example keeps its package's folder, because it runs as `python -m examples.order_fulfilment`.
    files = {path.relative_to(ROOT if what == "example" else source): path.read_bytes() for path in paths}
    if what == "systemd":
        return {path: adapt_unit(content.decode(), sys.executable).encode() for path, content in files.items()}
    return files


def adapt_unit(unit: str, python: str) -> str:
    """Make a unit start this installation with this interpreter."""
    # Python finds a checkout's packages in the working directory, and an installed wheel from anywhere.
    folder = "/" if IS_INSTALLED else str(ROOT)
    program = python if re.fullmatch(r"[\w/.+-]+", python) else '"' + re.sub(r'(["\\])', r"\\\1", python) + '"'
    replacements = {
        f"WorkingDirectory={UNIT_FOLDER}\n": f"WorkingDirectory={folder}\n",
        f"ExecStart={UNIT_FOLDER}/.venv/bin/python ": f"ExecStart={program} ",
    }
    for old, new in replacements.items():
        unit = unit.replace(old, new.replace("%", "%%"))
    return unit
