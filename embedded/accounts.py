"""The service user that runs database and engines when the invoking user is root. Standard library only."""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
from typing import TYPE_CHECKING

from embedded.errors import SetupError
from embedded.processes import Account, run, user_arguments

if TYPE_CHECKING:
    from pathlib import Path

SERVICE_USER = "flowplane"


def find(name: str) -> Account | None:
    """Return the user of that name, or None."""
    try:
        entry = pwd.getpwnam(name)
    except KeyError:
        return None
    return Account(entry.pw_name, entry.pw_uid, entry.pw_gid)


def invoking_user() -> str:
    """Return the current user's name, as PostgreSQL's peer authentication sees it."""
    return pwd.getpwuid(os.geteuid()).pw_name


def service_account() -> Account | None:
    """Return the service user, creating it if needed. Without root, return None: services run as the current user.

    Raises:
        SetupError: the user cannot be created.
    """
    if os.geteuid() != 0:
        return None
    account = find(SERVICE_USER)
    if account is None:
        _create(SERVICE_USER)
        account = find(SERVICE_USER)
    assert account is not None
    return account


def _create(name: str) -> None:
    """Add a system user without a home, a shell or a password."""
    useradd = shutil.which("useradd", path=os.environ.get("PATH", "") + ":/usr/sbin:/sbin")
    if useradd is None:
        raise SetupError(f"Database and engines must not run as root, and useradd is missing: create a user {name}.")
    argv = [useradd, "--system", "--user-group", "--no-create-home", "--home-dir", "/nonexistent"]
    run([*argv, "--shell", "/usr/sbin/nologin", name], purpose=f"Creating the system user {name}")


def require_access(folder: Path, account: Account | None, *, variable: str) -> None:
    """Check that `account` can reach a folder. Never changes permissions.

    Raises:
        SetupError: names the first inaccessible folder on the path, and two remedies.
    """
    if account is None:
        return
    for path in (*reversed(folder.parents), folder):
        if path.exists() and not _may_enter(path, account):
            raise SetupError(
                f"{variable} is {folder}, but the user {account.name}, which runs the database and engines, cannot "
                f"access {path}. Choose another folder with {variable}=..., or grant access (chmod o+x {path})."
            )


def _may_enter(folder: Path, account: Account) -> bool:
    """Test access as that user, so that groups, ACLs and mounts all apply."""
    test = shutil.which("test") or "/usr/bin/test"
    result = subprocess.run([test, "-x", str(folder)], check=False, cwd="/", **user_arguments(account))
    return result.returncode == 0
