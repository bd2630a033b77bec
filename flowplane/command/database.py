"""Create the database and its roles."""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess

from flowplane import ROOT
from flowplane.command.errors import CommandFailed

SCRIPT = ROOT / "config" / "sql" / "roles.sql"


def roles(name: str, arguments: list[str]) -> int:
    """Print the administrator's script, or run it with psql."""
    parser = argparse.ArgumentParser(
        prog=name,
        description="Print the psql script that creates the database and its three roles. It is safe to repeat.",
    )
    parser.add_argument(
        "--apply",
        metavar="URL",
        help="run it as an administrator with CREATEROLE and CREATEDB, such as postgresql://admin@host/postgres; "
        "psql asks for a password or reads PGPASSWORD",
    )
    url = parser.parse_args(arguments).apply
    if url is None:
        print(SCRIPT.read_text(encoding="utf-8"), end="")
        return 0
    if not url.strip():
        parser.error("--apply needs the administrator's connection URL")
    psql = shutil.which("psql", path=os.environ.get("FLOWPLANE_POSTGRES_BIN") or None)
    if psql is None:
        raise CommandFailed(
            "psql was not found. Install PostgreSQL's client programs, or name their folder in FLOWPLANE_POSTGRES_BIN."
        )
    argv = [psql, "--no-psqlrc", "--quiet", f"--dbname={url}", f"--file={SCRIPT}"]
    if subprocess.run(argv, check=False).returncode != 0:
        raise CommandFailed("The script did not finish. Correct what psql reported above, and run it again.")
    print("The database flowplane and its roles are ready. Give each role a password or another way to sign in.")
    return 0
