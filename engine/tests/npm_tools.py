"""Programs from npm that tests run, each locked in a folder of its own."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path

BIN = Path(sys.executable).parent


def provide_npm_packages(source):
    """Return a node_modules with the packages of a folder's lock file. No install script runs."""
    lock = source / "package-lock.json"
    folder = BIN.parent / "npm" / hashlib.sha256(lock.read_bytes()).hexdigest()[:16]
    with lock.open() as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        if not folder.exists():
            unfinished = shutil.copytree(source, folder.with_suffix(".unfinished"), dirs_exist_ok=True)
            command = ["npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"]
            subprocess.run(
                command, cwd=unfinished, env=os.environ | {"PATH": f"{BIN}:{os.environ['PATH']}"}, check=True
            )
            unfinished.rename(folder)
    return folder / "node_modules"


def provide_zbctl():
    """Return the Go client's command line itself. The package's script around it would look for updates."""
    return provide_npm_packages(Path(__file__).parent / "clients" / "zbctl") / "zbctl" / "bin" / "zbctl-cli.linux"
