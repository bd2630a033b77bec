"""Find a program on the system, or else install it from conda-forge.

`python -m embedded.installing.programs NAME...` links tools into the virtual environment, where setup, tests and checks
run them.
"""

from __future__ import annotations

import os
import re
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.accounts import service_account
from embedded.errors import SetupError
from embedded.home import locate, prepare_cache
from embedded.installing import conda
from embedded.processes import run, run_as_command
from embedded.setup import VENV

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence


@dataclass(frozen=True)
class Requirement:
    """A program that no wheel of its makers carries.

    Attributes:
        names: what it may be called. The first is its name on conda-forge.
        locked_as: its name in requirements/programs.in.
        companions: further programs that must be in the same folder.
        folders: patterns for where distributions keep it outside the PATH.
    """

    names: tuple[str, ...]
    locked_as: str
    oldest: tuple[int, ...]
    is_major_fixed: bool = False
    is_server: bool = False
    version_argument: str = "--version"
    companions: tuple[str, ...] = ()
    folders: tuple[str, ...] = ()

    def __str__(self) -> str:
        version = ".".join(map(str, self.oldest))
        return f"{' or '.join(self.names)} {version}{'' if self.is_major_fixed else ' or later'}"


# An older pg_restore could not read the backups that demos have written.
POSTGRES = Requirement(
    ("postgres",),
    "postgresql-16",
    (16,),
    is_server=True,
    companions=("initdb", "psql", "pg_dump", "pg_restore"),
    folders=("usr/lib/postgresql/*/bin", "usr/pgsql-*/bin"),
)
REDIS = Requirement(("valkey-server", "redis-server"), "valkey", (6, 2), is_server=True)
# Its S3 server is young, and no earlier one was tested.
RCLONE = Requirement(("rclone",), "rclone", (1, 73), is_server=True)
TOOLS = {
    "rclone": RCLONE,
    "node": Requirement(("node",), "nodejs", (26,), companions=("npm",)),
    # Go itself downloads the later release that a go.mod asks for.
    "go": Requirement(("go",), "go", (1, 26), version_argument="version"),
    "actionlint": Requirement(("actionlint",), "actionlint", (1, 7)),
}


def postgres_of(major: int) -> Requirement:
    """Return the requirement for exactly this major version, which alone can open its data."""
    return replace(POSTGRES, locked_as=f"postgresql-{major}", oldest=(major,), is_major_fixed=True)


def provide_program(cache: Path, requirement: Requirement) -> Path:
    """Return the system's program if it meets the requirement, and else the locked one.

    Raises:
        SetupError: neither is available.
    """
    if found := find_on_system(requirement):
        return found
    try:
        return conda.provide_prefix(cache, requirement.locked_as) / "bin" / requirement.names[0]
    except SetupError as error:
        needed = ", ".join(str(each) for each in (POSTGRES, REDIS, RCLONE) if each.names != requirement.names)
        others = f" The demo also needs: {needed}." if requirement.is_server else ""
        raise SetupError(
            f"{error}\nOr install {requirement} on this system, and put it on the PATH.{others}"
        ) from error


def find_on_system(requirement: Requirement) -> Path | None:
    """Return the first installed program that is complete, has a fitting version, and runs as the user who needs it."""
    for program in _list_candidates(requirement):
        try:
            version = read_version(program, requirement)
        except SetupError:
            continue
        if version >= requirement.oldest and (version[0] == requirement.oldest[0] or not requirement.is_major_fixed):
            return program
    return None


def _list_candidates(requirement: Requirement) -> Iterator[Path]:
    further = [folder for pattern in requirement.folders for folder in sorted(Path("/").glob(pattern), reverse=True)]
    for folder in (*map(Path, os.get_exec_path()), *further):
        # Our own links are in the virtual environment, and a snap cannot reach the state directory.
        if folder.is_absolute() and folder.resolve() != (VENV / "bin").resolve() and "snap" not in folder.parts:
            for name in requirement.names:
                if all(os.access(folder / each, os.X_OK) for each in (name, *requirement.companions)):
                    yield folder / name


def read_version(program: Path, requirement: Requirement) -> tuple[int, ...]:
    """Return the version that a program prints, or nothing. Raises `SetupError` if it does not run."""
    account = service_account() if requirement.is_server else None
    output = run([program, requirement.version_argument], purpose=f"Starting {program}", cwd=Path("/"), account=account)
    found = re.search(r"\d+(\.\d+)+", output)
    return tuple(map(int, found[0].split("."))) if found else ()


def link_tools(names: Sequence[str]) -> int:
    """Put these tools beside the virtual environment's Python."""
    home = locate()
    prepare_cache(home)
    for name in names:
        program = provide_program(home.cache, TOOLS[name])
        for each in (*TOOLS[name].companions, name):
            (VENV / "bin" / each).unlink(missing_ok=True)
            (VENV / "bin" / each).symlink_to(program.with_name(each))
    return 0


if __name__ == "__main__":
    sys.exit(run_as_command(lambda: link_tools(sys.argv[1:])))
