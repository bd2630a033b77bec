"""A backup store for one machine: rclone serves a folder as S3, on 127.0.0.1 only, with its own key."""

from __future__ import annotations

import http.client
import os
import time
from typing import TYPE_CHECKING

from embedded.errors import SetupError
from embedded.files import write_atomically
from embedded.keyring import secret_file
from embedded.processes import processes_inside, runs_inside, stop

if TYPE_CHECKING:
    from pathlib import Path

    from embedded.home import Home
    from embedded.installing.binaries import Binaries

START_SECONDS = 30.0
REGION = "local"
BUCKET = "flowplane-backups"
ACCESS_KEY = "flowplane"
# The key is passed in the environment, because a process list would show an argument.
# By default, files that an operator puts back into the folder would stay missing for up to five minutes.
SERVE = 'RCLONE_AUTH_KEY="$(cat "$1")" exec "$2" serve s3 --config /dev/null --dir-cache-time 100ms --addr "$3" "$4"'
# A killed server leaves partial uploads. They are not objects, but their folders would still appear in listings.
CLEAN_UP = 'find "$4" -mindepth 2 \\( -name ".rclone_temp_put_*" -type f -o -type d -empty \\) -delete'


def configure(home: Home) -> None:
    """Write the key where the server's user can read it, and create the bucket's folder."""
    secret = secret_file(home, "backup_s3_secret_key").read_text(encoding="utf-8")
    # rclone parses this value as a list, so the comma inside it needs quoting.
    write_atomically(_key_file(home), f'"{ACCESS_KEY},{secret}"', mode=0o400)
    _chown(home, _key_file(home))
    for folder in (_data(home), _data(home) / BUCKET):
        folder.mkdir(mode=0o700, exist_ok=True)
        _chown(home, folder)


def server_command(home: Home, binaries: Binaries, port: int) -> list[str]:
    """Return the command that runs the server in the foreground. SIGTERM stops it."""
    arguments = (_key_file(home), binaries.rclone, f"127.0.0.1:{port}", _data(home))
    # `stop_strays` finds the server by its working directory.
    return ["/bin/sh", "-c", f'cd "$5" && {CLEAN_UP}; {SERVE}', "store", *map(str, arguments), str(home.store)]


def stop_strays(home: Home) -> None:
    """Stop any server that is still running in this state directory."""
    stop(processes_inside(home.store), lambda process: runs_inside(process, home.store))


def wait_until_ready(home: Home, port: int, *, seconds: float = START_SECONDS) -> None:
    """Wait until the server responds.

    Raises:
        SetupError: the timeout expired.
    """
    deadline = time.monotonic() + seconds
    while not _responds(port):
        if time.monotonic() > deadline:
            raise SetupError(f"The backup store did not start within {seconds:.0f} s; see {home.logs / 'store.log'}.")
        time.sleep(0.1)


def _responds(port: int) -> bool:
    """Send an unauthenticated request. A rejection shows that the server is up."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request("GET", "/")
        return connection.getresponse().status in (http.client.BAD_REQUEST, http.client.FORBIDDEN)
    except OSError, http.client.HTTPException:
        return False
    finally:
        connection.close()


def _key_file(home: Home) -> Path:
    return home.store / "key"


def _data(home: Home) -> Path:
    return home.store / "data"


def _chown(home: Home, path: Path) -> None:
    if home.account is not None:
        os.chown(path, home.account.uid, home.account.gid)
