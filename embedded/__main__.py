"""`python -m embedded`: the demo, taking it down, and running any command in its environment or on a throwaway one."""

from __future__ import annotations

import argparse
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from embedded import parts
from embedded.engine import provide_engine
from embedded.environment import (
    ROLES,
    TEST_KUBECONFIG,
    chosen_ports,
    detached_environment,
    environment,
    refuse_foreign_settings,
)
from embedded.errors import SetupError
from embedded.home import locate, prepare_cache
from embedded.processes import run_as_command

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(argv: Sequence[str] | None = None) -> int:
    """Do what the arguments say; return the exit status."""
    options = _parser().parse_args(argv)
    return run_as_command(lambda: _act(options))


def _act(options: argparse.Namespace) -> int:
    if options.action == "detached":
        return _become(options.command, detached_environment())
    if options.action == "engine-release":
        return _install_engine(options.version)
    refuse_foreign_settings(also=(TEST_KUBECONFIG,) if options.action == "bench" else ())
    if options.action == "run":
        return _run(options.role, options.command)
    # Every process of the product starts through `run`, and should not wait for these.
    from embedded import backups, demo, machine, testbench  # noqa: PLC0415

    if options.action == "bench":
        return testbench.run_on_bench(words_of(options.command))
    home, ports = locate(), chosen_ports()
    if options.action == "demo":
        return demo.run(home, ports, once=options.once)
    if options.action == "backup":
        print(backups.back_up(home, ports, options.to))
    elif options.action == "restore":
        print(backups.restore(home, ports, options.source, options.identity))
    elif machine.take_down(home, ports, with_state=options.purge):
        state = " and its state removed" if options.purge else "; its state is kept"
        print(f"Everything of {home.root} is stopped{state}.")
    else:
        print(f"Nothing to stop: {home.root} is not a Flowplane home.")
    return 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="embedded", description=__doc__)
    actions = parser.add_subparsers(dest="action", required=True)
    demonstrate = actions.add_parser("demo", help="start everything and do the main job")
    demonstrate.add_argument("--once", action="store_true", help="end after the summary, leaving no process")
    down = actions.add_parser("down", help="stop everything, engines included")
    down.add_argument("--purge", action="store_true", help="remove the state as well")
    backup = actions.add_parser("backup", help="write the demo's database and secrets to one encrypted file")
    backup.add_argument("--to", type=Path, required=True, metavar="FILE", help="a new file")
    restore = actions.add_parser("restore", help="bring database and secrets back from such a file")
    restore.add_argument("--from", dest="source", type=Path, required=True, metavar="FILE", help="the backup")
    restore.add_argument("--identity", type=Path, metavar="FILE", help="the key that opens it, if not this home's own")
    release = actions.add_parser("engine-release", help="install the engine's release in the cache; print its folder")
    release.add_argument("--version", help="give the same code a later number, to try an upgrade")
    run = actions.add_parser("run", help="run a command in the demo's environment")
    run.add_argument("--role", choices=sorted(ROLES), default="app", help="whose rights it has in the database")
    run.add_argument("command", nargs=argparse.REMAINDER, metavar="-- COMMAND")
    bench = actions.add_parser("bench", help="run a command on a throwaway, migrated database")
    bench.add_argument("command", nargs=argparse.REMAINDER, metavar="-- COMMAND")
    detached = actions.add_parser("detached", help="run a command with settings that lead nowhere")
    detached.add_argument("command", nargs=argparse.REMAINDER, metavar="-- COMMAND")
    return parser


def _install_engine(version: str | None) -> int:
    home = locate()
    prepare_cache(home)
    print(provide_engine(home.cache, version=version))
    return 0


def _run(role: str, command: list[str]) -> int:
    home = locate()
    if not home.is_ours:
        raise SetupError(f"{home.root} is not a Flowplane home yet: run `make demo` first.")
    return _become(command, environment(home, parts.provide(home.cache), role))


def words_of(command: list[str]) -> list[str]:
    """Return what stands after the `--`."""
    words = command[1:] if command[:1] == ["--"] else command
    if not words:
        raise SetupError("Say what to run after `--`.")
    return words


def _become(command: list[str], variables: dict[str, str]) -> int:
    """Replace ourselves by the command, so that signals and exit status are its own."""
    words = words_of(command)
    try:
        os.execvpe(words[0], words, variables)
    except OSError as error:
        raise SetupError(f"{words[0]} could not be started: {error.strerror}.") from error


if __name__ == "__main__":
    sys.exit(main())
