"""Back up and restore Flowplane's own database and secrets, whether or not the demo is running."""

from __future__ import annotations

import contextlib
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from embedded import certificates, database, hints, keyring
from embedded.environment import base_environment
from embedded.errors import SetupError
from embedded.files import write_atomically
from embedded.home import prepare, require_marker
from embedded.machine import database_up, prepare_machine, wait_for_web
from embedded.processes import run
from embedded.setup import CHECKOUT
from embedded.supervision import PRODUCT, SKIP_CHECKS
from provisioning.backends.local.layout import create_region
from provisioning.domain.catalogue import DEFAULT_REGION

if TYPE_CHECKING:
    from collections.abc import Iterator

    from embedded.environment import ServerPorts
    from embedded.home import Home
    from embedded.machine import Machine
    from embedded.supervision import Supervisor


def back_up(home: Home, ports: ServerPorts, to: Path) -> str:
    """Back up the installation to a new file without interrupting it, and return a summary.

    Raises:
        SetupError: there is no state directory, or the backup failed.
    """
    require_marker(home)
    machine = prepare_machine(home, ports)
    key = keyring.backup_identity_file(home)
    advice = "" if key.exists() else f" {keyring.KEY_STORAGE_ADVICE}"
    recipient = keyring.ensure_backup_identity(home)
    arguments = ["--to", str(to.absolute()), "--recipient", recipient]
    with database_up(machine):
        output = machine.manage("owner", "installation_backup", *arguments, SKIP_CHECKS, purpose="The backup")
    warning = f"Only the key {key} opens it, and `{hints.PURGE}` deletes that key."
    return f"{output.strip()}\n{warning}{advice}"


def restore(home: Home, ports: ServerPorts, source: Path, identity: Path | None) -> str:
    """Restore a backup into a new or existing state directory, and return a summary.

    A running product is stopped and restarted, while its engines keep running. A stopped product stays stopped.

    Raises:
        SetupError: the restore was refused and nothing changed, or a process failed to restart.
    """
    prepare(home)
    key = identity or keyring.backup_identity_file(home)
    if not key.exists():
        raise SetupError(f"{key} does not exist. Specify the backup's private key with {hints.IDENTITY_OPTION}.")
    arguments = ["--from", str(source.absolute()), "--identity", str(key.absolute())]
    is_fresh = not home.database_folder.exists()
    _restore_secrets(home, arguments)
    machine = prepare_machine(home, ports)
    with database_up(machine) as supervisor, _product_stopped(machine, supervisor):
        database.provide_roles(home, machine.binaries)
        output = machine.manage("owner", "installation_restore", *arguments, SKIP_CHECKS, purpose="The restore")
    if is_fresh:
        # `bootstrap` creates a region's folder only together with its row, and the row came from the backup.
        create_region(home.region / DEFAULT_REGION.slug)
    return output.strip()


def _restore_secrets(home: Home, arguments: list[str]) -> None:
    """Copy the backup's secrets into a state directory without a database, before new ones are generated.

    Secrets that the backup lacks are generated later, including the backup store's key. The store's data was lost with
    the state directory, so its old key is not needed.

    Raises:
        SetupError: the state directory has different secrets, or the backup cannot be read.
    """
    if home.database_folder.exists():
        return
    targets = {name: keyring.secret_file(home, name) for name in keyring.SECRETS}
    # Write the certificate last: without it, the CA counts as not yet created.
    targets |= {"ca.key": certificates.authority_key_file(home), "ca.pem": home.certificate}
    with tempfile.TemporaryDirectory(dir=home.secrets) as folder:
        argv = [sys.executable, "-m", "config.archive", "secrets", *arguments, "--to", folder]
        run(argv, purpose="Reading the backup", cwd=CHECKOUT, env=base_environment())
        extracted = {path.name: path.read_text(encoding="utf-8") for path in Path(folder).iterdir()}
    contents = {target: extracted[name] for name, target in targets.items() if name in extracted}
    conflicts = [str(target) for target, text in contents.items() if target.exists() and target.read_text() != text]
    if conflicts:
        raise SetupError(
            f"The state directory has secrets that differ from the backup: {', '.join(conflicts)}. Choose a new "
            f"FLOWPLANE_HOME, or delete this one with `{hints.PURGE}`."
        )
    for target, text in contents.items():
        write_atomically(target, text, mode=0o644 if target == home.certificate else 0o600)


@contextlib.contextmanager
def _product_stopped(machine: Machine, supervisor: Supervisor | None) -> Iterator[None]:
    """Stop the four product processes during the block, if they are running. Engines are detached and keep running."""
    if supervisor is None:
        yield
        return
    supervisor.stop(tuple(reversed(PRODUCT)))
    try:
        yield
    finally:
        supervisor.start(PRODUCT)
        wait_for_web(machine.ports)
