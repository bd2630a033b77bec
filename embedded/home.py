"""The state directory (FLOWPLANE_HOME) and the cache (FLOWPLANE_CACHE)."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from embedded import hints
from embedded.accounts import require_access, service_account
from embedded.errors import SetupError
from embedded.files import write_atomically
from embedded.processes import Account

if TYPE_CHECKING:
    from collections.abc import Mapping

MARKER = ".flowplane-home"
MARKER_TEXT = f"All state of one Flowplane. `{hints.PURGE}` removes this folder.\n"
# Linux keeps a unix socket's path in 108 bytes, the last of them zero.
MAX_SOCKET_PATH_BYTES = 107
# Supervisor first binds its socket with its pid as a suffix, and then renames it.
MAX_PID = "4194304"


@dataclass(frozen=True)
class Home:
    """The layout of a state directory. `account` runs the servers and engines. None means the invoking user."""

    root: Path
    cache: Path
    account: Account | None = None

    @property
    def secrets(self) -> Path:
        return self.root / "secrets"

    @property
    def authority(self) -> Path:
        return self.root / "ca"

    @property
    def postgres(self) -> Path:
        return self.root / "postgres"

    @property
    def database_folder(self) -> Path:
        return self.postgres / "data"

    @property
    def postgres_major(self) -> int | None:
        """The major version of PostgreSQL that created the data, or None if that is unknown."""
        try:
            return int((self.database_folder / "PG_VERSION").read_bytes())
        except OSError, ValueError:
            return None

    @property
    def redis(self) -> Path:
        return self.root / "redis"

    @property
    def broker_socket(self) -> Path:
        return self.redis / "redis.sock"

    @property
    def store(self) -> Path:
        """The backup store's folder: its key, and `data` with one folder per bucket."""
        return self.root / "store"

    @property
    def region(self) -> Path:
        return self.root / "region"

    @property
    def mailbox(self) -> Path:
        return self.root / "mailbox"

    @property
    def demo(self) -> Path:
        """The demo customer's folder, with its env file and its order records."""
        return self.root / "demo"

    @property
    def logs(self) -> Path:
        return self.root / "logs"

    @property
    def run(self) -> Path:
        return self.root / "run"

    @property
    def supervisor_socket(self) -> Path:
        return self.run / "supervisor.sock"

    @property
    def lock(self) -> Path:
        return self.run / "lock"

    @property
    def certificate(self) -> Path:
        return self.authority / "ca.pem"

    @property
    def has_marker(self) -> bool:
        """Whether Flowplane's marker file exists. A folder without it is never emptied."""
        return (self.root / MARKER).is_file()


def locate(environ: Mapping[str, str] | None = None) -> Home:
    """Return the configured state directory, or this user's default. Creates no folders."""
    environ = os.environ if environ is None else environ
    root = _folder(environ, "FLOWPLANE_HOME", "XDG_STATE_HOME", system="/var/lib", personal="~/.local/state")
    cache = _folder(environ, "FLOWPLANE_CACHE", "XDG_CACHE_HOME", system="/var/cache", personal="~/.cache")
    if root == cache or root in cache.parents or cache in root.parents:
        raise SetupError(f"FLOWPLANE_HOME ({root}) and FLOWPLANE_CACHE ({cache}) must not overlap.")
    return Home(root, cache, service_account())


def _folder(environ: Mapping[str, str], variable: str, xdg: str, *, system: str, personal: str) -> Path:
    if given := environ.get(variable):
        folder = Path(given).expanduser()
        if not folder.is_absolute():
            raise SetupError(f"{variable} is {given}: use an absolute path.")
        # Symbolic links are followed once, here: sockets, working directories and modes are those of the real folder.
        return folder.resolve()
    base = Path(system) if os.geteuid() == 0 else Path(environ.get(xdg) or personal).expanduser()
    return (base / "flowplane").resolve()


def require_marker(home: Home) -> None:
    """Refuse a state directory in which the demo has never run."""
    if not home.has_marker:
        raise SetupError(f"{home.root} is not a Flowplane state directory yet: run `{hints.DEMO}` first.")


def prepare(home: Home) -> None:
    """Create the folders with their owners and modes. Nothing outside the state directory and the cache changes.

    Raises:
        SetupError: the folder contains other files, the service user cannot reach it, or its path is too long.
    """
    _require_short_names(home)
    _require_plain_name(home)
    _require_marked_or_empty(home)
    _create_reachable(home.root, home.account, "FLOWPLANE_HOME")
    prepare_cache(home)
    write_atomically(home.root / MARKER, MARKER_TEXT)
    for folder in (home.authority, home.region):
        _create_folder(folder, 0o755)
    for folder in (home.secrets, home.mailbox, home.logs, home.run):
        _create_folder(folder, 0o700)
    for folder in (home.postgres, home.redis, home.store):
        _create_folder(folder, 0o700, home.account)


def prepare_cache(home: Home) -> None:
    """Create only the cache. Raises the same errors as `prepare`."""
    _create_reachable(home.cache, home.account, "FLOWPLANE_CACHE")


def purge(home: Home) -> None:
    """Permanently delete the state directory, but not the cache. Refuse a folder without the marker."""
    if not home.root.exists():
        return
    if not home.has_marker:
        raise SetupError(f"{home.root} has no {MARKER} file, so it was not deleted.")
    # Delete the marker last, so that an interrupted deletion can be repeated.
    for entry in sorted(home.root.iterdir(), key=lambda path: path.name == MARKER):
        if entry.is_dir() and not entry.is_symlink():
            shutil.rmtree(entry)
        else:
            entry.unlink()
    # A mount point cannot be deleted, and stays empty.
    with contextlib.suppress(OSError):
        home.root.rmdir()


def _require_plain_name(home: Home) -> None:
    # The servers' configuration files and the sockets' URLs give these a meaning.
    if found := re.search(r"""['",\\?#\t\n]|%[0-9A-Fa-f]{2}""", str(home.root)):
        raise SetupError(f"FLOWPLANE_HOME is {home.root}. Choose a folder without {found[0]!r} in its path.")


def _require_short_names(home: Home) -> None:
    longest = max(
        (home.postgres / ".s.PGSQL.5432", home.broker_socket, Path(f"{home.supervisor_socket}.{MAX_PID}")),
        key=lambda path: len(os.fsencode(path)),
    )
    excess = len(os.fsencode(longest)) - MAX_SOCKET_PATH_BYTES
    if excess > 0:
        raise SetupError(
            f"FLOWPLANE_HOME is too long by {excess} bytes: the socket {longest} must fit into "
            f"{MAX_SOCKET_PATH_BYTES} bytes. Choose a shorter folder."
        )


def _require_marked_or_empty(home: Home) -> None:
    if home.root.exists() and not home.has_marker and any(home.root.iterdir()):
        raise SetupError(
            f"FLOWPLANE_HOME is {home.root}, which contains files that are not Flowplane's. Choose an empty folder."
        )


def _create_reachable(folder: Path, account: Account | None, variable: str) -> None:
    _create_with_parents(folder, variable)
    require_access(folder.parent, account, variable=variable)
    folder.chmod(0o755)


def _create_with_parents(folder: Path, variable: str) -> None:
    """Create a folder and its missing parents with mode 0755, regardless of the umask. Existing ones are unchanged."""
    try:
        for path in (*reversed(folder.parents), folder):
            if not path.exists():
                path.mkdir()
                path.chmod(0o755)
    except OSError as error:
        raise SetupError(
            f"{variable} is {folder}, which cannot be created: {error.strerror} ({error.filename})."
        ) from error


def _create_folder(folder: Path, mode: int, owner: Account | None = None) -> None:
    folder.mkdir(exist_ok=True)
    folder.chmod(mode)
    if owner is not None:
        os.chown(folder, owner.uid, owner.gid)
