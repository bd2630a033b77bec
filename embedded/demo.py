"""The demo: start everything, run the example workflow with live progress, and serve until Ctrl-C."""

from __future__ import annotations

import secrets
import sys
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from common import demo_link
from embedded import hints, keyring
from embedded.errors import SetupError
from embedded.home import prepare
from embedded.http_client import UserClient
from embedded.installing.engine_choice import describe_build
from embedded.journey import PROCESS, Journey
from embedded.machine import Machine, is_being_deleted, lock_home, prepare_machine, running
from embedded.processes import INTERRUPTED
from embedded.terminal import Terminal

if TYPE_CHECKING:
    from embedded.environment import ServerPorts
    from embedded.home import Home


def run(home: Home, ports: ServerPorts, *, once: bool) -> int:
    """Run the demo and return its exit status: 0 if it completed, 130 if it was interrupted earlier.

    Raises:
        SetupError: a step failed. All processes have been stopped.
    """
    terminal = Terminal()
    prepare(home)
    with lock_home(home):
        with terminal.step("Prepare folders, programs, keys and certificates"):
            machine = prepare_machine(home, ports)
        return _run_demo(machine, terminal, once=once)


def _run_demo(machine: Machine, terminal: Terminal, *, once: bool) -> int:
    done = False
    login = choose_login(machine.home, terminal)
    try:
        with running(machine, terminal.step) as supervisor:
            journey = Journey(machine.home, terminal, UserClient(machine.ports.public_url), login)
            counts = journey.run()
            _require_all_outcomes(counts)
            done = True
            _print_results(machine, terminal, journey, counts)
            if not once:
                _print_link(machine, terminal, journey)
                terminal.print_line(f"\nServing until Ctrl-C; `{hints.STOP}` stops it from another terminal.")
                supervisor.wait()
    except KeyboardInterrupt:
        if is_being_deleted(machine.home):
            terminal.print_line(f"\nStopped by `{hints.PURGE}`, which deletes the state.")
        else:
            terminal.print_line(f"\nStopped. The state is kept, and `{hints.DEMO}` resumes from it.")
        return 0 if done else INTERRUPTED
    finally:
        demo_link.withdraw(machine.home.mailbox)
    return 0


def choose_login(home: Home, terminal: Terminal) -> keyring.Login:
    """Return an earlier demo's login, or a new one."""
    if (earlier := keyring.load_login(home)) is not None:
        return earlier
    login = keyring.make_login()
    if not home.database_folder.exists():
        return login
    # A restored database may already contain the default address, but backups do not include its password.
    terminal.print_line("Found a database but no demo login. The demo creates its own account and cluster.")
    return replace(login, email=login.email.replace("@", f"-{secrets.token_hex(3)}@"))


def _require_all_outcomes(counts: dict[str, Any]) -> None:
    """Check that the orders covered the main path and both error paths."""
    for kind in ("fulfilled", "refused", "payment_retried"):
        if not counts[kind]:
            raise SetupError(f"The orders finished, but none was {kind.replace('_', ' ')}: {counts}.")


def _print_link(machine: Machine, terminal: Terminal, journey: Journey) -> None:
    key = demo_link.issue(machine.home.mailbox, journey.login.email)
    process = f"/clusters/{journey.login.cluster_id}/view/processes/{PROCESS}"
    terminal.print_line("\n[bold]Open this link[/bold] to see the running process. It signs you in once:")
    terminal.print_link(f"  {machine.ports.public_url}/accounts/demo/?key={key}&next={process}")


def _print_results(machine: Machine, terminal: Terminal, journey: Journey, counts: dict[str, Any]) -> None:
    terminal.print_line("")
    terminal.print_summary()
    terminal.print_line(
        f"\n[bold]{counts['fulfilled']} orders fulfilled[/bold], {counts['refused']} refused for lack of stock, "
        f"{counts['payment_retried']} paid after a retry.\n"
    )
    terminal.print_line(f"Console   [bold]{machine.ports.public_url}[/bold]")
    terminal.print_line(f"Login     {journey.login.email}   {journey.login.password}")
    terminal.print_line(f"Mailbox   {machine.ports.public_url}/mailbox")
    terminal.print_line(f"State     {machine.home.root}")
    terminal.print_line(f"Engine    {describe_build(machine.home, machine.binaries.engine)}")
    terminal.print_line(f"\nOperator site   [bold]{machine.ports.public_url}/operator/[/bold]")
    terminal.print_line("Create an operator account in another terminal:")
    terminal.print_line(f"  {hints.CREATE_OPERATOR} operator@example.com")
    terminal.print_line("Sign in with that account in a private window, and set up an authenticator app.")
    terminal.print_line("Without such an app, start the demo with FLOWPLANE_OPERATOR_MFA=off.")
    sys.stdout.flush()
